/**
 * Applies an increment to this daemon's share of a PN-counter (`shards.ts`).
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import type { Item } from '../../map/item.ts'
import { hasOnlyCounterShardsOf } from '../keys/subkey-items.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import {
  hasOrNeedsShardRollup,
  fitsInt64,
  shardId,
  TOMBSTONE_RETENTION_MS,
  shardsOfPeer,
  findRollupOfOldShards,
  compactShards,
  mergeCounterStates,
} from './shards.ts'
import type { CounterState, CounterShard, CounterShards } from './shards.ts'
import { sumOfDecimals } from './decimals.ts'
import { counterStateOfItem, isTombstone } from './item-state.ts'

/**
 * Selects the counter items to merge into this daemon's next write.
 *
 * Normally selects all items except this daemon's increments from other key incarnations (lifetimes
 * of the key). Those stay separate, so that their own incarnation's TTL or reset still applies
 * (E5 standalone-tombstone).
 *
 * If this daemon has increments old enough to be summed into a rollup, selects all items. A rollup
 * must cover every incarnation (K6 delayed-compaction).
 */
export function selectCounterItemsToMerge(
  txn: WriteTransaction,
  items: Item[],
  incarnation: string,
): Item[] {
  const isOfOtherIncarnation = (item: Item): boolean =>
    txn.rules.incarnationOf(item) !== incarnation &&
    hasOnlyCounterShardsOf(item, txn.localPeerHash) &&
    !isTombstone(item)
  if (!items.some(isOfOtherIncarnation)) return items
  const own = shardsOfPeer(
    mergeCounterStates(items.map(counterStateOfItem)).plus,
    txn.localPeerHash,
  )
  return hasOrNeedsShardRollup(own, txn.wall)
    ? items
    : items.filter((item) => !isOfOtherIncarnation(item))
}

export type Increment = Pick<CounterShard, 'sum' | 'decimal'>

/**
 * Returns this daemon's share of a counter's state after adding `by`. The result repeats which of
 * the daemon's increments were reset, because the tombstones of those resets will expire
 * (K3 repeat-resets).
 */
export function computeIncrementedState(
  txn: WriteTransaction,
  internalKey: string,
  state: CounterState,
  by: Increment,
): CounterState {
  const { actor, localPeerHash: peer, nextCounter, wall, clockInDoubt } = txn
  // The timestamp must not be earlier than the cutoff of this daemon's rollup (the sum of its old
  // increments). A merge would discard the increment as already counted (K6 delayed-compaction).
  const now = Math.max(wall, findRollupOfOldShards(state.plus, peer)?.at ?? 0)
  const current = findShardToIncrement(txn, internalKey, state.plus)
  // If the clock is not trusted, an increment would erase its shard's timestamp. So if the shard
  // has a timestamp, start a new shard instead.
  const isRecent =
    current?.ms === Infinity || (!clockInDoubt && now - (current?.ms ?? 0) < TOMBSTONE_RETENTION_MS)
  const mayContinue = current !== undefined && isRecent && fitsInt64(current.sum + by.sum)
  const decimal = sumOfDecimals([mayContinue ? current.decimal : undefined, by.decimal])
  const shard: CounterShard = {
    actor,
    start: mayContinue ? current.start : nextCounter,
    at: nextCounter,
    sum: mayContinue ? current.sum + by.sum : by.sum,
    ...(decimal && { decimal }),
    // Infinity means no timestamp: compaction never treats these increments as old.
    ms: clockInDoubt ? Infinity : now,
  }
  const plus = new Map(shardsOfPeer(state.plus, peer)).set(shardId(shard), shard)
  const minus = shardsOfPeer(state.minus, peer)
  return clockInDoubt ? { plus, minus } : compactShards({ plus, minus }, peer, now)
}

/**
 * Finds the counter shard (running total) that this process may add to. The shard must be up to
 * date, or an increment would be lost (K7 shard-continuity).
 *
 * A cache normally shows whether the shard is up to date. On a cache miss, look for the item that
 * this process wrote with the shard. If that item is still stored, no later increment has replaced
 * it.
 */
function findShardToIncrement(
  txn: WriteTransaction,
  internalKey: string,
  shards: CounterShards,
): CounterShard | undefined {
  const { actor, localPeerHash: peer } = txn
  const latestIncrement = txn.lastIncrementDotCounter(internalKey)
  for (const shard of shards.values()) {
    if (shard.actor !== actor) continue
    if (latestIncrement === shard.at) return shard
    const isItemOfLastIncrement = (item: Item): boolean =>
      item.actor === actor && item.counter === shard.at && hasOnlyCounterShardsOf(item, peer)
    if (latestIncrement === undefined && txn.siblings(internalKey).some(isItemOfLastIncrement))
      return shard
  }
  return undefined
}
