/** How `import` recognises a file, what it reads from it, and what it says about files that it refuses. */
import assert from 'node:assert/strict'
import { parseEnv } from 'node:util'
import { gzipSync } from 'node:zlib'
import * as fc from 'fast-check'

import { BadLine, SkipReport } from '../../../src/import/file-key.ts'
import { readKeys } from '../../../src/import/read-file.ts'
import { HearsayError } from '../../../src/errors.ts'
import { read, refusal } from './reading.ts'

const PAIR = { color: 'blue', size: 'grün' }
const LINES = '{"key":"color","value":"blue"}\n{"key":"size","value":"grün"}\n'
const LIST = '[\n  {"key":"color","value":"blue"},\n  {"key":"size","value":"grün"}\n]\n'
const utf16 = (text: string, mark = '\ufeff') => Buffer.from(mark + text, 'utf16le')

const CONSUL = [
  { key: 'color', flags: 0, value: 'Ymx1ZQ==' },
  { key: 'size', flags: 0, value: 'Z3LDvG4=' },
]
const ETCD = {
  header: {
    cluster_id: 2 ** 63,
    member_id: 2 ** 62,
    revision: 3,
    raft_term: 2,
  },
  kvs: [
    { key: 'Y29sb3I=', create_revision: 2, mod_revision: 2, version: 1, value: 'Ymx1ZQ==' },
    { key: 'c2l6ZQ==', create_revision: 3, mod_revision: 3, version: 1, value: 'Z3LDvG4=' },
  ],
  count: 2,
}
const json = (value: unknown, space?: number) => JSON.stringify(value, undefined, space)
const jsonLines = (values: unknown[]) => values.map((one) => `${json(one)}\n`).join('')

describe('import: the file reader', () => {
  const forms: [name: string, form: string, content: string | Uint8Array][] = [
    ['JSON Lines', 'JSON of hearsay', LINES],
    ['JSON Lines with CRLF line endings', 'JSON of hearsay', LINES.replaceAll('\n', '\r\n')],
    ['JSON Lines with CR line endings', 'JSON of hearsay', LINES.replaceAll('\n', '\r')],
    [
      'JSON Lines with blank lines',
      'JSON of hearsay',
      `\n\n${LINES.replaceAll('\n', '\n \u00a0\n')}`,
    ],
    ['a file with a byte-order mark', 'JSON of hearsay', `\ufeff${LINES}`],
    [
      'two concatenated files, each with a byte-order mark',
      'JSON of hearsay',
      LINES.replaceAll('{', '\ufeff{'),
    ],
    ['a gzip file', 'JSON of hearsay', gzipSync(LINES)],
    [
      'two concatenated gzip streams',
      'JSON of hearsay',
      Buffer.concat(LINES.split(/(?<=\n)/).map((one) => gzipSync(one))),
    ],
    ['little-endian UTF-16', 'JSON of hearsay', utf16(LINES)],
    ['big-endian UTF-16', 'JSON of hearsay', utf16(LINES).swap16()],
    ['a JSON array of entries', 'JSON of hearsay', LIST],
    ['a JSON array of entries on one line', 'JSON of hearsay', LIST.replaceAll('\n', '')],
    ['a sequence of multi-line JSON objects', 'JSON of hearsay', LINES.replaceAll(',', ',\n  ')],
    ['a JSON object of strings', 'a JSON object of texts', json(PAIR)],
    ['a pretty-printed JSON object of strings', 'a JSON object of texts', json(PAIR, 2)],
    ['a JSON array of pairs', 'a JSON list of pairs', json(Object.entries(PAIR))],
    [
      'a JSON array of name/value objects',
      'a list of names and values',
      json(Object.entries(PAIR).map(([name, value]) => ({ name, value }))),
    ],
    [
      'a JSON array of capitalized Name/Value objects',
      'a list of names and values',
      json(Object.entries(PAIR).map(([Name, Value]) => ({ Name, Value }))),
    ],
    ['the output of "consul kv export"', 'an export of Consul', json(CONSUL, 2)],
    ['a Consul export converted to JSON Lines', 'an export of Consul', jsonLines(CONSUL)],
    [
      "a response of Consul's HTTP API",
      'an export of Consul',
      json(
        CONSUL.map(({ key, value }) => ({
          LockIndex: 0,
          Key: key,
          Flags: 0,
          Value: value,
          CreateIndex: 5,
          ModifyIndex: 5,
        })),
      ),
    ],
    ['the output of "etcdctl get -w json"', "etcd's JSON", json(ETCD)],
    ['a pretty-printed etcd export', "etcd's JSON", json(ETCD, 2)],
    ['an etcd export converted to JSON Lines', "etcd's JSON", jsonLines(ETCD.kvs)],
    ['a .env file', 'a .env file', '# a comment\n\ncolor=blue\nexport size="grün"  # another\n'],
    [
      'a .env file with a byte-order mark and CRLF',
      'a .env file',
      "\ufeffcolor = blue\r\nsize='grün'\r\n",
    ],
    ['a .env file with indentation', 'a .env file', "  color='blue' # sky\n\tsize=grün"],
    ['CSV', 'CSV', 'key,value\ncolor,blue\nsize,grün\n'],
    [
      'semicolon-separated CSV from a spreadsheet',
      'CSV',
      '\ufeffKey;Value\r\n"color";blue\r\n;\r\nsize;"grün"\r\n',
    ],
    ['tab-separated values', 'CSV', 'value\tkey\nblue\tcolor\ngrün\tsize'],
  ]
  for (const [name, form, content] of forms) {
    it(`reads ${name}`, async () => {
      for (const size of [1, 7, 1000]) {
        const found = await read(content, size)
        assert.deepEqual([found.form, found.keys, found.leftOut], [form, PAIR, []])
      }
    })
  }

  it('reads lines longer than the format detection buffer', async () => {
    const value = 'x'.repeat(100_000)
    const base64 = Buffer.from(value).toString('base64')
    const long: [string, object][] = [
      ['JSON of hearsay', { key: 'a', value }],
      ['JSON of hearsay', { key: 'a', siblings: [{ value }] }],
      ['an export of Consul', { key: 'a', flags: 0, value: base64 }],
      ['an export of Consul', [{ key: 'a', flags: 0, value: base64 }]],
      [
        "etcd's JSON",
        { key: 'YQ==', create_revision: 1, mod_revision: 1, version: 1, value: base64 },
      ],
      ["etcd's JSON", { ...ETCD, kvs: [{ ...ETCD.kvs[0], key: 'YQ==', value: base64 }], count: 1 }],
      ['a JSON object of texts', { a: value }],
    ]
    for (const [form, content] of long) {
      const found = await read(json(content), 30_000)
      assert.deepEqual(
        [found.form, Object.keys(found.keys), found.keys['a']?.length],
        [form, ['a'], 100_000],
      )
    }
  })

  it('yields the first key of JSON Lines before the rest of the file has arrived', async () => {
    const long = 'eHh4'.repeat(20_000)
    for (const first of [
      { key: 'color', value: 'blue' },
      { key: 'color', value: long },
      { ...CONSUL[0], value: long },
      { ...ETCD.kvs[0], value: long },
    ]) {
      async function* file(): AsyncGenerator<Buffer> {
        yield Buffer.from(json(first))
        yield Buffer.from('\n')
        assert.fail('it waits for the rest')
      }
      for await (const { key } of (await readKeys(file(), new SkipReport())).keys) {
        assert.equal(Buffer.from(key.key).toString(), 'color')
        break
      }
    }
  })

  it('does not mistake a large settings object for a Consul or etcd export', async () => {
    for (const name of ['flags', 'git_revision']) {
      const { form } = await read(json({ a: '1', [name]: 'x'.repeat(70_000) }), 70_000)
      assert.equal(form, 'a JSON object of texts', name)
    }
  })

  it('rejects a document of more than 256 MiB', async () => {
    const mebibyte = Buffer.alloc(1024 * 1024, ' ')
    async function* file(): AsyncGenerator<Buffer> {
      yield Buffer.from('[    \n')
      for (let i = 0; i < 256; i++) yield mebibyte
      assert.fail('it reads on')
    }
    await assert.rejects(readKeys(file(), new SkipReport()), /larger than 268435456 bytes.*jq -c/)
  })

  it('reads multi-line CSV cells and .env values, and values that resemble another format', async () => {
    const csv = await read('key,value\na,"one, ""two""\r\nthree"\n b , x \nc,\n')
    assert.deepEqual(csv.keys, { a: 'one, "two"\r\nthree', ' b ': ' x ', c: '' })
    assert.deepEqual(csv.lines, [2, 4, 5])
    const env = await read(`A="one\ntwo\\n\\n"\nB='it\\n $HOME # all'\nC=\nD=x y # z\nE=a=b\n`)
    assert.deepEqual(env.keys, {
      A: 'one\ntwo\n\n',
      B: 'it\\n $HOME # all',
      C: '',
      D: 'x y',
      E: 'a=b',
    })
    assert.deepEqual(env.lines, [1, 3, 4, 5, 6])
  })

  it('counts the entries that it skips', async () => {
    const entry = { key: 'a', siblings: [{ value: '1' }, { value: '', kind: 'unknown' }] }
    assert.deepEqual((await read(json(entry))).leftOut, ['1 value'])
    assert.deepEqual((await read('{"key":"a","value":"1","siblingCount":3}')).leftOut, [
      '2 concurrent value',
    ])
    assert.deepEqual((await read(json([{ ...CONSUL[0], flags: 7 }]))).leftOut, ['1 Consul flag'])
    assert.deepEqual((await read(json({ ...ETCD, more: true, count: 9 }))).leftOut, ['7 key'])
    assert.deepEqual((await read('')).keys, {})
    assert.deepEqual((await read('[]')).keys, {})
    assert.deepEqual((await read(json({ header: ETCD.header }))).keys, {})
  })

  const SECRET = 'hunter2'
  const bad: [
    name: string,
    content: string | Uint8Array,
    line: number | undefined,
    message: RegExp,
  ][] = [
    [
      'a "ttl" field, and suggests "expiresAt"',
      `{"key":"a","value":"${SECRET}","ttl":30000}`,
      1,
      /unknown field "ttl"; did you mean "expiresAt", mill/,
    ],
    [
      'an "expires_at" field, and suggests "expiresAt"',
      `{"key":"a","value":"${SECRET}","expires_at":1893456000000}`,
      1,
      /did you mean "expiresAt"/,
    ],
    [
      'a misspelled "value" field, and suggests the correct name',
      `{"key":"a","vaule":"${SECRET}"}`,
      1,
      /unknown field "vaule"; did you mean "value"\?/,
    ],
    [
      'a capitalized "Key" field, and suggests "key"',
      `{"Key":"a","Val":"${SECRET}"}`,
      1,
      /unknown field "Key"; did you mean "key"\?/,
    ],
    [
      'an unknown field inside "siblings"',
      `{"key":"a","siblings":[{"value":"${SECRET}","ttl":1}]}`,
      1,
      /unknown field "ttl"/,
    ],
    [
      'an entry with both "value" and "siblings"',
      `{"key":"a","value":"${SECRET}","siblings":[]}`,
      1,
      /unknown field "value"/,
    ],
    ['an "op" other than "put"', `${LINES}{"op":"delete","key":"a"}`, 3, /"op" must be "put"/],
    [
      'an expiry in seconds, and suggests milliseconds',
      `{"key":"a","value":"${SECRET}","expiresAt":1893456000}`,
      1,
      /1893456000, in the year 1970.*milliseconds.*write 1893456000000/,
    ],
    [
      'a truncated JSON line',
      `${LINES}{"key":"a","value":"${SECRET}`,
      3,
      /not JSON: it ends too early/,
    ],
    [
      'typographic quotes in JSON',
      `${LINES}{"key":"a","value":“${SECRET}”}`,
      3,
      /typographic quotation mark \(U\+201C\).* at column 20/,
    ],
    [
      'single quotes in JSON',
      `${LINES}{'key':'a','value':'${SECRET}'}`,
      3,
      /single quotation mark.* at column 2/,
    ],
    [
      'a non-breaking space between JSON tokens',
      `${LINES}{"key":\u00a0"a","value":"${SECRET}"}`,
      3,
      /unusual space \(U\+00A0\).* at column 8/,
    ],
    [
      'a trailing comma in JSON',
      `${LINES}{"key":"a","value":"${SECRET}",}`,
      3,
      /an unexpected } at column 30/,
    ],
    [
      'an unescaped tab in a JSON string',
      `${LINES}{"key":"a","value":"${SECRET}\t"}`,
      3,
      /control character.*in the string/,
    ],
    [
      'a missing comma in a multi-line JSON array',
      `[\n {"key":"a","value":"${SECRET}"},\n {"key":"b" "value":"${SECRET}"}\n]`,
      3,
      /unexpected " at column 13/,
    ],
    [
      'an unterminated JSON array',
      `[\n {"key":"a","value":"${SECRET}"}`,
      1,
      /list that begins here does not end/,
    ],
    [
      'an unterminated object in a JSON array',
      `[\n {"key":"a","value":"${SECRET}"\n`,
      2,
      /the value that begins here does not end/,
    ],
    [
      'text after a JSON array',
      `[{"key":"a","value":"${SECRET}"}]\n[]`,
      2,
      /there is more text after the list/,
    ],
    [
      'a JSON array of objects with unknown fields',
      json([{ name: 'a', password: SECRET }]),
      1,
      /unknown field "name"/,
    ],
    [
      'an etcd key with a lease',
      json({ ...ETCD, kvs: [{ ...ETCD.kvs[0], lease: 7587848 }] }),
      1,
      /the key "color" has a lease.*jq/,
    ],
    [
      'a Consul value that is not base64',
      json([{ ...CONSUL[0], value: SECRET + '!' }]),
      1,
      /"value" is not base64/,
    ],
    [
      'a Consul entry without "flags"',
      json([...CONSUL, { key: 'a', value: SECRET }]),
      1,
      /"flags" is missing/,
    ],
    [
      'JSON Lines in Latin-1, and suggests iconv',
      Buffer.from(`${LINES}{"key":"a","value":"é${SECRET}"}`, 'latin1').subarray(0),
      2,
      /not UTF-8.*iconv/,
    ],
    [
      'CSV in Latin-1, and suggests iconv',
      Buffer.from(`key,value\na,é${SECRET}`, 'latin1'),
      2,
      /not UTF-8.*iconv/,
    ],
    [
      'a truncated gzip file',
      gzipSync(LINES.repeat(100)).subarray(0, 60),
      undefined,
      /gzip file is incomplete or damaged/,
    ],
    [
      'a JSON {name, value} object that is not inside an array',
      `{"name":"a","value":"${SECRET}"}`,
      1,
      /unknown field "name"/,
    ],
    [
      'a name/value list with an extra field',
      json([{ name: 'a', value: SECRET, type: 1 }]),
      1,
      /unknown field "type"/,
    ],
    ['a tar archive', `a.json\0\0ustar  \0root,${SECRET}\n`, undefined, /a tar archive/],
    [
      'a zip archive',
      Buffer.from('PK\x03\x04xxxxxxxx'),
      undefined,
      /a zip archive or a spreadsheet: unpack it/,
    ],
    [
      'free text, and lists the supported formats',
      `my password ${SECRET}\n`,
      undefined,
      /another format, which import cannot read. It reads .*Consul/,
    ],
    ['an INI file', `[db]\npassword=${SECRET}\n`, undefined, /INI or TOML/],
    ['an XML file', `<password>${SECRET}</password>`, undefined, /XML/],
    [
      'JSON that starts with a comment',
      `// settings\n{"a":"${SECRET}"}`,
      undefined,
      /its first line begins with \/\//,
    ],
    ['UTF-16 without a byte-order mark', utf16(LINES, ''), undefined, /--encoding utf-16le/],
    ['a binary file', `abcd\0,${SECRET}`, undefined, /it is binary/],
    [
      'free text in Latin-1',
      Buffer.from(`café ${SECRET}`, 'latin1'),
      undefined,
      /text in an old code page/,
    ],
    ['a .env file in Latin-1', Buffer.from(`A=1\n\nB=é${SECRET}\nC=3\n`, 'latin1'), 3, /not UTF-8/],
    [
      'an unquoted .env value that begins with #',
      `A=1\nPASSWORD=#${SECRET}\n`,
      2,
      /value of PASSWORD begins with #/,
    ],
    [
      'an unquoted .env value that contains a $ variable',
      `A=1\nPASSWORD=${SECRET}$HOME\n`,
      2,
      /value of PASSWORD has a \$/,
    ],
    [
      'text after a double-quoted .env value',
      `A=1\nPASSWORD="${SECRET}"x\n`,
      2,
      /has text after its closing "/,
    ],
    ['a line of the form "put key value"', `put a ${SECRET}`, undefined, /text in another format/],
    [
      'a double-quoted .env value that contains a $ variable',
      `A=1\nPASSWORD="${SECRET}$HOME"\n`,
      2,
      /value of PASSWORD has a \$.*single quotes/,
    ],
    [
      'an unquoted .env value that contains #',
      `A=1\nPASSWORD=${SECRET}#1\n`,
      2,
      /value of PASSWORD has a #/,
    ],
    [
      'an unsupported backslash escape in a .env value',
      `A=1\nPASSWORD="${SECRET}\\t"\n`,
      2,
      /value of PASSWORD has a backslash/,
    ],
    [
      'a .env value with an unclosed quote',
      `A=1\nPASSWORD="${SECRET}\nB=2\n`,
      2,
      /value of PASSWORD has no closing "/,
    ],
    [
      'text after a single-quoted .env value',
      `A=1\nPASSWORD='${SECRET}'x\n`,
      2,
      /has text after its closing '/,
    ],
    ['a .env line without an equals sign', `A=1\n${SECRET}\n`, 2, /not NAME=value/],
    [
      'CSV without a header',
      `color,${SECRET}\nsize,9`,
      undefined,
      /first line does not name the columns key and value: write "key,value"/,
    ],
    ['a CSV row with too many cells', `key,value\na,b,${SECRET}\n`, 2, /3 columns/],
    ['CSV with an unclosed quote', `key,value\na,"b\n${SECRET}`, 2, /quotation mark is not closed/],
    [
      'CSV with a duplicate key',
      `key,value\na,b\na,${SECRET}\n`,
      3,
      /the key "a" is already on line 2/,
    ],
    ['CSV with an empty key', `key,value\n,${SECRET}\n`, 2, /the key is empty/],
  ]
  for (const [name, content, line, message] of bad) {
    it(`rejects ${name}`, async () => {
      const found = await refusal(content)
      assert.match(found.message, message)
      assert.equal(found.line, line)
      assert(!found.message.includes(SECRET), found.message)
    })
  }

  it('never quotes a value in an error, wherever a line is corrupted', async () => {
    const secret = 'correct-horse'
    const lines = [
      json({ key: 'a', value: secret }),
      json([{ key: 'a', value: secret }]),
      `a:\n  b: "${secret}"`,
      `A='${secret}'`,
      `A="${secret}"`,
      `key,value\na,"${secret}"`,
    ]
    const spoilt = fc.record({
      text: fc.constantFrom(...lines),
      at: fc.nat(60),
      gone: fc.nat(3),
      put: fc.constantFrom('', '"', "'", '{', '}', ',', '\\', '\n', '\u00a0', '“', '#', '$x', '\0'),
    })
    await fc.assert(
      fc.property(spoilt, async ({ text, at, gone, put }) => {
        const content = text.slice(0, at) + put + text.slice(at + gone)
        const error: unknown = await read(content).then(
          () => undefined,
          (reason: unknown) => reason,
        )
        if (error === undefined) return
        assert(error instanceof HearsayError, String((error as Error).stack))
        assert(error.message.length > 10)
        // The value has become a part of the header, whose columns are listed.
        if (error.message.startsWith('it is CSV with the columns')) return
        assert(!/correct|horse/.test(error.message), error.message)
      }),
      { seed: 26, numRuns: 500 },
    )
  })

  it('reads every correctly quoted CSV', async () => {
    const cell = fc.string({
      unit: fc.constantFrom('a', 'b', ' ', ',', ';', '"', '\n', '\r', '\t'),
      minLength: 1,
      maxLength: 6,
    })
    const content = fc.record({
      pairs: fc.uniqueArray(fc.tuple(cell, cell), { selector: ([key]) => key, maxLength: 4 }),
      separator: fc.constantFrom(',', ';', '\t'),
      end: fc.constantFrom('\n', '\r\n'),
    })
    const quoted = (text: string) =>
      /^[ab ]*$/.test(text) ? text : `"${text.replaceAll('"', '""')}"`
    await fc.assert(
      fc.property(content, async ({ pairs, separator, end }) => {
        const rows = [['key', 'value'], ...pairs].map((row) => row.map(quoted).join(separator))
        assert.deepEqual((await read(rows.join(end))).keys, Object.fromEntries(pairs))
      }),
      { seed: 26, numRuns: 300 },
    )
  })

  it('reads .env values as Node does, or rejects them', async () => {
    const value = fc.string({
      unit: fc.constantFrom('a', 'n', ' ', '=', '#', '$', "'", '"', '\\', '{', ':'),
      maxLength: 8,
    })
    let taken = 0
    await fc.assert(
      fc.property(value, async (text) => {
        const content = `FIRST=1\nA=${text}\n`
        const found = await read(content).catch((error: unknown) => {
          assert(error instanceof BadLine, String(error))
        })
        if (found === undefined) return
        taken++
        assert.equal(found.keys['A'], parseEnv(content)['A'])
      }),
      { seed: 26, numRuns: 1000 },
    )
    assert(taken > 100, `${taken}`)
  })
})
