/** JSON that looks like several formats, or like none: what `import` takes it for. */
import assert from 'node:assert/strict'
import { splitJsonValues } from '../../../src/import/json-values.ts'
import { read, refusal } from './reading.ts'

describe('import: the JSON reader', () => {
  const taken: [name: string, text: string, keys: Record<string, string>, leftOut?: string[]][] = [
    [
      'an object with a "header" string as plain keys, not as an etcd export',
      '{"header":"a","footer":"b"}',
      { header: 'a', footer: 'b' },
    ],
    [
      'the fields of an object as keys if it has "Key" but no "Value"',
      '{"Key":"a","door":"b"}',
      { Key: 'a', door: 'b' },
    ],
    [
      'the fields of an object as keys if it has "Value" but no "Key"',
      '{"Value":"a","unit":"b"}',
      { Value: 'a', unit: 'b' },
    ],
    ['a multi-line entry with a base64 value', '{\n"key":"a",\n"valueBase64":"Yg=="}', { a: 'b' }],
    [
      'an etcd export with only a count, and reports its keys as skipped',
      '{"header":{},"count":"2"}',
      {},
      ['2 key'],
    ],
    [
      'an etcd entry without a value as empty if another entry has a value',
      '{"header":{},"kvs":[{"key":"YQ==","mod_revision":1},{"key":"Yg==","mod_revision":1,"value":"MQ=="}]}',
      { a: '', b: '1' },
    ],
    [
      'an object with a nested "header" as plain keys, not as an etcd export',
      '{"header":{"title":"a"}}',
      { 'header/title': 'a' },
    ],
    [
      'an object with a "header" string and a "count" as plain keys, not as an etcd export',
      '{"header":"a","count":2}',
      { header: 'a', count: '2' },
    ],
    ['a null Consul value as empty', '[{"Key":"a","Flags":0,"Value":null}]', { a: '' }],
    [
      'a sequence of name/value objects',
      '{"name":"a",\n"value":"1"}\n{"name":"b","value":"2"}',
      { a: '1', b: '2' },
    ],
    [
      'an exported counter as its value',
      '{"key":"a","siblings":[{"kind":"counter","value":"5"}]}',
      { a: '5' },
    ],
    [
      'an exported counter, and reports its concurrent string value as skipped',
      '{"key":"a","siblings":[{"kind":"counter","value":"5"},{"value":"x"}]}',
      { a: '5' },
      ['1 value'],
    ],
    [
      'an empty value for a hash entry that has no fields, and warns of a skipped collection',
      '{"key":"a","kind":"hash","size":2}',
      { a: '' },
      ['1 collection'],
    ],
  ]
  for (const [name, text, keys, leftOut = []] of taken) {
    it(`reads ${name}`, async () => {
      const found = await read(text)
      assert.deepEqual([found.keys, found.leftOut], [keys, leftOut])
    })
  }

  const refused: [name: string, text: string, message: RegExp][] = [
    ['a sequence of objects without a "key" field', '{"a":"1"} {"b":"2"}', /^unknown field "a"/],
    [
      'a single name/value object, and suggests --format json',
      '{"name":"shop","value":3}',
      /^unknown field "name".*--format json/,
    ],
    [
      'an entry whose value is a number, and suggests --format json',
      '{"key":"a","value":3}',
      /^"value" must be a string.*--format json/,
    ],
    [
      'an entry with an unknown field, and suggests --format json',
      '{"key":"a","port":80}',
      /^unknown field "port".*--format json/,
    ],
    [
      'an etcd export without values, and mentions --keys-only',
      '{"header":{},"kvs":[{"key":"YQ==","mod_revision":1}]}',
      /^no key .* has a value.*--keys-only/,
    ],
    [
      'etcd JSON Lines without values, and suggests --empty-values',
      '{"key":"YQ==","mod_revision":1}\n',
      /^no key .* has a value.*--empty-values/,
    ],
    [
      'a bare number after an etcd entry',
      '{"key":"YQ==","mod_revision":1}\n5',
      /^line 2: not a JSON object/,
    ],
    ['an array of strings', '["a","b"]', /^not a JSON object, but a string$/],
    [
      'an array nested in a list of entries',
      '[{"key":"a","value":"1"},[]]',
      /^not a JSON object, but a list$/,
    ],
    ['an array of nulls', '[null,null]', /^not a JSON object, but null$/],
    ['a string in a list of pairs', '[["a","b"],"cd"]', /^not a pair/],
    ['a pair with three elements', '[["a","b","c"]]', /^not a pair/],
    ['a missing comma between two pairs', '[["a","b"] ["c","d"]]', /^a comma is missing/],
    ['an unterminated string', '["a', /^the value that begins here does not end/],
    [
      'a name/value list in which an entry has no value',
      '[{"name":"a","value":"1"},{"name":"b"}]',
      /^"value" is missing$/,
    ],
    [
      'an etcd export whose "kvs" is not an array',
      '{"header":{},"kvs":{}}',
      /^"kvs" of etcd must be a list$/,
    ],
    [
      'an etcd entry with an unknown field',
      '{"key":"YQ==","mod_revision":1,"ttl":5}',
      /^unknown field "ttl"/,
    ],
    [
      'a Consul entry with an unknown field',
      '{"key":"a","flags":0,"value":"","ttl":5}',
      /^unknown field "ttl"/,
    ],
  ]
  for (const [name, text, message] of refused) {
    it(`rejects ${name}`, async () => assert.match((await refusal(text)).message, message))
  }

  it('reports the line on which an unterminated array begins', async () => {
    assert.equal((await refusal('\n\n[\n["a","b"]')).line, 3)
  })

  it('counts a CRLF as one line ending, however the input is chunked', async () => {
    const text = '{"key":"a","value":"1"}\r\n{"key":"b","value":"2"}\r\n'
    for (const size of [1, 1000]) assert.deepEqual((await read(text, size)).lines, [1, 2])
  })

  const divided: [name: string, text: string, values: string[]][] = [
    ['a multi-line array', '[1,22 ,\n true]', ['1:2 1', '1:4 22', '2:2 true']],
    ['a sequence of top-level scalars', '"a""" 12', ['1:1 "a"', '1:4 ""', '1:7 12']],
    [
      'an array of strings with escaped quotes and backslashes',
      String.raw`["\"]", "\\", "\\\""]`,
      [String.raw`1:2 "\"]"`, String.raw`1:9 "\\"`, String.raw`1:15 "\\\""`],
    ],
    [
      'concatenated objects, even if a string contains "}"',
      '{"a": [1, "}"]}\n\n{}',
      ['1:1 {"a": [1, "}"]}', '3:1 {}'],
    ],
    // The parser refuses these parts, and needs their place for its message.
    ['input with a stray bracket and comma', '{} ] ,', ['1:1 {}', '1:4 ]', '1:6 ,']],
  ]
  for (const [name, text, values] of divided) {
    it(`locates each value in ${name}`, () => {
      assert.deepEqual(
        Array.from(splitJsonValues(text), (one) => `${one.line}:${one.column} ${one.text}`),
        values,
      )
    })
  }
})
