import assert from 'node:assert/strict'
import { SkippedItems } from '../../../../src/core/map/skipped-items.ts'

describe('the cache of skipped items', () => {
  it('stays bounded for any number of actors, and still tracks the memory needed', () => {
    const skipped = new SkippedItems()
    for (let n = 20_000; n > 0; n--) {
      const dot = { actor: String(n).padStart(16), counter: 1 }
      skipped.add(dot, { bytes: n, roomNeeded: n, isAnyKind: false }, 1024 * 1024)
    }
    assert.ok(skipped.dots.size < 2_000, `${skipped.dots.size} actors`)
    assert.deepEqual([skipped.hasOverflowed, skipped.roomNeeded], [true, 1])
    skipped.release(Infinity)
    assert.deepEqual([skipped.hasOverflowed, skipped.isEmpty], [false, true])
  })
})
