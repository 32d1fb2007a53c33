/**
 * A put or a delete resets a counter by writing tombstones, which list the increments that it
 * cancels (K1 observed-reset, E5 standalone-tombstone).
 *
 * A tombstone must outlive the key's new value, so it normally has its own expiry, independent of
 * the key's TTL. The next reset replaces the tombstone. So a counter keeps only one tombstone per
 * incrementing daemon (K18 tombstone-limit).
 *
 * If the counter has already expired, the tombstone matters only if a peer has extended the TTL.
 * Such a tombstone is garbage collected together with the expired counter.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { KIND_COUNTER } from '../../map/item.ts'
import type { Item, KeyLifetime } from '../../map/item.ts'
import {
  newTombstoneExpiry,
  shouldTreatAsUnexpired,
  hasOnlyCounterShardsOf,
} from '../keys/subkey-items.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { deadlineOfItem, createUnexpiredFilter } from '../../expiry/item-expiry.ts'
import { keyIncarnationIdOf } from '../../expiry/key-incarnation.ts'
import { NO_SHARDS, shardsOfPeer, contributingPeers, mergeCounterStates } from './shards.ts'
import type { CounterShard, CounterShards } from './shards.ts'
import { counterStateOfItem, isTombstone } from './item-state.ts'

/**
 * Maximum counter shards (running totals) that a tombstone lists per actor. An actor starts a new
 * shard whenever the key has expired, so without a limit the tombstone would grow with every reset.
 *
 * Omitting older shards is safe, because the counter items already record their reset
 * (K3 repeat-resets).
 */
const SHARDS_PER_ACTOR_MAX = 8

/**
 * Resets a counter: replaces the increments among `items` with tombstones. Returns the remaining
 * values, which the caller replaces or removes.
 */
export function replaceWithTombstones(
  txn: WriteTransaction,
  key: string,
  internalKey: string,
  items: readonly Item[],
): readonly Item[] {
  if (!items.some(({ hasCounts }) => hasCounts)) return items
  const isUnexpired = createUnexpiredFilter(txn, key, txn.wall)
  const unexpired: Item[] = []
  const expiredByIncarnation = new Map<string, Item[]>()
  for (const item of items) {
    if (!item.hasCounts || !shouldTreatAsUnexpired(txn, item)) continue
    const id = keyIncarnationIdOf(item)
    if (isUnexpired(item)) unexpired.push(item)
    else if (item.incarnation !== undefined)
      expiredByIncarnation.set(id, [...(expiredByIncarnation.get(id) ?? []), item])
  }
  writeTombstonePerDaemon(txn, internalKey, unexpired)
  for (const [incarnation, expired] of expiredByIncarnation) {
    if (expired.every(isTombstone)) continue
    const lifetime = { incarnation, deadline: deadlineOfItem(txn, key, expired[0]!) }
    writeResetTombstone(
      txn,
      internalKey,
      expired,
      mergeCounterStates(expired.map(counterStateOfItem)).plus,
      lifetime,
    )
  }
  const remaining = txn.siblings(internalKey)
  return items.filter((item) => remaining.includes(item) && !isTombstone(item))
}

/**
 * Resets a counter with one tombstone per incrementing daemon. Only that daemon can bring its
 * cancelled increments back, so it can safely evict its own tombstone to free memory
 * (K18 tombstone-limit).
 */
function writeTombstonePerDaemon(
  txn: WriteTransaction,
  internalKey: string,
  items: readonly Item[],
): void {
  const { plus } = mergeCounterStates(items.map(counterStateOfItem))
  const peers = contributingPeers(
    mergeCounterStates(items.filter((item) => !isTombstone(item)).map(counterStateOfItem)),
  )
  let remaining = items
  for (const peer of peers) {
    const itemsOfPeer = remaining.filter((item) => hasOnlyCounterShardsOf(item, peer))
    // The client made a single reset, so only one tombstone counts towards the mutation limit of an
    // atomic write.
    if (remaining !== items) txn.step.allowExtraMutation()
    remaining = remaining.filter((item) => !itemsOfPeer.includes(item))
    writeResetTombstone(txn, internalKey, itemsOfPeer, shardsOfPeer(plus, peer), undefined, items)
  }
}

/**
 * Replaces the counter items among `items` with one tombstone, which cancels the increments in
 * `observedShards`. The tombstone expires at least `TOMBSTONE_RETENTION_MS` after the newest item
 * in `itemsForExpiry` was written.
 */
function writeResetTombstone(
  txn: WriteTransaction,
  internalKey: string,
  items: readonly Item[],
  observedShards: CounterShards,
  lifetime: KeyLifetime | undefined,
  itemsForExpiry = items,
): void {
  const counterItems = items.filter(({ kind }) => kind === KIND_COUNTER)
  const tombstone = {
    counts: { plus: NO_SHARDS, minus: keepLatestShardsPerActor(observedShards) },
    expiry: newTombstoneExpiry(txn, itemsForExpiry),
  }
  txn.replaceItems(internalKey, counterItems, {
    kind: KIND_COUNTER,
    ...tombstone,
    ...(lifetime && { lifetime }),
  })
}

function keepLatestShardsPerActor(shards: CounterShards): CounterShards {
  if (shards.size <= SHARDS_PER_ACTOR_MAX) return shards
  const kept = new Map<string, number>()
  const isLatest = ([, { actor }]: [string, CounterShard]): boolean => {
    kept.set(actor, (kept.get(actor) ?? 0) + 1)
    return kept.get(actor)! <= SHARDS_PER_ACTOR_MAX
  }
  return new Map([...shards].sort(([, a], [, b]) => b.at - a.at).filter(isLatest))
}
