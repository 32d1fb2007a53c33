/** The commands for strings and counters. */
import assert from 'node:assert/strict'
import { overwriteRange } from '../../../src/redis/commands/strings.ts'
import { describeAsInRedis, NO_INTEGER, WRONG_TYPE } from '../../harness/redis-dialogues.ts'

describeAsInRedis('strings', {
  'are set with NX, XX or SETNX only if the condition holds': `
    SET a 1 XX      $-1
    SET a 1 nx      +OK  set a
    SET a 2 NX      $-1
    SET a 2 NX GET  "1"
    SET a 2 XX GET  "1"  set a
    GETSET a 3      "2"  set a
    SETNX a 4       :0
    SETNX b 4       :1   set b
    MGET a b c      *["3" "4" $-1]`,
  'are not written by a SET with conflicting options': `
    SET a 1 NX XX         -ERR syntax error
    SET a 1 XX NX         -ERR syntax error
    SET a 1 EX 9 PX 9     -ERR syntax error
    SET a 1 EX 9 KEEPTTL  -ERR syntax error
    SET a 1 KEEPTTL EX 9  -ERR syntax error
    SET a 1 EX            -ERR syntax error
    SET a 1 SOON          -ERR syntax error
    GET a                 $-1`,
  'keep their TTL on APPEND, SETRANGE and INCR, and lose it on a plain SET': `
    SET a 1 EXAT 9000000000  +OK  set a, expire a
    SET a 2 KEEPTTL          +OK  set a
    APPEND a 0               :2   append a
    SETRANGE a 0 3           :2   setrange a
    INCR a                   :31  incrby a
    EXPIRETIME a             :9000000000
    SET a 1                  +OK  set a
    EXPIRETIME a             :-1`,
  'support SET on a key that holds a hash, whereas GET and INCR fail with WRONGTYPE': `
    HSET h f 1   :1
    GET h        ${WRONG_TYPE}
    SET h 1 GET  ${WRONG_TYPE}
    INCR h       ${WRONG_TYPE}
    MGET h none  *[$-1 $-1]
    GET none     $-1
    SET h 1      +OK
    GET h        "1"`,
  'are set atomically by MSET and MSETNX': `
    MSET a 1 b 2    +OK  set a, set b
    MSET a 1 b      -ERR wrong number of arguments for 'mset' command
    MSETNX a 1 b    -ERR wrong number of arguments for 'msetnx' command
    MSETNX c 3 b 4  :0
    MSETNX c a d b  :1   set c, set d
    MGET a b c d    *["1" "2" "a" "b"]`,
  'are sliced by GETRANGE, from either end': `
    SET a hello            +OK
    GETRANGE a 0 -1        "hello"
    GETRANGE a 0 0         "h"
    GETRANGE a 1 99        "ello"
    GETRANGE a -3 -2       "ll"
    GETRANGE a -3 3        "ll"
    GETRANGE a -9 1        "he"
    GETRANGE a -1 0        ""
    GETRANGE a 3 1         ""
    GETRANGE a -9 -9       "h"
    GETRANGE a -8 -9       ""
    GETRANGE none 0 -1     ""
    STRLEN a; STRLEN none  :5; :0`,
  'are overwritten by SETRANGE, which pads a gap with zero bytes': `
    SETRANGE a 5 ""         :0
    EXISTS a                :0
    SETRANGE a 2 xyz        :5  setrange a
    SETRANGE a 3 Y          :5  setrange a
    SETRANGE a 9 ""         :5
    SETRANGE a -1 x         -ERR offset is out of range
    SETRANGE a 536870912 x  -ERR string exceeds maximum allowed size (proto-max-bulk-len)
    GET a                   "\0\0xYz"`,
  'are returned and deleted by GETDEL': `
    SET a 1   +OK  set a
    GETDEL a  "1"  del a
    GETDEL a  $-1`,
  'support GETEX, which returns the value and changes its TTL': `
    GETEX a EX x             $-1
    SET a 1                  +OK  set a
    GETEX a EXAT 9000000000  "1"  expire a
    GETEX a                  "1"
    EXPIRETIME a             :9000000000
    GETEX a PERSIST          "1"  persist a
    GETEX a PERSIST          "1"
    GETEX a PERSIST 1        -ERR syntax error
    GETEX a EX               -ERR syntax error
    GETEX a SOON             -ERR syntax error
    GETEX a EX 0             -ERR invalid expire time in 'getex' command
    GETEX a PXAT 1           "1"  del a
    GET a                    $-1`,
  'are incremented and decremented as exact 64-bit integers': `
    INCRBY n 9223372036854775807   :9223372036854775807
    INCR n                         -ERR increment or decrement would overflow
    DECR n                         :9223372036854775806
    DECRBY n 6                     :9223372036854775800
    DECRBY n -9223372036854775808  -ERR decrement would overflow
    INCRBY n 9223372036854775808   ${NO_INTEGER}
    INCRBY n 01                    ${NO_INTEGER}
    SET n x; INCR n                +OK; ${NO_INTEGER}`,
})

describe('SETRANGE', () => {
  it('produces a value of at most 16 MiB', () => {
    const [most, byte] = [16 * 1024 * 1024, Uint8Array.of(1)]
    assert.equal(overwriteRange(byte, most - 1, byte).length, most)
    assert.throws(() => overwriteRange(byte, most, byte), /exceeds maximum allowed size/)
  })
})
