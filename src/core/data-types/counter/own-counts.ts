/**
 * What this daemon has counted in a cell, with one more increment.
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import type { Item } from '../../map/item.ts'
import { isPartOf } from '../cells/cell-items.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import {
  hasPast,
  isWithinBounds,
  shardId,
  RETENTION_MS,
  shardsOfPeer,
  pastOf,
  compactShards,
  mergeCounts,
} from './shards.ts'
import type { Counts, Shard, Shards } from './shards.ts'
import { sumOfDecimals } from './decimals.ts'
import { countsOf, isTombstone } from './item-counts.ts'

/**
 * The items of a cell whose counts a new part of this daemon takes over. Its parts of other generations stay there: a TTL or a
 * reset that another daemon gives to such a generation must still reach them (E5). But a past includes all older shards of its
 * daemon (K6), so with a past they all come together.
 */
export function itemsToMerge(txn: WriteTransaction, items: Item[], generation: string): Item[] {
  const isApart = (item: Item): boolean =>
    txn.rules.generationOf(item) !== generation && isPartOf(item, txn.peer) && !isTombstone(item)
  if (!items.some(isApart)) return items
  const own = shardsOfPeer(mergeCounts(items.map(countsOf)).plus, txn.peer)
  return hasPast(own, txn.wall) ? items : items.filter((item) => !isApart(item))
}

export type Increment = Pick<Shard, 'sum' | 'decimal'>

/** The counts of this daemon with one more increment, and what was reset of them (K3). */
export function withIncrement(
  txn: WriteTransaction,
  name: string,
  counts: Counts,
  by: Increment,
): Counts {
  const { actor, peer, nextCounter, wall, clockInDoubt } = txn
  // Not before the known past, because anything older counts as part of it (K6).
  const now = Math.max(wall, pastOf(counts.plus, peer)?.at ?? 0)
  const known = ownShard(txn, name, counts.plus)
  // Once a shard has a time, it must not lose it.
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
    // Without a time, a shard never becomes part of the past.
    ms: clockInDoubt ? Infinity : now,
  }
  const plus = new Map(shardsOfPeer(counts.plus, peer)).set(shardId(shard), shard)
  const minus = shardsOfPeer(counts.minus, peer)
  return clockInDoubt ? { plus, minus } : compactShards({ plus, minus }, peer, now)
}

/**
 * The run continues its shard only if it still sees the total that it wrote last (K7). If it has forgotten which one that
 * was, the part that has the total shows it: a later increment would have replaced that part.
 */
function ownShard(txn: WriteTransaction, name: string, plus: Shards): Shard | undefined {
  const { actor, peer } = txn
  const at = txn.latestIncrementOf(name)
  for (const shard of plus.values()) {
    if (shard.actor !== actor) continue
    if (at === shard.at) return shard
    const isWriter = (item: Item): boolean =>
      item.actor === actor && item.counter === shard.at && isPartOf(item, peer)
    if (at === undefined && txn.siblings(name).some(isWriter)) return shard
  }
  return undefined
}
