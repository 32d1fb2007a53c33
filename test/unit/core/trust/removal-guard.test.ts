/** The guard counts removals that a peer reports without proof, and holds back those above the limit (R13). */
import assert from 'node:assert/strict'
import { Change } from '../../../../src/core/map/change.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { encodeWatermarkState } from '../../../../src/core/map/watermarks/watermarks.ts'
import { RemovalGuard } from '../../../../src/core/trust/removal-guard.ts'
import type { ReportedRemoval } from '../../../../src/core/trust/removal-guard.ts'
import { OrderRecord } from '../../../../src/core/wire/messages.ts'
import { hash } from '../../../harness/fleet.ts'
import { item } from '../../../harness/wary-fleet.ts'

const HOUR_MS = 3_600_000
const SOUND_STORE = { areStoredValid: true, hasLostData: false, itemCount: 0, peerHash: 'own peer' }

/** By default the commit has no credit. */
function claim(
  peer: string,
  items: readonly Item[],
  vouches = true,
  change = new Change(EMPTY),
): ReportedRemoval {
  return { peer, change, items, isFirstHand: () => vouches, possibleDeletes: 0 }
}

function replicaOf(keys: number): Replica {
  const replica = new Replica(hash)
  replica.watermarks.initializeAtStartup(SOUND_STORE)
  for (let counter = 1; counter <= keys; counter++) replica.insert(item(counter))
  if (keys > 0) replica.context.add(item(1).actor, [1, keys])
  return replica
}

const EMPTY = replicaOf(0)

describe('the credit for missed mutations (R13)', () => {
  const { actor } = item(1)
  let replica: Replica
  let guard: RemovalGuard
  let nextItem: number

  beforeEach(() => {
    replica = replicaOf(20)
    guard = new RemovalGuard(replica, { removalsMax: 0, removalHold: 6 * HOUR_MS }, 0)
    nextItem = 1
  })

  function commit<T>(mono: number, run: (change: Change) => T): T {
    const change = new Change(replica)
    guard.expireCredit(change, mono)
    const result = run(change)
    change.apply()
    guard.onCreditEarned(change.watermarks.earnedCredit, mono)
    return result
  }

  /** The next dots arrive without their items. */
  function miss(count: number, mono: number, isBackInOrder = true): void {
    commit(mono, (change) => {
      const last = change.maxSeenCounter(actor) + count
      change.markSeen(actor, last - count + 1, last)
      if (isBackInOrder) change.watermarks.markAppliedUpTo(actor, last)
    })
  }

  /** How many of five reported removals are applied. */
  function applied(mono: number, possibleDeletes = 0): number {
    return commit(mono, (change) => {
      const reports = Array.from({ length: 5 }, () => claim('p', [item(nextItem++)], true, change))
      return reports.filter(
        (report) => guard.evaluateReportedRemoval({ ...report, possibleDeletes }, mono) === 'fits',
      ).length
    })
  }

  it('pays for one removal for each dot that came without its item', () => {
    commit(0, (change) => {
      change.markSeen(actor, 21, 22)
      change.add(item(23))
    })
    assert.deepEqual([applied(0), applied(0)], [2, 0])
  })

  it('is not earned by a delete that is applied in order', () => {
    commit(0, (change) => {
      change.markSeen(actor, 21)
      const deltas = [{ dot: { actor, counter: 21 }, supersedes: [] }]
      change.watermarks.recordAppliedWrite({ first: 21, last: 21 }, deltas)
    })
    assert.equal(applied(0), 0)
  })

  it('expires after an hour in order, also while more is earned', () => {
    miss(3, 0)
    miss(1, HOUR_MS / 2)
    assert.equal(applied(HOUR_MS), 1)
  })

  it('outlasts a catch-up of hours', () => {
    miss(3, 0, false)
    assert.equal(applied(5 * HOUR_MS), 3)
  })

  it('pays once for a delete whose removal comes before its dot', () => {
    miss(1, 0, false)
    assert.equal(applied(0, 2), 3)
    restart(encodeWatermarkState(replica.watermarks.state))
    assert.equal(applied(0, 2), 0)
    miss(3, 0, false)
    assert.equal(applied(0), 1)
  })

  function restart(record: Uint8Array): void {
    replica.watermarks.loadFromStore(record)
    replica.watermarks.initializeAtStartup({ ...SOUND_STORE, itemCount: replica.size })
    guard = new RemovalGuard(replica, { removalsMax: 0, removalHold: 6 * HOUR_MS }, 0)
  }

  it('keeps what is left across a restart', () => {
    miss(7, 0)
    assert.equal(applied(0), 5)
    restart(encodeWatermarkState(replica.watermarks.state))
    assert.equal(applied(0), 2)
  })

  it('is the number of dead dots in a store of an older release', () => {
    miss(4, 0)
    assert.equal(applied(2 * HOUR_MS), 0)
    restart(OrderRecord.encode({ marks: [], isVerified: true }))
    assert.equal(applied(0), 4)
  })
})

describe('the guard against mass removals (R13)', () => {
  function guardOf(keys: number, removalsMax: number): { guard: RemovalGuard; items: Item[] } {
    const items = Array.from({ length: keys }, (_, i) => item(i + 1))
    const guard = new RemovalGuard(replicaOf(keys), { removalsMax, removalHold: 6 * HOUR_MS }, 0)
    return { guard, items }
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

  it('quarantines fewer items if memory is small, and still holds back the others', () => {
    const replica = replicaOf(0)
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
