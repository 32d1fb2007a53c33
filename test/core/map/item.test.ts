/** What an item keeps of its envelope. */
import assert from 'node:assert/strict'
import { decodeItem, makeRegister } from '../../../src/core/map/item.ts'

const hash = (): Uint8Array => new Uint8Array(16)

describe('an item', () => {
  it('has every bit of its timestamp', () => {
    const fields = { actor: 'a'.repeat(16), counter: 1, key: 'k', value: hash(), expiry: 0 }
    for (let bits = 0; bits <= 48; bits++) {
      for (const tick of [0, 1, 2 ** 15, 2 ** 16 - 1]) {
        const ms = 2 ** bits - 1
        const item = decodeItem(makeRegister({ ...fields, ms, tick }, hash).envelope, hash)!
        assert.deepEqual([item.ms, item.tick], [ms, tick])
      }
    }
  })
})
