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
 * Selects the items from which this daemon computes its new state of a counter.
 *
 * Normally leaves out this daemon's increments from other incarnations (lifetimes) of the key. They
 * must stay in separate items, so that they expire or are reset with their own incarnation
 * (E5 standalone-tombstone).
 *
 * Selects all items if this daemon has or needs a rollup: one sum of all its old increments. A
 * merge discards those increments in every incarnation, so any that the sum left out would be lost
 * (K6 delayed-compaction).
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
 * Returns this daemon's part of a counter's state after adding `by`.
 *
 * The result also repeats the resets of this daemon's increments (`minus`). A running total still
 * includes the increments that were reset, so without `minus` they would count again once the
 * reset's tombstone has expired (K3 repeat-resets).
 */
export function computeIncrementedState(
  txn: WriteTransaction,
  internalKey: string,
  state: CounterState,
  by: Increment,
): CounterState {
  const { actor, localPeerHash: peer, nextCounter, wall, clockInDoubt } = txn
  // A merge discards this daemon's shards that are older than the cutoff time (`at`) of its rollup,
  // the sum of its old shards. Keep the new increment's timestamp at or after that cutoff, even if
  // the clock went back (K6 delayed-compaction).
  const now = Math.max(wall, findRollupOfOldShards(state.plus, peer)?.at ?? 0)
  const current = findShardToIncrement(txn, internalKey, state.plus)
  // Start a new shard (running total) if the current one has been idle too long. Under a doubtful
  // clock, the idle time is unknown, and adding to the shard would erase its timestamp. A shard
  // without a timestamp (`ms` is Infinity) always counts as recent.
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
 * Finds the counter shard (running total) that this process may add to. It must include this
 * process's latest increment: a total built on an older version would overwrite that increment in a
 * merge (K7 shard-continuity).
 *
 * A cache normally has the dot counter of that increment. On a cache miss, a shard qualifies if the
 * item that last updated it is still stored: a newer increment would have replaced that item.
 */
function findShardToIncrement(
  txn: WriteTransaction,
  internalKey: string,
  shards: CounterShards,
): CounterShard | undefined {
  const { actor, localPeerHash: peer } = txn
  const latestIncrement = txn.dotCounterOfLastIncrement(internalKey)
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
