/** Writes beside a TTL of data format 1 (E14 incarnation-zero). */
import assert from 'node:assert/strict'
import { encodeSubkey, readMergedValue } from '../../../../src/core/data-types/index.ts'
import { createCommittedView } from '../../../../src/core/data-types/keys/map-view.ts'
import { makeRegister } from '../../../harness/registers.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { hash } from '../../../harness/fleet.ts'
import { MemoryRedis } from '../../../harness/redis-memory.ts'

const HOUR_MS = 3_600_000

describe('a hash with a TTL of data format 1', () => {
  const redis = MemoryRedis.forEachTest()

  /** An old release writes a field and the TTL. The padded expiry ends in the id of the lifetime. */
  function receive(actor: string, until: number): void {
    const { map } = redis.driver
    const expiry = Math.ceil(until / 10_000) * 10_000 + 1
    const old = { actor: actor.repeat(16), ms: Date.now(), tick: 0, expiry }
    const [field, ttl] = [encodeSubkey('k', 'f', actor), encodeSubkey('k', 't')]
    const change = new Change(map, Date.now())
    change.add(makeRegister({ ...old, counter: 1, key: field, value: Buffer.from('v') }, hash))
    change.add(makeRegister({ ...old, counter: 2, key: ttl, value: Buffer.from(`${until}`) }, hash))
    change.apply()
  }

  it('keeps its fields beyond that TTL once EXPIRE has extended it', async () => {
    const until = Date.now() + 10 * HOUR_MS
    receive('a', Date.now() + 5 * HOUR_MS)
    assert.equal(await redis.client().say(`PEXPIREAT k ${until}; PEXPIRETIME k`), `:1; :${until}`)
    const view = createCommittedView(redis.driver.map)
    assert.ok(readMergedValue(view, 'k', encodeSubkey('k', 'f', 'a'), until - 1))
    assert.ok(!readMergedValue(view, 'k', encodeSubkey('k', 'f', 'a'), until))
  })

  it('gives a new field the TTL that it reports, although a shorter one was set concurrently', async () => {
    const client = redis.client()
    const until = Date.now() + 10 * HOUR_MS
    receive('a', Date.now() + 5 * HOUR_MS)
    await client.say('EXPIRE k 60')
    receive('b', until)
    assert.equal(await client.say('HSET k new v; PEXPIRETIME k'), `:1; :${until}`)
    const view = createCommittedView(redis.driver.map)
    assert.ok(readMergedValue(view, 'k', encodeSubkey('k', 'f', 'new'), until - 1))
    assert.ok(!readMergedValue(view, 'k', encodeSubkey('k', 'f', 'new'), until))
  })
})
