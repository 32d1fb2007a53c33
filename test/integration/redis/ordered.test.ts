/** Sorted sets, lists and float counters. `test/compat/redis/commands.slow.test.ts` tries their options on redis-server. */
import assert from 'node:assert/strict'
import { describeAsInRedis, dialogues, WRONG_TYPE } from '../../harness/redis-dialogues.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'

describeAsInRedis('sorted set, list and float commands', {
  'support a leaderboard with ZADD, ZINCRBY and ZREVRANGE': `
    ZADD z 10 ann 20 ben       :2                         zadd z
    ZADD z GT CH 5 ann 30 ben  :1                         zadd z
    ZADD z 30 ben              :0
    ZINCRBY z 2.5 ann          "12.5"                     zincr z
    ZINCRBY z 0 cy             "0"                        zincr z
    ZREVRANGE z 0 1 WITHSCORES  *["ben" "30" "ann" "12.5"]
    ZREM z ann; ZRANK z ben    :1; :1                     zrem z
    ZINCRBY z 1 ann            "1"                        zincr z
    ZPOPMAX z 9                *["ben" "30" "ann" "1" "cy" "0"]  zpopmax z, del z`,
  'support a capped list with LPUSH and LTRIM': `
    LPUSH l a b c; LTRIM l 0 1  :3; +OK     lpush l, ltrim l
    RPUSH l d                   :3          rpush l
    RENAME l m                  +OK         rename_from l, rename_to m
    LRANGE m 0 -1               *["c" "b" "d"]
    LTRIM m 1 0                 +OK         ltrim m, del m`,
  'support decimal increments with INCRBYFLOAT': `
    INCRBYFLOAT n 0.1; INCRBYFLOAT n 0.2  "0.1"; "0.3"  incrbyfloat n, incrbyfloat n
    INCR n                                -ERR value is not an integer or out of range
    INCRBYFLOAT n 2.7; INCR n             "3"; :4       incrbyfloat n, incrby n
    HSET h f x; HINCRBYFLOAT h f 1        :1; -ERR hash value is not a float  hset h
    INCRBYFLOAT h inf                     ${WRONG_TYPE}`,
  'support WATCH: EXEC aborts if another client changes the watched key': `
    ZADD z 1 a; RPUSH l a; WATCH z l          :1; :1; +OK
    other: ZREM z b; LREM l 0 b               :0; :0
    MULTI; ZCARD z; EXEC; WATCH z             +OK; +QUEUED; *[:1]; +OK
    other: ZINCRBY z 1 a                      "2"
    MULTI; ZCARD z; EXEC; WATCH z             +OK; +QUEUED; *-1; +OK
    other: ZADD z 3 a                         :0
    MULTI; ZCARD z; EXEC; WATCH l             +OK; +QUEUED; *-1; +OK
    other: RPUSH l b                          :2
    MULTI; LLEN l; EXEC                       +OK; +QUEUED; *-1`,
  'emit a keymiss event for each missing input key of ZUNION': `
    CONFIG SET notify-keyspace-events Em  +OK
    ZUNION 2 a b WEIGHTS 1 2              *[]  keymiss a, keymiss b
    ZUNION 3 a b                          -ERR syntax error`,
})

const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at)

describe('sorted sets, lists and float counters:', () => {
  const redis = MemoryRedis.forEachTest()

  dialogues(redis, {
    '0.1 plus 0.2 gives exactly "0.3", and an increment that overflows is rejected': `
      ZADD z 0.1 a; ZSCORE z a; ZINCRBY z 0.2 a    :1; "0.1"; "0.3"
      INCRBYFLOAT n 1e308; INCRBYFLOAT n 1e308     "1${'0'.repeat(308)}"; -ERR increment would produce NaN or Infinity`,
    'a string beyond every double is no float': `
      SET n 1e5000; INCRBYFLOAT n 1                +OK; -ERR value is not a valid float
      SET n ${'1'.repeat(6_000)}; INCRBYFLOAT n 1  +OK; -ERR value is not a valid float`,
    'remote changes emit keyspace events': `
      remote: ZINCRBY z 1 a      "1"        zadd z
      remote: ZPOPMIN z          *["a" "1"]  zrem z, del z
      remote: LPUSH l a          :1         lpush l
      remote: RPUSH l b          :2         rpush l
      remote: LPOP l             "a"        lrem l
      remote: INCRBYFLOAT n 0.5  "0.5"      incrbyfloat n`,
    'a collection expires as a whole, and is recreated empty': `
      ZADD z 1 a; RPUSH l a; EXPIRE z 5; EXPIRE l 9   :1; :1; :1; :1
      ZINCRBY z 1 b; RPUSH l b; COPY l m; TTL m       "1"; :2; :1; :9
      ZUNIONSTORE y 1 z; TTL y                        :2; :-1
      9000 ms later                                   (nothing)
      ZCARD z; LLEN l; LPOP m; ZCARD y                :0; :0; $-1; :2
      ZINCRBY z 1 b; RPUSH l c; TTL z                 "1"; :1; :-1`,
  })

  it('a command that changes thousands of elements takes several commits', async () => {
    const client = redis.client()
    const all = numbers(2500)
    const reversed = `*[${all.map((at) => `"${2499 - at}"`).join(' ')}]`
    const fill = `ZADD z ${all.map((at) => `${at} m${at}`).join(' ')}; LPUSH l ${all.join(' ')}`
    assert.equal(await client.say(fill), ':2500; :2500')
    for (const [line, expected] of [
      ['ZUNIONSTORE z 2 z z; ZSCORE z m2499', ':2500; "4998"'],
      ['ZREMRANGEBYSCORE z 2 +inf; ZRANGE z 0 -1', ':2499; *["m0"]'],
      ['RENAME l m; LRANGE m 0 -1', `+OK; ${reversed}`],
      ['LPOP m 9999; EXISTS m', `${reversed}; :0`],
    ] as const) {
      const before = redis.commits
      assert.equal(await client.say(line), expected)
      assert.ok(redis.commits >= before + 3, line.slice(0, 20))
    }
  })

  it('a pipeline of small LPUSH and LTRIM commands takes only one commit', async () => {
    const pushAndTrim = `LPUSH l ${numbers(30).join(' ')}; LTRIM l 0 9`
    const replies = await redis.client().say(`${`${pushAndTrim}; `.repeat(20)}LLEN l`)
    assert.match(replies, /:40; \+OK; :10$/)
    assert.equal(redis.commits, 1)
  })

  it('two clients that pop concurrently never get the same element', async () => {
    const [one, other] = [redis.client(), redis.client()]
    await one.say(`RPUSH l ${numbers(2500).join(' ')}`)
    const replies = await Promise.all([one.say('LPOP l 2000'), other.say('LPOP l 2000')])
    const popped = replies.join('').match(/\d+/g)!.map(Number)
    assert.deepEqual(
      popped.sort((a, b) => a - b),
      numbers(2500),
    )
  })

  it('ZRANDMEMBER with a count of 2 can return every ordered pair of distinct members', async () => {
    const client = redis.client()
    await client.say('ZADD z 1 a 2 b 3 c')
    const drawn = await client.say(
      numbers(300)
        .map(() => 'ZRANDMEMBER z 2')
        .join('; '),
    )
    const pairs = new Set(drawn.replaceAll(/[^a-c;]/g, '').split(';'))
    assert.deepEqual([...pairs].sort(), ['ab', 'ac', 'ba', 'bc', 'ca', 'cb'])
  })
})
