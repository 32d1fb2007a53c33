/**
 * Applies an increment to this daemon's share of a PN-counter (`shards.ts`).
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import type { Item } from '../../map/item.ts'
import { hasOnlyShardsOf } from '../keys/subkey-items.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import {
  hasOldShards,
  fitsInt64,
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
 * Selects the items of a counter whose state goes into the item that this daemon is about to write.
 *
 * Increments that this daemon made in another key generation (one lifetime of a key) normally stay
 * in their own item, so that a peer's TTL or reset for that generation still applies to them
 * (E5 standalone-tombstone). The exception is a daemon that has or needs a rollup, the single total
 * of its old increments. A rollup must include the old increments of every generation
 * (K6 delayed-compaction).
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
 * Returns this daemon's share of a counter's state after adding `by`. The result repeats which of
 * the daemon's increments were reset, because the tombstones of those resets will expire
 * (K3 repeat-resets).
 */
export function withIncrement(
  txn: WriteTransaction,
  name: string,
  counts: Counts,
  by: Increment,
): Counts {
  const { actor, peer, nextCounter, wall, clockInDoubt } = txn
  // Never go back before the time up to which this daemon's increments were rolled up into one
  // total. A merge would discard the new increment as already counted (K6 delayed-compaction).
  const now = Math.max(wall, findSummaryShard(counts.plus, peer)?.at ?? 0)
  const known = findOwnWritableShard(txn, name, counts.plus)
  // Each increment overwrites its shard's timestamp, and writes none if the clock is not trusted.
  // In that case start a new shard, unless the existing one has no timestamp to lose.
  const isRecent =
    known?.ms === Infinity || (!clockInDoubt && now - (known?.ms ?? 0) < RETENTION_MS)
  const isOpen = known !== undefined && isRecent && fitsInt64(known.sum + by.sum)
  const decimal = sumOfDecimals([isOpen ? known.decimal : undefined, by.decimal])
  const shard: Shard = {
    actor,
    start: isOpen ? known.start : nextCounter,
    at: nextCounter,
    sum: isOpen ? known.sum + by.sum : by.sum,
    ...(decimal && { decimal }),
    // Infinity means no timestamp: compaction never treats these increments as old.
    ms: clockInDoubt ? Infinity : now,
  }
  const plus = new Map(shardsOfPeer(counts.plus, peer)).set(shardId(shard), shard)
  const minus = shardsOfPeer(counts.minus, peer)
  return clockInDoubt ? { plus, minus } : compactShards({ plus, minus }, peer, now)
}

/**
 * Finds the counter shard (running total) that this process may add to. The shard must include the
 * process's latest increment, or that increment would be lost (K7 shard-continuity).
 *
 * A cache normally identifies the latest increment. On a cache miss, the shard qualifies if the
 * item written by its last increment is still stored: a later increment would have replaced that
 * item.
 */
function findOwnWritableShard(
  txn: WriteTransaction,
  name: string,
  plus: Shards,
): Shard | undefined {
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
