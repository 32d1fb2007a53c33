/** The commands for hashes and sets. */
import assert from 'node:assert/strict'
import { partialShuffle } from '../../../src/redis/db/sampling.ts'
import { describeAsInRedis, dialogues, WRONG_TYPE } from '../../harness/redis-dialogues.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'

describeAsInRedis('hash commands', {
  'return the number of fields that HSET added or HDEL removed': `
    HSET h f 1 g 2         :2   hset h
    HSET h g 3 i 4         :1   hset h
    HMSET h i 5            +OK  hset h
    HSET h f 1 g           -ERR wrong number of arguments for 'hset' command
    HSETNX h f 9           :0
    HSETNX h j 6           :1   hset h
    HGETALL h              *["f" "1" "g" "3" "i" "5" "j" "6"]
    HDEL h x; HDEL none x  :0; :0
    HDEL h f g x           :2   hdel h
    HDEL h i j             :2   hdel h, del h`,
  'read a hash with HMGET, HEXISTS, HSTRLEN, HLEN, HKEYS and HVALS': `
    HSET h f one g two        :2
    HMGET h g x               *["two" $-1]
    HEXISTS h f; HEXISTS h x  :1; :0
    HSTRLEN h f; HSTRLEN h x  :3; :0
    HLEN h; HLEN none         :2; :0
    HKEYS h; HVALS h          *["f" "g"]; *["one" "two"]`,
  'increment a numeric field with HINCRBY': `
    HSET h text x                    :1  hset h
    HINCRBY h n 5                    :5  hincrby h
    HINCRBY h text 1                 -ERR hash value is not an integer
    HINCRBY h n 9223372036854775807  -ERR increment or decrement would overflow`,
  'reply WRONGTYPE if the key is a set': `
    SADD s m       :1
    HGET s m       ${WRONG_TYPE}
    HLEN s         ${WRONG_TYPE}
    HSCAN s 0      ${WRONG_TYPE}
    HINCRBY s m 1  ${WRONG_TYPE}`,
  'return random fields from HRANDFIELD, which repeat only with a negative count': `
    HRANDFIELD h; HRANDFIELD h -2                $-1; *[]
    HSET h f 1                                   :1
    HRANDFIELD h; HRANDFIELD h 0                 "f"; *[]
    HRANDFIELD h 2; HRANDFIELD h -2              *["f"]; *["f" "f"]
    HRANDFIELD h 1 WITHVALUES                    *["f" "1"]
    HRANDFIELD h 1 VALUES                        -ERR syntax error
    HRANDFIELD h 1 WITHVALUES x                  -ERR syntax error
    HRANDFIELD h 4611686018427387904 WITHVALUES  -ERR value is out of range`,
})

describeAsInRedis('sets', {
  'ignore duplicate members in SADD': `
    SADD s 1 2 2                  :2  sadd s
    SADD s 1                      :0
    SISMEMBER s 1; SISMEMBER s 3  :1; :0
    SMISMEMBER s 3 2              *[:0 :1]
    SMEMBERS s; SCARD s           *["1" "2"]; :2
    SREM s 1 2 3                  :2  srem s, del s`,
  'support union, intersection and difference': `
    SADD a 1 2 3; SADD b 2 3 4  :3; :3  sadd a, sadd b
    SINTER a b; SDIFF a b       *["2" "3"]; *["1"]
    SUNIONSTORE c a b           :4      sunionstore c
    SDIFFSTORE c c a            :1      sdiffstore c
    SMEMBERS c                  *["4"]
    SINTERSTORE c a none        :0      del c
    SINTERSTORE c a none        :0`,
  'count their intersection with SINTERCARD, up to LIMIT': `
    SADD a 1 2 3; SADD b 2 3 4  :3; :3
    SINTERCARD 1 a              :3
    SINTERCARD 2 a b LIMIT 0    :2
    SINTERCARD 2 a b LIMIT 1    :1
    SINTERCARD 2 a b LIMIT -1   -ERR LIMIT can't be negative
    SINTERCARD 2 a b LIMIT      -ERR syntax error
    SINTERCARD 2 a b MOST 1     -ERR syntax error
    SINTERCARD 0 a              -ERR numkeys should be greater than 0
    SINTERCARD 3 a b            -ERR Number of keys can't be greater than number of args`,
  'move a member to another set with SMOVE': `
    SADD a 1 2; SADD b 2; SET text x  :2; :1; +OK  sadd a, sadd b, set text
    SMOVE none text 1                 :0
    SMOVE a text 9                    ${WRONG_TYPE}
    SMOVE a b 9                       :0
    SMOVE a a 1                       :1
    SMOVE a b 1                       :1           srem a, sadd b
    SMOVE a b 2                       :1           srem a, del a
    SMEMBERS b                        *["1" "2"]`,
  'remove and return members with SPOP': `
    SPOP s; SPOP s 1  $-1; *[]
    SADD s 1          :1   sadd s
    SPOP s 0          *[]
    SPOP s -1         -ERR value is out of range, must be positive
    SPOP s 1 1        -ERR syntax error
    SPOP s            "1"  spop s, del s`,
})

describe('Redis hashes and sets:', () => {
  const redis = MemoryRedis.forEachTest()
  dialogues(redis, {
    'an expired hash or set reads as empty': `
      HSET h f 1; SADD s m                 :1; :1
      PEXPIRE h 100; PEXPIRE s 100         :1; :1
      100 ms later                         (nothing)
      HGET h f; HGETALL h; HLEN h          $-1; *[]; :0
      SMEMBERS s; SCARD s; SMISMEMBER s m  *[]; :0; *[:0]
      SISMEMBER s m; SSCAN s 0             :0; *["0" *[]]`,
    'SMEMBERS and SSCAN return members in byte order, even within the pipeline or MULTI that added them': `
      SADD s b d                                 :2
      SADD s c a; SREM s d; SMEMBERS s; SCARD s  :2; :1; *["a" "b" "c"]; :3
      MULTI; SADD s 1; SSCAN s 0; EXEC           +OK; +QUEUED; +QUEUED; *[:1 *["0" *["1" "a" "b" "c"]]]`,
    'SRANDMEMBER rejects a request for more than a million members': `
      SADD s m                :1
      SRANDMEMBER s -1000001  -ERR value is out of range`,
  })

  it('SPOP with a count keeps the remaining members', async () => {
    const [client, listener] = [redis.client(), redis.client()]
    await listener.say(
      'CONFIG SET notify-keyspace-events KA; SADD s a b c; SUBSCRIBE __keyspace@0__:s',
    )
    const said = await client.say('SPOP s 2; SMEMBERS s')
    assert.match(said, /^\*\["." "."\]; \*\["."\]$/)
    assert.deepEqual(said.match(/\w/g)?.sort(), ['a', 'b', 'c'])
    assert.equal((await listener.received()).at(-1), '*["message" "__keyspace@0__:s" "spop"]')
  })

  it('SRANDMEMBER can pick every member, and its shuffle can produce every order', async () => {
    const drawn = await redis.client().say('SADD s a b c; SRANDMEMBER s -200')
    assert.deepEqual(new Set(drawn.match(/[a-z]/g)), new Set('abc'))
    const pairs = Array.from({ length: 500 }, () => partialShuffle(['a', 'b', 'c'], 2).join(''))
    assert.deepEqual(new Set(pairs), new Set(['ab', 'ac', 'ba', 'bc', 'ca', 'cb']))
  })
})
