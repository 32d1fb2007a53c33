/**
 * Write commands for the tombstones of counter resets. A tombstone lists the increments that a
 * reset cancelled. To free memory, it can be deleted before it expires (K18 tombstone-limit). Those
 * increments must stay cancelled even then (K19 keep-needed-tombstone).
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import type { Change } from '../../map/change.ts'
import { KIND_PART, estimateItemBytes } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { boundAt, itemToBound } from '../../map/replica.ts'
import { hasOnlyShardsOf, tombstoneExpiry } from '../keys/subkey-items.ts'
import { rewriteWithNewDot } from '../write/renewing.ts'
import type { Command, WriteTransaction } from '../write/transaction.ts'
import { decodeItemCounts, isTombstone } from './item-counts.ts'
import {
  hasLiveIncrements,
  mergeShards,
  coversShardVersion,
  NO_SHARDS,
  shardsOfPeer,
  contributingPeers,
  mergeCounts,
} from './shards.ts'
import type { Shard, Shards } from './shards.ts'

/** Maximum items scanned per commit. */
const STEP_ITEMS = 2_000

/**
 * Whether an item is the tombstone of a counter reset, and has its own expiry. The reset of an
 * already expired counter is excluded: its tombstone is garbage collected with the expired key.
 */
function isResetTombstone(item: Item): boolean {
  return item.hasCounts && item.generation === undefined && isTombstone(item)
}

/**
 * Returns a command that deletes about `bytes` of the oldest tombstones, and counts them. If
 * `whose` is `own`, the command skips tombstones that cancel another daemon's increments.
 */
export function deleteOldestTombstonesCommand(
  bytes: number,
  whose: 'own' | 'all',
): Command<number> {
  let from = boundAt(1, 0)
  let left = bytes
  let count = 0
  return (txn) => {
    let seen = 0
    for (const item of txn.committed.fromBound(from)) {
      if (left <= 0) break
      from = itemToBound(item)
      txn.step.yieldIfFull()
      if (++seen > STEP_ITEMS) txn.step.yieldNow()
      if (!isResetTombstone(item) || (whose === 'own' && !hasOnlyShardsOf(item, txn.peer))) continue
      if (!txn.siblings(item.key).includes(item)) continue
      mergeAndDeleteTombstone(txn, item)
      left -= estimateItemBytes(item)
      count++
    }
    return count
  }
}

/**
 * Deletes a tombstone without undoing its counter reset. The increments that it cancels are first
 * marked as cancelled in the items that hold them (K3 repeat-resets). An item that is left with
 * only cancelled increments is deleted too.
 */
function mergeAndDeleteTombstone(txn: WriteTransaction, tombstone: Item): void {
  const name = tombstone.key
  const reset = decodeItemCounts(tombstone).minus
  for (const item of txn.siblings(name)) {
    if (item.kind !== KIND_PART || isTombstone(item)) continue
    const { plus, minus: before } = decodeItemCounts(item)
    const resets = Array.from(contributingPeers({ plus, minus: NO_SHARDS }), (peer) =>
      shardsOfPeer(reset, peer),
    )
    if (resets.every((shards) => missingShards(before, shards).length === 0)) continue
    const counts = { plus, minus: mergeShards(before, ...resets) }
    if (hasLiveIncrements(mergeCounts([counts]))) rewriteWithNewDot(txn, name, item, { counts })
    else if (txn.siblings(name).includes(item)) txn.mutate(name, [item])
  }
  txn.mutate(name, [tombstone])
}

function missingShards(known: Shards, shards: Shards): [string, Shard][] {
  return [...shards].filter(([id, { at }]) => !coversShardVersion(known, id, at))
}

/**
 * Returns a command that recreates, in the same commit, the tombstones that `change` removes too
 * early (K19 keep-needed-tombstone). Undefined if there are none.
 *
 * A peer's removal of a tombstone can arrive before its removal of the cancelled increments.
 * Without the tombstone, those increments would count again.
 */
export function restoreTombstonesCommand(change: Change): Command<void> | undefined {
  if (change.format === 1) return undefined
  const lost = [...findPrematurelyRemovedTombstones(change)].map((item) => ({
    name: item.key,
    minus: decodeItemCounts(item).minus,
  }))
  if (lost.length === 0) return undefined
  return (txn) => {
    for (const { name, minus } of lost) {
      const counts = { plus: NO_SHARDS, minus }
      txn.mutate(name, [], { kind: KIND_PART, counts, expiry: tombstoneExpiry(txn, []) })
    }
  }
}

/**
 * Yields the tombstones that `change` removes too early: they have not expired, and they cancel
 * increments that are still stored.
 */
export function* findPrematurelyRemovedTombstones(change: Change): Generator<Item> {
  for (const item of change.removed) {
    if (!isResetTombstone(item) || item.expiry <= change.wall) continue
    const { plus, minus } = mergeCounts(change.siblings(item.key).map(decodeItemCounts))
    if (missingShards(minus, decodeItemCounts(item).minus).some(([id]) => plus.has(id))) yield item
  }
}
