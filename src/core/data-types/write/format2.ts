/**
 * Writes in data format 2, the current format. Every value belongs to a key generation (one
 * lifetime of a key). EXPIRE stores a generation's new deadline in a separate item, the expiry
 * record, and so rewrites no values.
 *
 * A key can still have items and a TTL in data format 1, from before the fleet was upgraded. Writes
 * convert or remove them.
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import {
  subkeyGenerations,
  createUnexpiredFilter,
  unexpiredSiblings,
} from '../../expiry/expiring.ts'
import { GENERATION_ZERO, generationOf, expiryRecordName } from '../../expiry/generation.ts'
import { KIND_RECORD, NEVER, newLifetime, OWN_GENERATION } from '../../map/item.ts'
import type { Dot, Item, Lifetime } from '../../map/item.ts'
import { subkeyPrefix } from '../keys/subkeys.ts'
import { findSubkeys } from '../keys/map-view.ts'
import { liveItemsForWrite, hasOnlyShardsOf } from '../keys/subkey-items.ts'
import { isTombstone } from '../counter/item-counts.ts'
import { replaceWithTombstones } from '../counter/resets.ts'
import { itemsToMerge } from '../counter/own-counts.ts'
import { hasTtlSubkey } from '../keys/ttl-subkey.ts'
import { convertFormat1Ttl, removeKeyTtl, firstUsableExpiry } from '../format1/index.ts'
import { hasValue, visibleKeyType, readMergedValue, visibleGenerations } from '../read/reading.ts'
import { PART_TAGS } from '../../../api/data-types.ts'
import type { Collection, PartTag } from '../../../api/data-types.ts'
import type { NewItem, WriteTransaction } from './transaction.ts'
import { checkValueSize } from './refusals.ts'
import { Yield } from './step-limit.ts'
import { estimateElementCount } from '../keys/user-keys.ts'
import type { FormatRules, IncrementBase, ResultMember, Target } from './format-rules.ts'
import type { Progress } from './progress.ts'
import { copyDot } from '../../dots/dot.ts'

export const FORMAT_2: FormatRules<WriteTransaction> = {
  removesExpired: true,
  writesExpiringStringLast: true,
  putString,
  putFixedString,
  stringsOf: (txn, key) => txn.siblings(key),
  removeStrings: (txn, key, items) => clearInternalKey(txn, key, key, items),
  addPart,
  removePart,
  removeAllParts: clearSubkeys,
  beginIncrement,
  removeKey,
  setExpiry,
  prepareReplacement: () => () => undefined,
  putResult,
  removeReplaced: clearInternalKey,
  endReplacement: removeKeyTtl,
  generationOf,
  mayCompact: () => true,
}

function putString(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  until: number | 'keep',
  observed?: readonly Item[],
): Dot {
  const lifetime =
    until === 'keep'
      ? lifetimeToJoin(txn, key, visibleKeyType(txn, key, txn.wall) !== undefined)
      : newLifetime(until)
  // A string without a TTL omits the key generation id, and so is encoded as in data format 1. But
  // if the key still has a TTL in that format, the id is needed, or the old TTL could hide the
  // string.
  const isPlain =
    lifetime.generation === OWN_GENERATION && lifetime.deadline === NEVER && !hasTtlSubkey(txn, key)
  return put(txn, key, isPlain ? { value } : { value, lifetime }, observed)
}

/**
 * Writes a string whose TTL can never be changed. So the item simply carries its own expiry time,
 * and needs no key generation (E18 fixed-ttl).
 */
function putFixedString(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  until: number,
  observed?: readonly Item[],
): Dot {
  const expiry = hasTtlSubkey(txn, key) ? firstUsableExpiry(txn, key, until) : until
  return put(txn, key, { value, expiry, isFixed: true }, observed)
}

function put(
  txn: WriteTransaction,
  key: string,
  string: NewItem & { value: Uint8Array },
  observed?: readonly Item[],
): Dot {
  // Check the size first, so that a rejected value leaves no tombstones behind.
  checkValueSize(string.value, txn.limits)
  const gone = replaceWithTombstones(txn, key, key, observed ?? txn.siblings(key))
  return copyDot(txn.mutate(key, gone, string)!)
}

function addPart(
  txn: WriteTransaction,
  target: Target,
  kind: Collection,
  value?: Uint8Array,
): boolean {
  const isNew = readMergedValue(txn, target.key, target.name, txn.wall) === undefined
  if (value !== undefined) checkValueSize(value, txn.limits)
  putElement(txn, target, kind, value)
  return isNew
}

/**
 * Chooses the key generation (one lifetime of a key) and the deadline for a new value. A write to a
 * missing key starts a new generation. Concurrent creations can leave a key with several unexpired
 * generations; the write then joins the one that expires last (E1 generation-per-value).
 */
export function lifetimeToJoin(txn: WriteTransaction, key: string, exists: boolean): Lifetime {
  let best = { generation: OWN_GENERATION, deadline: 0 }
  for (const [generation, deadline] of exists ? visibleGenerations(txn, key, txn.wall) : []) {
    const isLater =
      deadline === best.deadline ? generation > best.generation : deadline > best.deadline
    if (isLater) best = { generation, deadline }
  }
  return best.generation === OWN_GENERATION ? newLifetime(0) : best
}

/**
 * The items of an element that a write to that element supersedes. Expired items stay, because a
 * peer may have extended their TTL (E1 generation-per-value).
 */
function unexpiredItems(txn: WriteTransaction, key: string, name: string): readonly Item[] {
  const items = txn.siblings(name)
  return items.length === 0 ? items : items.filter(createUnexpiredFilter(txn, key, txn.wall))
}

/** Writes one element of a collection, superseding its unexpired values. */
export function putElement(
  txn: WriteTransaction,
  { key, name, exists }: Target,
  kind: Collection,
  value?: Uint8Array,
): void {
  const lifetime = cachedKeyState(txn, key)?.lifetime ?? lifetimeToJoin(txn, key, exists)
  const gone = replaceWithTombstones(txn, key, name, unexpiredItems(txn, key, name))
  txn.mutate(name, gone, value === undefined ? { lifetime } : { value, lifetime })
  // Do not cache these two generation ids. `OWN_GENERATION` is only a placeholder for a new id.
  // `GENERATION_ZERO` stands for items in data format 1, and its deadline depends on which of them
  // remain.
  if (lifetime.generation === OWN_GENERATION || lifetime.generation === GENERATION_ZERO) return
  txn.latestPart = { key, kind, lifetime, next: txn.nextCounter }
}

/**
 * The key's data type and lifetime, if the transaction's last mutation was a `putElement` on this
 * key. The cache saves a lookup for each element of a large write.
 */
export function cachedKeyState(txn: WriteTransaction, key: string): WriteTransaction['latestPart'] {
  const latest = txn.latestPart
  return latest?.key === key && latest.next === txn.nextCounter ? latest : undefined
}

function putResult(
  txn: WriteTransaction,
  key: string,
  { name, value, lifetime }: ResultMember,
): Lifetime {
  const gone = replaceWithTombstones(txn, key, name, txn.siblings(name))
  const item = txn.mutate(name, gone, value === undefined ? { lifetime } : { value, lifetime })!
  // The first member written starts a new key generation. Return its id, so that the other members
  // of the result join it.
  if (lifetime.generation !== OWN_GENERATION) return lifetime
  return { ...lifetime, generation: generationOf(item) }
}

function beginIncrement(txn: WriteTransaction, { key, name, exists }: Target): IncrementBase {
  const lifetime = lifetimeToJoin(txn, key, exists)
  const items = itemsToMerge(txn, liveItemsForWrite(txn, key, name), lifetime.generation)
  // Do not supersede the tombstones of counter resets. The new item expires with the key, and the
  // record of a reset must last longer (E5 standalone-tombstone).
  const gone = items.filter((item) => hasOnlyShardsOf(item, txn.peer) && !isTombstone(item))
  return { items, gone, ttl: { lifetime } }
}

function removePart(txn: WriteTransaction, key: string, name: string): boolean {
  const wasThere = hasValue(unexpiredSiblings(txn, key, name, txn.wall), txn.wall)
  clearInternalKey(txn, key, name)
  return wasThere
}

function removeKey(txn: WriteTransaction, key: string): boolean {
  const wasThere = visibleKeyType(txn, key, txn.wall) !== undefined
  clearSubkeys(txn, key)
  // If the key has both a string and a collection, reads show the string. Remove the string last,
  // so that a half-deleted collection never shows.
  clearInternalKey(txn, key, key)
  return wasThere
}

/** Removes all elements of a key, and any TTL that the key has in data format 1. May yield. */
function clearSubkeys(txn: WriteTransaction, key: string): void {
  if (subkeyGenerations(txn, key).length > 0) {
    const { subkeyCounts } = txn.committed
    // Resume from a cursor, so that a multi-commit delete does not rescan its own tombstones in
    // every commit.
    const cleared = subkeyCounts.of(key)?.cleared
    const isLarge = txn.step.expect(
      cleared === undefined ? estimateElementCount(txn, key) : Infinity,
    )
    for (const tag of PART_TAGS) {
      if (cleared?.startsWith(subkeyPrefix(key, tag)))
        clearPartsAfter(txn, { key, tag, after: cleared }, isLarge)
      clearPartsAfter(txn, { key, tag }, isLarge)
    }
    if (cleared !== undefined) subkeyCounts.saveDeleteCursor(key, undefined)
  }
  if (hasTtlSubkey(txn, key)) removeKeyTtl(txn, key)
}

/**
 * Removes a key's elements of one collection type, resuming after the internal key `after`. May
 * yield.
 */
function clearPartsAfter(
  txn: WriteTransaction,
  { key, tag, after }: { key: string; tag: PartTag; after?: string },
  isLarge: boolean,
): void {
  const hasValues = subkeyGenerations(txn, key).some(
    ({ counts }) => counts.byTag[tag] > 0 || counts.old > 0,
  )
  if (!hasValues) return
  let last: string | undefined
  for (const name of findSubkeys(txn, { key, tag, after }, (item) => !isTombstone(item))) {
    const items = txn.siblings(name)
    if (items.every(isTombstone)) continue
    if (txn.step.isFull()) {
      if (isLarge && last !== undefined) txn.committed.subkeyCounts.saveDeleteCursor(key, last)
      throw new Yield()
    }
    clearInternalKey(txn, key, name, items)
    last = name
  }
}

/** Removes items under one internal key, by default all. Removing a counter leaves tombstones. */
export function clearInternalKey(
  txn: WriteTransaction,
  key: string,
  name: string,
  items: readonly Item[] = txn.siblings(name),
): void {
  const gone = replaceWithTombstones(txn, key, name, items)
  if (gone.length > 0) txn.mutate(name, gone)
}

/**
 * EXPIRE and PERSIST: writes one expiry record (an item with the new deadline) for each unexpired
 * generation of the key, without rewriting the values (E2 expiry-record).
 */
function setExpiry(txn: WriteTransaction, key: string, until: number, progress: Progress): boolean {
  const deadline = until === 0 ? NEVER : until
  if (progress.hasRecords !== true) {
    if (visibleKeyType(txn, key, txn.wall) === undefined) {
      if (deadline <= txn.wall) removeKey(txn, key)
      return false
    }
    if (deadline <= txn.wall) progress.isDelete = true
    else {
      for (const generation of visibleGenerations(txn, key, txn.wall).keys()) {
        writeExpiryRecord(txn, key, { generation, deadline })
      }
    }
    progress.hasRecords = true
  }
  if (progress.isDelete === true) removeKey(txn, key)
  else convertFormat1Ttl(txn, key, deadline, progress)
  return true
}

export function writeExpiryRecord(txn: WriteTransaction, key: string, lifetime: Lifetime): void {
  const name = expiryRecordName(key, lifetime.generation)
  txn.mutate(name, txn.siblings(name), { kind: KIND_RECORD, lifetime })
}
