/** How the bytes of a file become UTF-8 before `import` looks at its format. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import { decodeToUtf8 } from '../../../src/import/text.ts'
import type { Chunks } from '../../../src/import/text.ts'
import { pieces } from './reading.ts'

const textOf = async (chunks: Chunks, encoding?: string): Promise<string> =>
  String(await buffer(Readable.from(decodeToUtf8(chunks, encoding))))
const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le')

describe('import: an input file', () => {
  const TEXT = 'a=grün 🌳\n'
  const encodings = {
    'UTF-8 with a BOM': Buffer.from(`\ufeff${TEXT}`),
    'UTF-16LE with a BOM': utf16(`\ufeff${TEXT}`),
    'UTF-16BE with a BOM': utf16(`\ufeff${TEXT}`).swap16(),
    'UTF-16 in gzip': gzipSync(utf16(`\ufeff${TEXT}`)),
  }
  for (const [name, bytes] of Object.entries(encodings)) {
    it(`is decoded from ${name}, even in one-byte chunks`, async () =>
      assert.equal(await textOf(pieces(bytes, 1)), TEXT))
  }

  it('is not taken for UTF-16 because of its zero bytes', async () => {
    for (const text of ['\0\0\0\0', '\0abc', 'a\0bc', 'ab\0c', 'abc\0', 'a\0b\0']) {
      assert.equal(await textOf(pieces(Buffer.from(text), 1)), text)
    }
  })

  it('is decoded as the user says, unless it has a byte-order mark', async () => {
    assert.equal(await textOf(pieces(utf16(TEXT), 1), 'utf-16le'), TEXT)
    for (const bytes of Object.values(encodings))
      assert.equal(await textOf(pieces(bytes, 1), 'windows-1252'), TEXT)
  })

  it('is rejected as bzip2 by its whole signature', async () => {
    const packed = Buffer.from('425a6839314159265359a1b2', 'hex')
    await assert.rejects(textOf(pieces(packed, 1)), /compressed with bzip2/)
  })

  it('is rejected if UTF-16 ends inside a character', async () => {
    await assert.rejects(
      textOf(pieces(utf16(`\ufeff${TEXT}`).subarray(0, -1), 1)),
      /the UTF-16LE text is incomplete/,
    )
  })

  it('is not reported as corrupt after an I/O error', async () => {
    const failure = new Error('the disk failed')
    for (const bytes of Object.values(encodings)) {
      async function* file(): Chunks {
        yield bytes.subarray(0, 8)
        throw failure
      }
      await assert.rejects(textOf(file()), failure)
    }
  })

  it('is closed if the consumer stops reading early', async () => {
    let isClosed = false
    async function* file(): Chunks {
      try {
        yield* pieces(Buffer.from(TEXT), 1)
      } finally {
        await nextTurn()
        isClosed = true
      }
    }
    for await (const _chunk of decodeToUtf8(file())) break
    assert.ok(isClosed, 'the file is still open')
  })
})
