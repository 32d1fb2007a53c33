/**
 * Computes this daemon's counter state in a cell after an increment.
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import type { Item } from '../../map/item.ts'
import { hasOnlyShardsOf } from '../cells/cell-items.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import {
  hasOldShards,
  isWithinBounds,
  shardId,
  RETENTION_MS,
  shardsOfPeer,
  findSummaryShard,
  compactShards,
  mergeCounts,
} from './shards.ts'
import type { Counts, Shard, Shards } from './shards.ts'
import { sumOfDecimals } from './decimals.ts'
import { decodeItemCounts, isTombstone } from './item-counts.ts'

/**
 * Selects the items of a cell whose counts are merged into this daemon's new part. Its parts in
 * other generations are excluded, because a peer's TTL or reset for such a generation must still
 * apply to them (E5 standalone-tombstone). The exception is a past: it covers all older shards of
 * its daemon (K6 delayed-compaction), so then all parts are merged.
 */
export function itemsToMerge(txn: WriteTransaction, items: Item[], generation: string): Item[] {
  const isOfOtherGeneration = (item: Item): boolean =>
    txn.rules.generationOf(item) !== generation &&
    hasOnlyShardsOf(item, txn.peer) &&
    !isTombstone(item)
  if (!items.some(isOfOtherGeneration)) return items
  const own = shardsOfPeer(mergeCounts(items.map(decodeItemCounts)).plus, txn.peer)
  return hasOldShards(own, txn.wall) ? items : items.filter((item) => !isOfOtherGeneration(item))
}

export type Increment = Pick<Shard, 'sum' | 'decimal'>

/**
 * Returns this daemon's shards with the increment applied, together with their resets
 * (K3 repeat-resets).
 */
export function withIncrement(
  txn: WriteTransaction,
  name: string,
  counts: Counts,
  by: Increment,
): Counts {
  const { actor, peer, nextCounter, wall, clockInDoubt } = txn
  // Never earlier than the past's cutoff: older shards count as already folded into it
  // (K6 delayed-compaction).
  const now = Math.max(wall, findSummaryShard(counts.plus, peer)?.at ?? 0)
  const known = findOpenShard(txn, name, counts.plus)
  // A shard that has a timestamp must not lose it, so it is not continued while the clock is in
  // doubt.
  const isRecent =
    known?.ms === Infinity || (!clockInDoubt && now - (known?.ms ?? 0) < RETENTION_MS)
  const isOpen = known !== undefined && isRecent && isWithinBounds(known.sum + by.sum)
  const decimal = sumOfDecimals([isOpen ? known.decimal : undefined, by.decimal])
  const shard: Shard = {
    actor,
    start: isOpen ? known.start : nextCounter,
    at: nextCounter,
    sum: isOpen ? known.sum + by.sum : by.sum,
    ...(decimal && { decimal }),
    // A shard without a timestamp is never folded into the past.
    ms: clockInDoubt ? Infinity : now,
  }
  const plus = new Map(shardsOfPeer(counts.plus, peer)).set(shardId(shard), shard)
  const minus = shardsOfPeer(counts.minus, peer)
  return clockInDoubt ? { plus, minus } : compactShards({ plus, minus }, peer, now)
}

/**
 * Finds the shard that this run may continue: one that still has the total that the run wrote last
 * (K7 shard-continuity). If the writer's cache has evicted the cell, the part that wrote the total
 * proves this, because a later increment would have replaced that part.
 */
function findOpenShard(txn: WriteTransaction, name: string, plus: Shards): Shard | undefined {
  const { actor, peer } = txn
  const at = txn.latestIncrementOf(name)
  for (const shard of plus.values()) {
    if (shard.actor !== actor) continue
    if (at === shard.at) return shard
    const isWriter = (item: Item): boolean =>
      item.actor === actor && item.counter === shard.at && hasOnlyShardsOf(item, peer)
    if (at === undefined && txn.siblings(name).some(isWriter)) return shard
  }
  return undefined
}
