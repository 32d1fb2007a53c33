/** What `import` makes of Redis commands: the keys that they leave behind, and what it says about the others. */
import assert from 'node:assert/strict'
import { gzipSync } from 'node:zlib'
import { BadLine, SkipReport } from '../../../src/import/file-key.ts'
import { readKeys } from '../../../src/import/read-file.ts'
import { HearsayError } from '../../../src/errors.ts'
import { encodeCommand } from '../../harness/redis.ts'
import { pieces, readRedis } from './reading.ts'

async function read(content: string | Uint8Array, size = 1000) {
  const leftOut = new SkipReport()
  return readRedis(await readKeys(pieces(Buffer.from(content), size), leftOut), leftOut)
}

async function refusal(content: string | Uint8Array): Promise<string> {
  try {
    await read(content)
  } catch (error) {
    assert(error instanceof HearsayError, String(error))
    return `${error instanceof BadLine ? error.line : ''}: ${error.message}`
  }
  throw new assert.AssertionError({ message: `taken: ${String(content)}` })
}

const inProtocol = (lines: readonly string[]): Buffer =>
  Buffer.concat(lines.map((line) => encodeCommand(line.split(' '))))

describe('import of Redis commands', () => {
  const far = 99_999_999_999_000
  const cases: [
    title: string,
    commands: string[],
    found: Record<string, unknown>,
    leftOut?: string[],
  ][] = [
    [
      'applies INCR, INCRBY, DECR and APPEND to a string',
      ['SET a 1', 'INCR a', 'INCRBY a 5', 'DECR a', 'APPEND a x'],
      { a: '6x' },
    ],
    [
      'honours NX and XX of SET, and DEL',
      ['set a 1', 'SET b 2 NX', 'SET b 3 NX', 'SET c 1 XX', 'DEL a'],
      { b: '2' },
    ],
    [
      'keeps the expiry times of PXAT and EXPIREAT',
      [`SET a 1 PXAT ${far}`, 'SET b 1', `EXPIREAT b ${far / 1000}`],
      { a: ['1', far], b: ['1', far] },
    ],
    [
      'keeps a TTL through SET KEEPTTL and INCR',
      [`SET a 1 PXAT ${far}`, 'SET a 2 KEEPTTL', 'INCR a'],
      { a: ['3', far] },
    ],
    [
      'clears a TTL on PERSIST or a plain SET',
      [`SET a 1 PXAT ${far}`, 'PERSIST a', `SET b 1 PXAT ${far}`, 'SET b 2'],
      { a: '1', b: '2' },
    ],
    [
      'applies HMSET, HDEL, HSETNX and HINCRBY to a hash',
      ['HMSET h f 1 g 2', 'HDEL h f', 'HSETNX h g 3', 'HINCRBY h n 4'],
      { h: ['g=2', 'n=4'] },
    ],
    [
      'applies SADD, SREM and PEXPIREAT to a set',
      ['SADD s a b', 'SREM s a', `PEXPIREAT s ${far}`],
      { s: [['b'], far] },
    ],
    [
      'renames a hash to the name of an emptied set',
      ['SADD s a', 'SREM s a', 'HSET h f 1', 'RENAME h s'],
      { s: ['f=1'] },
    ],
    [
      'applies MSET and a transaction, but no MSETNX with an existing key',
      ['MSET a 1 b 2', 'MSETNX b 3 c 4', 'MULTI', 'SET d 1', 'EXEC', 'PING'],
      { a: '1', b: '2', d: '1' },
    ],
    [
      'applies FLUSHDB only to the selected database',
      ['SET a 1', 'SELECT 3', 'SET a 3', 'FLUSHDB', 'SET b 3'],
      { a: '1', '\0\xff\0d\x03b': '3' },
    ],
    [
      'keeps lists and sorted sets, but skips streams and bitmaps',
      [
        'RPUSH l 1',
        'RPUSH l 2',
        'LPUSH m 1',
        'ZADD z 1 a',
        'XADD x * f 1',
        'SET s abc',
        'SETBIT s 1 1',
      ],
      { l: ['0:1', '1:2'], m: ['0:1'], z: ['a:1'] },
      ['1 stream', '1 key written by SETBIT'],
    ],
    [
      'ignores commands that write no key',
      ['SET a 1', 'GET a', 'PUBLISH a b', 'CLUSTER INFO', 'FT.CREATE i', 'FT.DROPINDEX i'],
      { a: '1' },
    ],
    ['returns to database 0 on RESET', ['SELECT 1', 'RESET', 'SET a 1'], { a: '1' }],
    [
      'applies SETRANGE, with zero padding',
      ['SET a abc', 'SETRANGE a 1 x', 'SETRANGE b 2 x'],
      { a: 'axc', b: '\0\0x' },
    ],
    [
      'applies SUNIONSTORE, SINTERSTORE and SDIFFSTORE',
      ['SADD a 1 2', 'SADD b 2 3', 'SUNIONSTORE u a b', 'SINTERSTORE i a b', 'SDIFFSTORE i b b'],
      { a: ['1', '2'], b: ['2', '3'], u: ['1', '2', '3'] },
    ],
    [
      'applies SMOVE, and copies a set independently of its source',
      ['SADD a 1', 'SMOVE a b 1', 'SMOVE a b 2', 'COPY b c', 'SREM b 1'],
      { c: ['1'] },
    ],
    [
      'honours the DB and REPLACE options of COPY',
      ['SET a 1', 'SET b 2', 'COPY a b', 'COPY a c DB 1', 'COPY b a REPLACE'],
      { a: '2', b: '2', '\0\xff\0d\x01c': '1' },
    ],
    [
      'skips a Redis stream even after RENAME and COPY',
      ['XADD l * f 1', 'RENAME l m', 'COPY m n'],
      {},
      ['2 stream'],
    ],
    [
      'applies pushes, RPOP, LTRIM and COPY to a list',
      ['RPUSH l a b c', 'LPUSH l z', 'RPOP l', 'LTRIM l 0 1', 'COPY l m', `PEXPIREAT m ${far}`],
      { l: ['0:z', '1:a'], m: [['0:z', '1:a'], far] },
    ],
    [
      'skips lists written by RPOPLPUSH or LSET',
      ['RPUSH l a', 'RPOPLPUSH l m', 'RPUSH n a', 'LSET n 0 b'],
      {},
      ['2 key written by RPOPLPUSH', '1 key written by LSET'],
    ],
    // The sums of doubles, as Redis has them.
    [
      'adds sorted-set scores as doubles, as Redis does',
      [
        'ZINCRBY z 0.1 a',
        'ZINCRBY z 0.2 a',
        'ZADD z 0.1 b 5 c',
        'ZADD z GT INCR 0.2 b',
        'ZPOPMAX z',
      ],
      { z: ['a:0.30000000000000004', 'b:0.30000000000000004'] },
    ],
    [
      'skips a key copied to a database above 15',
      ['SET a 1', 'COPY a b DB 20'],
      { a: '1' },
      ['1 key in a database above 15'],
    ],
    [
      'skips both source and destination of SMOVE if the source has an unsupported type',
      ['XADD s * f 1', 'SADD t a', 'SMOVE s t x'],
      {},
      ['2 stream'],
    ],
    [
      'keeps the TTL of a set on SMOVE to itself',
      ['SADD s a', `EXPIREAT s ${far / 1000}`, 'SMOVE s s a'],
      { s: [['a'], far] },
    ],
    [
      'imports a string that replaced a sorted set, and reports only the FUNCTION LOAD as skipped',
      ['RPUSH l 1', 'DEL l', 'ZADD z 1 a', 'SET z 1', 'FUNCTION LOAD x'],
      { z: '1' },
      ['1 script'],
    ],
    [
      'skips a key written by SETBIT, even after later string commands',
      ['SETBIT s 1 1', 'APPEND s x', 'INCRBYFLOAT s 1'],
      {},
      ['1 key written by SETBIT'],
    ],
    [
      'skips the destination of BITOP',
      ['SET a 1', 'SET b 2', 'BITOP NOT b a'],
      { a: '1' },
      ['1 key written by BITOP'],
    ],
    [
      'skips a stream created by XGROUP CREATE',
      ['XGROUP CREATE x g $ MKSTREAM', 'XADD x * f 1'],
      {},
      ['1 stream'],
    ],
    [
      'skips a set after the nondeterministic SPOP, and also skips any union of that set',
      ['SADD a 1', 'SPOP a', 'SUNIONSTORE b a'],
      {},
      ['2 key written by SPOP'],
    ],
    ['empties every database on FLUSHALL', ['SET a 1', 'SELECT 1', 'SET b 1', 'FLUSHALL'], {}],
    [
      'does not mistake the values of MSETNX for keys',
      ['SET a 1', 'MSETNX b a c a'],
      { a: '1', b: 'a', c: 'a' },
    ],
    [
      'applies SET XX, SETNX, GETSET and DECRBY',
      ['SET a 1', 'SET a 2 XX', 'SETNX a 3', 'GETSET b 4', 'DECRBY c 5'],
      { a: '2', b: '4', c: '-5' },
    ],
    [
      'applies RENAMENX only if the destination is missing',
      ['MSET a 1 b 2 c 3', 'RENAMENX a b', 'RENAMENX c d'],
      { a: '1', b: '2', d: '3' },
    ],
    [
      'ignores RENAME, COPY and EXPIRE of a missing key',
      ['MSET a 1 b 2', 'RENAME a b', 'RENAME x b', 'COPY x b REPLACE', 'EXPIRE x 9'],
      { b: '1' },
    ],
    [
      'copies a hash independently of its source',
      ['HSETNX h n 1', 'COPY h i', 'HINCRBY h n 2'],
      { h: ['n=3'], i: ['n=1'] },
    ],
    [
      'ignores a missing member in SMOVE and a missing key in SUNIONSTORE',
      ['SADD a 1', 'SMOVE a b 2', 'SUNIONSTORE c a none'],
      { a: ['1'], c: ['1'] },
    ],
    [
      'treats an empty set as a missing key',
      ['SADD a 1', 'SREM a 1', 'SINTERSTORE b a', 'MSETNX a 2 b 3'],
      { a: '2', b: '3' },
    ],
    [
      'deletes a key whose TTL is set to zero or less',
      ['SET a 1', 'EXPIRE a 0', 'INCR a', 'SET b 1', 'PEXPIRE b -1', 'SETNX b 2'],
      { a: '1', b: '2' },
    ],
    [
      'keeps a key that is moved from the unsupported database 16 to database 0',
      ['SELECT 16', 'SET a 1', 'SELECT 0', 'SET b 2', 'SELECT 16', 'MOVE a 0'],
      { a: '1', b: '2' },
    ],
    [
      'accepts a key name of 1024 bytes',
      [`SETNX ${'k'.repeat(1024)} 1`],
      { ['k'.repeat(1024)]: '1' },
    ],
    [
      'skips a hash field if its name and the key together exceed 1024 bytes',
      [`HSET h ${'f'.repeat(1022)} 1`],
      {},
      ['1 field with a name of more than 1024 bytes, counting the key'],
    ],
    // The moment 5 was still to come when Redis wrote these commands.
    [
      'keeps a key whose past expiry time is later extended or removed',
      ['SET a 1 PXAT 5', `PEXPIREAT a ${far}`, 'SADD s m', 'PEXPIREAT s 5', 'PERSIST s'],
      { a: ['1', far], s: ['m'] },
    ],
    [
      'applies INCR to the old value of a key that has expired by the time of the import',
      ['INCR n', 'PEXPIREAT n 5', 'INCR n'],
      { n: ['2', 5] },
    ],
    [
      'deletes a key on EXPIREAT 0, but not on EXPIRE 0 XX without a TTL',
      ['SET a 1', 'EXPIREAT a 0', 'SET b 1', 'EXPIRE b 0 XX'],
      { b: '1' },
    ],
    [
      'skips a key set in a database above 15',
      ['SELECT 17', 'SET a 1'],
      {},
      ['1 key in a database above 15'],
    ],
    [
      'skips a key whose name exceeds 1024 bytes',
      [`SET ${'k'.repeat(1025)} 1`],
      {},
      ['1 key with a name of more than 1024 bytes'],
    ],
    [
      'skips a set member if the member and the key together exceed 1024 bytes',
      [`SADD s a ${'k'.repeat(1022)}`],
      { s: ['a'] },
      ['1 member with a name of more than 1024 bytes, counting the key'],
    ],
    [
      'applies a transaction on EXEC, but not on DISCARD',
      ['SET a 1', 'MULTI', 'SET a 2', 'DISCARD', 'MULTI', 'INCR a', 'EXEC'],
      { a: '2' },
    ],
    [
      'skips a transaction that has no EXEC',
      ['SET a 1', 'MULTI', 'SET a 2', 'SET b 2'],
      { a: '1' },
      ['1 transaction that is truncated at the end of the file'],
    ],
    ['clears a TTL on GETEX PERSIST', [`SET a 1 PXAT ${far}`, 'GETEX a PERSIST'], { a: '1' }],
    [
      'copies a TTL with COPY, and clears it when a set is emptied or overwritten',
      [
        'SADD s a',
        `PEXPIREAT s ${far}`,
        'COPY s t',
        'COPY s u',
        'SREM s a',
        'SADD s b',
        'SUNIONSTORE u u',
      ],
      { s: ['b'], t: [['a'], far], u: ['a'] },
    ],
    [
      'keeps the TTL of a hash that SET KEEPTTL overwrites',
      ['HSET h f 1', `PEXPIREAT h ${far}`, 'SET h 2 KEEPTTL'],
      { h: ['2', far] },
    ],
    [
      'applies MOVE and SWAPDB',
      ['SET a 1', 'MOVE a 1', 'SET b 2', 'SWAPDB 0 1'],
      { a: '1', '\0\xff\0d\x01b': '2' },
    ],
    [
      'honours IFEQ and IFNE of SET',
      ['SET a 1', 'SET a 2 IFEQ 1', 'SET a 3 IFEQ 1', 'SET b 1 IFNE 1'],
      { a: '2', b: '1' },
    ],
    [
      'honours the conditions of DELIFEQ and DELEX',
      ['MSET a 1 b 1 c 1', 'DELIFEQ a 1', 'DELEX b IFNE 1', 'DELEX c'],
      { b: '1' },
    ],
    [
      'honours NX, XX and PXAT of MSETEX',
      ['MSETEX 1 a 1', 'MSETEX 2 a 2 b 2 NX', `MSETEX 1 a 3 XX PXAT ${far}`],
      { a: ['3', far] },
    ],
    [
      'applies HSETEX and HGETDEL',
      ['HSETEX h KEEPTTL FIELDS 2 f 1.5 g 1', 'HSETEX h FNX FIELDS 1 f 2', 'HGETDEL h FIELDS 1 g'],
      { h: ['f=1.5'] },
    ],
    [
      'skips hashes that have a TTL on a field',
      ['HSET h f 1', `HPEXPIREAT h ${far} FIELDS 1 f`, 'HSET h g 1', 'HSETEX i EX 9 FIELDS 1 f 1'],
      {},
      ['2 hash key with a TTL on a field'],
    ],
    [
      'skips a key written by SET IFDEQ',
      ['SET a 1', 'SET a 2 IFDEQ 00'],
      {},
      ['1 key written by SET'],
    ],
    [
      'skips the destination of SORT STORE',
      ['SADD s 1', 'SET l x', 'SORT s STORE l', 'SORT s'],
      { s: ['1'] },
      ['1 key written by SORT'],
    ],
    [
      'skips a key written by the unsupported GEORADIUS STORE',
      ['SET a 1', 'GEORADIUS g 0 0 1 km STORE a'],
      {},
      ['1 key written by GEORADIUS'],
    ],
    [
      'skips HyperLogLogs and module values',
      ['PFADD p x', 'PFCOUNT p', 'JSON.SET j $ 1'],
      {},
      ['1 HyperLogLog', '1 module value'],
    ],
    [
      'skips a script and the keys that it declares',
      ['MSET a 1 b 1', 'EVAL x 1 a b'],
      { b: '1' },
      ['1 script', '1 key written by a script'],
    ],
    // Whether the list still exists is unknown, and so is what these commands did.
    [
      'skips a list modified by the unsupported BLPOP, and also any key whose value depends on that list',
      ['RPUSH l 1', 'BLPOP l 0', 'MSETNX l 1 a 1', 'SET b 1', 'RENAMENX b l'],
      {},
      ['3 key written by BLPOP'],
    ],
    [
      'skips a bitmap key, unless a plain SET later replaces the bitmap',
      ['SETBIT a 1 1', 'SET a 1 KEEPTTL', 'COPY a b', 'SET a 2'],
      { a: '2' },
      ['1 key written by SETBIT'],
    ],
    [
      'keeps an overlong key that is renamed to a short name',
      [`SET ${'k'.repeat(2000)} 1`, `RENAME ${'k'.repeat(2000)} a`],
      { a: '1' },
    ],
    [
      'gives no size warning if SREM later removes the oversized member',
      [`SADD s ${'m'.repeat(1000)} ${'k'.repeat(2000)}`, `SREM s ${'k'.repeat(2000)}`],
      { s: ['m'.repeat(1000)] },
    ],
    [
      'skips a sorted set only if a member exceeds 960 bytes',
      [`ZADD fits 1 ${'m'.repeat(960)}`, `ZADD long 1 ${'m'.repeat(961)}`],
      { fits: [`${'m'.repeat(960)}:1`] },
      ['1 sorted set with a member of more than 960 bytes'],
    ],
    [
      'applies the same limit to a member that ZINCRBY adds',
      [`ZINCRBY fits 1 ${'m'.repeat(960)}`, `ZINCRBY long 1 ${'m'.repeat(961)}`],
      { fits: [`${'m'.repeat(960)}:1`] },
      ['1 sorted set with a member of more than 960 bytes'],
    ],
    [
      'skips a value that exceeds 16 MiB',
      ['SETRANGE a 16777216 x', 'APPEND a y'],
      {},
      ['1 key with a value of more than 16777216 bytes'],
    ],
  ]
  for (const [title, commands, found, leftOut = []] of cases) {
    it(title, async () => {
      const typed = await read(commands.join('\n'))
      assert.deepEqual(
        [typed.form, typed.found, typed.leftOut],
        ['typed Redis commands', found, leftOut],
      )
      for (const size of [1, 1000]) {
        const sent = await read(inProtocol(commands), size)
        const form = 'Redis commands in the Redis protocol'
        assert.deepEqual([sent.form, sent.found, sent.leftOut], [form, found, leftOut])
      }
    })
  }

  it('accepts redis-cli output and inline commands', async () => {
    const text = `# don't touch\r\n\r\n  "SET" "a b" "caf\\xc3\\xa9 \\"x\\"\\n"\r\nset voilà 'it\\'s à'\r\nset e ""\r\n`
    const bytes = (word: string): string => Buffer.from(word).toString('latin1')
    const { found, lines } = await read(text)
    assert.deepEqual(found, {
      'a b': bytes('café "x"\n'),
      [bytes('voilà')]: bytes("it's à"),
      e: '',
    })
    assert.deepEqual(lines, [3, 4, 5])
  })

  it('reads gzipped RESP with timestamp annotations, and reports the line number of each key', async () => {
    const bytes = Buffer.concat([
      Buffer.from('#TS:1700000000\r\n'),
      inProtocol(['SELECT 0']),
      encodeCommand(['SET', 'a', 'x\ny']),
      Buffer.from('#TS:1700000001\r\n'),
      inProtocol(['SET b 1']),
    ])
    assert.deepEqual((await read(gzipSync(bytes))).lines, [7, 16])
  })

  // Otherwise an import that resumes with --from-line could miss a key.
  it('orders keys by the line of their last write', async () => {
    assert.deepEqual((await read('SET a 1\nSET b 1\nSET a 2')).lines, [2, 3])
  })

  it('creates no key from an empty name or an empty range', async () => {
    const { found, leftOut } = await read('SET "" 1\nSETRANGE a 5 ""')
    assert.deepEqual([found, leftOut], [{}, ['1 key without a name']])
  })

  it('counts a relative TTL from the time of the import', async () => {
    const commands = [
      'SET a 1 EX 60',
      'PSETEX b 60000 1',
      'SET c 1',
      'EXPIRE c 60',
      'EXPIRE c 9 GT',
    ]
    const before = Date.now()
    const { found } = await read([...commands, 'SET d 1', 'GETEX d PX 60000'].join('\n'))
    for (const key of 'abcd') {
      const from = (found[key] as [string, number])[1] - 60_000
      assert.ok(from >= before && from <= Date.now(), key)
    }
  })

  it('imports the TTL of a hash', async () => {
    const file = pieces(Buffer.from(`HSET h f 1\nPEXPIREAT h ${far}`), 100)
    const ends = []
    for await (const { key } of (await readKeys(file, new SkipReport())).keys) {
      ends.push(key.siblings[0]!.expiresAt)
    }
    assert.deepEqual(ends, [far])
  })

  it('skips and reports a truncated last command', async () => {
    const bytes = inProtocol(['SET a 1', 'SET b 2'])
    for (const cut of [1, 5, 20, 26]) {
      const { found, leftOut } = await read(bytes.subarray(0, -cut))
      assert.deepEqual(found, { a: '1' })
      assert.deepEqual(leftOut, ['1 command that is truncated at the end of the file'])
    }
  })

  for (const [what, content, expected] of [
    [
      'an AOF manifest in place of its files',
      'file appendonly.aof.1.base.rdb seq 1 type b\n',
      /^: it is only the list.*import their directory/,
    ],
    ['a misspelled command', 'SET a 1\nSTE b 2\n', /^2: import does not know this command$/],
    ['SET without a value', 'SET a 1\nSET b\n', /^2: wrong number of arguments for 'set'/],
    ['an unclosed quotation mark', 'SET a "1\n', /^1: a quotation mark is not closed/],
    ['HSET on a string', 'SET a 1\nHSET a f 1\n', /^2: WRONGTYPE/],
    ['INCR on a non-integer', 'SET a x\nINCR a\n', /^2: value is not an integer/],
    [
      'HSET with a field that has no value',
      'HSET h f 1 g\n',
      /^1: wrong number of arguments for 'hset'/,
    ],
    [
      'MSET with a key that has no value',
      'MSET a 1 b\n',
      /^1: wrong number of arguments for 'mset'/,
    ],
    ['RPUSH without arguments', 'RPUSH\n', /^1: wrong number of arguments for 'rpush'/],
    ['SELECT of a negative database', 'SELECT -1\n', /^1: DB index is out of range/],
    ['SUNIONSTORE from a string', 'SET a 1\nSUNIONSTORE b a\n', /^2: WRONGTYPE/],
    ['COPY to a negative database', 'SET a 1\nCOPY a b DB -1\n', /^2: DB index is out of range/],
    ['a type error inside a transaction', 'SET a 1\nMULTI\nSADD a 1\nEXEC\n', /^3: WRONGTYPE/],
    ['INCR with an extra argument', 'INCR a 5\n', /^1: wrong number of arguments for 'incr'/],
    ['MSETEX with too few keys', 'MSETEX 3 a 1\n', /^1: syntax error/],
    [
      'an unknown command in RESP',
      '*2\r\n$6\r\nnewcmd\r\n$1\r\na\r\n',
      /^1: import does not know the command NEWCMD: start a server/,
    ],
    [
      'CLUSTER FLUSHSLOT',
      inProtocol(['SET a 1', 'cluster flushslot 15495 sync']).toString(),
      /^8: .* CLUSTER FLUSHSLOT: start a server/,
    ],
    [
      'FT.DROPINDEX with DD, which deletes keys',
      'SET a 1\nFT.DROPINDEX products DD\n',
      /^2: import does not know/,
    ],
    ['FT.DEL', 'SET a 1\nFT.DEL products a\n', /^2: import does not know/],
    [
      'an inline command that is not UTF-8',
      'SET a 1\nSET b \xff\n',
      /^2: not UTF-8 text: write other bytes as/,
    ],
    ['SET with EX 0', 'SET a 1 EX 0\n', /^1: invalid expire time/],
    [
      'an invalid bulk length in RESP',
      '*1\r\n$x\r\n',
      /^1: invalid bulk length: the file is damaged/,
    ],
  ] as const) {
    it(`rejects ${what}`, async () => {
      assert.match(await refusal(Buffer.from(content, 'latin1')), expected)
    })
  }
})
