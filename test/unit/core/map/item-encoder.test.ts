import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { encodeItem } from '../../../../src/core/items/item-encoder.ts'
import { Envelope } from '../../../../src/core/wire/messages.ts'

const bytes = fc.uint8Array({ maxLength: 300, size: 'max' })
const optionalBytes = fc.option(bytes, { nil: undefined })
const wide = fc.oneof(fc.constantFrom(0, 127, 128, 2 ** 31, 2 ** 32), fc.maxSafeNat())
const items = fc.record({
  actor: bytes,
  counter: wide.filter((counter) => counter > 0),
  kind: fc.integer({ min: 1, max: 200 }),
  key: bytes,
  ms: wide,
  tick: fc.nat(0xffff),
  expiry: wide,
  value: fc.oneof(bytes, fc.constant(new Uint8Array(20_000).fill(7))),
  tallies: optionalBytes,
  incarnation: optionalBytes,
  deadline: wide,
  isFixed: fc.boolean(),
})

describe('the fast encoder of items', () => {
  it('writes the same bytes as the generated encoder', async () => {
    const agrees = fc.property(items, ({ tallies, incarnation, isFixed, ...fields }) => {
      const expected = Envelope.encode({
        ...fields,
        ...(tallies && { tallies }),
        ...(incarnation && { incarnation }),
        ...(isFixed && { isFixed }),
      })
      const encoded = encodeItem({
        ...fields,
        actor: toBinaryString(fields.actor),
        key: toBinaryString(fields.key),
        tallies,
        incarnation: incarnation && toBinaryString(incarnation),
        isFixed,
      })
      assert.equal(Buffer.compare(encoded, expected), 0)
    })
    await fc.assert(agrees, { seed: 1, numRuns: 500 })
  })
})
