/**
 * Applies an increment to this daemon's share of a PN-counter (`shards.ts`).
 *
 * A share is normally one item, which each increment replaces. Every start of the daemon adds a
 * shard to it, so a full item is left as it is, and the next shard begins another. The items are
 * merged into one again when their old shards are rolled up (K23 bounded-increment).
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import { KIND_COUNTER } from '../../items/item.ts'
import type { Item, KeyLifetime } from '../../items/item.ts'
import { isSameItem } from '../../items/item-identity.ts'
import { filterUnexpiredForWrite, hasOnlyCounterShardsOf } from '../keys/subkey-items.ts'
import type { WriteTarget } from '../write/item-writes.ts'
import type { NewItem, WriteTransaction } from '../write/transaction.ts'
import { SHARDS_MAX } from './shard-codec.ts'
import {
  EMPTY_COUNTER_STATE,
  hasOrNeedsShardRollup,
  fitsInt64,
  isLateRollupDue,
  shardId,
  TOMBSTONE_RETENTION_MS,
  shardsOfPeer,
  shardTimesOf,
  findRollupOfOldShards,
  compactShards,
  mergeCounterStates,
  mergeShards,
  resetsAffecting,
  timestampShards,
} from './shards.ts'
import type { CounterState, CounterShard, CounterShards, Increment } from './shards.ts'
import { sumOfDecimals } from './decimals.ts'
import { counterStateOfItem, isTombstone } from './item-state.ts'
import { keyIncarnationIdOf } from '../incarnations/key-incarnation.ts'

/** This daemon's share of a counter, as far as an increment needs it. */
interface Share {
  /** The unexpired items to merge. */
  items: readonly Item[]
  /** The latest item with increments, even an expired one. */
  latest: Item | undefined
  /** The cutoff of the daemon's rollup, which may be in an item that is not listed. */
  rollupAt: number
}

/** Writes an increment in data format 2. The new item has the given `lifetime`. */
export function writeIncrementedShare(
  txn: WriteTransaction,
  target: WriteTarget,
  lifetime: KeyLifetime,
  by: Increment,
): void {
  const { key, name } = target
  const { localPeerHash: peer, wall, clockInDoubt } = txn
  const write = ({ gone, ...contents }: NewItem & { gone: readonly Item[] }): void =>
    void txn.replaceItems(name, gone, {
      kind: KIND_COUNTER,
      isIncrement: true,
      lifetime,
      ...contents,
    })
  const head = txn.headOfCounterShare(name, peer)
  if (
    head &&
    txn.shardsPerItemMax < Infinity &&
    (clockInDoubt || !isLateRollupDue(head.times, wall))
  ) {
    const items = filterUnexpiredForWrite(txn, key, [head.latest])
    const share = { items, latest: head.latest, rollupAt: head.times.rollupAt }
    return write(incrementLatestItem(txn, name, share, lifetime, by))
  }
  const all = txn.counterShare(name, peer)
  const unexpired = filterUnexpiredForWrite(txn, key, all)
  const items = selectCounterItemsToMerge(txn, unexpired, lifetime.incarnation)
  const state = mergeCounterStates(items.map(counterStateOfItem))
  const mayRollUp = !clockInDoubt && unexpired.length === all.length
  const counts = computeIncrementedState(txn, name, state, by, mayRollUp)
  const times = shardTimesOf(shardsOfPeer(state.plus, peer))
  const isRollupDue = mayRollUp && isLateRollupDue(times, wall)
  const { size } = counts.plus
  if (size <= 1 || size <= Math.min(isRollupDue ? Infinity : txn.shardsPerItemMax, SHARDS_MAX))
    return write({ counts, gone: items.filter((item) => hasOwnIncrements(txn, item)) })
  const latest = all.find((item) => hasOwnIncrements(txn, item))
  write(incrementLatestItem(txn, name, { items, latest, rollupAt: times.rollupAt }, lifetime, by))
}

/**
 * An increment supersedes only such items, and not the tombstones of counter resets. The new item
 * expires with the key, and a reset recorded only there would be forgotten too early
 * (E5 standalone-tombstone).
 */
function hasOwnIncrements(txn: WriteTransaction, item: Item): boolean {
  return hasOnlyCounterShardsOf(item, txn.localPeerHash) && !isTombstone(item)
}

/** Adds `by` to the latest item of a share if that has room, and otherwise begins a new item. */
function incrementLatestItem(
  txn: WriteTransaction,
  name: string,
  { items, latest, rollupAt }: Share,
  { incarnation }: KeyLifetime,
  by: Increment,
): NewItem & { gone: readonly Item[] } {
  const shardsMax = Math.min(txn.shardsPerItemMax, SHARDS_MAX)
  const isOpen = (item: Item): boolean =>
    isSameItem(item, latest) &&
    keyIncarnationIdOf(item) === incarnation &&
    counterStateOfItem(item).plus.size <= shardsMax
  const open = items.find(isOpen)
  const merged = mergeCounterStates(items.map(counterStateOfItem))
  // A shard in another item is not continued. Both would have it, and neither could be summed.
  const continuable = new Map(merged.plus)
  for (const item of items) {
    if (isSameItem(item, open) || !hasOwnIncrements(txn, item)) continue
    for (const id of counterStateOfItem(item).plus.keys()) continuable.delete(id)
  }
  const now = Math.max(txn.wall, rollupAt)
  const shard = incrementShard(txn, name, continuable, now, by)
  const before = open === undefined ? EMPTY_COUNTER_STATE : counterStateOfItem(open)
  const isReplaced =
    open !== undefined && (before.plus.has(shardId(shard)) || before.plus.size < shardsMax)
  const kept = isReplaced ? before : EMPTY_COUNTER_STATE
  const plus = new Map(kept.plus).set(shardId(shard), shard)
  const state = { plus, minus: mergeShards([kept.minus, resetsAffecting(plus, merged.minus)]) }
  return {
    gone: isReplaced ? [open] : [],
    counts: txn.clockInDoubt ? state : timestampShards(state, now),
    // The new item must be the latest also under a slow clock, or each increment would begin another.
    ...(latest !== undefined && latest.ms >= Math.floor(txn.wall) && { stampAfter: latest }),
  }
}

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
    keyIncarnationIdOf(item) !== incarnation && hasOwnIncrements(txn, item)
  if (!items.some(isOfOtherIncarnation)) return items
  const own = shardsOfPeer(
    mergeCounterStates(items.map(counterStateOfItem)).plus,
    txn.localPeerHash,
  )
  return hasOrNeedsShardRollup(own, txn.wall)
    ? items
    : items.filter((item) => !isOfOtherIncarnation(item))
}

/**
 * Returns this daemon's part of a counter's state after adding `by`.
 *
 * The result also repeats the resets of this daemon's increments (`minus`). A running total still
 * includes the increments that were reset, so without `minus` they would count again once the
 * reset's tombstone has expired (K3 repeat-resets).
 * @param mayRollUp false while the share has an expired item (K6 delayed-compaction)
 */
export function computeIncrementedState(
  txn: WriteTransaction,
  internalKey: string,
  state: CounterState,
  by: Increment,
  mayRollUp = true,
): CounterState {
  const { localPeerHash: peer, wall, clockInDoubt } = txn
  // A merge discards this daemon's shards that are older than the cutoff time (`at`) of its rollup,
  // the sum of its old shards. Keep the new increment's timestamp at or after that cutoff, even if
  // the clock went back (K6 delayed-compaction).
  const now = Math.max(wall, findRollupOfOldShards(state.plus, peer)?.at ?? 0)
  const shard = incrementShard(txn, internalKey, state.plus, now, by)
  const plus = new Map(shardsOfPeer(state.plus, peer)).set(shardId(shard), shard)
  const minus = shardsOfPeer(state.minus, peer)
  if (clockInDoubt) return { plus, minus }
  return mayRollUp
    ? compactShards({ plus, minus }, peer, now)
    : timestampShards({ plus, minus }, now)
}

/** Returns the next version of this process's shard among `shards`, or a new shard. */
function incrementShard(
  txn: WriteTransaction,
  internalKey: string,
  shards: CounterShards,
  now: number,
  by: Increment,
): CounterShard {
  const { actor, nextCounter, clockInDoubt } = txn
  const current = findShardToIncrement(txn, internalKey, shards)
  // Start a new shard (running total) if the current one has been idle too long. Under a doubtful
  // clock, the idle time is unknown, and adding to the shard would erase its timestamp. A shard
  // without a timestamp (`ms` is Infinity) always counts as recent.
  const isRecent =
    current?.ms === Infinity || (!clockInDoubt && now - (current?.ms ?? 0) < TOMBSTONE_RETENTION_MS)
  const mayContinue = current !== undefined && isRecent && fitsInt64(current.sum + by.sum)
  const decimal = sumOfDecimals([mayContinue ? current.decimal : undefined, by.decimal])
  return {
    actor,
    start: mayContinue ? current.start : nextCounter,
    at: nextCounter,
    sum: mayContinue ? current.sum + by.sum : by.sum,
    ...(decimal && { decimal }),
    // Infinity means no timestamp: compaction never treats these increments as old.
    ms: clockInDoubt ? Infinity : now,
  }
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
    if (latestIncrement !== undefined) continue
    if (txn.counterShare(internalKey, peer).some(isItemOfLastIncrement)) return shard
  }
  return undefined
}
