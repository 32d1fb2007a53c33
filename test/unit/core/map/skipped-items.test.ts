import assert from 'node:assert/strict'
import { SkippedItems, WAITS_FOR_OTHERS } from '../../../../src/core/memory/skipped-items.ts'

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

  it('lists an item that was skipped for its gap until no other is left', () => {
    const skipped = new SkippedItems()
    const dots = [1, 3, 5].map((counter) => ({ actor: 'a'.repeat(16), counter }))
    for (const [at, freeBytesNeeded] of [20_000, WAITS_FOR_OTHERS, 30_000].entries())
      skipped.add(dots[at]!, { bytes: 20_000, freeBytesNeeded, isTtlChange: false }, 0)
    skipped.allowRefetch(25_000)
    assert.deepEqual(
      dots.map((dot) => skipped.has(dot)),
      [false, true, true],
    )
    skipped.allowRefetch(30_000)
    assert.ok(skipped.isEmpty)
  })
})
