/** Encoding of the items in a chunk that have no siblings. */
import assert from 'node:assert/strict'
import { dotToLookupKey } from '../../../../src/core/items/item.ts'
import { makeRegister } from '../../../harness/registers.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import {
  unpackSingleValueKeys,
  packSingleValueKeys,
  concatEncodedItems,
  splitEncodedItems,
} from '../../../../src/core/anti-entropy/pull/single-value-keys.ts'
import { ActorTable, decodeActors } from '../../../../src/core/dots/codec.ts'
import { hash } from '../../../harness/fleet.ts'

const ITEMS = ['a', 'b', 'a'].map((name, i): Item => {
  const value = new Uint8Array(20).fill(i)
  const dot = { actor: name.repeat(16), counter: i + 1 }
  return makeRegister({ ...dot, key: `key ${i}`, value, ms: 1, tick: 0, expiry: 0 }, hash)
})

function sent() {
  const table = new ActorTable()
  const wire = packSingleValueKeys(ITEMS, table)
  return { wire, actors: decodeActors(table.actors)! }
}

function flipped(bytes: Uint8Array): Uint8Array {
  const copy = bytes.slice()
  copy[copy.length - 1]! ^= 1
  return copy
}

describe('core: the decoder for packed anti-entropy items', () => {
  it('restores the encoded keys, values and dots', () => {
    const { wire, actors } = sent()
    const states = unpackSingleValueKeys(wire, actors, hash)!
    assert.deepEqual(
      states.map(({ key, held, items }) => [
        key,
        held.map(dotToLookupKey),
        items.map(dotToLookupKey),
      ]),
      ITEMS.map((item) => [item.key, [dotToLookupKey(item)], [dotToLookupKey(item)]]),
    )
    for (const [i, { items }] of states.entries()) {
      assert.deepEqual(items[0]!.envelope, ITEMS[i]!.envelope)
    }
  })

  const spoilings: [string, (item: Uint8Array) => Uint8Array][] = [
    ['is truncated', (item) => item.slice(0, 10)],
    ['has a flipped bit', flipped],
  ]
  for (const [what, corrupt] of spoilings) {
    it(`keeps the other items if one item ${what} (R14, R16)`, () => {
      const { wire, actors } = sent()
      const envelopes = splitEncodedItems(wire)!
      envelopes[1] = corrupt(envelopes[1]!)
      const states = unpackSingleValueKeys(
        { ...wire, ...concatEncodedItems(envelopes) },
        actors,
        hash,
      )!
      assert.deepEqual(
        states.map(({ items, itemsRefused }) => [items.length, itemsRefused]),
        [
          [1, 0],
          [0, 1],
          [1, 0],
        ],
      )
      assert.equal(states[1]!.key, '')
      assert.deepEqual(states[1]!.held.map(dotToLookupKey), [dotToLookupKey(ITEMS[1]!)])
    })
  }

  it('rejects a message whose arrays have inconsistent lengths', () => {
    const { wire, actors } = sent()
    const { items, lengths, held, checks } = wire
    const decode = (change: Partial<typeof wire>) =>
      unpackSingleValueKeys({ ...wire, ...change }, actors, hash)
    assert.equal(decode({ items: items.slice(1) }), undefined)
    assert.equal(decode({ lengths: lengths.slice(1) }), undefined)
    assert.equal(decode(concatEncodedItems(splitEncodedItems(wire)!.slice(1))), undefined)
    assert.equal(decode({ held: held.slice(0, -2) }), undefined)
    assert.equal(decode({ checks: checks.slice(4) }), undefined)
    assert.equal(decode({ checks: checks.slice(1) }), undefined)
    assert.equal(unpackSingleValueKeys(wire, actors.slice(1), hash), undefined)
  })
})
