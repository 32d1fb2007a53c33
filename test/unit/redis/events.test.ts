/** The keyspace events that a client receives, especially for changes made on other daemons. */
import assert from 'node:assert/strict'
import { dialogues } from '../../harness/redis-dialogues.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'

const MANY = Array.from({ length: 2500 }, (_, i) => i).join(' ')

describe('keyspace events', () => {
  const redis = MemoryRedis.forEachTest()
  dialogues(redis, {
    'report remote changes to a string': `
      remote: MSET a 1 b 1       +OK       set a, set b
      remote: INCR a             :2        incrby a
      remote: DEL a b            :2        del a, del b
      remote: SELECT 2; SET a 1  +OK; +OK  set a in 2`,
    'report a remote change to a hash or a set once, not per field': `
      remote: HSET h f 1 g 1 i 1  :3  hset h
      remote: HDEL h f            :1  hdel h
      remote: DEL h               :1  hdel h, del h
      remote: SADD s a b          :2  sadd s
      remote: EXPIRE s 100        :1  expire s
      remote: SADD s c            :1  sadd s
      remote: PERSIST s           :1  persist s
      remote: SREM s a            :1  srem s
      remote: DEL s               :1  srem s, del s`,
    'report no expiry when a key with a TTL is deleted remotely': `
      SADD s a; EXPIRE s 100  :1; :1  sadd s, expire s
      remote: DEL s           :1      srem s, del s`,
    'do not include del when a peer replaces a string with a set': `
      SET a 1                  +OK     set a
      remote: DEL a; SADD a m  :1; :1  sadd a`,
    'report the expiry of a string once': `
      SET a 1 PX 1000  +OK        set a, expire a
      1100 ms later    (nothing)  expired a
      20000 ms later   (nothing)`,
    'report the expiry of a hash once': `
      HSET h f 1; PEXPIRE h 1000  :1; :1     hset h, expire h
      1100 ms later               (nothing)  expired h
      20000 ms later              (nothing)`,
    'report the expiry of a counter once': `
      INCR n; PEXPIRE n 1000  :1; :1     incrby n, expire n
      1100 ms later           (nothing)  expired n
      20000 ms later          (nothing)`,
    'report the DEL of a counter exactly once': `
      INCR n                :1  incrby n
      DEL n                 :1  del n
      700000000 ms later    (nothing)`,
    'report nothing when the tombstone of a deleted counter field expires': `
      HINCRBY h f 1; HSET h g 1  :1; :1     hincrby h, hset h
      HDEL h f                   :1         hdel h
      700000000 ms later         (nothing)`,
    'report nothing when the tombstone of a counter expires that a peer has created again': `
      INCR n; DEL n       :1; :1     incrby n, del n
      remote: INCR n      :1         incrby n
      700000000 ms later  (nothing)`,
    'report no second expiry after an expired hash is recreated': `
      HSET h f 1; PEXPIRE h 1000  :1; :1     hset h, expire h
      1100 ms later               (nothing)  expired h
      HSET h g 1                  :1         hset h
      200000 ms later             (nothing)
      90000000 ms later           (nothing)`,
    'report a large DEL once': `
      SADD s ${MANY}  :2500  sadd s
      DEL s           :1     del s`,
    'report each local command, even if a later one in the same commit undoes it': `
      SET a 1; GETDEL a                +OK; "1"             set a, del a
      INCR n; EXPIRE n 0               :1; :1               incrby n, del n
      HSET h f 1; HSETNX h g 1; DEL h  :1; :1; :1           hset h, hset h, del h
      SADD s m; SREM s m               :1; :1               sadd s, srem s, del s
      MULTI; INCR n; EXEC              +OK; +QUEUED; *[:1]  incrby n`,
    'report a remote INCR that follows several local INCRs of the same key': `
      INCR n; INCR n  :1; :2  incrby n, incrby n
      remote: INCR n  :3      incrby n`,
  })

  for (const [letters, ...expected] of [
    ['K$', '"__keyspace@0__:a" "set"'],
    ['Eg', '"__keyevent@0__:del" "a"'],
    ['KEh', '"__keyspace@0__:h" "hset"', '"__keyevent@0__:hset" "h"'],
    ['KE'],
    ['A'],
  ]) {
    it(`are ${expected.length > 0 ? 'filtered if notify-keyspace-events is' : 'not published if notify-keyspace-events is only'} "${letters}"`, async () => {
      const listener = redis.client()
      await listener.say(`CONFIG SET notify-keyspace-events ${letters}; PSUBSCRIBE *`)
      await redis.client().say('SET a 1; HSET h f 1; DEL a')
      assert.deepEqual(
        await listener.received(),
        expected.map((event) => `*["pmessage" "*" ${event}]`),
      )
    })
  }

  it('cause no reads of the map while they are disabled', () => {
    redis.serverState.events.publishChanges(['a'], () => assert.fail('the map was read'))
  })
})

describe('a key that expires before its write is on the disk', () => {
  const redis = MemoryRedis.forEachTest()

  it('causes exactly one expired event', async () => {
    const [client, listener] = [redis.client(), redis.client()]
    await listener.say('CONFIG SET notify-keyspace-events Ex; SUBSCRIBE __keyevent@0__:expired')
    redis.holdDisk()
    client.send('SET k v PX 1')
    await redis.settle()
    redis.clock.tick(5)
    redis.releaseDisk()
    await redis.settle()
    redis.clock.tick(1_000)
    assert.deepEqual(await listener.received(), ['*["message" "__keyevent@0__:expired" "k"]'])
  })
})
