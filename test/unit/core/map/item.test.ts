/** What an item keeps of its envelope. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { decodeItemHeader } from '../../../../src/core/items/item-header.ts'
import { decodeItem } from '../../../../src/core/items/item.ts'
import { makeRegister } from '../../../harness/registers.ts'
import { Envelope } from '../../../../src/core/wire/messages.ts'

const hash = (): Uint8Array => new Uint8Array(16)

describe('an item', () => {
  const fields = { actor: 'a'.repeat(16), counter: 1, key: 'k', value: hash(), expiry: 0 }

  it('is parsed from any bytes exactly as by the generated protobuf decoder', async () => {
    const more = { ms: 2 ** 40, tick: 3, tallies: hash(), isFixed: true, expiry: 7 }
    const lifetime = { incarnation: 'g'.repeat(24), deadline: 2 ** 41 }
    const { envelope } = makeRegister({ ...fields, ...more, lifetime }, hash)
    const text = (bytes?: Uint8Array): string | undefined => bytes && toBinaryString(bytes)
    const edit = fc.tuple(fc.nat(envelope.length - 1), fc.nat(255))
    const property = fc.property(fc.array(edit, { maxLength: 3 }), fc.nat(3), (edits, cut) => {
      const bytes = envelope.slice(0, envelope.length - cut)
      for (const [at, byte] of edits) bytes[at] = byte
      let decoded: Envelope
      try {
        decoded = Envelope.decode(bytes)
      } catch {
        return assert.throws(() => decodeItemHeader(bytes))
      }
      const { actor, key, field, value, tallies, incarnation, isFixed, ...numbers } = decoded
      assert.deepEqual(Object.assign({}, decodeItemHeader(bytes)), {
        ...numbers,
        actor: text(actor) ?? '',
        key: text(key) ?? '',
        incarnation: text(incarnation),
        fieldBytes: field?.length ?? 0,
        valueBytes: value?.length ?? 0,
        hasCounterShards: tallies !== undefined,
        isFixed: isFixed ?? false,
      })
    })
    await fc.assert(property, { seed: 1, numRuns: 3_000 })
  })

  it('round-trips every bit of its timestamp', () => {
    for (let bits = 0; bits <= 48; bits++) {
      for (const tick of [0, 1, 2 ** 15, 2 ** 16 - 1]) {
        const ms = 2 ** bits - 1
        const item = decodeItem(makeRegister({ ...fields, ms, tick }, hash).envelope, hash)!
        assert.deepEqual([item.ms, item.tick], [ms, tick])
      }
    }
  })
})
