/**
 * Writes and removes a key's TTL in data format 1 (`expiry.ts` has the layout), and deletes the
 * items that an expired key leaves behind.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { KIND_COUNTER } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { iterateKeyAndSubkeys, newTombstoneExpiry } from '../keys/subkey-items.ts'
import { encodeSubkey } from '../keys/subkeys.ts'
import type { MapView } from '../keys/map-view.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import {
  encodeKeyTtl,
  latestRecordedExpiry,
  INCARNATIONS_MAX,
  findLiveAndEndedIncarnations,
  encodeKeyIncarnationInExpiry,
  extractKeyIncarnationIds,
} from './expiry.ts'
import {
  hasFormat1Ttl,
  isInKeyIncarnations,
  isKeyTtlExpired,
  keyTtlOf,
} from '../keys/ttl-subkey.ts'
import type { KeyTtl, KeyIncarnationExpiries } from './expiry.ts'
import { isVisible, visibleKeyType } from '../read/reading.ts'
import { rewriteWithNewDot } from '../write/item-rewrite.ts'
import { TOMBSTONE_RETENTION_MS } from '../counter/shards.ts'
import { isTombstone } from '../counter/item-state.ts'

/**
 * Returns the expiry for a new item, so that the item expires with the rest of the key. If the key
 * has expired, first starts a new key incarnation (lifetime of the key). `isNew` reports that case.
 */
export function joinOrStartKeyIncarnation(
  txn: WriteTransaction,
  key: string,
): { expiry: number; isNew: boolean } {
  const isNew = isKeyTtlExpired(txn, key, txn.wall)
  if (isNew) startKeyIncarnation(txn, key)
  // Only the tombstone of a removed TTL is stored. Replace it with an explicit "no TTL".
  else if (hasFormat1Ttl(txn, key) && keyTtlOf(txn, key) === undefined) {
    writeKeyTtl(txn, key, { until: 0, live: [], ended: readKeyIncarnations(txn, key).ended })
  }
  return { expiry: keyTtlOf(txn, key)?.item.expiry ?? 0, isNew }
}

/**
 * Starts a new incarnation (lifetime) of an expired key, so that the key can be recreated. The old
 * values are hidden, not removed, because a peer may have extended their TTL
 * (K9 hide-expired-subkeys).
 *
 * The last four digits of a value's expiry time are the id of its incarnation, and reads hide the
 * values of ended incarnations. A value whose writer had not seen the TTL lacks such an id, so it
 * is rewritten with an expiry that ends in the right digits. That expiry is days away, so that a
 * late TTL extension can still bring the value back.
 */
function startKeyIncarnation(txn: WriteTransaction, key: string): void {
  const { ended } = readKeyIncarnations(txn, key)
  if (ended.length > INCARNATIONS_MAX) {
    deleteItemsOutlivingTtl(txn, key, true)
    return writeKeyTtl(txn, key, { until: 0, live: [], ended: [] })
  }
  const endedExpiry = ended[0] ?? latestRecordedExpiry(txn.siblings(encodeSubkey(key, 't')))
  const incarnationIds = extractKeyIncarnationIds([...ended, endedExpiry])
  const expiry = encodeKeyIncarnationInExpiry(txn.wall + TOMBSTONE_RETENTION_MS, endedExpiry, ended)
  const incarnations = new Set(ended)
  const isUnawareOfTtl = (item: Item): boolean =>
    isVisible(item, txn.wall) && !isInKeyIncarnations(item, incarnationIds) && !isTombstone(item)
  for (const name of iterateKeyAndSubkeys(txn, key, undefined, isUnawareOfTtl)) {
    for (const item of txn.siblings(name).filter(isUnawareOfTtl)) {
      txn.step.yieldIfFull()
      rewriteWithNewDot(txn, name, item, { expiry })
      incarnations.add(expiry)
    }
  }
  writeKeyTtl(txn, key, { until: 0, live: [], ended: [...incarnations] })
}

/**
 * Replaces the TTL of an emptied key with a tombstone. Without the tombstone, an older TTL that a
 * peer still stores would apply when the key is recreated. The tombstone expires when all such TTLs
 * have expired, or after `TOMBSTONE_RETENTION_MS` if that is sooner.
 */
export function removeKeyTtl(txn: WriteTransaction, key: string): void {
  if (keyTtlOf(txn, key) === undefined) return
  const name = encodeSubkey(key, 't')
  const old = txn.siblings(name)
  const expiry = Math.min(latestRecordedExpiry(old), newTombstoneExpiry(txn, old))
  if (expiry === 0) return void txn.replaceItems(name, old)
  const value = encodeKeyTtl({ live: [], ended: readKeyIncarnations(txn, key).ended }, expiry)
  txn.replaceItems(name, old, { kind: KIND_COUNTER, value, expiry })
}

/** Removes the TTL of a key that has lost its last value, field or member. */
export function removeOrphanTtl(txn: WriteTransaction, key: string): void {
  // An expired key only looks empty, so keep its TTL. Its values are hidden, and may still be live
  // on a peer that extended the TTL (K9 hide-expired-subkeys).
  if (!hasFormat1Ttl(txn, key) || isKeyTtlExpired(txn, key, txn.wall)) return
  if (visibleKeyType(txn, key, txn.wall) === undefined) removeKeyTtl(txn, key)
}

export function readKeyIncarnations(txn: WriteTransaction, key: string): KeyIncarnationExpiries {
  return findLiveAndEndedIncarnations(txn.siblings(encodeSubkey(key, 't')), txn.wall)
}

/**
 * Returns an expiry at or just after `until` that does not hide a new item. In data format 1, the
 * last four digits of an expiry identify a key incarnation (lifetime of the key). Reads hide the
 * items of ended incarnations, so the result avoids their digits.
 */
export function pickExpiryAvoidingEndedIncarnations(
  txn: WriteTransaction,
  key: string,
  until: number,
): number {
  return encodeKeyIncarnationInExpiry(until, undefined, readKeyIncarnations(txn, key).ended)
}

/**
 * Overwrites the item that stores the key's TTL in data format 1. `ttl.until` is the deadline that
 * clients see. `itemExpiry` is the expiry of the TTL item itself; 0 for never.
 */
export function writeKeyTtl(txn: WriteTransaction, key: string, ttl: KeyTtl, itemExpiry = 0): void {
  const name = encodeSubkey(key, 't')
  const old = txn.siblings(name)
  // If the new TTL item never expires, remember in `ended` when the items that it replaces would
  // have expired. A peer may store those items until then. If the key is deleted later,
  // `removeKeyTtl` uses that time to make its tombstone last long enough.
  const previousExpiry = itemExpiry === 0 ? latestRecordedExpiry(old) : 0
  const ended =
    previousExpiry > Math.max(0, ...ttl.ended) ? [...ttl.ended, previousExpiry] : ttl.ended
  txn.replaceItems(name, old, {
    value: encodeKeyTtl({ ...ttl, ended }, itemExpiry),
    expiry: itemExpiry,
  })
}

/**
 * Deletes the values of an expired key that would not expire with it, because their writers had not
 * seen the key's TTL. With `includeAllValues`, deletes the key's other values too. Values stored in
 * data format 2 are never deleted.
 */
export function deleteItemsOutlivingTtl(
  txn: WriteTransaction,
  key: string,
  includeAllValues = false,
): void {
  const outlivesTtl = matchItemsOutlivingTtl(txn, key, txn.wall, includeAllValues)
  for (const name of iterateKeyAndSubkeys(txn, key, undefined, outlivesTtl)) {
    const outliving = txn.siblings(name).filter(outlivesTtl)
    if (outliving.length === 0) continue
    txn.step.yieldIfFull()
    txn.replaceItems(name, outliving)
  }
}

/**
 * Returns a predicate for the key's values that would outlive its TTL. In data format 1, a writer
 * derives each value's expiry from the key's TTL. A writer that had not yet seen the TTL could not.
 *
 * With `includeAllValues`, the predicate matches the key's other values too. It never matches
 * tombstones, or values stored in data format 2.
 */
function matchItemsOutlivingTtl(
  view: MapView,
  key: string,
  wall: number,
  includeAllValues = false,
): (item: Item) => boolean {
  const { live, ended } = findLiveAndEndedIncarnations(view.siblings(encodeSubkey(key, 't')), wall)
  const incarnationIds = extractKeyIncarnationIds([...live, ...ended])
  return (item) =>
    item.incarnation === undefined &&
    (includeAllValues || (isVisible(item, wall) && !isInKeyIncarnations(item, incarnationIds))) &&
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
): boolean {
  if (findLiveAndEndedIncarnations([ttlItem], wall).ended.length > 0) return true
  // If the key was recreated or got a later TTL, its values are live and need no cleanup.
  if (!isKeyTtlExpired(view, key, wall)) return false
  const outlivesTtl = matchItemsOutlivingTtl(view, key, wall)
  for (const name of iterateKeyAndSubkeys(view, key, undefined, outlivesTtl)) {
    if (view.siblings(name).some(outlivesTtl)) return true
  }
  return false
}

/**
 * Makes it safe to purge `ttlItem`, the expired item that stores a key's TTL. Without `ttlItem`,
 * two kinds of hidden values would reappear:
 * - Values whose writers had not seen the TTL. If the key has expired, they are deleted.
 * - Values from earlier lifetimes of the key. A peer may have extended their TTL concurrently, so
 *   they must not be deleted. Instead a tombstone replaces `ttlItem`, and keeps hiding them. Unlike
 *   a delete, the tombstone loses against such an extension.
 */
export function cleanUpExpiredKeyTtl(txn: WriteTransaction, key: string, ttlItem: Item): void {
  if (isKeyTtlExpired(txn, key, txn.wall)) deleteItemsOutlivingTtl(txn, key)
  const name = encodeSubkey(key, 't')
  const { ended } = findLiveAndEndedIncarnations([ttlItem], txn.wall)
  if (ended.length === 0 || !txn.siblings(name).includes(ttlItem)) return
  const expiry = Math.max(...ended)
  const value = encodeKeyTtl({ live: [], ended }, expiry)
  txn.replaceItems(name, [ttlItem], { kind: KIND_COUNTER, value, expiry })
}
