/** A command that fits in a transaction is one commit outside of MULTI too. */
import assert from 'node:assert/strict'
import { SETTINGS } from '../../harness/fleet.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'

const words = (length: number, each = (at: number): string => `m${at}`): string =>
  Array.from({ length }, (_, at) => each(at)).join(' ')
const SADD = `SADD big ${words(1_200)}`
const ZADD = `ZADD big ${words(1_200, (at) => `${at} m${at}`)}`
const RPUSH = `RPUSH big ${words(1_200, () => 'x')}`

describe('a Redis command on a large collection', () => {
  const redis = MemoryRedis.forEachTest(SETTINGS)

  for (const [fill, command] of [
    [`SADD big ${words(600)}; SADD live ${words(600)}`, 'RENAME big live'],
    [`SADD big ${words(5_000)}`, 'RENAMENX big live'],
    [`HSET big ${words(6, (at) => `f${at} ${'x'.repeat(1_000_000)}`)}`, 'COPY big copy'],
    [`${SADD}; SADD more ${words(600)}`, 'DEL big more'],
    [SADD, 'SET big string'],
    [SADD, 'EXPIRE big 0'],
    [`${SADD}; SADD copy ${words(6_000)}`, 'SUNIONSTORE copy big'],
    [ZADD, 'ZUNIONSTORE copy 1 big'],
    [ZADD, 'ZPOPMIN big 5000'],
    [ZADD, 'ZREMRANGEBYRANK big 0 -1'],
    [RPUSH, 'LTRIM big 1 0'],
    [RPUSH, 'LREM big 0 x'],
    [`MSET ${words(6_000, (at) => `k${at} v`)}`, 'FLUSHDB'],
  ] as const) {
    it(`runs in a single commit if it is within the transaction size limit: "${command}"`, async () => {
      const client = redis.client()
      await client.say(fill)
      const before = redis.commits
      assert.doesNotMatch(await client.say(command), /^-/)
      assert.equal(redis.commits - before, 1)
    })
  }

  it('is split into several commits if it exceeds the transaction size limit or the free memory', async () => {
    const client = redis.client()
    const isSplit = async (command: string): Promise<boolean> => {
      assert.match(await client.say(`MULTI; ${command}; EXEC`), /; -/)
      const before = redis.commits
      assert.doesNotMatch(await client.say(command), /^-/)
      return redis.commits - before > 1
    }
    await client.say(`SADD big ${words(5_001)}`)
    assert.ok(await isSplit('RENAME big live'))
    const { requests } = redis.driver.map.memory
    requests.setFreeMemoryProbe(() => ({ heap: 3e6, all: 3e6 }))
    // The driver's monitor would restore the real figures at its next measurement.
    requests.setFreeMemoryProbe = () => undefined
    assert.ok(await isSplit('COPY live big'))
    assert.ok(await isSplit('DEL live'))
    assert.equal(await client.say('SCARD big; SCARD live'), ':5001; :0')
  })

  it('gets one commit of its own if it follows other commands in a pipeline', async () => {
    const client = redis.client()
    await client.say(SADD)
    const before = redis.commits
    assert.equal(await client.say('SET small 1; DEL big'), '+OK; :1')
    assert.equal(redis.commits - before, 2)
  })

  it('still needs only one commit if the key has an old counter tombstone', async () => {
    const client = redis.client()
    await client.say(`HINCRBY big n 1; HSET big ${words(10_100, (at) => `f${at} v`)}`)
    await client.say('DEL big')
    await client.say(`HSET big ${words(1_200, (at) => `f${at} v`)}`)
    const before = redis.commits
    assert.equal(await client.say('DEL big'), ':1')
    assert.equal(redis.commits - before, 1)
  })
})
