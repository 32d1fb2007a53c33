/**
 * A put or a delete resets a counter by writing tombstones, which list the increments that it
 * cancels (K1 observed-reset, E5 standalone-tombstone).
 *
 * A tombstone must outlive the key's new value, so it normally has its own expiry and belongs to no
 * key generation (one lifetime of a key). Even frequent resets then leave only one tombstone per
 * incrementing daemon (K18 tombstone-limit).
 *
 * If the counter has already expired, its tombstone matters only if a peer has extended the TTL. So
 * that tombstone joins the expired generation, and is garbage collected with it.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { KIND_PART } from '../../map/item.ts'
import type { Item, Lifetime } from '../../map/item.ts'
import { tombstoneExpiry, isUnexpiredForWrite, hasOnlyShardsOf } from '../keys/subkey-items.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { deadlineOfItem, createUnexpiredFilter } from '../../expiry/expiring.ts'
import { generationOf } from '../../expiry/generation.ts'
import { NO_SHARDS, shardsOfPeer, contributingPeers, mergeCounts } from './shards.ts'
import type { Shard, Shards } from './shards.ts'
import { decodeItemCounts, isTombstone } from './item-counts.ts'

/**
 * Maximum counter shards (running totals) that a tombstone lists per actor. An actor starts a new
 * shard whenever the key has expired, so without a limit the tombstone would grow with every reset.
 * Older shards can be left out: the counter's own items have long marked them as cancelled
 * (K3 repeat-resets).
 */
const RUN_SHARDS_MAX = 8

/**
 * Resets a counter: replaces the increments among `items` with tombstones. Returns the remaining
 * values, which the caller replaces or removes.
 */
export function replaceWithTombstones(
  txn: WriteTransaction,
  key: string,
  name: string,
  items: readonly Item[],
): readonly Item[] {
  if (!items.some(({ hasCounts }) => hasCounts)) return items
  const isUnexpired = createUnexpiredFilter(txn, key, txn.wall)
  const shown: Item[] = []
  const hidden = new Map<string, Item[]>()
  for (const item of items) {
    if (!item.hasCounts || !isUnexpiredForWrite(txn, item)) continue
    const id = generationOf(item)
    if (isUnexpired(item)) shown.push(item)
    else if (item.generation !== undefined) hidden.set(id, [...(hidden.get(id) ?? []), item])
  }
  writeTombstones(txn, name, shown)
  for (const [generation, some] of hidden) {
    if (some.every(isTombstone)) continue
    const lifetime = { generation, deadline: deadlineOfItem(txn, key, some[0]!) }
    writeTombstone(txn, name, some, mergeCounts(some.map(decodeItemCounts)).plus, lifetime)
  }
  const left = txn.siblings(name)
  return items.filter((item) => left.includes(item) && !isTombstone(item))
}

/**
 * Resets a counter with a separate tombstone for each daemon that incremented it. A daemon that is
 * short of memory can then evict the tombstone for its own increments (K18 tombstone-limit).
 */
function writeTombstones(txn: WriteTransaction, name: string, items: readonly Item[]): void {
  const { plus } = mergeCounts(items.map(decodeItemCounts))
  const peers = contributingPeers(
    mergeCounts(items.filter((item) => !isTombstone(item)).map(decodeItemCounts)),
  )
  let left = items
  for (const peer of peers) {
    const own = left.filter((item) => hasOnlyShardsOf(item, peer))
    // An atomic write may make only so many mutations. Count only the first tombstone towards that
    // limit.
    if (left !== items) txn.step.allowOneMore()
    left = left.filter((item) => !own.includes(item))
    writeTombstone(txn, name, own, shardsOfPeer(plus, peer), undefined, items)
  }
}

/**
 * Replaces the counter items among `items` with one tombstone, which cancels the increments in
 * `observedShards`. Its retention period starts no earlier than any timestamp in `itemsForExpiry`.
 */
function writeTombstone(
  txn: WriteTransaction,
  name: string,
  items: readonly Item[],
  seen: Shards,
  lifetime: Lifetime | undefined,
  dated = items,
): void {
  const parts = items.filter(({ kind }) => kind === KIND_PART)
  const tombstone = {
    counts: { plus: NO_SHARDS, minus: latestShards(seen) },
    expiry: tombstoneExpiry(txn, dated),
  }
  txn.mutate(name, parts, { kind: KIND_PART, ...tombstone, ...(lifetime && { lifetime }) })
}

function latestShards(shards: Shards): Shards {
  if (shards.size <= RUN_SHARDS_MAX) return shards
  const kept = new Map<string, number>()
  const isLatest = ([, { actor }]: [string, Shard]): boolean => {
    kept.set(actor, (kept.get(actor) ?? 0) + 1)
    return kept.get(actor)! <= RUN_SHARDS_MAX
  }
  return new Map([...shards].sort(([, a], [, b]) => b.at - a.at).filter(isLatest))
}
