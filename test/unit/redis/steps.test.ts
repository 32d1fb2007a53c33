/**
 * Commands that take several commits: the size of each commit, and concurrent writes between them.
 */
import assert from 'node:assert/strict'
import { MemoryRedis } from '../../harness/redis-memory.ts'

const NUMBERS = Array.from({ length: 3_000 }, (_, at) => at)
const words = (each: (at: number) => string): string => NUMBERS.map(each).join(' ')
const SADD = `SADD big ${words((at) => `m${at}`)}`
const ZADD = `ZADD big ${words((at) => `${at} m${at}`)}`

describe('multi-commit Redis commands:', () => {
  const redis = MemoryRedis.forEachTest()

  for (const [fill, command, left] of [
    [SADD, 'DEL big', ':0'],
    [SADD, 'SUNIONSTORE copy big', ':2'],
    [ZADD, 'ZUNIONSTORE copy 1 big', ':2'],
    [ZADD, 'ZPOPMIN big 5000', ':0'],
    [ZADD, 'ZREMRANGEBYRANK big 0 -1', ':0'],
    [`RPUSH big ${words(String)}`, 'LTRIM big 1 0', ':0'],
  ] as const) {
    it(`"${command}" changes at most 750 elements per commit`, async () => {
      const client = redis.client()
      await client.say(fill)
      const before = redis.commits
      await client.say(command)
      assert.ok(redis.commits - before >= NUMBERS.length / 750)
      assert.equal(await client.say('EXISTS big copy'), left)
    })
  }

  for (const [fill, store, change, check, expected] of [
    [
      SADD,
      'SUNIONSTORE copy big',
      'SREM big m999; SADD big z',
      'SMISMEMBER copy m999 z',
      '*[:1 :0]',
    ],
    [
      ZADD,
      'ZUNIONSTORE copy 1 big',
      'ZADD big 7 m2999 9999 z',
      'ZMSCORE copy m2999 z',
      '*["2999" $-1]',
    ],
  ] as const) {
    it(`"${store}" ignores concurrent changes to its source key`, async () => {
      const [client, other] = [redis.client(), redis.client()]
      await client.say(fill)
      redis.holdDisk()
      await client.say(store)
      await other.say(change)
      redis.releaseDisk()
      assert.deepEqual(await client.received(), [':3000'])
      assert.equal(await client.say(check), expected)
    })
  }

  it('SUNIONSTORE and ZUNIONSTORE can overwrite their own source key', async () => {
    const client = redis.client()
    await client.say(`${SADD}; SADD more z m7`)
    assert.equal(await client.say('SUNIONSTORE big big more; SCARD big'), ':3001; :3001')
    assert.equal(await client.say('ZUNIONSTORE big 2 big more; ZSCORE big m7'), ':3001; "2"')
  })

  it('COPY of a hash with megabytes takes a commit for every few of them', async () => {
    const client = redis.client()
    for (let at = 0; at < 16; at++) await client.say(`HSET big f${at} ${'v'.repeat(1_000_000)}`)
    await client.say(
      `HSET big ${NUMBERS.slice(0, 1_000)
        .map((at) => `small${at} v`)
        .join(' ')}`,
    )
    const before = redis.commits
    await client.say('COPY big copy')
    assert.ok(redis.commits - before > 3)
    assert.equal(await client.say('HLEN copy; HSTRLEN copy f11'), ':1016; :1000000')
  })

  it('SUNIONSTORE removes exactly the old members of a destination that it scans in steps', async () => {
    const client = redis.client()
    for (const start of ['a', 'b', 'c', 'd'])
      await client.say(`SADD big ${words((at) => `${start}${at}`)}`)
    await client.say('SUNIONSTORE copy big; SADD copy a0x d999x')
    assert.equal(await client.say('SUNIONSTORE copy big'), ':12000')
    assert.equal(await client.say('SCARD copy; SMISMEMBER copy a0x d999x'), ':12000; *[:0 :0]')
  })

  it('FLUSHALL deletes more keys than fit in one batch, in every database', async () => {
    const client = redis.client()
    for (const start of ['a', 'b']) await client.say(`MSET ${words((at) => `${start}${at} v`)}`)
    await client.say('SELECT 3; SADD set m')
    assert.equal(await client.say('FLUSHALL; DBSIZE; SELECT 0; DBSIZE'), '+OK; :0; +OK; :0')
  })
})
