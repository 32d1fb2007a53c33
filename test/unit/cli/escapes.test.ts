/**
 * Keys and values as one line of text: they round-trip exactly, and contain no terminal control
 * characters.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'

import { formatKey, parseKey } from '../../../src/terminal/bytes.ts'
import { escapeBytes, quoteBytes, unquote } from '../../../src/text/escapes.ts'

const BACKSLASH_N = 'job\\n'

/** Bytes of all kinds: text, text with escapes or what looks like them, and anything else. */
const someBytes = fc.oneof(
  fc.uint8Array({ maxLength: 40 }),
  fc.string({ unit: 'binary' }).map((text) => Buffer.from(text)),
  fc
    .array(
      fc.constantFrom("$'", "'", '\\', 'n', '\n', 'x', '0', 'a', '\x1b', '\uFFFD', '\u0085', 'é'),
    )
    .map((parts) => Buffer.from(parts.join(''))),
)

describe("the CLI's text encoding of binary data", () => {
  it('decodes back to exactly the original bytes', async () => {
    await fc.assert(
      fc.property(someBytes, (bytes) => {
        const shown = formatKey(bytes, 'text')
        assert.deepEqual([...parseKey(shown, 'text', 'KEY')], [...bytes], shown)
      }),
      { seed: 1, numRuns: 2_000 },
    )
  })

  it('contains no newline or control character', async () => {
    await fc.assert(
      fc.property(someBytes, (bytes) => {
        for (const shown of [escapeBytes(Buffer.from(bytes)), quoteBytes(Buffer.from(bytes))]) {
          assert.doesNotMatch(shown, /[\p{Cc}\u2028\u2029\u202A-\u202E]/u)
        }
      }),
      { seed: 1, numRuns: 2_000 },
    )
  })

  it('uses unambiguous quoting', () => {
    assert.equal(quoteBytes(Buffer.from('job\n')), "$'job\\n'")
    assert.equal(quoteBytes(Buffer.from(BACKSLASH_N)), BACKSLASH_N)
    assert.equal(quoteBytes(Buffer.from("$'job\\n'")), "$'$\\'job\\\\n\\''")
    assert.equal(quoteBytes(Buffer.from([0xff, 0x27])), "$'\\xff\\''")
  })

  it('uses escapes only where they are needed', () => {
    const text = Buffer.from("À'\\\t\x1b\u202e")
    assert.equal(escapeBytes(text), String.raw`À'\\t\x1b\xe2\x80\xae`)
    assert.equal(quoteBytes(text), String.raw`$'À\'\\\t\x1b\xe2\x80\xae'`)
    assert.equal(escapeBytes(Buffer.from("a'\x00\x80\xff", 'latin1')), String.raw`a'\x00\x80\xff`)
  })

  it('leaves plain text unchanged, even with backslashes and quotes', () => {
    for (const text of [
      BACKSLASH_N,
      'C:\\new\\x41',
      "it's",
      '{"a":"b\\n"}',
      "'a'",
      '$x',
      "$'",
      "$'open",
      'ключ 🗝',
    ]) {
      assert.equal(quoteBytes(Buffer.from(text)), text)
      assert.equal(escapeBytes(Buffer.from(text)), text)
      assert.equal(unquote(text), undefined)
    }
  })

  it("treats input as literal text if its $'...' quoting is malformed or non-canonical", () => {
    for (const text of ["$'abc'", "$'a\\x41'", "$'a\\q'", "$'a\\x0A'", "$'a'b'", "$'", "$''"]) {
      assert.equal(Buffer.from(parseKey(text, 'text', 'KEY')).toString(), text)
    }
  })
})
