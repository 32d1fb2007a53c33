import assert from 'node:assert/strict'
import { SkippedItems } from '../../../../src/core/map/skipped-items.ts'

describe('the tracker of replicated items that were skipped for lack of memory', () => {
  it('stays bounded with 20,000 writers, and remembers the size of the smallest item', () => {
    const skipped = new SkippedItems()
    for (let n = 20_000; n > 0; n--) {
      const dot = { actor: String(n).padStart(16), counter: 1 }
      skipped.add(dot, { bytes: n, freeBytesNeeded: n, isTtlChange: false }, 1024 * 1024)
    }
    assert.ok(skipped.dots.size < 2_000, `${skipped.dots.size} actors`)
    assert.deepEqual([skipped.hasOverflowed, skipped.freeBytesNeeded], [true, 1])
    skipped.allowRefetch(Infinity)
    assert.deepEqual([skipped.hasOverflowed, skipped.isEmpty], [false, true])
  })
})
