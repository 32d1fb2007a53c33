/**
 * Writes and removes a key's TTL in data format 1 (`expiry.ts` has the layout), and deletes the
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
  // The key is created again. An explicit "no TTL" wins over what is left of its old TTL.
  else if (hasTtlOfDeletedKey(txn, key)) {
    writeKeyTtl(txn, key, { until: 0, live: [], ended: readKeyIncarnations(txn, key).ended })
  }
  return { expiry: keyTtlOf(txn, key)?.item.expiry ?? 0, isNew }
}

/**
 * Whether only the tombstone of a removed TTL is stored, or a TTL whose values were removed
 * concurrently. While the replica catches up, a TTL without values may just have arrived first.
 */
function hasTtlOfDeletedKey(txn: WriteTransaction, key: string): boolean {
  if (!hasFormat1Ttl(txn, key)) return false
  const ttl = keyTtlOf(txn, key)
  if (ttl === undefined) return true
  if (ttl.until === 0 || txn.committed.watermarks.verdict === 'catching-up') return false
  return visibleKeyType(txn, key, txn.wall) === undefined
}

/**
 * Starts a new incarnation (lifetime) of an expired key, so that the key can be recreated. The old
 * values are hidden, not removed, because a peer may have extended their TTL
 * (K9 hide-expired-subkeys).
 *
 * Reads hide a value if its expiry encodes the id of an ended incarnation (see `expiry.ts`). A
 * value whose writer had not seen the TTL has no such expiry, so it is rewritten with one. The new
 * expiry is days away, so that a TTL extension that arrives late can still bring the value back.
 */
function startKeyIncarnation(txn: WriteTransaction, key: string): void {
  const { ended } = readKeyIncarnations(txn, key)
  if (ended.length > INCARNATIONS_MAX) {
    deleteItemsOutlivingTtl(txn, key, { includeAllValues: true })
    return writeKeyTtl(txn, key, { until: 0, live: [], ended: [] })
  }
  const endedExpiry = ended[0] ?? latestRecordedExpiry(txn.siblings(encodeSubkey(key, 't')))
  const incarnationIds = extractKeyIncarnationIds([...ended, endedExpiry])
  const expiry = encodeKeyIncarnationInExpiry(txn.wall + TOMBSTONE_RETENTION_MS, endedExpiry, ended)
  const incarnations = new Set(ended)
  const isUnawareOfTtl = (item: Item): boolean =>
    isVisible(item, txn.wall) && !isInKeyIncarnations(item, incarnationIds) && !isTombstone(item)
  for (const name of iterateKeyAndSubkeys(txn, key, undefined, isUnawareOfTtl)) {
    for (const item of txn.siblings(name).filter(isUnawareOfTtl).reverse()) {
      txn.step.yieldIfFull()
      rewriteWithNewDot(txn, name, item, { expiry })
      incarnations.add(expiry)
    }
  }
  writeKeyTtl(txn, key, { until: 0, live: [], ended: [...incarnations] })
}

/**
 * Replaces the TTL of an emptied key with a tombstone. A write that recreates the key turns the
 * tombstone into an explicit "no TTL", which wins over any older TTL that a peer still stores. The
 * tombstone lasts until all such TTLs have expired, at most `TOMBSTONE_RETENTION_MS`.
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
 * Returns an expiry for a new item, at or just after `until`. The result's last four digits are not
 * the id of an ended key incarnation, because reads would hide such an item (see `expiry.ts`).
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
  // `removeKeyTtl` needs to know how long a peer may still store an older TTL item. If the new item
  // has no expiry to derive that time from, record the time in `ended`.
  const previousExpiry = itemExpiry === 0 ? latestRecordedExpiry(old) : 0
  const ended =
    previousExpiry > Math.max(0, ...ttl.ended) ? [...ttl.ended, previousExpiry] : ttl.ended
  txn.replaceItems(name, old, {
    value: encodeKeyTtl({ ...ttl, ended }, itemExpiry),
    expiry: itemExpiry,
  })
}

interface OutlivingOptions {
  /** Also the values that expire with the key. */
  includeAllValues?: boolean
  /** When the TTL item became due for its purge. A later writer may have purged it, and recreated the key. */
  purgeDueAt?: number
}

/**
 * Deletes the values of an expired key that would not expire with it, because their writers had not
 * seen the key's TTL. Values stored in data format 2 are never deleted.
 */
export function deleteItemsOutlivingTtl(
  txn: WriteTransaction,
  key: string,
  options: OutlivingOptions = {},
): void {
  const outlivesTtl = matchItemsOutlivingTtl(txn, key, txn.wall, options)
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
 * matches tombstones, or values stored in data format 2.
 */
function matchItemsOutlivingTtl(
  view: MapView,
  key: string,
  wall: number,
  { includeAllValues = false, purgeDueAt = Infinity }: OutlivingOptions,
): (item: Item) => boolean {
  const { live, ended } = findLiveAndEndedIncarnations(view.siblings(encodeSubkey(key, 't')), wall)
  const incarnationIds = extractKeyIncarnationIds([...live, ...ended])
  return (item) =>
    item.incarnation === undefined &&
    item.ms <= purgeDueAt &&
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
  purgeDueAt: number,
): boolean {
  if (findLiveAndEndedIncarnations([ttlItem], wall).ended.length > 0) return true
  // If the key was recreated or got a later TTL, its values are live and need no cleanup.
  if (!isKeyTtlExpired(view, key, wall)) return false
  const outlivesTtl = matchItemsOutlivingTtl(view, key, wall, { purgeDueAt })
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
  if (isKeyTtlExpired(txn, key, txn.wall)) deleteItemsOutlivingTtl(txn, key, { purgeDueAt })
  const name = encodeSubkey(key, 't')
  const { ended } = findLiveAndEndedIncarnations([ttlItem], txn.wall)
  if (ended.length === 0 || !includesItem(txn.siblings(name), ttlItem)) return
  const expiry = Math.max(...ended)
  const value = encodeKeyTtl({ live: [], ended }, expiry)
  txn.replaceItems(name, [ttlItem], { kind: KIND_COUNTER, value, expiry })
}
