/** A read view is a snapshot of the map at the time of opening, within limits. */
import assert from 'node:assert/strict'
import type { MapReader } from '../../../src/api/daemon.ts'
import { PointInTimeViews } from '../../../src/daemon/data/point-in-time-views.ts'
import { CollectionReader, EntryReader } from '../../../src/daemon/data/entry-reader.ts'
import { utf8 } from '../../harness/control.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'
import { Seeded } from '../../harness/seeded.ts'

const KEYS = ['a', 'b', 'b/1', 'c']
/** `K` is a key, and `#` a digit. */
const COMMANDS =
  `SET K #, SET K # EX #, INCR K, DEL K, EXPIRE K #, EXPIRE K #, PERSIST K, RENAME K K,
  COPY K K REPLACE, COPY K K DB 1, SADD K # # #, SREM K # #, SUNIONSTORE K K K, HSET K # # # #,
  HINCRBY K # #, HDEL K # #, ZADD K ${'# ## '.repeat(12)}# #, ZINCRBY K # #, ZPOPMIN K #,
  RPUSH K # # # # # # # # #, LPOP K #`.split(/,\s+/)

/** All that can be read, without version tokens. */
function contents({ scan, kinds }: Pick<MapReader, 'scan' | 'kinds'>): unknown {
  const ranges = [
    {},
    { reverse: true },
    { prefix: utf8('b') },
    { after: utf8('a'), before: utf8('c') },
  ]
  return [
    ranges.map((range) => scan({ ...range, limit: 9 }).map(({ key, siblings }) => [key, siblings])),
    KEYS.map(utf8).map((key) => [
      kinds.fields(key, { limit: 9 }),
      kinds.members(key, { limit: 9, after: utf8('2') }),
      [...kinds.range(key, 'zset', {}), ...kinds.range(key, 'list', { reverse: true })],
    ]),
  ]
}

function viewsOf({ driver }: MemoryRedis): PointInTimeViews {
  return new PointInTimeViews(new EntryReader(), () => driver.map, {
    completeness: () => ({ state: 'complete' }),
    order: () => 'kept',
  })
}

describe('a read view (snapshot for reads)', () => {
  const redis = MemoryRedis.forEachTest()

  it('stays a consistent snapshot under random commands and expiry, and does not affect other reads', async () => {
    const [random, client, views] = [new Seeded(2), redis.client(), viewsOf(redis)]
    const current = (): unknown =>
      contents({
        scan: (options) => [...new EntryReader().scan(redis.driver.map, options, Date.now())],
        kinds: new CollectionReader(new EntryReader(), () => redis.driver.map),
      })
    for (let round = 0; round < 60; round++) {
      const [expected, view] = [current(), views.open()]
      for (let step = 0; step < 10; step++) {
        const command = random
          .pick(COMMANDS)
          .replaceAll('K', () => random.pick(KEYS))
          .replaceAll('#', () => String(random.int(1, 9)))
        await client.say(command)
        await redis.clock.tickAsync(random.pick([0, 0, 1_000]))
        const now = current()
        assert.deepEqual(contents(view), expected, `round ${round}, after ${command}`)
        assert.deepEqual(current(), now)
      }
      view.close()
    }
  })
})

describe('a read view (snapshot for reads)', () => {
  const redis = MemoryRedis.forEachTest()
  const ENDED = { code: 'VIEW_ENDED' }

  it('cannot be opened while too many are open, until abandoned ones time out', async () => {
    const views = viewsOf(redis)
    const { id } = views.open()
    assert.throws(() => Array.from({ length: 1_000 }, () => views.open()), { code: 'OVERLOADED' })
    await redis.clock.tickAsync(120_000)
    assert.throws(() => views.get(id), ENDED)
    views.open().close()
    assert.equal(redis.driver.map.beforeChange, undefined)
  })

  it('is aborted when it retains too much old data, but survives repeated writes to one key', async () => {
    const [client, views] = [redis.client(), viewsOf(redis)]
    Object.defineProperty(redis.driver.map.memory.plan, 'oldValues', { value: 5_000 })
    await client.say(`HSET large f ${'x'.repeat(5_000)}; SADD small old`)
    const { signal } = new AbortController()
    const view = views.open()
    const [large, small] = [views.pin(utf8('large'), signal), views.pin(utf8('small'), signal)]
    for (let at = 0; at < 50; at++) await client.say(`SET hot ${at}`)
    assert.equal(view.get(utf8('hot')), undefined)
    assert.equal(await client.say('DEL large small'), ':2')
    assert.throws(() => view.get(utf8('hot')), ENDED)
    assert.equal(large.field(utf8('large'), utf8('f')), undefined)
    assert.ok(small.has(utf8('small'), utf8('old')))
  })
})
