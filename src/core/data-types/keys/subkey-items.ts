/** Helpers with which write commands read the siblings of a string, hash field or set member. */
import { KIND_COUNTER } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { PART_TAGS } from '../../../api/data-types.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { createUnexpiredFilter } from '../incarnations/item-expiry.ts'
import { findSubkeys } from './map-view.ts'
import type { MapView } from './map-view.ts'
import { isVisible } from '../read/reading.ts'
import { NO_SHARDS, TOMBSTONE_RETENTION_MS, contributingPeers } from '../counter/shards.ts'
import type { CounterShards } from '../counter/shards.ts'
import { counterStateOfItem, isTombstone, WAITING_TOMBSTONES_FROM } from '../counter/item-state.ts'

/**
 * Whether a write must treat an item as unexpired. If the local clock may be wrong, that includes
 * counter tombstones that look expired: a fast clock must not make a write forget a counter reset.
 */
export function isUnexpiredForWrite(txn: WriteTransaction, item: Item): boolean {
  return isVisible(item, txn.wall) || (txn.clockInDoubt && isTombstone(item))
}

/**
 * The unexpired among `items`, as a write must see them. A write must not forget a counter reset,
 * whose tombstone expires after seven days. So if the local clock may be wrong, the result also
 * includes tombstones that appear to have expired.
 */
export function filterUnexpiredForWrite(
  txn: WriteTransaction,
  key: string,
  items: readonly Item[],
): Item[] {
  if (items.length === 0) return []
  const isUnexpired = createUnexpiredFilter(txn, key, txn.wall)
  return items.filter((item) => isUnexpired(item) && isUnexpiredForWrite(txn, item))
}

/**
 * Yields `key`, and then the subkeys of its elements. To continue an earlier iteration, pass the
 * last yielded value as `resumeAfter`.
 *
 * An element is skipped if none of its items matches `isWanted`. Elements with uncommitted changes
 * in `view` are never skipped.
 */
export function* iterateKeyAndSubkeys(
  view: MapView,
  key: string,
  resumeAfter: string | undefined,
  isWanted: (item: Item) => boolean = () => true,
): Generator<string> {
  if (resumeAfter === undefined) yield key
  const after = resumeAfter === key ? undefined : resumeAfter
  for (const tag of PART_TAGS) yield* findSubkeys(view, { key, tag, after }, isWanted)
}

/**
 * Whether this is a counter item that adds or cancels only increments of the daemon `peerHash`.
 */
export function hasOnlyCounterShardsOf(item: Item, peerHash: string): boolean {
  if (item.kind !== KIND_COUNTER) return false
  const peers = contributingPeers(counterStateOfItem(item))
  return peers.size === 0 || (peers.size === 1 && peers.has(peerHash))
}

/**
 * The expiry of a new tombstone, counted from the latest timestamp that this daemon has seen. If it
 * were counted from a slow local clock, the tombstone would expire at once on all other daemons.
 */
export function newTombstoneExpiry(
  { latestWall }: WriteTransaction,
  items: readonly Item[],
): number {
  const latest = items.reduce((max, { ms }) => Math.max(max, ms), latestWall)
  return Math.floor(latest) + TOMBSTONE_RETENTION_MS
}

/** The expiry of a tombstone for these shards. It waits for the daemon that counted, unless that is this one. */
export function newResetExpiry(
  txn: WriteTransaction,
  items: readonly Item[],
  minus: CounterShards,
): number {
  const peers = [...contributingPeers({ plus: NO_SHARDS, minus })]
  const waits = peers.some((peer) => peer !== txn.localPeerHash)
  return newTombstoneExpiry(txn, items) + (waits ? WAITING_TOMBSTONES_FROM : 0)
}
