/**
 * Writes in data format 1, which releases up to 0.2.0 can read. The caller has checked the key's
 * type.
 *
 * In this format EXPIRE rewrites values under new dots. So it can undo a concurrent delete, and its
 * cost grows with the size of the values.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { KIND_COUNTER, KIND_REGISTER } from '../../items/item.ts'
import type { Dot, Item } from '../../items/item.ts'
import {
  hasOnlyCounterShardsOf,
  iterateKeyAndSubkeys,
  newTombstoneExpiry,
  isUnexpiredForWrite,
} from '../keys/subkey-items.ts'
import { PART_TAGS } from '../../../api/data-types.ts'
import { userKeyOf } from '../keys/subkeys.ts'
import type { Command, WriteTransaction } from '../write/transaction.ts'
import { latestExpiryOf, mergeSiblings, visibleKeyType } from '../read/reading.ts'
import { rewriteWithNewDot } from '../write/item-rewrite.ts'
import { RefusedWrite } from '../write/refusals.ts'
import type { WriteTarget } from '../write/format-rules.ts'
import { computeIncrementedState } from '../counter/increments.ts'
import { NO_SHARDS, mergeCounterStates } from '../counter/shards.ts'
import type { Increment } from '../counter/shards.ts'
import { counterStateOfItem, isTombstone } from '../counter/item-state.ts'
import {
  removeKeyTtl,
  removeOrphanTtl,
  joinOrStartKeyIncarnation,
  readKeyIncarnations,
  writeKeyTtl,
} from './expiry-writes.ts'
import {
  isInKeyIncarnations,
  hasFormat1Ttl,
  isKeyTtlExpired,
  keyTtlOf,
  keyTtlState,
} from '../keys/ttl-subkey.ts'
import {
  EXPIRY_MAX,
  expiryEncodesAnyIncarnationId,
  INCARNATIONS_MAX,
  encodeKeyIncarnationInExpiry,
  extractKeyIncarnationIds,
} from './expiry.ts'

/**
 * The siblings under an internal key, without those left over from an earlier lifetime of the key.
 */
export function siblingsOfLiveKeyIncarnations(
  txn: WriteTransaction,
  internalKey: string,
): readonly Item[] {
  return excludeItemsOfEndedIncarnations(
    txn.siblings(internalKey),
    keyTtlState(txn, userKeyOf(internalKey), txn.wall).expiredIncarnationIds,
  )
}

function filterUnexpiredItems(
  txn: WriteTransaction,
  internalKey: string,
  items = siblingsOfLiveKeyIncarnations(txn, internalKey),
): Item[] {
  return items.filter((item) => isUnexpiredForWrite(txn, item))
}

/**
 * The most shards that one daemon may have in one counter. The limit is far below the decoder's
 * `SHARDS_MAX`, because a reset of this format lists the shards of all daemons in one item.
 */
const SHARDS_PER_DAEMON_MAX = 4_096

/**
 * Replaces this daemon's items in a counter with one that includes `by`. If the key has expired,
 * first starts a new incarnation (lifetime) of the key.
 */
export function writeIncrement(
  txn: WriteTransaction,
  { key, name }: WriteTarget,
  by: Increment,
): void {
  const { expiry: keyExpiry, isNew } = joinOrStartKeyIncarnation(txn, key)
  const items = isNew ? [] : filterUnexpiredItems(txn, name)
  const expiry = keyTtlOf(txn, key) === undefined ? expiryOfRegisters(items) : keyExpiry
  const state = mergeCounterStates(items.map(counterStateOfItem))
  const counts = computeIncrementedState(txn, name, state, by)
  // Throwing here leaves no visible partial write. The code above makes a visible change only to
  // recreate an expired key, and that key's new counter cannot exceed the shard limit.
  if (counts.plus.size > SHARDS_PER_DAEMON_MAX) {
    const message = `this daemon has started ${SHARDS_PER_DAEMON_MAX} times and counted here each time, which is the limit of data format 1: finish the upgrade of the fleet, or use another key`
    throw new RefusedWrite('VALUE_TOO_LARGE', message)
  }
  const gone = items.filter((item) => hasOnlyCounterShardsOf(item, txn.localPeerHash))
  txn.replaceItems(name, gone, { kind: KIND_COUNTER, counts, isIncrement: true, expiry })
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
    txn.replaceItems(key, observed ?? txn.siblings(key), { value, expiry: until, isFixed })
    return dot
  }
  const visible = isKeyTtlExpired(txn, key, txn.wall) ? [] : filterUnexpiredItems(txn, key)
  const items = observed ?? siblingsOfLiveKeyIncarnations(txn, key)
  const minus = mergeCounterStates(visible.map(counterStateOfItem)).plus
  const counts = { plus: NO_SHARDS, minus }
  const hasTtl = hasFormat1Ttl(txn, key)
  const { ended } = readKeyIncarnations(txn, key)
  if (until === 0 || (minus.size === 0 && !hasTtl)) {
    txn.replaceItems(key, items, { value, expiry: until, isFixed, counts })
    if (hasTtl) writeKeyTtl(txn, key, { until, live: [], ended })
    return dot
  }
  const expiry = encodeKeyIncarnationInExpiry(addSlackToDeadline(txn, until), undefined, ended)
  txn.replaceItems(key, items, { value, expiry, isFixed, counts })
  writeKeyTtl(txn, key, { until, live: [], ended }, expiry)
  return dot
}

/** HSET of one field. Returns whether the field is new. */
export function setField(
  txn: WriteTransaction,
  key: string,
  subkey: string,
  value: Uint8Array,
): boolean {
  const { expiry } = joinOrStartKeyIncarnation(txn, key)
  const visible = filterUnexpiredItems(txn, subkey)
  const isNew = mergeSiblings(visible, txn.wall) === undefined
  const minus = mergeCounterStates(visible.map(counterStateOfItem)).plus
  const counts = { plus: NO_SHARDS, minus }
  txn.replaceItems(subkey, siblingsOfLiveKeyIncarnations(txn, subkey), { value, expiry, counts })
  return isNew
}

/**
 * SADD of one member. An existing member is rewritten too, so that the add wins over a concurrent
 * remove (K8 add-wins). Returns whether the member is new.
 */
export function addMember(txn: WriteTransaction, key: string, subkey: string): boolean {
  const { expiry } = joinOrStartKeyIncarnation(txn, key)
  const isNew = mergeSiblings(filterUnexpiredItems(txn, subkey), txn.wall) === undefined
  txn.replaceItems(subkey, siblingsOfLiveKeyIncarnations(txn, subkey), { expiry })
  return isNew
}

/** HDEL or SREM of one field or member. Returns whether it existed. */
export function removeElement(txn: WriteTransaction, key: string, subkey: string): boolean {
  if (isKeyTtlExpired(txn, key, txn.wall)) return false
  const wasThere = mergeSiblings(filterUnexpiredItems(txn, subkey), txn.wall) !== undefined
  if (!wasThere) return false
  removeItems(txn, subkey)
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
  removeAllElements(txn, key)
  if (siblingsOfLiveKeyIncarnations(txn, key).length > 0) removeItems(txn, key)
  removeKeyTtl(txn, key)
  return wasThere
}

export function removeAllElements(txn: WriteTransaction, key: string): void {
  const { expiredIncarnationIds: hidden } = keyTtlState(txn, key, txn.wall)
  for (const tag of PART_TAGS) {
    for (const name of txn.subkeys(key, tag)) {
      const items = excludeItemsOfEndedIncarnations(txn.siblings(name), hidden)
      // Skip the tombstones that an earlier commit of this command wrote.
      if (items.every(isTombstone)) continue
      txn.step.yieldIfFull()
      removeItems(txn, name, items)
    }
  }
}

/**
 * Removes the given items. If the key holds increments (INCR), leaves an expiring tombstone that
 * cancels them (K1 observed-reset). A counter item holds its writer's running total, so a
 * concurrent increment would otherwise bring that whole total back.
 */
export function removeItems(
  txn: WriteTransaction,
  internalKey: string,
  items: readonly Item[] = siblingsOfLiveKeyIncarnations(txn, internalKey),
): void {
  const visible = isKeyTtlExpired(txn, userKeyOf(internalKey), txn.wall)
    ? []
    : filterUnexpiredItems(txn, internalKey)
  const minus = mergeCounterStates(visible.map(counterStateOfItem)).plus
  if (minus.size === 0) return void txn.replaceItems(internalKey, items)
  const counts = { plus: NO_SHARDS, minus }
  txn.replaceItems(internalKey, items, {
    kind: KIND_COUNTER,
    counts,
    expiry: newTombstoneExpiry(txn, items),
  })
}

/**
 * Implements EXPIRE, or PERSIST if `until` is 0. The command returns whether the key exists.
 *
 * Two times are involved. `until` is when the key disappears for clients, and is stored in a
 * separate TTL item. Each value also has its own `expiry`, somewhat later, when every replica
 * purges the value locally. Extending the TTL rewrites only the values that would be purged too
 * early.
 *
 * PERSIST rewrites even the values that have no expiry, because a concurrent EXPIRE may supersede
 * them with expiring copies. A value with a new dot survives that (K10 persist-rewrites-subkeys).
 */
export function makeExpireCommand(key: string, until: number): Command<boolean> {
  let lastExpiry: number | undefined
  /**
   * The old expiries of the items rewritten so far. Each encodes a key incarnation, which the new
   * TTL must list as live. A peer that saw the old TTL run out may list it as ended, which hides
   * its items unless a concurrent TTL lists it as live (see `expiry.ts`).
   */
  const incarnations = new Set<number>()
  /** The size of `incarnations` when this command last wrote the TTL item. */
  let listedCount: number | undefined
  let isFirstPass = true
  let cursor: string | undefined

  /** Gives the key's items the new `expiry`, except those whose own expiry `mayKeep` accepts. */
  function rewriteItems(
    txn: WriteTransaction,
    expiry: number,
    mayKeep: (itemExpiry: number) => boolean,
    beforeYield?: () => void,
  ): void {
    const { expiredIncarnationIds: hidden } = keyTtlState(txn, key, txn.wall)
    const shouldRewrite = ({ expiry: itemExpiry }: Item): boolean =>
      !mayKeep(itemExpiry) && !expiryEncodesAnyIncarnationId(itemExpiry, hidden)
    for (const name of iterateKeyAndSubkeys(txn, key, cursor, shouldRewrite)) {
      const items = excludeItemsOfEndedIncarnations(txn.siblings(name), hidden)
      for (const item of filterUnexpiredItems(txn, name, items).toReversed()) {
        if (isTombstone(item) || mayKeep(item.expiry)) continue
        if (txn.step.isFull()) beforeYield?.()
        txn.step.yieldIfFull()
        rewriteWithNewDot(txn, name, item, { expiry })
        if (item.expiry !== 0 && incarnations.size < INCARNATIONS_MAX) incarnations.add(item.expiry)
      }
      cursor = name
    }
  }

  return (txn) => {
    // If an earlier commit of this command found the key, report success, even if the new TTL has
    // elapsed since.
    if (visibleKeyType(txn, key, txn.wall) === undefined) return lastExpiry !== undefined
    if (isPlainString(txn, key)) {
      for (const item of filterUnexpiredItems(txn, key).toReversed())
        if (!item.isFixed) rewriteWithNewDot(txn, key, item, { expiry: until })
      return true
    }
    const { live, ended } = readKeyIncarnations(txn, key)
    // The TTL item must not expire before the key's values. `live` holds their latest expiries.
    const earliestExpiry = Math.max(lastExpiry ?? addSlackToDeadline(txn, until), ...live)
    const expiry =
      until === 0 ? 0 : encodeKeyIncarnationInExpiry(earliestExpiry, lastExpiry ?? live[0], ended)
    lastExpiry = expiry
    const liveIds = extractKeyIncarnationIds([...live, expiry])
    // An item needs no rewrite if it is purged neither before the key's deadline nor after the TTL
    // item. Its expiry must also encode the id of a live key incarnation (see `expiry.ts`), because
    // the item will be hidden by that id when the key expires.
    const mayKeep = (itemExpiry: number): boolean =>
      itemExpiry >= until &&
      itemExpiry <= expiry &&
      expiryEncodesAnyIncarnationId(itemExpiry, liveIds)
    if (isFirstPass) {
      const writeTtl = (): void => {
        writeKeyTtl(txn, key, { until, live: [...live, ...incarnations], ended }, expiry)
        listedCount = incarnations.size
      }
      const beforeYield = (): void => {
        // Write the new TTL before the first pause, or the key could reach its old deadline between
        // two commits. After a crash, background compaction rewrites the remaining items.
        if (listedCount === undefined) writeTtl()
      }
      rewriteItems(txn, expiry, (old) => until !== 0 && mayKeep(old), beforeYield)
      if (listedCount === undefined) {
        writeTtl()
        return true
      }
      if (incarnations.size > listedCount && keyTtlOf(txn, key)?.until === until) writeTtl()
      isFirstPass = false
      cursor = undefined
    }
    // Items that other writers added while this command yielded may have the old expiry. Fix them in
    // a second pass, unless the TTL has been changed again.
    if (keyTtlOf(txn, key)?.until === until)
      rewriteItems(txn, expiry, (old) => (until === 0 ? old === 0 : mayKeep(old)))
    return true
  }
}

/**
 * Whether the key is a string with no counter state and no separate TTL item. The deadline of such
 * a key is simply the expiry of its value. Counters and collections need the TTL item.
 */
function isPlainString(txn: WriteTransaction, key: string): boolean {
  if (hasFormat1Ttl(txn, key) || !filterUnexpiredItems(txn, key).every(isPlainRegister))
    return false
  return visibleKeyType(txn, key, txn.wall) === 'string'
}

function isPlainRegister(item: Item): boolean {
  return item.kind === KIND_REGISTER && !item.hasCounts
}

/**
 * Returns the latest expiry of the string values (registers) among `items`; 0 if there is none. INCR
 * uses it to keep the TTL of a string.
 *
 * A counter item that arrived before its key's TTL item has an expiry too. That expiry is ignored,
 * because it is not the key's deadline (see `makeExpireCommand`).
 */
function expiryOfRegisters(items: readonly Item[]): number {
  return latestExpiryOf(items.filter(({ kind }) => kind === KIND_REGISTER))
}

/**
 * The expiry for a key's items: the deadline plus half of the time left until it. A later EXPIRE
 * that extends the deadline within this slack need not rewrite the items.
 */
function addSlackToDeadline(txn: WriteTransaction, deadline: number): number {
  const later = Math.ceil(deadline + Math.max(0, deadline - txn.wall) / 2)
  return Math.min(EXPIRY_MAX, later)
}

/**
 * Filters out the items from ended incarnations (earlier lifetimes) of the key. Counter tombstones
 * stay, because they apply to all incarnations.
 */
function excludeItemsOfEndedIncarnations(
  items: readonly Item[],
  endedIncarnationIds: ReadonlySet<number>,
): readonly Item[] {
  if (endedIncarnationIds.size === 0 || items.length === 0) return items
  return items.filter(
    (item) => !isInKeyIncarnations(item, endedIncarnationIds) || isTombstone(item),
  )
}
