import assert from 'node:assert/strict'
import { EMPTY_ENTRIES_MAX, LazyDeleteMap } from '../../../../src/core/base/lazy-delete-map.ts'
import { Seeded } from '../../../harness/seeded.ts'

describe('a LazyDeleteMap', () => {
  it('reads like a Map while it grows, churns and shrinks across its batch size', () => {
    const random = new Seeded(1)
    const [map, model] = [new LazyDeleteMap<object>(), new Map<string, object>()]
    const keyCount = 6 * EMPTY_ENTRIES_MAX
    for (const setShare of [0.9, 0.5, 0.1, 0.6, 0]) {
      for (let step = 0; step < 10 * keyCount; step++) {
        const key = String(Math.floor(random.float() * keyCount))
        const value = random.chance(setShare) ? { step } : undefined
        for (const one of [map, model]) {
          if (value === undefined) one.delete(key)
          else one.set(key, value)
        }
        assert.equal(map.get(key), value)
        assert.equal(map.size, model.size)
      }
      assert.deepEqual(new Set(map.keys()), new Set(model.keys()))
      assert.deepEqual([...map.values()].length, model.size)
    }
  })
})
