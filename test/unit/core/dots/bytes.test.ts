import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { fromBinaryString, toBinaryString, toHex } from '../../../../src/core/dots/bytes.ts'

describe('binary strings', () => {
  // Around the sizes that have their own code path: that of an actor, and the longest that is converted in one step.
  const lengths = [0, 1, 15, 16, 17, 1024, 8191, 8192, 8193, 20_000]

  it('round-trip to and from byte arrays of any length', () => {
    for (const length of lengths) {
      const bytes = Uint8Array.from({ length }, (_, i) => (i * 7 + length) & 255)
      const text = toBinaryString(bytes)
      assert.equal(text, Buffer.from(bytes).toString('latin1'))
      assert.deepEqual(fromBinaryString(text), bytes)
    }
  })

  it('sort in byte order', async () => {
    await fc.assert(
      fc.property(fc.uint8Array(), fc.uint8Array(), (a, b) => {
        const [x, y] = [toBinaryString(a), toBinaryString(b)]
        const order = x < y ? -1 : x > y ? 1 : 0
        assert.equal(order, Buffer.compare(a, b))
      }),
    )
  })

  it('convert from a view into a larger buffer', () => {
    const bytes = Uint8Array.from({ length: 40 }, (_, i) => 200 + i)
    assert.equal(toBinaryString(bytes.subarray(3, 19)), toBinaryString(bytes.slice(3, 19)))
    assert.equal(toBinaryString(bytes.subarray(3, 8)), toBinaryString(bytes.slice(3, 8)))
  })

  it('are written as hexadecimal', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 64 }), (bytes) => {
        const hex = toHex(toBinaryString(bytes))
        assert.equal(hex, Buffer.from(bytes).toString('hex'))
      }),
    )
  })
})
