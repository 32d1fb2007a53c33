/**
 * Turns writes into items. Every value belongs to a key incarnation (one lifetime of a key). EXPIRE
 * stores an incarnation's new deadline in a separate item, the expiry record, and so rewrites no
 * values. A key can still have a TTL of data format 1 (`old-ttl/`), which writes convert or remove.
 *
 * The caller has checked the key's type. A function with unbounded work may yield
 * (`commit-work-limit.ts`), and is then called again in the next commit.
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import {
  keyIncarnationsWithElements,
  createUnexpiredFilter,
  unexpiredSiblings,
} from '../incarnations/item-expiry.ts'
import {
  INCARNATION_ZERO,
  expiryRecordSubkey,
  latestDeadline,
} from '../incarnations/key-incarnation.ts'
import { KIND_EXPIRY_RECORD, NEVER, newKeyLifetime, OWN_INCARNATION } from '../../items/item.ts'
import type { Dot, Item, KeyLifetime } from '../../items/item.ts'
import { subkeyPrefix } from '../keys/subkeys.ts'
import { findSubkeys } from '../keys/map-view.ts'
import { isTombstone } from '../counter/item-state.ts'
import { replaceWithTombstones } from '../counter/resets.ts'
import { hasFormat1Ttl } from '../old-ttl/reading.ts'
import { makeTtlUpgradeCommand } from '../old-ttl/conversion.ts'
import { removeKeyTtl, pickExpiryAvoidingEndedIncarnations } from '../old-ttl/removal.ts'
import {
  hasVisibleValue,
  visibleKeyType,
  readMergedValue,
  expiryTimesByIncarnation,
} from '../read/reading.ts'
import { PART_TAGS } from '../../../api/data-types.ts'
import type { Collection, PartTag } from '../../../api/data-types.ts'
import { decideOnce } from './transaction.ts'
import type { Command, NewItem, WriteTransaction } from './transaction.ts'
import { checkNotFrozen, checkValueSize } from './refusals.ts'
import { DELETE_MARKER, isDeleteMarker } from '../keys/unfinished-deletes.ts'
import { writeMarker } from './marker.ts'
import { Yield } from './commit-work-limit.ts'
import { estimateElementCount } from '../keys/user-keys.ts'
import { copyDot, peerHashOfActor } from '../../dots/dot.ts'

/** The target of a write: the user's `key`, the internal key `name`, and whether `key` exists. */
export interface WriteTarget {
  key: string
  name: string
  exists: boolean
}

/** `until` is the string's deadline; 0 for none. */
export function putString(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  until: number | 'keep',
  observed?: readonly Item[],
): Dot {
  const lifetime =
    until === 'keep'
      ? chooseKeyLifetime(txn, key, visibleKeyType(txn, key, txn.wall) !== undefined)
      : newKeyLifetime(until)
  // To save space, store a string without a TTL with no incarnation id. But keep the id if the key
  // still has a TTL from data format 1, because that TTL applies to all values without an id.
  const isPlain =
    lifetime.incarnation === OWN_INCARNATION &&
    lifetime.deadline === NEVER &&
    !hasFormat1Ttl(txn, key)
  return putStringItem(txn, key, isPlain ? { value } : { value, lifetime }, observed)
}

/**
 * Writes a string whose TTL can never be changed. So the item simply carries its own expiry time,
 * and needs no key incarnation (E18 fixed-ttl).
 */
export function putStringWithFixedTtl(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  until: number,
  observed?: readonly Item[],
): Dot {
  const expiry = hasFormat1Ttl(txn, key)
    ? pickExpiryAvoidingEndedIncarnations(txn, key, until)
    : until
  return putStringItem(txn, key, { value, expiry, isFixed: true }, observed)
}

function putStringItem(
  txn: WriteTransaction,
  key: string,
  string: NewItem & { value: Uint8Array },
  observed?: readonly Item[],
): Dot {
  // Check the size first, so that a rejected value leaves no tombstones behind.
  checkValueSize(string.value, txn.limits)
  const gone = replaceWithTombstones(txn, key, key, observed ?? txn.siblings(key))
  return copyDot(txn.replaceItems(key, gone, string)!)
}

/** Writes a field of a hash, or a member of a set. Returns whether it is new. */
export function addElement(
  txn: WriteTransaction,
  target: WriteTarget,
  kind: Collection,
  value?: Uint8Array,
): boolean {
  const isNew = readMergedValue(txn, target.key, target.name, txn.wall) === undefined
  if (value !== undefined) checkValueSize(value, txn.limits)
  putElement(txn, target, kind, value)
  return isNew
}

/**
 * Chooses the key incarnation (one lifetime of a key) and the deadline for a new value. A write to a
 * missing key starts a new incarnation. Concurrent creations can leave a key with several unexpired
 * incarnations; the write then joins the one that expires last (E1 incarnation-per-value).
 */
export function chooseKeyLifetime(
  txn: WriteTransaction,
  key: string,
  keyExists: boolean,
): KeyLifetime {
  let best = { incarnation: OWN_INCARNATION, deadline: 0 }
  for (const [incarnation, deadline] of keyExists
    ? expiryTimesByIncarnation(txn, key, txn.wall)
    : []) {
    const isLater =
      deadline === best.deadline ? incarnation > best.incarnation : deadline > best.deadline
    if (isLater) best = { incarnation, deadline }
  }
  if (best.incarnation === OWN_INCARNATION) return newKeyLifetime(0)
  checkNotFrozen(txn.committed, best.deadline)
  // Beside a TTL of data format 1, incarnation zero can have another deadline than the key: none, if
  // its writers had not seen that TTL, or that of a concurrent EXPIRE. A new value must not get it.
  const zero =
    best.incarnation === INCARNATION_ZERO
      ? txn.committed.incarnations.get(key, INCARNATION_ZERO)
      : undefined
  if (zero === undefined) return best
  const recorded = latestDeadline(txn.siblings(expiryRecordSubkey(key, INCARNATION_ZERO)))
  const isBeyondRecord = zero.records > 0 && best.deadline > Math.max(zero.deadline, recorded)
  const hasOtherDeadline = best.deadline < zero.deadline || isBeyondRecord
  return hasOtherDeadline ? newKeyLifetime(best.deadline) : best
}

/**
 * Returns the items that a write to an element must supersede: only the unexpired ones. Expired
 * items must remain stored, because a peer may have extended their TTL (E1 incarnation-per-value).
 */
function unexpiredItems(txn: WriteTransaction, key: string, subkey: string): readonly Item[] {
  const items = txn.siblings(subkey)
  return items.length === 0 ? items : items.filter(createUnexpiredFilter(txn, key, txn.wall))
}

/** Writes one element of a collection, superseding its unexpired values. */
export function putElement(
  txn: WriteTransaction,
  { key, name, exists }: WriteTarget,
  kind: Collection,
  value?: Uint8Array,
): void {
  const lifetime =
    getCachedTypeAndLifetime(txn, key)?.lifetime ?? chooseKeyLifetime(txn, key, exists)
  const gone = replaceWithTombstones(txn, key, name, unexpiredItems(txn, key, name))
  txn.replaceItems(name, gone, value === undefined ? { lifetime } : { value, lifetime })
  // Cache the lifetime only if the key's next element can reuse it. With `OWN_INCARNATION` ("start
  // a new incarnation"), every element would start its own. The deadline of `INCARNATION_ZERO`
  // comes from the key's format 1 items, and this write may have replaced one.
  if (lifetime.incarnation === OWN_INCARNATION || lifetime.incarnation === INCARNATION_ZERO) return
  txn.lastElementWrite = { key, kind, lifetime, next: txn.nextCounter }
}

/**
 * Returns what `putElement` has cached about a key: its data type, incarnation id and deadline.
 * This saves a lookup for each element of a large write. Undefined unless the transaction's last
 * mutation was a `putElement` on this key.
 */
export function getCachedTypeAndLifetime(
  txn: WriteTransaction,
  key: string,
): WriteTransaction['lastElementWrite'] {
  const latest = txn.lastElementWrite
  return latest?.key === key && latest.next === txn.nextCounter ? latest : undefined
}

/** Returns whether the element was visible. */
export function removeElement(txn: WriteTransaction, key: string, subkey: string): boolean {
  const wasThere = hasVisibleValue(unexpiredSiblings(txn, key, subkey, txn.wall), txn.wall)
  removeItems(txn, key, subkey)
  return wasThere
}

/**
 * DEL, including expired items (E4 delete-includes-expired). Returns whether the key existed. A
 * very large key takes several commits.
 */
export function removeKey(txn: WriteTransaction, key: string): boolean {
  const wasThere = visibleKeyType(txn, key, txn.wall) !== undefined
  removeAllElements(txn, key)
  // If the key has both a string and a collection, reads show the string. Remove the string last,
  // so that a half-deleted collection never shows.
  removeItems(txn, key, key)
  return wasThere
}

/**
 * Removes all elements of a key, and any TTL that the key has in data format 1. If the commit is
 * full, hides the rest (K25 hide-first) and throws `Yield`; call this function again in the next
 * commit.
 */
export function removeAllElements(
  txn: WriteTransaction,
  key: string,
  isOld: (item: Item) => boolean = () => true,
): void {
  if (keyIncarnationsWithElements(txn, key).length > 0) {
    const { subkeyCounts } = txn.committed
    // A large delete takes several commits, and each deleted counter field leaves a tombstone. To
    // avoid rescanning those in every commit, resume after `cleared`, the last subkey removed so
    // far.
    const cursor = subkeyCounts.of(key)?.cleared
    const isMultiCommit = txn.step.allowMultipleCommitsIfLarge(
      cursor === undefined ? estimateElementCount(txn, key) : Infinity,
    )
    for (const tag of PART_TAGS) {
      if (cursor?.startsWith(subkeyPrefix(key, tag)))
        removeElementsOfType(txn, { key, tag, after: cursor }, isOld, isMultiCommit)
      removeElementsOfType(txn, { key, tag }, isOld, isMultiCommit)
    }
    if (cursor !== undefined) subkeyCounts.saveDeleteProgress(key, undefined)
  }
  if (hasFormat1Ttl(txn, key)) removeKeyTtl(txn, key)
  if (txn.committed.deleteMarkers.hasAny(key)) txn.replaceItems(key, findOwnDeleteMarkers(txn, key))
}

/**
 * Removes a key's elements of one collection type, starting after the subkey `after`. If the commit
 * is full, throws `Yield`, and the command removes the rest in the next commit.
 */
function removeElementsOfType(
  txn: WriteTransaction,
  { key, tag, after }: { key: string; tag: PartTag; after?: string },
  isOld: (item: Item) => boolean,
  isMultiCommit: boolean,
): void {
  const hasValues = keyIncarnationsWithElements(txn, key).some(
    ({ counts }) => counts.format2ByType[tag] > 0 || counts.format1Count > 0,
  )
  if (!hasValues) return
  let last: string | undefined
  for (const name of findSubkeys(txn, { key, tag, after }, (item) => !isTombstone(item))) {
    const items = txn.siblings(name).filter(isOld)
    if (items.every(isTombstone)) continue
    if (txn.step.isFull()) {
      if (isMultiCommit && last !== undefined)
        txn.committed.subkeyCounts.saveDeleteProgress(key, last)
      const markers = findOwnDeleteMarkers(txn, key)
      if (!markers.some(({ actor }) => actor === txn.actor))
        writeMarker(txn, key, DELETE_MARKER, markers)
      throw new Yield()
    }
    removeItems(txn, key, name, items)
    last = name
  }
}

/** A peer's marker stays, because that peer may be deleting other elements. */
function findOwnDeleteMarkers(txn: WriteTransaction, key: string): Item[] {
  return txn
    .siblings(key)
    .filter((item) => isDeleteMarker(item) && peerHashOfActor(item.actor) === txn.localPeerHash)
}

/** Removes `items`, which are siblings under `internalKey`. A counter leaves tombstones. */
export function removeItems(
  txn: WriteTransaction,
  key: string,
  internalKey: string,
  items: readonly Item[] = txn.siblings(internalKey),
): void {
  const gone = replaceWithTombstones(txn, key, internalKey, items)
  if (gone.length > 0) txn.replaceItems(internalKey, gone)
}

/**
 * EXPIRE and PERSIST: stores the new deadline in an expiry record, without rewriting the values (E2
 * expiry-record). If several daemons created the key concurrently, it has several lifetimes (key
 * incarnations), and each gets its own record.
 */
export function makeSetDeadlineCommand(key: string, until: number): Command<boolean> {
  const deadline = until === 0 ? NEVER : until
  return decideOnce((start) => {
    const isOver = deadline <= start.wall
    if (visibleKeyType(start, key, start.wall) === undefined) {
      if (isOver) removeKey(start, key)
      return false
    }
    for (const [incarnation, old] of isOver
      ? []
      : expiryTimesByIncarnation(start, key, start.wall)) {
      checkNotFrozen(start.committed, old)
      if (start.siblings(expiryRecordSubkey(key, incarnation)).length === 0)
        start.budget.requireRoomForExpiryRecord()
      writeExpiryRecord(start, key, { incarnation, deadline })
    }
    const upgradeTtl = makeTtlUpgradeCommand(key, deadline, start.wall)
    return (txn) => {
      if (isOver) removeKey(txn, key)
      else upgradeTtl(txn)
      return true
    }
  })
}

export function writeExpiryRecord(txn: WriteTransaction, key: string, lifetime: KeyLifetime): void {
  const name = expiryRecordSubkey(key, lifetime.incarnation)
  txn.replaceItems(name, txn.siblings(name), { kind: KIND_EXPIRY_RECORD, lifetime })
}
