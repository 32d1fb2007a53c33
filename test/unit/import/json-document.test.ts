/** JSON that looks like several formats, or like none: what `import` takes it for. */
import assert from 'node:assert/strict'
import { jsonValues } from '../../../src/import/json-values.ts'
import { read, refusal } from './reading.ts'

describe('import: JSON', () => {
  const taken: [text: string, keys: Record<string, string>, leftOut?: string[]][] = [
    ['{"header":"a","footer":"b"}', { header: 'a', footer: 'b' }],
    ['{"Key":"a","door":"b"}', { Key: 'a', door: 'b' }],
    ['{"Value":"a","unit":"b"}', { Value: 'a', unit: 'b' }],
    ['{\n"key":"a",\n"valueBase64":"Yg=="}', { a: 'b' }],
    ['{"header":{},"count":"2"}', {}, ['2 key']],
    [
      '{"header":{},"kvs":[{"key":"YQ==","mod_revision":1},{"key":"Yg==","mod_revision":1,"value":"MQ=="}]}',
      { a: '', b: '1' },
    ],
    ['{"header":{"title":"a"}}', { 'header/title': 'a' }],
    ['{"header":"a","count":2}', { header: 'a', count: '2' }],
    ['[{"Key":"a","Flags":0,"Value":null}]', { a: '' }],
    ['{"name":"a",\n"value":"1"}\n{"name":"b","value":"2"}', { a: '1', b: '2' }],
    ['{"key":"a","siblings":[{"kind":"counter","value":"5"}]}', { a: '5' }],
    [
      '{"key":"a","siblings":[{"kind":"counter","value":"5"},{"value":"x"}]}',
      { a: '5' },
      ['1 value'],
    ],
    ['{"key":"a","kind":"hash","size":2}', { a: '' }, ['1 collection']],
  ]
  for (const [text, keys, leftOut = []] of taken) {
    it(`reads ${text.replaceAll('\n', ' ')}`, async () => {
      const found = await read(text)
      assert.deepEqual([found.keys, found.leftOut], [keys, leftOut])
    })
  }

  const refused: [text: string, message: RegExp][] = [
    ['{"a":"1"} {"b":"2"}', /^unknown field "a"/],
    ['{"name":"shop","value":3}', /^unknown field "name".*--format json/],
    ['{"key":"a","value":3}', /^"value" must be a string.*--format json/],
    ['{"key":"a","port":80}', /^unknown field "port".*--format json/],
    [
      '{"header":{},"kvs":[{"key":"YQ==","mod_revision":1}]}',
      /^no key .* has a value.*--keys-only/,
    ],
    ['{"key":"YQ==","mod_revision":1}\n', /^no key .* has a value.*--empty-values/],
    ['{"key":"YQ==","mod_revision":1}\n5', /^line 2: not a JSON object/],
    ['["a","b"]', /^not a JSON object, but a string$/],
    ['[{"key":"a","value":"1"},[]]', /^not a JSON object, but a list$/],
    ['[null,null]', /^not a JSON object, but null$/],
    ['[["a","b"],"cd"]', /^not a pair/],
    ['[["a","b","c"]]', /^not a pair/],
    ['[["a","b"] ["c","d"]]', /^a comma is missing/],
    ['["a', /^the value that begins here does not end/],
    ['[{"name":"a","value":"1"},{"name":"b"}]', /^"value" is missing$/],
    ['{"header":{},"kvs":{}}', /^"kvs" of etcd must be a list$/],
    ['{"key":"YQ==","mod_revision":1,"ttl":5}', /^unknown field "ttl"/],
    ['{"key":"a","flags":0,"value":"","ttl":5}', /^unknown field "ttl"/],
  ]
  for (const [text, message] of refused) {
    it(`rejects ${text}`, async () => assert.match((await refusal(text)).message, message))
  }

  it('reports the line on which an unterminated array begins', async () => {
    assert.equal((await refusal('\n\n[\n["a","b"]')).line, 3)
  })

  it('counts a CRLF as one line ending, however the input is chunked', async () => {
    const text = '{"key":"a","value":"1"}\r\n{"key":"b","value":"2"}\r\n'
    for (const size of [1, 1000]) assert.deepEqual((await read(text, size)).lines, [1, 2])
  })

  const divided: [text: string, values: string[]][] = [
    ['[1,22 ,\n true]', ['1:2 1', '1:4 22', '2:2 true']],
    ['"a""" 12', ['1:1 "a"', '1:4 ""', '1:7 12']],
    [
      String.raw`["\"]", "\\", "\\\""]`,
      [String.raw`1:2 "\"]"`, String.raw`1:9 "\\"`, String.raw`1:15 "\\\""`],
    ],
    ['{"a": [1, "}"]}\n\n{}', ['1:1 {"a": [1, "}"]}', '3:1 {}']],
    // The parser refuses these parts, and needs their place for its message.
    ['{} ] ,', ['1:1 {}', '1:4 ]', '1:6 ,']],
  ]
  for (const [text, values] of divided) {
    it(`finds each value with its line and column in ${JSON.stringify(text)}`, () => {
      assert.deepEqual(
        Array.from(jsonValues(text), (one) => `${one.line}:${one.column} ${one.text}`),
        values,
      )
    })
  }
})
