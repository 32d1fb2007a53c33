/**
 * Removes a key's TTL of data format 1 (`layout.ts` has the layout), and deletes the
 * items that an expired key leaves behind.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { KIND_COUNTER } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { includesItem } from '../../items/item-identity.ts'
import { iterateKeyAndSubkeys, newTombstoneExpiry } from '../keys/subkey-items.ts'
import { encodeSubkey } from '../keys/subkeys.ts'
import type { MapView } from '../keys/map-view.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import {
  encodeRemovedTtl,
  latestRecordedExpiry,
  findLiveAndEndedIncarnations,
  firstExpiryNotEnded,
  extractKeyIncarnationIds,
} from './layout.ts'
import { hasFormat1Ttl, isInKeyIncarnations, isKeyTtlExpired, keyTtlOf } from './reading.ts'
import type { KeyIncarnationExpiries } from './layout.ts'
import { isVisible, visibleKeyType } from '../read/reading.ts'
import { isTombstone } from '../counter/item-state.ts'

/**
 * Replaces the TTL of an emptied key with a tombstone. It keeps the ended incarnations hidden, and
 * lasts until all TTLs that a peer may still store have expired, at most `TOMBSTONE_RETENTION_MS`.
 */
export function removeKeyTtl(txn: WriteTransaction, key: string): void {
  if (keyTtlOf(txn, key) === undefined) return
  const name = encodeSubkey(key, 't')
  const old = txn.siblings(name)
  const expiry = Math.min(latestRecordedExpiry(old), newTombstoneExpiry(txn, old))
  if (expiry === 0) return void txn.replaceItems(name, old)
  const value = encodeRemovedTtl(readKeyIncarnations(txn, key).ended)
  txn.replaceItems(name, old, { kind: KIND_COUNTER, value, expiry })
}

/** Removes the TTL of a key that has lost its last value, field or member. */
export function removeOrphanTtl(txn: WriteTransaction, key: string): void {
  // An expired key only looks empty, so keep its TTL. Its values are hidden, and may still be live
  // on a peer that extended the TTL (K9 hide-expired-subkeys).
  if (!hasFormat1Ttl(txn, key) || isKeyTtlExpired(txn, key, txn.wall)) return
  if (visibleKeyType(txn, key, txn.wall) === undefined) removeKeyTtl(txn, key)
}

function readKeyIncarnations(txn: WriteTransaction, key: string): KeyIncarnationExpiries {
  return findLiveAndEndedIncarnations(txn.siblings(encodeSubkey(key, 't')), txn.wall)
}

/**
 * Returns an expiry for a new item, at or just after `until`. The result's last four digits are not
 * the id of an ended key incarnation, because reads would hide such an item (see `layout.ts`).
 */
export function pickExpiryAvoidingEndedIncarnations(
  txn: WriteTransaction,
  key: string,
  until: number,
): number {
  return firstExpiryNotEnded(until, readKeyIncarnations(txn, key).ended)
}

/**
 * Deletes the values of an expired key that would not expire with it, because their writers had not
 * seen the key's TTL. Values stored in data format 2 are never deleted.
 */
function deleteItemsOutlivingTtl(txn: WriteTransaction, key: string, purgeDueAt: number): void {
  const outlivesTtl = matchItemsOutlivingTtl(txn, key, txn.wall, purgeDueAt)
  for (const name of iterateKeyAndSubkeys(txn, key, undefined, outlivesTtl)) {
    const outliving = txn.siblings(name).filter(outlivesTtl)
    if (outliving.length === 0) continue
    txn.step.yieldIfFull()
    txn.replaceItems(name, outliving)
  }
}

/**
 * Returns a predicate for the key's values that would outlive its TTL. Their writers had not seen
 * the TTL, so their expiries encode none of the key incarnations that the TTL lists. It never
 * matches tombstones, or values stored in data format 2. Nor does it match values from after
 * `purgeDueAt`: their writer may have purged the TTL item, and recreated the key.
 */
function matchItemsOutlivingTtl(
  view: MapView,
  key: string,
  wall: number,
  purgeDueAt: number,
): (item: Item) => boolean {
  const { live, ended } = findLiveAndEndedIncarnations(view.siblings(encodeSubkey(key, 't')), wall)
  const incarnationIds = extractKeyIncarnationIds([...live, ...ended])
  return (item) =>
    item.incarnation === undefined &&
    item.ms <= purgeDueAt &&
    isVisible(item, wall) &&
    !isInKeyIncarnations(item, incarnationIds) &&
    !isTombstone(item)
}

/**
 * Whether `cleanUpExpiredKeyTtl` must run before the expired `ttlItem` is purged. A TTL item hides
 * the key's expired values, so purging it could make them visible again.
 */
export function shouldCleanUpExpiredKeyTtl(
  view: MapView,
  key: string,
  ttlItem: Item,
  wall: number,
  purgeDueAt: number,
): boolean {
  if (findLiveAndEndedIncarnations([ttlItem], wall).ended.length > 0) return true
  // If the key was recreated or got a later TTL, its values are live and need no cleanup.
  if (!isKeyTtlExpired(view, key, wall)) return false
  const outlivesTtl = matchItemsOutlivingTtl(view, key, wall, purgeDueAt)
  for (const name of iterateKeyAndSubkeys(view, key, undefined, outlivesTtl)) {
    if (view.siblings(name).some(outlivesTtl)) return true
  }
  return false
}

/**
 * Makes it safe to purge `ttlItem`, the expired item that stores a key's TTL. Without `ttlItem`,
 * two kinds of hidden values would reappear:
 * - Values whose writers had not seen the TTL. If the key has expired, they are deleted.
 * - Values from ended incarnations of the key. They must not be deleted, because a peer may have
 *   extended their TTL. Instead `ttlItem` is replaced by a tombstone that still lists those
 *   incarnations as ended. An extended TTL lists its incarnation as live, and live wins.
 */
export function cleanUpExpiredKeyTtl(
  txn: WriteTransaction,
  key: string,
  ttlItem: Item,
  purgeDueAt: number,
): void {
  if (isKeyTtlExpired(txn, key, txn.wall)) deleteItemsOutlivingTtl(txn, key, purgeDueAt)
  const name = encodeSubkey(key, 't')
  const { ended } = findLiveAndEndedIncarnations([ttlItem], txn.wall)
  if (ended.length === 0 || !includesItem(txn.siblings(name), ttlItem)) return
  const expiry = Math.max(...ended)
  const value = encodeRemovedTtl(ended)
  txn.replaceItems(name, [ttlItem], { kind: KIND_COUNTER, value, expiry })
}
