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
 * Selects the items of a counter whose state goes into the item that this daemon is about to write.
 *
 * Increments that this daemon made in another key generation (one lifetime of a key) normally stay
 * in their own item, so that a peer's TTL or reset for that generation still applies to them
 * (E5 standalone-tombstone). The exception is a daemon that has or needs a rollup, the single total
 * of its old increments. A rollup must include the old increments of every generation
 * (K6 delayed-compaction).
 */
export function selectInputsForCounterWrite(
  txn: WriteTransaction,
  items: Item[],
  generation: string,
): Item[] {
  const isOfOtherGeneration = (item: Item): boolean =>
    txn.rules.generationOf(item) !== generation &&
    hasOnlyCounterShardsOf(item, txn.localPeerHash) &&
    !isTombstone(item)
  if (!items.some(isOfOtherGeneration)) return items
  const own = shardsOfPeer(
    mergeCounterStates(items.map(counterStateOfItem)).plus,
    txn.localPeerHash,
  )
  return hasOrNeedsShardRollup(own, txn.wall)
    ? items
    : items.filter((item) => !isOfOtherGeneration(item))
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
  // Never go back before the time up to which this daemon's increments were rolled up into one
  // total. A merge would discard the new increment as already counted (K6 delayed-compaction).
  const now = Math.max(wall, findRollupOfOldShards(state.plus, peer)?.at ?? 0)
  const current = findShardToIncrement(txn, internalKey, state.plus)
  // Each increment overwrites its shard's timestamp, and writes none if the clock is not trusted.
  // In that case start a new shard, unless the existing one has no timestamp to lose.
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
 * Finds the counter shard (running total) that this process may add to. The shard must include the
 * process's latest increment, or that increment would be lost (K7 shard-continuity).
 *
 * A cache normally identifies the latest increment. On a cache miss, the shard qualifies if the
 * item written by its last increment is still stored: a later increment would have replaced that
 * item.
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
