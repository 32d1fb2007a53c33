/** Where a text stops being JSON. The message never quotes the text, because it may contain a password. */
import assert from 'node:assert/strict'
import { parseJson } from '../../../src/control/format/json-fault.ts'

const EARLY = 'it ends too early'
const NO_ESCAPE = 'a backslash that begins no escape, in the string at column 2'
const REASONS: [text: string, reason: string][] = [
  ['', EARLY],
  ['{"a": ', EARLY],
  ['["a b', EARLY],
  ['["a\\', EARLY],
  ['["a\\u00e', EARLY],
  ['["a\\n', EARLY],
  ['["C:\\x"]', NO_ESCAPE],
  ['hunter2', 'an unexpected character at column 1'],
  ['{"a":1,}', 'an unexpected } at column 8'],
  ['{"a":}', 'an unexpected } at column 6'],
  ['[1,]', 'an unexpected ] at column 4'],
  ['[1}', 'an unexpected } at column 3'],
  ['{"a":1]', 'an unexpected ] at column 7'],
  ['{"a" "b"}', 'an unexpected " at column 6'],
  ['{1:2}', 'an unexpected character at column 2'],
  ['{"a":1,2}', 'an unexpected character at column 8'],
  ['[1  2]', 'an unexpected character at column 5'],
  ['{},', 'an unexpected , at column 3'],
  ['[{},[],{"a":[-1.5e3,null],"b":"c"},true]]', 'an unexpected ] at column 41'],
  ['["\\"\\\\\\u00e9":', 'an unexpected : at column 14'],
  ['"\\n":', 'an unexpected : at column 5'],
  ['["C:\\Users"]', NO_ESCAPE],
  ['["\\u00zz"]', 'a \\u without four hexadecimal digits, in the string at column 2'],
  ["{'a':1}", 'a single quotation mark, where JSON has " at column 2'],
  ['{“a”:1}', 'a typographic quotation mark (U+201C), where JSON has " at column 2'],
  ['[1,\u00a02]', 'an unusual space (U+00A0), where JSON has an ordinary one at column 4'],
  ['"a\tb"', 'a control character, which JSON writes with a backslash, in the string at column 1'],
  ['["a\nb"]', 'a line break, which JSON writes as \\n, in the string at column 2'],
  ['[1] // a', 'an unexpected character at column 5'],
  ['{\n"a":1\n  :', 'an unexpected : at line 3, column 3'],
]

const refusal = (reason: string) => ({ code: 'BAD_REQUEST', message: `not JSON: ${reason}` })

describe('control API: the JSON syntax error locator', () => {
  for (const [text, reason] of REASONS) {
    it(`rejects ${JSON.stringify(text).replace('\u00a0', '\\u00a0')} with the message "${reason}"`, () => {
      assert.throws(() => parseJson(text), refusal(reason))
    })
  }

  it('reports the position within the enclosing file', () => {
    const start = { line: 10, column: 20 }
    assert.throws(() => parseJson('[,', start), refusal('an unexpected , at column 21'))
    assert.throws(() => parseJson('[\n ,', start), refusal('an unexpected , at line 11, column 2'))
  })

  it('survives a nesting that is deeper than the stack', () => {
    assert.throws(() => parseJson('['.repeat(500_000)), refusal('it is incomplete or damaged'))
  })

  it('reports no position for an input over 1 MiB', () => {
    const longest = ','.repeat(1024 * 1024)
    assert.throws(() => parseJson(longest), refusal('an unexpected , at column 1'))
    assert.throws(() => parseJson(`${longest},`), refusal('it is incomplete or damaged'))
  })
})
