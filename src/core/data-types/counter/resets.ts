/**
 * Counter resets. A put or a delete resets a counter by writing tombstones. Each tombstone lists
 * the increments that the reset cancels (K1 observed-reset, E5 standalone-tombstone).
 *
 * A tombstone normally has its own expiry. Otherwise `SET k v EX 1` would be remembered as a reset
 * for only a second, and a peer that missed it could then bring the cancelled increments back.
 *
 * There is one tombstone for each daemon that has incremented the counter, so that each daemon can
 * confirm and evict the tombstone for its own increments (K26 tombstone-waits, K18 tombstone-limit). Tombstones do not pile up: a
 * later reset replaces a daemon's earlier tombstone.
 *
 * An expired counter is reset too, or a peer's concurrent TTL extension would revive its total.
 * That tombstone is garbage collected together with the expired counter.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { KIND_COUNTER } from '../../items/item.ts'
import type { Item, KeyLifetime } from '../../items/item.ts'
import { ItemSet } from '../../items/item-identity.ts'
import { newResetExpiry, isUnexpiredForWrite } from '../keys/subkey-items.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { deadlineOfItem, createUnexpiredFilter } from '../incarnations/item-expiry.ts'
import { keyIncarnationIdOf } from '../incarnations/key-incarnation.ts'
import { SHARDS_MAX } from './shard-codec.ts'
import { NO_SHARDS, shardsByPeer, contributingPeers, mergeCounterStates } from './shards.ts'
import type { CounterShard, CounterShards } from './shards.ts'
import { counterStateOfItem, isTombstone, peersOfItem } from './item-state.ts'

/**
 * The maximum number of counter shards (running totals) that a tombstone lists per actor. Each
 * tombstone inherits the shards of the previous one, so the list could otherwise grow without end.
 *
 * The oldest shards are dropped. That is safe, because the incrementing daemon also records in its
 * own counter item that those shards were reset (K3 repeat-resets).
 */
const SHARDS_PER_ACTOR_MAX = 8

/**
 * Resets a counter as part of a put or a delete: replaces the increments among `items` with
 * tombstones. Returns the other items, such as string values, for the caller to overwrite or
 * delete.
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
    if (!item.hasCounts || !isUnexpiredForWrite(txn, item)) continue
    const id = keyIncarnationIdOf(item)
    if (isUnexpired(item)) unexpired.push(item)
    else if (item.incarnation !== undefined) expiredByIncarnation.getOrInsert(id, []).push(item)
  }
  writeTombstonePerDaemon(txn, internalKey, unexpired)
  for (const [incarnation, expired] of expiredByIncarnation) {
    if (expired.every(isTombstone)) continue
    const lifetime = { incarnation, deadline: deadlineOfItem(txn, key, expired[0]!) }
    writeTombstonePerDaemon(txn, internalKey, expired, lifetime)
  }
  const remaining = new ItemSet(txn.siblings(internalKey))
  return items.filter((item) => remaining.has(item) && !isTombstone(item))
}

/**
 * Resets a counter, with a separate tombstone for each daemon that has incremented it.
 *
 * Daemon A can then evict the tombstone for A's increments without asking its peers
 * (K18 tombstone-limit): only a new increment by A would carry A's old running total again.
 */
function writeTombstonePerDaemon(
  txn: WriteTransaction,
  internalKey: string,
  items: readonly Item[],
  lifetime?: KeyLifetime,
): void {
  const { plus } = mergeCounterStates(items.map(counterStateOfItem))
  const peers = contributingPeers(
    mergeCounterStates(items.filter((item) => !isTombstone(item)).map(counterStateOfItem)),
  )
  const [first] = peers
  if (first === undefined) return
  const itemsByPeer = new Map<string, Item[]>()
  for (const item of items) {
    const [peer = first, other] = peersOfItem(item)
    if (other === undefined) itemsByPeer.getOrInsert(peer, []).push(item)
  }
  const shards = shardsByPeer(plus)
  for (const peer of peers) {
    // An atomic write may make only so many mutations. This loop writes one tombstone per daemon
    // for a single reset, so raise the limit for each tombstone after the first.
    if (peer !== first) txn.step.allowExtraMutation()
    const observed = shards.get(peer) ?? NO_SHARDS
    const ttl = { expiry: newResetExpiry(txn, items, observed), ...(lifetime && { lifetime }) }
    writeResetTombstone(txn, internalKey, itemsByPeer.get(peer) ?? [], observed, ttl)
  }
}

/**
 * Replaces the counter items among `items` with one tombstone, or with several if one cannot hold the shards.
 * @param observedShards the increments that the tombstone cancels
 */
function writeResetTombstone(
  txn: WriteTransaction,
  internalKey: string,
  items: readonly Item[],
  observedShards: CounterShards,
  ttl: { expiry: number; lifetime?: KeyLifetime },
): void {
  const counterItems = items.filter(({ kind }) => kind === KIND_COUNTER)
  const shards = [...keepLatestShardsPerActor(observedShards)]
  for (let at = 0; at === 0 || at < shards.length; at += SHARDS_MAX) {
    if (at > 0) txn.step.allowExtraMutation()
    const counts = { plus: NO_SHARDS, minus: new Map(shards.slice(at, at + SHARDS_MAX)) }
    const tombstone = { kind: KIND_COUNTER, counts, ...ttl }
    txn.replaceItems(internalKey, at === 0 ? counterItems : [], tombstone)
  }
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
