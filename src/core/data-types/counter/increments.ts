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
 * The exception is a daemon with increments old enough to be compacted into one total. That total
 * supersedes all of the daemon's old increments, whatever their incarnation. So it must be computed
 * from all items (K6 delayed-compaction).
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
 * Returns this daemon's share of a counter's state after adding `by`.
 *
 * The result also records which of this daemon's increments have been reset. The tombstones of the
 * resets expire, and without this record those increments would count again (K3 repeat-resets).
 */
export function computeIncrementedState(
  txn: WriteTransaction,
  internalKey: string,
  state: CounterState,
  by: Increment,
): CounterState {
  const { actor, localPeerHash: peer, nextCounter, wall, clockInDoubt } = txn
  // This daemon's increments from before a cutoff time may have been compacted into one total (the
  // rollup). Never use a timestamp before that cutoff, or a merge would discard the new increment
  // as already counted (K6 delayed-compaction).
  const now = Math.max(wall, findRollupOfOldShards(state.plus, peer)?.at ?? 0)
  const current = findShardToIncrement(txn, internalKey, state.plus)
  // Add to the current shard (running total) only if its timestamp `ms` is missing (Infinity) or
  // recent. If the clock is in doubt, add only to a shard without a timestamp, because the code
  // below then overwrites `ms` with Infinity.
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
 * Finds the counter shard (running total) that this process may add to. The shard must include this
 * process's latest increment, or that increment would be lost (K7 shard-continuity).
 *
 * A cache normally has the sequence number of that increment. On a cache miss, the shard is current
 * if the item that last updated it is still stored: any newer increment would have replaced that
 * item.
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
