/** The guard counts removals that a peer reports without proof, and holds back those above the limit (R13). */
import assert from 'node:assert/strict'
import type { Item } from '../../../../src/core/map/item.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { RemovalGuard } from '../../../../src/core/trust/removal-guard.ts'
import type { ReportedRemoval } from '../../../../src/core/trust/removal-guard.ts'
import { hash } from '../../../harness/fleet.ts'
import { item } from '../../../harness/wary-fleet.ts'

const HOUR_MS = 3_600_000

function claim(peer: string, items: readonly Item[], vouches = true): ReportedRemoval {
  return { peer, items, isFirstHand: () => vouches, possibleDeletes: 0 }
}

describe('the guard against mass removals (R13)', () => {
  function guardOf(
    keys: number,
    removalsMax: number,
    isVerified = true,
  ): { guard: RemovalGuard; items: Item[] } {
    const replica = new Replica(hash)
    if (isVerified) replica.watermarks.initializeAtStartup(true)
    const items = Array.from({ length: keys }, (_, i) => item(i + 1))
    for (const one of items) replica.insert(one)
    replica.context.add(items[0]!.actor, [1, keys])
    return { guard: new RemovalGuard(replica, { removalsMax, removalHold: 6 * HOUR_MS }, 0), items }
  }

  it('allows removals up to the hourly limit, and holds back the rest', () => {
    const { guard, items } = guardOf(20, 10)
    for (const [i, one] of items.entries()) {
      assert.equal(
        guard.evaluateReportedRemoval(claim('p', [one]), i * 1000),
        i < 10 ? 'fits' : 'hold',
        `${i}`,
      )
    }
    assert.equal(guard.listQuarantinedKeys().length, 10)
    // For the first ten, the hour has passed.
    assert.equal(guard.evaluateReportedRemoval(claim('p', [items[15]!]), HOUR_MS + 1), 'fits')
  })

  it('keeps the limit raised for missed changes while the replica does not know its watermarks', () => {
    const verdicts = [true, false].map((isVerified) => {
      const { guard, items } = guardOf(1, 0, isVerified)
      guard.adjustMassDeletionLimit(1, 0)
      return guard.evaluateReportedRemoval(claim('p', items), 2 * HOUR_MS)
    })
    assert.deepEqual(verdicts, ['hold', 'fits'])
  })

  it('allows one removal for each change that a catch-up had missed before a restart', () => {
    const replica = new Replica(hash)
    const items = [1, 2, 3, 4, 6].map((counter) => item(counter))
    const { actor } = items[0]!
    for (const one of items) replica.insert(one)
    // Of the changes 5 to 7, only the item of 6 has arrived.
    replica.context.add(actor, [1, 7])
    const marks = new Map([[actor, { applied: 4, exposed: 7 }]])
    replica.watermarks.setState({ marks, isVerified: true, isDamaged: false, lastRun: undefined })
    const guard = new RemovalGuard(replica, { removalsMax: 0, removalHold: HOUR_MS }, 0)
    assert.deepEqual(
      items.slice(0, 3).map((one) => guard.evaluateReportedRemoval(claim('p', [one]), 0)),
      ['fits', 'fits', 'hold'],
    )
  })

  it('has its whole limit after a first sync that has removed more (seed 740001905)', () => {
    const { guard, items } = guardOf(20, 2)
    const judge = (one: Item) => guard.evaluateReportedRemoval(claim('p', [one]), 0)
    guard.adjustMassDeletionLimit(1_000, 0)
    items.splice(0, 17).forEach(judge)
    guard.resetRemovalLimit()
    assert.deepEqual(items.map(judge), ['fits', 'fits', 'hold'])
  })

  it('keeps the part of a raise that stands for missed changes', () => {
    const { guard, items } = guardOf(6, 2)
    const judge = (one: Item) => guard.evaluateReportedRemoval(claim('p', [one]), 0)
    guard.adjustMassDeletionLimit(1_003, 0)
    guard.resetRemovalLimit(3)
    assert.deepEqual(items.map(judge), ['fits', 'fits', 'fits', 'fits', 'fits', 'hold'])
  })

  it('quarantines fewer items if memory is small, and still holds back the others', () => {
    const replica = new Replica(hash)
    replica.memory.set({ writes: 64 * 2 ** 20, peers: Infinity })
    const guard = new RemovalGuard(replica, { removalsMax: 0, removalHold: HOUR_MS }, 0)
    for (let i = 1; i <= 10_000; i++)
      assert.equal(guard.evaluateReportedRemoval(claim('p', [item(i)]), 0), 'hold')
    assert.equal(guard.quarantinedItemCount, 8_192)
  })

  it('counts over a sliding window of an hour', () => {
    const { guard, items } = guardOf(20, 10)
    const at = (i: number): number => i * 10 * 60_000
    for (let i = 0; i < 20; i++) {
      assert.equal(guard.evaluateReportedRemoval(claim('p', [items[i]!]), at(i)), 'fits')
    }
    assert.equal(guardOf(1, 0).guard.evaluateReportedRemoval(claim('p', [item(1)]), 0), 'hold')
  })

  it('allows the removal of 1% of the keys of a large map', () => {
    const { guard, items } = guardOf(1000, 0)
    const verdicts = items
      .slice(0, 20)
      .map((one) => guard.evaluateReportedRemoval(claim('p', [one]), 0))
    assert.deepEqual(
      verdicts,
      Array.from({ length: 20 }, (_, i) => (i < 10 ? 'fits' : 'hold')),
    )
  })

  it('accepts a removal that a second peer confirms, but not a repeat from the first', () => {
    const { guard, items } = guardOf(1, 0)
    const [one] = items as [Item]
    assert.equal(guard.evaluateReportedRemoval(claim('p', [one]), 0), 'hold')
    assert.equal(guard.evaluateReportedRemoval(claim('p', [one]), 1), 'hold')
    assert.equal(guard.evaluateReportedRemoval(claim('q', [one]), 2), 'confirmed')
  })

  it('does not let a peer confirm a removal that it only learned of from other peers', () => {
    const { guard, items } = guardOf(1, 0)
    const [one] = items as [Item]
    assert.equal(guard.evaluateReportedRemoval(claim('p', [one]), 0), 'hold')
    assert.equal(guard.evaluateReportedRemoval(claim('q', [one], false), 1), 'hold')
    assert.equal(guard.evaluateReportedRemoval(claim('r', [one]), 2), 'confirmed')
    assert.equal(guard.evaluateReportedRemoval(claim('q', [one], false), 3), 'hold')
    assert.equal(guard.evaluateReportedRemoval(claim('p', [one]), 4), 'hold')
    assert.equal(guard.evaluateReportedRemoval(claim('r', [one]), 5), 'confirmed')
  })

  it('accepts only those removals of a quarantined batch that a second peer also reports', () => {
    const { guard, items } = guardOf(2, 0)
    const [one, two] = items as [Item, Item]
    assert.equal(guard.evaluateReportedRemoval(claim('p', [one, two]), 0), 'hold')
    assert.equal(guard.evaluateReportedRemoval(claim('q', [one]), 1), 'confirmed')
    assert.deepEqual(guard.listQuarantinedKeys()[0]!.items, [two])
  })

  it('does not treat a removal as confirmed if two peers removed different values of the same key', () => {
    const { guard, items } = guardOf(1, 0)
    const [one] = items as [Item]
    assert.equal(guard.evaluateReportedRemoval(claim('p', [one]), 0), 'hold')
    assert.equal(guard.evaluateReportedRemoval(claim('q', [item(9, one.key)]), 1), 'hold')
  })

  it('lets a quarantined removal through after the quarantine timeout', () => {
    const { guard, items } = guardOf(1, 0)
    const [one] = items as [Item]
    assert.equal(guard.evaluateReportedRemoval(claim('p', [one]), 0), 'hold')
    assert.equal(guard.evaluateReportedRemoval(claim('p', [one]), 6 * HOUR_MS - 1), 'hold')
    assert.equal(guard.evaluateReportedRemoval(claim('p', [one]), 6 * HOUR_MS), 'overdue')
  })

  it('lists the keys whose removal is quarantined, oldest first, each with the affected values', () => {
    const { guard, items } = guardOf(3, 0)
    const [one, two, three] = items as [Item, Item, Item]
    const sibling = item(9, one.key)
    for (const each of [one, two, sibling, three])
      guard.evaluateReportedRemoval(claim('p', [each]), 0)
    assert.deepEqual([guard.quarantinedKeyCount, guard.quarantinedItemCount], [3, 4])
    const named = (): (readonly Item[])[] => guard.listQuarantinedKeys(2).map((held) => held.items)
    assert.deepEqual(named(), [[one, sibling], [two]])
    guard.onItemsRemoved([one])
    assert.deepEqual(named(), [[sibling], [two]])
    guard.onItemsRemoved([sibling, sibling])
    assert.deepEqual(named(), [[two], [three]])
    assert.deepEqual([guard.quarantinedKeyCount, guard.quarantinedItemCount], [2, 2])
  })

  it('empties its quarantine when an operator approves the removals, and honours the approval for an hour unless revoked', () => {
    const { guard, items } = guardOf(2, 0)
    for (const one of items) guard.evaluateReportedRemoval(claim('p', [one]), 0)
    assert.deepEqual(
      guard.approveQuarantinedRemovals(5).map(({ key }) => key),
      ['key1', 'key2'],
    )
    assert.deepEqual([guard.listQuarantinedKeys(), guard.quarantinedKeyCount], [[], 0])
    assert.equal(
      guard.evaluateReportedRemoval(claim('p', [items[0]!]), 6),
      'confirmed',
      'approved for an hour',
    )
    assert.equal(guard.evaluateReportedRemoval(claim('p', [items[0]!]), 5 + HOUR_MS), 'hold')
    assert.equal(guard.refuseQuarantinedRemovals().length, 1)
    assert.equal(
      guard.evaluateReportedRemoval(claim('p', [items[0]!]), 6),
      'hold',
      'a refusal ends the approval',
    )
  })
})
