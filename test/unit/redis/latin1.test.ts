/** Conversion between bytes and latin1 strings. */
import assert from 'node:assert/strict'
import { bytesOfLatin1, latin1Of } from '../../../src/util/latin1.ts'

describe('the conversion between bytes and latin1 strings', () => {
  it('reads only the bytes of a typed-array view, not its whole buffer', () => {
    for (const bytes of [Uint8Array.of(1, 0, 0x80, 0xff, 2), Buffer.of(1, 0, 0x80, 0xff, 2)]) {
      assert.equal(latin1Of(bytes.subarray(1, 4)), '\0\x80\xff')
    }
  })

  it('returns byte arrays that later conversions do not overwrite', () => {
    const lengths = [0, 1, 5000, 5000, 8192, 8193, 1, 20_000, 3]
    const texts = lengths.map((length, at) => String.fromCharCode(0xf0 + at).repeat(length))
    assert.deepEqual(texts.map(bytesOfLatin1).map(latin1Of), texts)
  })

  it('allocates small byte arrays from a shared pool', () => {
    const { size } = new Set(Array.from({ length: 100 }, () => bytesOfLatin1('small').buffer))
    assert.ok(size <= 2, `100 small arrays use ${size} buffers`)
  })
})
