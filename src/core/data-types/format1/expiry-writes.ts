/**
 * Writes and removes the format 1 TTL subkey of a key (`expiry.ts`), and deletes the leftovers of
 * earlier generations.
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
 * Returns the expiry for a new value of a key. If the key has expired, starts a new generation
 * first.
 */
export function prepareExpiryForWrite(
  txn: WriteTransaction,
  key: string,
): { expiry: number; isNew: boolean } {
  const isNew = isKeyTtlExpired(txn, key, txn.wall)
  if (isNew) beginGeneration(txn, key)
  // The TTL subkey holds only the tombstone of an earlier generation.
  else if (hasTtlSubkey(txn, key) && keyTtlOf(txn, key) === undefined) {
    writeTtlSubkey(txn, key, { until: 0, goesOn: [], over: liveGenerationsOfKey(txn, key).over })
  }
  return { expiry: keyTtlOf(txn, key)?.item.expiry ?? 0, isNew }
}

/**
 * Starts a new TTL generation of an expired key. The old values are hidden, not removed, because a
 * peer may have extended the TTL (K9 hide-expired-subkeys).
 *
 * Values that were written without knowledge of the TTL get an expiry that assigns them to the old
 * generation. That expiry is far in the future, because a TTL extension may still arrive.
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
 * Removes the TTL of a key that has no value left, and leaves a tombstone. Without it, an earlier
 * TTL that a peer still holds would apply when the key is recreated. The tombstone lasts as long as
 * a peer may hold such a TTL, but at most some days.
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
  // The subkeys of an expired key may still be live on a peer that extended its TTL
  // (K9 hide-expired-subkeys).
  if (!hasTtlSubkey(txn, key) || isKeyTtlExpired(txn, key, txn.wall)) return
  if (visibleKeyType(txn, key, txn.wall) === undefined) removeKeyTtl(txn, key)
}

export function liveGenerationsOfKey(txn: WriteTransaction, key: string): Generations {
  return liveGenerations(txn.siblings(encodeSubkey(key, 't')), txn.wall)
}

/**
 * Returns the first expiry time at or after `until` that does not hide a new item. In format 1, the
 * last four digits of an expiry identify a TTL generation, and ended generations are hidden.
 */
export function firstUsableExpiry(txn: WriteTransaction, key: string, until: number): number {
  return pickGenerationExpiry(until, undefined, liveGenerationsOfKey(txn, key).over)
}

/** Overwrites a key's format 1 TTL with `end`. `expiry` is when the key's items are purged. */
export function writeTtlSubkey(txn: WriteTransaction, key: string, end: KeyTtl, expiry = 0): void {
  const name = encodeSubkey(key, 't')
  const old = txn.siblings(name)
  // When the key loses its TTL, still record its latest former expiry. That time determines how
  // long a later tombstone of the TTL must be kept.
  const last = expiry === 0 ? ttlRetentionEnd(old) : 0
  const over = last > Math.max(0, ...end.over) ? [...end.over, last] : end.over
  txn.mutate(name, old, { value: encodeKeyTtl({ ...end, over }, expiry), expiry })
}

/**
 * Deletes the subkeys of an expired key that would not expire by themselves, because their writers
 * did not know the TTL. With `all`, deletes the key's other format 1 subkeys too.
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

/** Returns a filter for the items that `deleteLeftoverSubkeys` deletes. */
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
 * Whether the expired TTL item `end` still hides old data of its key. If so, `cleanUpExpiredKeyTtl` must
 * run before `end` is purged.
 */
export function expiredTtlStillHidesData(
  view: MapView,
  key: string,
  end: Item,
  wall: number,
): boolean {
  if (liveGenerations([end], wall).over.length > 0) return true
  // Another TTL or a new generation may have replaced the expired one.
  if (!isKeyTtlExpired(view, key, wall)) return false
  const isLeft = createLeftoverFilter(view, key, wall)
  for (const name of subkeysAfter(view, key, undefined, isLeft)) {
    if (view.siblings(name).some(isLeft)) return true
  }
  return false
}

/**
 * Prepares the expired TTL item `end` for purging. If the key has expired, first deletes its values
 * that would not expire by themselves.
 *
 * `end` may list earlier TTL generations whose items are still stored. A tombstone then keeps that
 * list, because such a generation may still be live on a peer.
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
