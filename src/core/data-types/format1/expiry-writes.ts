/**
 * Writes and removes a key's TTL in data format 1 (`expiry.ts` has the layout), and deletes the
 * items that an expired key leaves behind.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { KIND_PART } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { subkeysAfter, tombstoneExpiry } from '../keys/subkey-items.ts'
import { encodeSubkey } from '../keys/subkeys.ts'
import type { MapView } from '../keys/map-view.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import {
  encodeKeyTtl,
  ttlRetentionEnd,
  GENERATIONS_MAX,
  liveGenerations,
  pickGenerationExpiry,
  generationIdsOfExpiries,
} from './expiry.ts'
import { hasTtlSubkey, isInGenerations, isKeyTtlExpired, keyTtlOf } from '../keys/ttl-subkey.ts'
import type { KeyTtl, Generations } from './expiry.ts'
import { isVisible, visibleKeyType } from '../read/reading.ts'
import { rewriteWithNewDot } from '../write/renewing.ts'
import { RETENTION_MS } from '../counter/shards.ts'
import { isTombstone } from '../counter/item-counts.ts'

/**
 * Returns the expiry that a new item of the key must have. If the key has expired, first starts a
 * new key generation (one lifetime of a key), and sets `isNew`.
 */
export function prepareExpiryForWrite(
  txn: WriteTransaction,
  key: string,
): { expiry: number; isNew: boolean } {
  const isNew = isKeyTtlExpired(txn, key, txn.wall)
  if (isNew) beginGeneration(txn, key)
  // Only the tombstone of a removed TTL is stored. Replace it with an explicit "no TTL".
  else if (hasTtlSubkey(txn, key) && keyTtlOf(txn, key) === undefined) {
    writeTtlSubkey(txn, key, { until: 0, goesOn: [], over: liveGenerationsOfKey(txn, key).over })
  }
  return { expiry: keyTtlOf(txn, key)?.item.expiry ?? 0, isNew }
}

/**
 * Prepares an expired key for being recreated. The old values are hidden, not removed, because a
 * peer may have extended the TTL (K9 hide-expired-subkeys).
 *
 * An item's expiry time also encodes its key generation. So values whose writers did not know of
 * the TTL are rewritten with an expiry of the ended generation. That expiry is far in the future,
 * because a TTL extension may still arrive.
 */
function beginGeneration(txn: WriteTransaction, key: string): void {
  const { over } = liveGenerationsOfKey(txn, key)
  if (over.length > GENERATIONS_MAX) {
    deleteLeftoverSubkeys(txn, key, true)
    return writeTtlSubkey(txn, key, { until: 0, goesOn: [], over: [] })
  }
  const keyTtl = over[0] ?? ttlRetentionEnd(txn.siblings(encodeSubkey(key, 't')))
  const names = generationIdsOfExpiries([...over, keyTtl])
  const expiry = pickGenerationExpiry(txn.wall + RETENTION_MS, keyTtl, over)
  const generations = new Set(over)
  const isUnaware = (item: Item): boolean =>
    isVisible(item, txn.wall) && !isInGenerations(item, names) && !isTombstone(item)
  for (const name of subkeysAfter(txn, key, undefined, isUnaware)) {
    for (const item of txn.siblings(name).filter(isUnaware)) {
      txn.step.yieldIfFull()
      rewriteWithNewDot(txn, name, item, { expiry })
      generations.add(expiry)
    }
  }
  writeTtlSubkey(txn, key, { until: 0, goesOn: [], over: [...generations] })
}

/**
 * Replaces the TTL of an emptied key with a tombstone. Without the tombstone, an older TTL that a
 * peer still stores would apply when the key is recreated. The tombstone expires when all such TTLs
 * have expired, or after `RETENTION_MS` if that is sooner.
 */
export function removeKeyTtl(txn: WriteTransaction, key: string): void {
  if (keyTtlOf(txn, key) === undefined) return
  const name = encodeSubkey(key, 't')
  const old = txn.siblings(name)
  const expiry = Math.min(ttlRetentionEnd(old), tombstoneExpiry(txn, old))
  if (expiry === 0) return void txn.mutate(name, old)
  const value = encodeKeyTtl({ goesOn: [], over: liveGenerationsOfKey(txn, key).over }, expiry)
  txn.mutate(name, old, { kind: KIND_PART, value, expiry })
}

/** Removes the TTL of a key that has lost its last value, field or member. */
export function removeOrphanTtl(txn: WriteTransaction, key: string): void {
  // Leave an expired key alone: its data may still be live on a peer that extended the TTL
  // (K9 hide-expired-subkeys).
  if (!hasTtlSubkey(txn, key) || isKeyTtlExpired(txn, key, txn.wall)) return
  if (visibleKeyType(txn, key, txn.wall) === undefined) removeKeyTtl(txn, key)
}

export function liveGenerationsOfKey(txn: WriteTransaction, key: string): Generations {
  return liveGenerations(txn.siblings(encodeSubkey(key, 't')), txn.wall)
}

/**
 * Returns the first expiry time at or after `until` that is safe to give to a new item. Data
 * format 1 uses the last four digits of an expiry as the id of a key generation, and reads hide all
 * items with the id of an ended generation.
 */
export function firstUsableExpiry(txn: WriteTransaction, key: string, until: number): number {
  return pickGenerationExpiry(until, undefined, liveGenerationsOfKey(txn, key).over)
}

/**
 * Overwrites the key's stored TTL, in data format 1. `ttl.until` is the deadline that clients see.
 * `itemExpiry` is when the stored items may be purged; 0 for never.
 */
export function writeTtlSubkey(txn: WriteTransaction, key: string, end: KeyTtl, expiry = 0): void {
  const name = encodeSubkey(key, 't')
  const old = txn.siblings(name)
  // Even if the key no longer expires, remember when its previous TTLs run out. If the key is
  // deleted later, `removeKeyTtl` must keep a tombstone until then.
  const last = expiry === 0 ? ttlRetentionEnd(old) : 0
  const over = last > Math.max(0, ...end.over) ? [...end.over, last] : end.over
  txn.mutate(name, old, { value: encodeKeyTtl({ ...end, over }, expiry), expiry })
}

/**
 * Deletes the items of an expired key that were written without knowledge of its TTL, and so would
 * outlive it. With `includeAll`, deletes all of the key's values in data format 1.
 */
export function deleteLeftoverSubkeys(txn: WriteTransaction, key: string, all = false): void {
  const isLeft = createLeftoverFilter(txn, key, txn.wall, all)
  for (const name of subkeysAfter(txn, key, undefined, isLeft)) {
    const left = txn.siblings(name).filter(isLeft)
    if (left.length === 0) continue
    txn.step.yieldIfFull()
    txn.mutate(name, left)
  }
}

/**
 * Returns a predicate for the unexpired items that belong to no key generation listed in the key's
 * TTL. With `includeAll`, it matches every item in data format 1. It never matches tombstones.
 */
function createLeftoverFilter(
  view: MapView,
  key: string,
  wall: number,
  all = false,
): (item: Item) => boolean {
  const { goesOn, over } = liveGenerations(view.siblings(encodeSubkey(key, 't')), wall)
  const names = generationIdsOfExpiries([...goesOn, ...over])
  return (item) =>
    item.generation === undefined &&
    (all || (isVisible(item, wall) && !isInGenerations(item, names))) &&
    !isTombstone(item)
}

/**
 * Whether purging the expired `ttlItem` could make old values of its key visible again. If so,
 * `cleanUpExpiredKeyTtl` must run first.
 */
export function expiredTtlStillHidesData(
  view: MapView,
  key: string,
  end: Item,
  wall: number,
): boolean {
  if (liveGenerations([end], wall).over.length > 0) return true
  // The key may be live again, because it was recreated or got a later TTL.
  if (!isKeyTtlExpired(view, key, wall)) return false
  const isLeft = createLeftoverFilter(view, key, wall)
  for (const name of subkeysAfter(view, key, undefined, isLeft)) {
    if (view.siblings(name).some(isLeft)) return true
  }
  return false
}

/**
 * Makes it safe to purge `ttlItem`, the expired item that stores a key's TTL. If the key has
 * expired, deletes the values that would otherwise reappear.
 *
 * `ttlItem` may also hide values from earlier lifetimes of the key. These values must not be
 * deleted, because they may still be live on a peer. So a tombstone replaces `ttlItem`, and hides
 * them until they expire.
 */
export function cleanUpExpiredKeyTtl(txn: WriteTransaction, key: string, end: Item): void {
  if (isKeyTtlExpired(txn, key, txn.wall)) deleteLeftoverSubkeys(txn, key)
  const name = encodeSubkey(key, 't')
  const { over } = liveGenerations([end], txn.wall)
  if (over.length === 0 || !txn.siblings(name).includes(end)) return
  const expiry = Math.max(...over)
  const value = encodeKeyTtl({ goesOn: [], over }, expiry)
  txn.mutate(name, [end], { kind: KIND_PART, value, expiry })
}
