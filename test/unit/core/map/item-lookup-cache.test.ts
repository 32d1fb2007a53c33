import assert from 'node:assert/strict'
import { makeRegister } from '../../../harness/registers.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { hash } from '../../../harness/fleet.ts'
import { Seeded } from '../../../harness/seeded.ts'

describe('the cache of recent lookups', () => {
  it('never returns stale items after inserts and removals', () => {
    const random = new Seeded(1)
    const replica = new Replica(hash)
    const held = new Map<string, Item[]>()
    for (let counter = 1; counter <= 20_000; counter++) {
      // More and more keys, so that the places are distributed again, and some of them taken.
      const key = `key ${random.int(0, counter >> 4)}`
      const items = held.get(key) ?? []
      held.set(key, items)
      assert.deepEqual(replica.siblings(key), items)
      if (items.length > 0 && random.chance(0.6)) {
        const [item] = items.splice(random.int(0, items.length - 1), 1)
        replica.remove(item!)
      } else {
        const at = { actor: 'a'.repeat(16), counter, ms: counter, tick: 0, expiry: 0 }
        const item = makeRegister({ ...at, key, value: new Uint8Array(0) }, hash)
        replica.insert(item)
        items.unshift(item)
      }
      if (random.chance(0.5)) assert.deepEqual(replica.siblings(key), items)
    }
  })
})
