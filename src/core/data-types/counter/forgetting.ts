/**
 * Deletes tombstones before their time, and makes that safe (K18, K19).
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import type { Change } from '../../map/change.ts'
import { KIND_PART, sizeOf } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { boundAt, boundOf } from '../../map/replica.ts'
import { isPartOf, tombstoneExpiry } from '../cells/cell-items.ts'
import { renew } from '../write/renewing.ts'
import type { Command, WriteTransaction } from '../write/transaction.ts'
import { countsOf, isTombstone } from './item-counts.ts'
import {
  isCounted,
  mergeShards,
  hasShardAt,
  NO_SHARDS,
  shardsOfPeer,
  peersOf,
  mergeCounts,
} from './shards.ts'
import type { Shard, Shards } from './shards.ts'

/** Items that one commit looks at. */
const STEP_ITEMS = 2_000

/** Whether an item is the tombstone of a reset. Those of expired counts are collected with their generation. */
function isResetTombstone(item: Item): boolean {
  return item.hasCounts && item.generation === undefined && isTombstone(item)
}

/** Deletes the oldest tombstones, about `bytes` of them. `own`: only those that name no other daemon. Returns how many. */
export function forgettingResets(bytes: number, whose: 'own' | 'all'): Command<number> {
  let from = boundAt(1, 0)
  let left = bytes
  let count = 0
  return (txn) => {
    let seen = 0
    for (const item of txn.committed.fromBound(from)) {
      if (left <= 0) break
      from = boundOf(item)
      txn.step.yieldIfFull()
      if (++seen > STEP_ITEMS) txn.step.yieldNow()
      if (!isResetTombstone(item) || (whose === 'own' && !isPartOf(item, txn.peer))) continue
      if (!txn.siblings(item.key).includes(item)) continue
      forget(txn, item)
      left -= sizeOf(item)
      count++
    }
    return count
  }
}

/** Deletes a tombstone, after the parts have repeated it (K3). A part of which nothing is left goes, too. */
function forget(txn: WriteTransaction, tombstone: Item): void {
  const name = tombstone.key
  const reset = countsOf(tombstone).minus
  for (const item of txn.siblings(name)) {
    if (item.kind !== KIND_PART || isTombstone(item)) continue
    const { plus, minus: before } = countsOf(item)
    const resets = Array.from(peersOf({ plus, minus: NO_SHARDS }), (peer) =>
      shardsOfPeer(reset, peer),
    )
    if (resets.every((shards) => missingShards(before, shards).length === 0)) continue
    const counts = { plus, minus: mergeShards(before, ...resets) }
    if (isCounted(mergeCounts([counts]))) renew(txn, name, item, { counts })
    else if (txn.siblings(name).includes(item)) txn.mutate(name, [item])
  }
  txn.mutate(name, [tombstone])
}

function missingShards(known: Shards, shards: Shards): [string, Shard][] {
  return [...shards].filter(([id, { at }]) => !hasShardAt(known, id, at))
}

/**
 * A peer can remove a tombstone before the stale part that it cancels. So the tombstone is written again in the same commit (K19).
 * Undefined if the change has uncovered no part.
 */
export function keepingResets(change: Change): Command<void> | undefined {
  if (change.format === 1) return undefined
  const lost = [...resetsRemovedEarly(change)].map((item) => ({
    name: item.key,
    minus: countsOf(item).minus,
  }))
  if (lost.length === 0) return undefined
  return (txn) => {
    for (const { name, minus } of lost) {
      const counts = { plus: NO_SHARDS, minus }
      txn.mutate(name, [], { kind: KIND_PART, counts, expiry: tombstoneExpiry(txn, []) })
    }
  }
}

/** The tombstones that a change removes from over parts that they cancel. */
export function* resetsRemovedEarly(change: Change): Generator<Item> {
  for (const item of change.removed) {
    if (!isResetTombstone(item) || item.expiry <= change.wall) continue
    const { plus, minus } = mergeCounts(change.siblings(item.key).map(countsOf))
    if (missingShards(minus, countsOf(item).minus).some(([id]) => plus.has(id))) yield item
  }
}
