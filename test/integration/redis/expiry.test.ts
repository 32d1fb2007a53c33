/** When keys expire, and what the TTL commands reply. */
import assert from 'node:assert/strict'
import { describeAsInRedis, dialogues } from '../../harness/redis-dialogues.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'

describeAsInRedis('an expiry', {
  'is changed only if its NX, XX, GT or LT condition holds': `
    EXPIREAT a 9000000005        :0
    SET a 1                      +OK  set a
    EXPIREAT a 9000000005 XX     :0
    EXPIREAT a 9000000005 GT     :0
    EXPIREAT a 9000000005 NX     :1   expire a
    EXPIREAT a 9000000006 NX     :0
    EXPIREAT a 9000000005 GT     :0
    EXPIREAT a 9000000005 LT     :0
    EXPIREAT a 9000000006 XX GT  :1   expire a
    EXPIREAT a 9000000004 LT     :1   expire a
    EXPIREAT a 9000000007        :1   expire a
    EXPIRETIME a                 :9000000007
    PERSIST a                    :1   persist a
    PERSIST a; PERSIST none      :0; :0
    TTL a; TTL none              :-1; :-2
    EXPIREAT a 9000000005 LT     :1   expire a`,
  'is rejected with conflicting options, such as NX and XX': `
    EXPIRE a 1 NX XX  -ERR NX and XX, GT or LT options at the same time are not compatible
    EXPIRE a 1 GT LT  -ERR GT and LT options at the same time are not compatible
    EXPIRE a 1 soon   -ERR Unsupported option soon`,
  'is rejected if it overflows 64 bits of milliseconds': `
    SET a 1 EX 0                       -ERR invalid expire time in 'set' command
    SET a 1 EXAT 9223372036854776      -ERR invalid expire time in 'set' command
    SET a 1 XX PX 9223372036854775807  -ERR invalid expire time in 'set' command
    SET a 1 PXAT 9223372036854775807   +OK
    EXPIREAT a 9223372036854775        :1
    EXPIREAT a 9223372036854776        -ERR invalid expire time in 'expireat' command
    PEXPIRE a 9223372036854775807      -ERR invalid expire time in 'pexpire' command
    EXPIRE a -9223372036854776         -ERR invalid expire time in 'expire' command
    EXPIRE a -9223372036854775         :1
    EXISTS a                           :0`,
})

describe('the expiry of a Redis key', () => {
  const redis = MemoryRedis.forEachTest()
  dialogues(redis, {
    'counts down, and is rounded to the nearest second': `
      SETEX a 2 x; PSETEX b 1500 x  +OK; +OK
      PEXPIRETIME a; EXPIRETIME b   :2000000002000; :2000000002
      500 ms later                  (nothing)
      PTTL a; TTL a                 :1500; :2
      1 ms later                    (nothing)
      PTTL a; TTL a                 :1499; :1
      1498 ms later                 (nothing)
      MGET a b                      *["x" $-1]
      1 ms later                    (nothing)
      GET a; TTL a                  $-1; :-2`,
    'takes effect at once if EXPIRE or GETEX gives the current time': `
      MSET a 1 b 1             +OK  set a, set b
      EXPIRE a 0               :1   del a
      GETEX b EXAT 2000000000  "1"  del b
      EXISTS a b               :0`,
    'is capped at about 140,000 years': `
      SET a 1 PXAT 9223372036854775807  +OK
      PEXPIRETIME a                     :${2 ** 52}`,
    'is not inherited by a new key of the same name': `
      INCR n; PEXPIRE n 100  :1; :1
      100 ms later           (nothing)
      GET n; PERSIST n       $-1; :0
      APPEND n x; TTL n      :1; :-1`,
  })

  it('deletes the key if SET gives an expiry time in the past', async () => {
    assert.equal(await redis.client().say('SET a 1; SET a 2 EXAT 2000000000'), '+OK; +OK')
    assert.deepEqual(redis.driver.map.siblings('a'), [])
  })
})
