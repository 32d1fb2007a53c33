/** MULTI, EXEC and WATCH. */
import assert from 'node:assert/strict'
import { describeAsInRedis, dialogues, NO_INTEGER } from '../../harness/redis-dialogues.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'
import { encodeCommand } from '../../harness/redis.ts'

const ABORTED = '-EXECABORT Transaction discarded because of previous errors.'

describeAsInRedis('a transaction', {
  'runs at EXEC, and continues after a command that fails': `
    MULTI; SET a x; INCR a; GET a  +OK; +QUEUED; +QUEUED; +QUEUED
    other: GET a                   $-1
    EXEC                           *[+OK ${NO_INTEGER} "x"]  set a
    EXEC                           -ERR EXEC without MULTI`,
  'applies a queued SELECT only to the commands after it': `
    SET a 0; MULTI; GET a; SELECT 1; DBSIZE  +OK; +OK; +QUEUED; +QUEUED; +QUEUED
    EXEC; GET a                              *["0" +OK :0]; $-1`,
  'runs queued CLIENT GETNAME and SETNAME in order': `
    MULTI; CLIENT GETNAME; CLIENT SETNAME me  +OK; +QUEUED; +QUEUED
    EXEC                                      *[$-1 +OK]`,
  'runs commands without keys, and does not block on WAIT': `
    MULTI; ECHO a; WAIT 1 0; WAIT 1 -1  +OK; +QUEUED; +QUEUED; +QUEUED
    EXEC; PING                          *["a" :0 -ERR timeout is negative]; +PONG`,
  'rejects a nested MULTI or WATCH, and ends with DISCARD': `
    MULTI; SET a 1  +OK; +QUEUED
    MULTI           -ERR MULTI calls can not be nested
    WATCH a         -ERR WATCH inside MULTI is not allowed
    DISCARD; GET a  +OK; $-1
    DISCARD         -ERR DISCARD without MULTI`,
  'is aborted after a rejected command': `
    MULTI; SET a 1; GET  +OK; +QUEUED; -ERR wrong number of arguments for 'get' command
    EXEC                 ${ABORTED}
    MULTI; SET a 1       +OK; +QUEUED
    EXEC now             -EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command
    GET a                $-1`,
  'is aborted after a write to a watched key': `
    SET a 1; WATCH a h             +OK; +OK
    other: SET b 1                 +OK
    MULTI; EXEC                    +OK; *[]
    WATCH h; WATCH a               +OK; +OK
    other: HSET h f 1              :1
    MULTI; DEL a; EXEC; GET a      +OK; +QUEUED; *-1; "1"
    MULTI; EXEC                    +OK; *[]
    WATCH a; SET a 2; MULTI; EXEC  +OK; +OK; +OK; *-1`,
  'watches nothing after UNWATCH or DISCARD': `
    WATCH a; SET a 1; UNWATCH         +OK; +OK; +OK
    MULTI; EXEC                       +OK; *[]
    WATCH a; SET a 2; MULTI; DISCARD  +OK; +OK; +OK; +OK
    MULTI; EXEC                       +OK; *[]`,
})

describe('a transaction of a Redis client', () => {
  const redis = MemoryRedis.forEachTest()
  dialogues(redis, {
    'is aborted after a watched key has expired': `
      SET a 1 PX 100; WATCH a  +OK; +OK
      100 ms later             (nothing)
      MULTI; EXEC              +OK; *-1`,
    'cannot contain HEARSAY.STATUS': `
      MULTI; HEARSAY.STATUS  +OK; -ERR Command not allowed inside a transaction
      EXEC                   ${ABORTED}`,
    'rolls back its writes, events, messages and SELECT if its commit is rejected': `
      other: SUBSCRIBE news                     *["subscribe" "news" :1]
      MULTI; SET a 1; SELECT 1; PUBLISH news x  +OK; +QUEUED; +QUEUED; +QUEUED
      SET ${'k'.repeat(1025)} 1                 +QUEUED
      EXEC                                      -ERR the key has 1025 bytes, at most 1024 are possible
      other:                                    (nothing)
      INCR a                                    :1  incrby a`,
    'can subscribe and then publish, and the EXEC reply includes the published message': `
      MULTI; SUBSCRIBE a; PUBLISH a x  +OK; +QUEUED; +QUEUED
      EXEC                             *[*["subscribe" "a" :1] *["message" "a" "x"]]; :1`,
  })

  for (const [command, answer] of [
    ['DISCARD', '+OK; +PONG'],
    ['RESET', '+RESET; +PONG'],
    ['QUIT', '+OK'],
    [
      'EXEC',
      '-EXECABORT Transaction discarded because of: a transaction has at most 67108864 bytes; +PONG',
    ],
  ]) {
    it(`is discarded by ${command} after exceeding the size limit`, async () => {
      const client = redis.client()
      client.send('MULTI')
      // The words alone are below the limit, but each needs some memory besides its bytes.
      const large = encodeCommand(['ECHO', Buffer.alloc(1024 * 1024 - 100)])
      for (let count = 0; count < 65; count++) client.socket.push(large)
      assert.deepEqual((await client.received()).slice(-2), [
        '+QUEUED',
        '-ERR a transaction has at most 67108864 bytes',
      ])
      assert.equal(await client.say(`${command}; PING`), answer)
    })
  }
})
