/** The fast path that finds the value in an envelope agrees with the full decoder. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { findItemValue } from '../../../../src/core/items/item-value.ts'
import { Envelope } from '../../../../src/core/wire/messages.ts'

const RUNS = { seed: 1, numRuns: 2_000 }
const bytes = fc.uint8Array({ maxLength: 200, size: 'max' })
const wide = fc.maxSafeNat()
const envelopes = fc
  .record(
    {
      actor: bytes,
      counter: wide,
      kind: fc.nat(3),
      key: bytes,
      field: bytes,
      ms: wide,
      tick: fc.nat(0xffff),
      expiry: wide,
      value: bytes,
      tallies: bytes,
      incarnation: bytes,
      deadline: wide,
      isFixed: fc.boolean(),
    },
    { requiredKeys: ['value'] },
  )
  .map((fields) => Envelope.encode(fields))

/** Between other bytes, as in a slab. */
function found(envelope: Uint8Array): number[] | undefined {
  const value = findItemValue(Uint8Array.of(0x4a, ...envelope, 0x80, 1), 1, 1 + envelope.length)
  return value && [...value]
}

describe('the fast path that extracts the value from an encoded item', () => {
  it('finds the value in any item that a daemon writes', async () => {
    const isFound = (one: Uint8Array): void =>
      assert.deepEqual(found(one), [...Envelope.decode(one).value!])
    await fc.assert(fc.property(envelopes, isFound), { ...RUNS, numRuns: 300 })
  })

  it('either agrees with the full protobuf decoder or returns nothing, for fuzzed input', async () => {
    const byte = fc.constantFrom(0, 0, 1, 2, 0x80, 0x81, 0xff, 0x10, 0x12, 0x18, 0x48, 0x4a, 0x70)
    const noise = fc.array(byte, { maxLength: 7 })
    await fc.assert(
      fc.property(noise, noise, (before, after) => {
        const envelope = Uint8Array.of(...before, 0x4a, 1, 7, ...after)
        let decoded: Uint8Array | undefined
        try {
          decoded = Envelope.decode(envelope).value
        } catch {
          return
        }
        const value = found(envelope)
        if (value !== undefined) assert.deepEqual(value, decoded && [...decoded])
      }),
      { ...RUNS, numRuns: 20_000 },
    )
  })
})
