/** The commands for keys of any type. */
import assert from 'node:assert/strict'
import { ScanCursors } from '../../../src/redis/db/scan-cursors.ts'
import { describeAsInRedis, dialogues } from '../../harness/redis-dialogues.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'

describeAsInRedis('keyspace commands', {
  'work on keys of every type (TYPE, EXISTS, DBSIZE, DEL)': `
    INCR n; HSET h f 1; SADD s m    :1; :1; :1  incrby n, hset h, sadd s
    TYPE n; TYPE h; TYPE s; TYPE x  +string; +hash; +set; +none
    EXISTS n n x; DBSIZE            :2; :3
    DEL n x h h                     :2          del n, del h
    KEYS *; RANDOMKEY               *["s"]; "s"`,
  'clear only the selected database with FLUSHDB, and emit no keyspace events for that': `
    SET a 0; SELECT 1; MSET a 1 b 1  +OK; +OK; +OK  set a, set a in 1, set b in 1
    FLUSHDB NOW                      -ERR syntax error
    FLUSHDB SYNC NOW                 -ERR syntax error
    FLUSHDB ASYNC; DBSIZE            +OK; :0
    SELECT 0; GET a                  +OK; "0"
    FLUSHDB; RANDOMKEY               +OK; $-1`,
  'keep the expiry of a renamed key': `
    RENAME a b                         -ERR no such key
    SET a 1 EXAT 9000000000; SADD b m  +OK; :1  set a, expire a, sadd b
    RENAME a a; RENAMENX a b           +OK; :0
    RENAME a b                         +OK      rename_from a, rename_to b
    RENAMENX b c                       :1       rename_from b, rename_to c
    MGET a b c; EXPIRETIME c           *[$-1 $-1 "1"]; :9000000000`,
  'rename or copy a collection with all its elements, replacing the destination': `
    HSET h f 1 g 2; HSET i old 1; SADD s 1 2  :2; :1; :2
    EXPIREAT h 9000000000                     :1
    RENAME h i; COPY s t                      +OK; :1
    HGETALL i; EXPIRETIME i; EXISTS h         *["f" "1" "g" "2"]; :9000000000; :0
    SMEMBERS t; TTL t; SCARD s                *["1" "2"]; :-1; :2`,
  'overwrite the destination of COPY only if REPLACE is given': `
    MSET a 1 b 2           +OK  set a, set b
    COPY a b; COPY none c  :0; :0
    COPY a b REPLACE       :1   copy_to b
    COPY a a DB 15         :1   copy_to a in 15
    COPY a a               -ERR source and destination objects are the same
    COPY a b DB 16         -ERR DB index is out of range
    COPY a b DB            -ERR syntax error
    COPY a b TO 1          -ERR syntax error
    MGET a b               *["1" "1"]`,
  'report the OBJECT ENCODING of a string': `
    MSET n 12 short ${'x'.repeat(44)} long ${'x'.repeat(45)}  +OK
    OBJECT ENCODING n      "int"
    OBJECT ENCODING short  "embstr"
    OBJECT ENCODING long   "raw"
    OBJECT ENCODING none   $-1
    MEMORY USAGE none      $-1`,
  'reject an invalid SCAN cursor or option': `
    SADD s m            :1
    SCAN x              -ERR invalid cursor
    SCAN 0 COUNT 0      -ERR syntax error
    SCAN 0 MATCH        -ERR syntax error
    SCAN 0 KIND set     -ERR syntax error
    SSCAN s 0 TYPE set  -ERR syntax error`,
})

describe('Redis keys:', () => {
  const redis = MemoryRedis.forEachTest()
  dialogues(redis, {
    'a key must not be empty or use the reserved prefix': `
      SET "" 1                           -ERR the key is empty: give at least one byte
      COPY a ""                          -ERR the key is empty: give at least one byte
      GET \0\xffa                        -ERR keys that begin with the bytes 00 ff are reserved
      SELECT 1; SET \0\xffa 1; SELECT 0  +OK; +OK; +OK
      KEYS \0\xff\0d*                    *[]`,
    'expired keys are not listed': `
      SET a 1 PX 100                     +OK
      100 ms later                       (nothing)
      KEYS *; DBSIZE; RANDOMKEY; SCAN 0  *[]; :0; $-1; *["0" *[]]`,
    'KEYS lists the keys that match a pattern, also inside a transaction': `
      MSET b1 1 b22 1 c 1; KEYS b?         +OK; *["b1"]
      MULTI; SELECT 1; SET b4 1; SELECT 0  +OK; +QUEUED; +QUEUED; +QUEUED
      MSET a 1 b 1; KEYS b*; DBSIZE        +QUEUED; +QUEUED; +QUEUED
      EXEC                                 *[+OK +OK +OK +OK *["b" "b1" "b22"] :5]`,
    'OBJECT ENCODING reports hashtable for all hashes and sets': `
      HSET h f 1; OBJECT ENCODING h  :1; "hashtable"
      SADD s 1; OBJECT ENCODING s    :1; "hashtable"`,
  })

  for (const [scan, ...expected] of [
    ['SCAN 0 COUNT 4', '"a" "b1" "b22" "b3"', '"h" "s"'],
    ['SCAN 0 COUNT 2 MATCH b?', '"b1"', '"b3"'],
    ['SCAN 0 TYPE HASH', '"h"'],
    ['HSCAN h 0 COUNT 2', '"f" "1" "g" "2"', '"i" "3"'],
    ['SSCAN s 0 COUNT 1 MATCH y', '', '"y"', ''],
  ] as const) {
    it(`"${scan}" returns the expected pages`, async () => {
      const client = redis.client()
      await client.say('MSET a 1 b1 1 b22 1 b3 1; HSET h f 1 g 2 i 3; SADD s x y')
      const pages: string[] = []
      let cursor = '0'
      do {
        const said = await client.say(scan.replace('0', cursor))
        const [, next = '0', page = said] = /^\*\["(\d+)" \*\[(.*)\]\]$/.exec(said) ?? []
        cursor = next
        pages.push(page)
      } while (cursor !== '0' && pages.length <= expected.length)
      assert.deepEqual(pages, expected)
    })
  }

  it('RANDOMKEY samples the whole database', async () => {
    const client = redis.client()
    await client.say('SELECT 1; MSET z 1 \xff 1')
    client.send(Array(100).fill('RANDOMKEY').join('; '))
    assert.deepEqual(new Set(await client.received()), new Set(['"z"', '"\xff"']))
  })

  it('MEMORY USAGE reports more than the size of the value', async () => {
    const client = redis.client()
    for (const write of ['SET a', 'HSET a f', 'SADD a']) {
      await client.say(`DEL a; ${write} ${'x'.repeat(900)}`)
      const bytes = Number((await client.say('MEMORY USAGE a')).slice(1))
      assert.ok(bytes > 900 && bytes < 4000, `${bytes} bytes after ${write}`)
    }
  })

  it('SCAN accepts only the 10,000 latest cursors, and does not reuse cursors after a restart', () => {
    const cursors = new ScanCursors()
    const given = Array.from({ length: 10_001 }, (_, at) => cursors.createCursor('keys', `k${at}`))
    assert.throws(() => cursors.lastScannedName(given[0]!, 'keys'), /invalid cursor/)
    assert.equal(cursors.lastScannedName(given[1]!, 'keys'), 'k1')
    assert.throws(() => cursors.lastScannedName(given[1]!, 'a hash'), /invalid cursor/)
    redis.clock.tick(1000)
    assert.ok(
      !given.includes(new ScanCursors().createCursor('keys', 'k')),
      'two runs gave the same cursor',
    )
  })
})
