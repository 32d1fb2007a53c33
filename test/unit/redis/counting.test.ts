/** DBSIZE, and other commands that must not read every key or member. */
import assert from 'node:assert/strict'
import { Change } from '../../../src/core/map/change.ts'
import { encodeSubkey } from '../../../src/core/data-types/keys/subkeys.ts'
import { encodeRemovedTtl } from '../../../src/core/data-types/old-ttl/layout.ts'
import { KIND_COUNTER, makeItem } from '../../../src/core/items/item.ts'
import { makeRegister } from '../../harness/registers.ts'
import { hash } from '../../harness/fleet.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'

const each = (length: number, line: string): string =>
  Array.from({ length }, (_, i) => line.replaceAll('#', String(i))).join('; ')

describe(`DBSIZE`, () => {
  const redis = MemoryRedis.forEachTest()
  const say = (line: string): Promise<string> => redis.client().say(line)

  it('counts the unexpired keys of each database, as the clock moves either way', async () => {
    const fill = 'SET a 1; SET b 1 PX 100; SADD s 1 2; PEXPIRE s 200; INCR n; DEL n; HSET h f 1'
    await say(`${fill}; SELECT 3; ${fill}; SET c 1`)
    const sizes = (): Promise<string> => say('DBSIZE; SELECT 3; DBSIZE; SELECT 4; DBSIZE')
    assert.equal(await sizes(), ':4; +OK; :5; +OK; :0')
    redis.clock.setSystemTime(Date.now() + 200)
    assert.equal(await sizes(), ':2; +OK; :3; +OK; :0')
    redis.clock.setSystemTime(Date.now() - 100)
    assert.equal(await sizes(), ':3; +OK; :4; +OK; :0')
    await say('SET b 2; PERSIST s; HDEL h f')
    redis.clock.setSystemTime(Date.now() + 1000)
    assert.equal(await sizes(), ':3; +OK; :3; +OK; :0')
  })

  it('sees earlier writes of the same transaction', async () => {
    await say('SET a 1; SADD s 1')
    const writes = ['SET b 1', 'SET b 2', 'DEL a', 'SREM s 1', 'HSET a f 1', 'DEL b']
    const reply = await say(`MULTI; ${writes.join('; DBSIZE; ')}; DBSIZE; KEYS *; EXEC`)
    assert.match(reply, /\*\[\+OK :3 \+OK :3 :1 :2 :1 :1 :1 :2 :1 :1 \*\["a"\]\]$/)
  })
})

describe('DBSIZE beside a deleted TTL of data format 1', () => {
  const redis = MemoryRedis.forEachTest()
  const say = (line: string): Promise<string> => redis.client().say(line)

  it("does not count a peer's late string of the lifetime that has ended", async () => {
    const { map } = redis.driver
    const expiry = Date.now() + 100
    const old = { actor: 'p'.repeat(16), ms: Date.now(), tick: 0, expiry }
    const ttl = { key: encodeSubkey('k', 't'), value: encodeRemovedTtl([expiry]) }
    const change = new Change(map, Date.now())
    change.add(makeItem(KIND_COUNTER, { ...old, ...ttl, counter: 1 }, hash))
    change.add(makeRegister({ ...old, counter: 2, key: 'k', value: new Uint8Array(1) }, hash))
    change.apply()
    assert.equal(await say('EXISTS k; DBSIZE'), ':0; :0')
  })
})

describe('the cost of Redis counting commands:', () => {
  const redis = MemoryRedis.forEachTest()
  const say = (line: string): Promise<string> => redis.client().say(line)
  const MANY = 1_500

  async function searches(line: string, expected: RegExp): Promise<number> {
    const { map } = redis.driver
    let count = 0
    const findSiblings = map.findSiblings.bind(map)
    map.findSiblings = (name) => {
      count++
      return findSiblings(name)
    }
    assert.match(await say(line), expected)
    return count
  }

  const cheap: [title: string, fill: string, line: string, expected: RegExp][] = [
    [
      'DBSIZE and SCAN in a transaction do not visit every key',
      'SET k# 1',
      'MULTI; SET new 1; DBSIZE; SCAN 0 COUNT 1; EXEC',
      /:1501 \*\["\d+" \*\["k0"\]\]\]$/,
    ],
    [
      'DBSIZE and RANDOMKEY do not visit every expired key',
      'SET k# 1 PX 10',
      'SET z 1; DBSIZE; RANDOMKEY',
      /^\+OK; :1; "z"$/,
    ],
    [
      'DBSIZE and RANDOMKEY do not visit every deleted counter',
      'INCR k#; DEL k#',
      'SET z 1; DBSIZE; RANDOMKEY',
      /^\+OK; :1; "z"$/,
    ],
    [
      'HDEL, HINCRBY and HLEN do not visit every field of a hash',
      'HINCRBY h f# 1',
      'HDEL h f1 f2; HINCRBY h f1 1; HLEN h',
      /:1499$/,
    ],
    [
      'DEL of a hash does not visit every deleted counter field',
      'HINCRBY h f# 1; HDEL h f#',
      'HSET h z 1; DEL h',
      /^:1; :1$/,
    ],
    [
      'SINTERCARD with LIMIT and MEMORY USAGE do not visit every member of a set',
      'SADD s m#',
      'SINTERCARD 2 s s LIMIT 3; MEMORY USAGE s',
      /^:3; :\d{6}$/,
    ],
  ]
  for (const [title, fill, line, expected] of cheap) {
    it(title, async () => {
      await say(each(MANY, fill))
      redis.clock.setSystemTime(Date.now() + 20)
      const count = await searches(line, expected)
      assert.ok(count < 500, `${count} searches`)
    })
  }

  for (const line of ['SADD s m#; SCARD s', 'SET k# 1; DBSIZE']) {
    it(`a transaction that repeats "${line.replace('#', '<n>')}" needs a linear number of lookups`, async () => {
      const count = await searches(`MULTI; ${each(500, line)}; EXEC`, /:500\]$/)
      assert.ok(count < 30 * 500, `${count} searches`)
    })
  }
})
