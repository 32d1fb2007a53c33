/** Files of mongoexport, and the TTL of an import. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { connect } from '../../../src/client/index.ts'
import { utf8 } from '../../harness/control.ts'
import { describeEachMap } from '../../harness/each-map.ts'
import { promptAtDaemon, said } from '../../harness/prompt.ts'
import { read, refusal } from '../../unit/import/reading.ts'

const TEA =
  '{"_id":{"$oid":"65f1"},"sku":{"$numberLong":"9007199254740993"},"n":12345678901234567890,"price": 1.50,"name":"Th\\u00e9"}'
const POT = '{"_id":{"$oid":"65f2"},"sku":{"$numberLong":"2"},"n":7,"key":"k","name":"Théière"}'
const BY_ID = { key: '_id.$oid', asJson: true }

describe('import of raw JSON objects', () => {
  const plain = `${TEA}\n${POT}\n`
  for (const [name, content] of Object.entries({
    'one object per line': plain,
    'a byte-order mark and CRLF': `\uFEFF${TEA}\r\n${POT}\r\n`,
    'blank lines and no final newline': `\n${TEA}\n \r\n\n${POT}`,
    'carriage returns': `${TEA}\r${POT}\r`,
    'UTF-16 encoding': Buffer.from(`\uFEFF${plain}`, 'utf16le'),
    'gzip compression': gzipSync(plain),
    'a top-level array': `[${TEA},\n${POT}]\n`,
  })) {
    it(`preserves the bytes of each object in a file with ${name}`, async () => {
      assert.deepEqual((await read(content, 7, BY_ID)).keys, { '65f1': TEA, '65f2': POT })
    })
  }

  it('accepts objects that span lines, and a first line of any length', async () => {
    const pretty = '{\n\t"_id": {\n\t\t"$oid": "a"\n\t}\n}'
    const found = await read(`${pretty}\n${TEA}`, 1000, BY_ID)
    assert.deepEqual([found.keys, found.lines], [{ a: pretty, '65f1': TEA }, [1, 6]])
    const long = `{"_id":{"$oid":"a"},"text":"${'x'.repeat(100_000)}"}`
    assert.deepEqual((await read(`${long}\n${TEA}`, 1000, BY_ID)).keys, { a: long, '65f1': TEA })
  })

  it('names the path that takes a binary UUID for the key', async () => {
    const document = '{"_id":{"$binary":{"base64":"c//SZESzTGmQ6OfR38A11A==","subType":"04"}}}\n'
    const key = '_id.$binary.base64'
    for (const asJson of [true, false]) {
      const { message } = await refusal(document, { key: '_id', asJson })
      assert.ok(message.includes(`--key '${key}'`), message)
      const { keys } = await read(document, 1000, { key, asJson })
      assert.deepEqual(Object.keys(keys), ['c//SZESzTGmQ6OfR38A11A=='])
    }
  })

  it('builds keys from MongoDB type wrappers, large integers and several fields', async () => {
    for (const [key, expected] of [
      ['_id', '65f1 65f2'],
      ['sku.$numberLong', '2 9007199254740993'],
      ['n', '12345678901234567890 7'],
      ['_id,sku', '65f1/9007199254740993 65f2/2'],
    ] as const) {
      const { keys } = await read(plain, 1000, { key, asJson: true })
      assert.equal(Object.keys(keys).sort().join(' '), expected)
    }
  })

  it('reports an invalid line', async () => {
    for (const [bad, reason] of [
      ['{"_id":{"$oid":"a"},}', /not JSON: an unexpected } at column 21/],
      ['{"_id":{"$oid":"a"}', /ends too early/],
      ['{"id":1}', /no text or number at "_id.\$oid"; its fields are "id"/],
      ['{"_id":{"$oid":null}}', /no text or number/],
      ['{"_id":[{"$oid":"a"},{"$oid":"b"}]}', /no text or number/],
      ['{"_id":{"$oid":""}}', /the key is empty/],
      ['null', /needs JSON objects/],
      [TEA, /"65f1" is already on line 1/],
    ] as const) {
      const { line, message } = await refusal(`${TEA}\r\n\r\n${bad}\r\n${POT}`, BY_ID)
      assert.match(message, reason)
      assert.equal(line, 3)
    }
  })
})

describeEachMap('hearsay import with --key or --ttl', (served) => {
  const { shows, type, file } = promptAtDaemon(served)
  const HOUR = 3_600_000
  const importOf = (content: string, flags: string): string => {
    writeFileSync(file('file'), content)
    return `import ${file('file')} ${flags}`.trim()
  }

  it('names the flags that a file of mongoexport needs', async () => {
    const hint = /warning: .*mongoexport: --key _id --as-json/
    assert.match((await type(importOf(`${TEA}\n${POT}\n`, ''))).err, hint)
    assert.doesNotMatch((await type(importOf(TEA, '--key _id --as-json'))).err, hint)
  })
  const expiryOf = (key: string) => served.map.get(utf8(key))?.siblings[0]?.expiresAt

  it('stores objects as JSON values with --as-json, so that "list --where-json" can filter them', async () => {
    await shows(importOf(`${TEA}\n${POT}`, '--key _id.$oid --as-json --prefix p/'), {
      err: said('imported 2 keys, read as JSON lines'),
    })
    const { out } = await type('list p/ --where-json sku>9007199254740992 --values --json')
    assert.equal((JSON.parse(out) as { value: string }).value, TEA)
    assert.equal(expiryOf('p/65f1'), undefined)
  })

  it('imports objects as hashes unless --as-json is given', async () => {
    await shows(importOf(`${TEA}\n${POT}`, '--key _id.$oid'), {
      err: said('imported 2 keys, read as JSON objects'),
    })
    const map = await connect({ socket: served.socketPath })
    assert.equal(await map.hget('65f1', 'n'), '12345678901234567890')
  })

  it('resumes with --from-line after an invalid line is corrected', async () => {
    const { code, err } = await type(importOf(`${TEA}\n{"_id":\n`, '--key _id --as-json'))
    assert.match(err, /file:2: not JSON.*before this line: 1 key.*--from-line 2/)
    assert.equal(code, 1)
    await shows(importOf(`${TEA}\n${POT}\n`, '--key _id --as-json --from-line 2'), {
      err: said('imported 1 key, read as JSON lines'),
    })
  })

  it('applies --ttl to keys of every type, unless they have their own TTL', async () => {
    const begin = Date.now()
    const own = begin + 5 * HOUR
    const counter = '{"key":"counter","value":"5","kind":"counter"}'
    const many = Array.from({ length: 1500 }, (_, n) => n).join(' ')
    for (const [content, flags] of [
      [TEA, '--key _id --as-json'],
      ['sku,n\nrow,1\n', '--key sku'],
      [counter, '--format hearsay'],
      [
        `SET own 1 PXAT ${own}\nSADD set a b\nPEXPIREAT set ${own}\nRPUSH list ${many}`,
        '--format redis',
      ],
    ] as const) {
      assert.equal((await type(importOf(content, `${flags} --ttl 1h`))).code, 0)
    }
    for (const key of ['65f1', 'row', 'counter', 'list']) {
      const importedAt = expiryOf(key)! - HOUR
      assert.ok(begin <= importedAt && importedAt <= Date.now(), key)
    }
    assert.deepEqual([expiryOf('own'), expiryOf('set')], [own, own])
    assert.equal(served.map.get(utf8('list'))?.siblings[0]?.size, 1500)
  })

  it('rejects invalid flags', async () => {
    for (const [flags, message] of [
      ['--as-json', /needs --key/],
      ['--as-json --key _id.', /single quotes/],
      ['--key _id --ttl 60', /lacks a unit/],
      ['--key _id --ttl 0s', /--ttl: expected a duration from/],
    ] as const) {
      const { code, err } = await type(importOf(TEA, flags))
      assert.match(err, message)
      assert.notEqual(code, 0)
    }
    assert.deepEqual(served.map.scan({ limit: 1 }), [])
  })
})
