/** The log of the latest deletes. */
import assert from 'node:assert/strict'
import { RemovalLog } from '../../../../src/core/map/removal-log.ts'
import type { Removal } from '../../../../src/core/map/removal-log.ts'

function removal(actor: string, counter: number, removed = counter): Removal {
  return { actor, counter, removed: { actor: `of ${actor}`, counter: removed }, key: `k${removed}` }
}

function keysIn(log: RemovalLog, actor: string, from: number, to: number): string[] {
  return Array.from(log.inRange(actor, from, to), ({ key }) => key)
}

describe('removal log', () => {
  it('lists removals once and in ascending order, in any insertion order', () => {
    const log = new RemovalLog()
    for (const counter of [5, 1, 9, 3, 5, 7, 1]) log.add(removal('a', counter))
    log.add(removal('a', 5, 4))
    log.add(removal('b', 6))
    assert.deepEqual(keysIn(log, 'a', 2, 7), ['k3', 'k4', 'k5', 'k7'])
    assert.deepEqual(keysIn(log, 'c', 1, 9), [])
  })

  it('finds the removal of an item, also one added after the first lookup', () => {
    const log = new RemovalLog()
    const [first, second] = [removal('a', 1, 10), removal('a', 2, 20)]
    log.add(first)
    assert.equal(log.findDeleteOfItem(second.removed), undefined)
    log.add(second)
    assert.deepEqual(
      [log.findDeleteOfItem(first.removed), log.findDeleteOfItem(second.removed)],
      [first, second],
    )
    log.clear()
    assert.equal(log.findDeleteOfItem(first.removed), undefined)
  })

  it('evicts the oldest entries across all actors, and stays nearly full', () => {
    const log = new RemovalLog()
    log.add(removal('a', 1))
    assert.ok(log.findDeleteOfItem(removal('a', 1).removed))
    for (let counter = 1; counter <= 100_000; counter++) log.add(removal('b', counter))
    const left = keysIn(log, 'b', 1, 100_000)
    assert.ok(left.length > 60_000 && left.length <= 65_536)
    assert.equal(left[0], `k${100_001 - left.length}`)
    assert.deepEqual(keysIn(log, 'a', 1, 1), [])
    assert.equal(log.findDeleteOfItem(removal('a', 1).removed), undefined)
  })

  it('stores nothing when no memory is left', () => {
    const log = new RemovalLog(() => -1)
    log.add(removal('a', 1))
    assert.deepEqual(keysIn(log, 'a', 1, 1), [])
  })
})
