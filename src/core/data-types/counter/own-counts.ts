/**
 * Computes this daemon's counter state in a subkey after an increment.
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
 * Selects which of a counter's items to merge into the item that this daemon is about to write.
 *
 * This daemon's items in other TTL generations normally stay separate, so that a peer's TTL or
 * reset for those generations still applies to them (E5 standalone-tombstone). They are merged only
 * if the daemon has a summary shard or is due for one, because a summary shard covers all of the
 * daemon's older shards (K6 delayed-compaction).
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
  // The timestamp must not precede the summary shard's cutoff, or merges would discard this shard
  // as already summarized (K6 delayed-compaction).
  const now = Math.max(wall, findSummaryShard(counts.plus, peer)?.at ?? 0)
  const known = findOwnWritableShard(txn, name, counts.plus)
  // While the clock is not trusted, an increment would erase the timestamp of an existing shard. So
  // start a new shard, unless the existing one has no timestamp either.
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
    // Infinity means no timestamp. Such a shard is never merged into the summary shard.
    ms: clockInDoubt ? Infinity : now,
  }
  const plus = new Map(shardsOfPeer(counts.plus, peer)).set(shardId(shard), shard)
  const minus = shardsOfPeer(counts.minus, peer)
  return clockInDoubt ? { plus, minus } : compactShards({ plus, minus }, peer, now)
}

/**
 * Finds the counter shard that this process may add to. The shard must include the process's latest
 * increment (K7 shard-continuity).
 *
 * A cache normally identifies that increment. On a cache miss, a shard qualifies if the item that
 * wrote its total is still stored, because a later increment would have replaced that item.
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
