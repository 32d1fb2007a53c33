/**
 * Writes in data format 1, which releases up to 0.2.0 can read. The caller has checked the key's
 * type.
 *
 * In this format EXPIRE rewrites values under new dots. So it can undo a concurrent delete, and its
 * cost grows with the size of the values.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { KIND_PART, KIND_REGISTER } from '../../map/item.ts'
import type { Dot, Item } from '../../map/item.ts'
import { subkeysAfter, tombstoneExpiry, isUnexpiredForWrite } from '../keys/subkey-items.ts'
import { PART_TAGS } from '../../../api/data-types.ts'
import { userKeyOf } from '../keys/subkeys.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { visibleKeyType, mergeSiblings } from '../read/reading.ts'
import { rewriteWithNewDot } from '../write/renewing.ts'
import { NO_SHARDS, mergeCounts } from '../counter/shards.ts'
import { decodeItemCounts, isTombstone } from '../counter/item-counts.ts'
import {
  removeKeyTtl,
  removeOrphanTtl,
  prepareExpiryForWrite,
  liveGenerationsOfKey,
  writeTtlSubkey,
} from './expiry-writes.ts'
import {
  isInGenerations,
  hasTtlSubkey,
  isKeyTtlExpired,
  keyTtlOf,
  keyTtlState,
} from '../keys/ttl-subkey.ts'
import {
  EXPIRY_MAX,
  isExpiryOfGenerations,
  GENERATIONS_MAX,
  pickGenerationExpiry,
  generationIdsOfExpiries,
} from './expiry.ts'
import type { Format1Progress } from '../write/progress.ts'

/**
 * The siblings under an internal key, without those left over from an earlier lifetime of the key.
 */
export function currentSiblings(txn: WriteTransaction, name: string): readonly Item[] {
  return filterLiveGenerations(
    txn.siblings(name),
    keyTtlState(txn, userKeyOf(name), txn.wall).hidden,
  )
}

function filterLiveItems(
  txn: WriteTransaction,
  name: string,
  items = currentSiblings(txn, name),
): Item[] {
  return items.filter((item) => isUnexpiredForWrite(txn, item))
}

/**
 * Returns the counter's current items, and the expiry for the item that will store the increment.
 */
export function beginIncrement(
  txn: WriteTransaction,
  key: string,
  name: string,
): { items: Item[]; expiry: number } {
  const { expiry, isNew } = prepareExpiryForWrite(txn, key)
  const items = isNew ? [] : filterLiveItems(txn, name)
  return { items, expiry: keyTtlOf(txn, key) === undefined ? expiryOfRegister(items) : expiry }
}

/**
 * Writes a string that supersedes the items in `observed`, by default all string values of the key.
 * Returns the string's dot. If the key was a counter, the new item also records which increments it
 * cancels (K1 observed-reset).
 */
export function replaceString(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  { until, isFixed }: { until: number; isFixed: boolean },
  observed?: readonly Item[],
): Dot {
  const dot = { actor: txn.actor, counter: txn.nextCounter }
  if (!txn.hasKinds) {
    txn.mutate(key, observed ?? txn.siblings(key), { value, expiry: until, isFixed })
    return dot
  }
  const shown = isKeyTtlExpired(txn, key, txn.wall) ? [] : filterLiveItems(txn, key)
  const items = observed ?? currentSiblings(txn, key)
  const minus = mergeCounts(shown.map(decodeItemCounts)).plus
  const counts = { plus: NO_SHARDS, minus }
  const hasTtl = hasTtlSubkey(txn, key)
  const { over } = liveGenerationsOfKey(txn, key)
  if (until === 0 || (minus.size === 0 && !hasTtl)) {
    txn.mutate(key, items, { value, expiry: until, isFixed, counts })
    if (hasTtl) writeTtlSubkey(txn, key, { until, goesOn: [], over })
    return dot
  }
  const expiry = pickGenerationExpiry(paddedSubkeyExpiry(txn, until), undefined, over)
  txn.mutate(key, items, { value, expiry, isFixed, counts })
  writeTtlSubkey(txn, key, { until, goesOn: [], over }, expiry)
  return dot
}

/** HSET of one field. Returns whether the field is new. */
export function setField(
  txn: WriteTransaction,
  key: string,
  name: string,
  value: Uint8Array,
): boolean {
  const { expiry } = prepareExpiryForWrite(txn, key)
  const shown = filterLiveItems(txn, name)
  const isNew = mergeSiblings(shown, txn.wall) === undefined
  const minus = mergeCounts(shown.map(decodeItemCounts)).plus
  const counts = { plus: NO_SHARDS, minus }
  txn.mutate(name, currentSiblings(txn, name), { value, expiry, counts })
  return isNew
}

/**
 * SADD of one member. An existing member is rewritten too, so that the add wins over a concurrent
 * remove (K8 add-wins). Returns whether the member is new.
 */
export function addMember(txn: WriteTransaction, key: string, name: string): boolean {
  const { expiry } = prepareExpiryForWrite(txn, key)
  const isNew = mergeSiblings(filterLiveItems(txn, name), txn.wall) === undefined
  txn.mutate(name, currentSiblings(txn, name), { expiry })
  return isNew
}

/** HDEL or SREM of one field or member. Returns whether it existed. */
export function removeSubkey(txn: WriteTransaction, key: string, name: string): boolean {
  if (isKeyTtlExpired(txn, key, txn.wall)) return false
  const wasThere = mergeSiblings(filterLiveItems(txn, name), txn.wall) !== undefined
  if (!wasThere) return false
  clearInternalKey(txn, name)
  removeOrphanTtl(txn, key)
  return true
}

/**
 * DEL. Returns whether the key existed. A very large key takes several commits. The TTL is removed
 * last, because removing it could reveal items from an earlier lifetime of the key.
 *
 * An expired key is left alone: its items expire by themselves, and may still be live on a peer
 * (K9 hide-expired-subkeys).
 */
export function removeKey(txn: WriteTransaction, key: string): boolean {
  if (isKeyTtlExpired(txn, key, txn.wall)) return false
  const wasThere = visibleKeyType(txn, key, txn.wall) !== undefined
  clearFields(txn, key)
  if (currentSiblings(txn, key).length > 0) clearInternalKey(txn, key)
  removeKeyTtl(txn, key)
  return wasThere
}

export function clearFields(txn: WriteTransaction, key: string): void {
  const { hidden } = keyTtlState(txn, key, txn.wall)
  for (const tag of PART_TAGS) {
    for (const name of txn.subkeys(key, tag)) {
      const items = filterLiveGenerations(txn.siblings(name), hidden)
      // Skip the tombstones that an earlier commit of this command wrote.
      if (items.every(isTombstone)) continue
      txn.step.yieldIfFull()
      clearInternalKey(txn, name, items)
    }
  }
}

/** Removes items under one internal key. Removing a counter leaves an expiring tombstone. */
export function clearInternalKey(
  txn: WriteTransaction,
  name: string,
  items: readonly Item[] = currentSiblings(txn, name),
): void {
  const shown = isKeyTtlExpired(txn, userKeyOf(name), txn.wall) ? [] : filterLiveItems(txn, name)
  const minus = mergeCounts(shown.map(decodeItemCounts)).plus
  if (minus.size === 0) return void txn.mutate(name, items)
  const counts = { plus: NO_SHARDS, minus }
  txn.mutate(name, items, { kind: KIND_PART, counts, expiry: tombstoneExpiry(txn, items) })
}

/**
 * Implements EXPIRE, or PERSIST if `until` is 0. Returns whether the key exists.
 *
 * The key's deadline is stored in an item of its own. Each value also has an expiry, somewhat after
 * the deadline, so that it is purged without a mutation. Extending the TTL rewrites only the values
 * that would expire too early.
 *
 * PERSIST rewrites all values, even those without an expiry, because a concurrent EXPIRE on a peer
 * may be giving them one (K10 persist-rewrites-subkeys).
 */
export function setExpiry(
  txn: WriteTransaction,
  key: string,
  until: number,
  progress: Format1Progress,
): boolean {
  // If an earlier commit of this command found the key, report success, even if the new TTL has
  // elapsed since.
  if (visibleKeyType(txn, key, txn.wall) === undefined) return progress.expiry !== undefined
  if (isPlainString(txn, key)) {
    for (const item of filterLiveItems(txn, key))
      if (!item.isFixed) rewriteWithNewDot(txn, key, item, { expiry: until })
    return true
  }
  const { goesOn, over } = liveGenerationsOfKey(txn, key)
  // The item that stores the TTL must not expire before any of the key's values.
  const later = Math.max(progress.expiry ?? paddedSubkeyExpiry(txn, until), ...goesOn)
  const expiry = until === 0 ? 0 : pickGenerationExpiry(later, progress.expiry ?? goesOn[0], over)
  progress.expiry = expiry
  const names = generationIdsOfExpiries([...goesOn, expiry])
  // An expiry time also encodes the id of a key generation. An item keeps its expiry only if that
  // generation is live. Otherwise the item would need a rewrite when the key is next recreated.
  const isRight = (held: number): boolean =>
    held >= until && held <= expiry && isExpiryOfGenerations(held, names)
  if (progress.isRenewed !== true) {
    const generations = (progress.generations ??= new Set())
    const writeTtl = (): void => {
      writeTtlSubkey(txn, key, { until, goesOn: [...goesOn, ...generations], over }, expiry)
      progress.generationsNamed = generations.size
    }
    const beforeYield = (): void => {
      // Write the new TTL before yielding, or the key could expire under its old TTL before the
      // next commit. If the daemon then crashes, the background compactor extends the remaining
      // items.
      if (progress.generationsNamed === undefined) writeTtl()
    }
    rewriteSubkeyExpiries(txn, key, progress, (held) => until !== 0 && isRight(held), beforeYield)
    const named = progress.generationsNamed
    if (named === undefined) {
      writeTtl()
      return true
    }
    if (generations.size > named && keyTtlOf(txn, key)?.until === until) writeTtl()
    progress.isRenewed = true
    progress.subkey = undefined
  }
  // Items that other writers added while this command yielded may have the old expiry. Fix them in
  // a second pass, unless the TTL has been changed again.
  if (keyTtlOf(txn, key)?.until !== until) return true
  rewriteSubkeyExpiries(txn, key, progress, (held) => (until === 0 ? held === 0 : isRight(held)))
  return true
}

/**
 * Rewrites the key's items with the expiry `progress.expiry`, except those whose current expiry
 * `mayKeepExpiry` accepts. May yield.
 */
function rewriteSubkeyExpiries(
  txn: WriteTransaction,
  key: string,
  progress: Format1Progress,
  isRight: (held: number) => boolean,
  beforeYield?: () => void,
): void {
  const { expiry = 0, generations = new Set() } = progress
  const { hidden } = keyTtlState(txn, key, txn.wall)
  const isWanted = ({ expiry: held }: Item): boolean =>
    !isRight(held) && !isExpiryOfGenerations(held, hidden)
  for (const name of subkeysAfter(txn, key, progress.subkey, isWanted)) {
    for (const item of filterLiveItems(
      txn,
      name,
      filterLiveGenerations(txn.siblings(name), hidden),
    )) {
      if (isTombstone(item) || isRight(item.expiry)) continue
      if (txn.step.isFull()) beforeYield?.()
      txn.step.yieldIfFull()
      rewriteWithNewDot(txn, name, item, { expiry })
      // Record the key generation of the item's old expiry, so that the new TTL lists it as live. A
      // peer may consider that generation ended, because of a TTL that has not arrived here yet.
      if (item.expiry !== 0 && generations.size < GENERATIONS_MAX) generations.add(item.expiry)
    }
    progress.subkey = name
  }
}

/**
 * Whether the key is a string that was never incremented. Such a key keeps its expiry in its own
 * items.
 */
function isPlainString(txn: WriteTransaction, key: string): boolean {
  if (hasTtlSubkey(txn, key) || !filterLiveItems(txn, key).every(isPlainRegister)) return false
  return visibleKeyType(txn, key, txn.wall) === 'string'
}

function isPlainRegister(item: Item): boolean {
  return item.kind === KIND_REGISTER && item.content().tallies === undefined
}

/**
 * The expiry of the winning register among `items`; 0 if there is none. INCR on a string with a TTL
 * gives the increment this expiry. Earlier increments are ignored, because their expiry may come
 * from a TTL that has not arrived here yet.
 */
function expiryOfRegister(items: readonly Item[]): number {
  return items.find(({ kind }) => kind === KIND_REGISTER)?.expiry ?? 0
}

/**
 * The deadline plus half of the time left until it. With this slack, a small extension of the TTL
 * need not rewrite the key's items.
 */
function paddedSubkeyExpiry(txn: WriteTransaction, until: number): number {
  const later = Math.ceil(until + Math.max(0, until - txn.wall) / 2)
  return Math.min(EXPIRY_MAX, later)
}

/**
 * Filters out the items from ended lifetimes of the key. Counter tombstones stay, because they
 * apply to all lifetimes.
 */
function filterLiveGenerations(
  items: readonly Item[],
  hidden: ReadonlySet<number>,
): readonly Item[] {
  if (hidden.size === 0 || items.length === 0) return items
  return items.filter((item) => !isInGenerations(item, hidden) || isTombstone(item))
}
