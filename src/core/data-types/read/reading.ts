/**
 * Reads the value of a user key from its stored items (docs/internals/data-types.md).
 *
 * Concurrent writes can leave values of several types under one key. `api/data-types.ts` defines
 * which type wins. The others are hidden, not deleted.
 */
import { fromBinaryString, toBinaryString } from '../../dots/bytes.ts'
import { KIND_COUNTER, KIND_REGISTER, NEVER } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import type { Replica } from '../../map/replica.ts'
import { encodeSubkey, subkeyPrefix } from '../keys/subkeys.ts'
import {
  keyIncarnationsWithElements,
  deadlineOfItem,
  createUnexpiredFilter,
  unexpiredSiblings,
} from '../incarnations/item-expiry.ts'
import type { KeyIncarnationSummary } from '../incarnations/item-expiry.ts'
import { keyTtlState } from '../old-ttl/reading.ts'
import { INCARNATION_ZERO, keyIncarnationIdOf } from '../incarnations/key-incarnation.ts'
import { findSubkeysSorted, findSubkeys } from '../keys/map-view.ts'
import type { MapView } from '../keys/map-view.ts'
import {
  DECIMAL_CHARS_MAX,
  parseDecimal,
  formatDecimal,
  sumOfDecimals,
} from '../counter/decimals.ts'
import {
  clampToInt64,
  counterFloatPart,
  hasLiveIncrements,
  EMPTY_COUNTER_STATE,
  mergeCounterStates,
  counterValue,
} from '../counter/shards.ts'
import type { CounterState } from '../counter/shards.ts'
import { counterStateOfItem, isTombstone } from '../counter/item-state.ts'
import { BY_TAG, COLLECTION_TYPES, PART_TAGS } from '../../../api/data-types.ts'
import type { Collection, PartTag } from '../../../api/data-types.ts'

export { createCommittedView } from '../keys/map-view.ts'
export type { MapView } from '../keys/map-view.ts'
export { counterStateOfItem, isTombstone } from '../counter/item-state.ts'

export type KeyType = 'string' | 'counter' | Collection

/** The value of a string, counter or collection element, merged from its concurrent items. */
export interface MergedValue {
  /**
   * The winner among concurrently assigned values. Absent if the value was only ever incremented.
   */
  register: Item | undefined
  /**
   * All visible items that assign a value, as SET does. Concurrent writes leave several; the winner
   * is first.
   */
  registers: readonly Item[]
  counts: CounterState
  /**
   * The value of a counter: its increments, plus the number in `register` if there is one. A bigint
   * for a 64-bit integer, and decimal text for a fraction or a larger number. Undefined if there
   * are no increments, or if `register` does not hold a number.
   */
  number: bigint | string | undefined
}

const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/

export function isVisible({ expiry }: Item, wallMs: number): boolean {
  return expiry === 0 || expiry > wallMs
}

/**
 * Merges the siblings of one internal key into its value. The caller has filtered out the items
 * that the key's TTL hides. Returns undefined if no item is visible.
 */
export function mergeSiblings(items: readonly Item[], wallMs: number): MergedValue | undefined {
  const [only] = items
  if (only === undefined) return undefined
  // Fast path: nearly every internal key holds a single register, and this runs for every read.
  if (items.length === 1 && only.kind === KIND_REGISTER && !only.hasCounts) {
    if (!isVisible(only, wallMs)) return undefined
    return { register: only, registers: items, counts: EMPTY_COUNTER_STATE, number: undefined }
  }
  if (items.length === 1 && isTombstone(only)) return undefined
  const visible = items.filter((item) => isVisible(item, wallMs))
  if (visible.length === 0) return undefined
  const registers = visible.filter(({ kind }) => kind === KIND_REGISTER)
  const [register] = registers
  const counts = mergeCounterStates(visible.map(counterStateOfItem))
  const isCounter = hasLiveIncrements(counts)
  if (register === undefined && !isCounter) return undefined
  const isFormat1 = visible.every(
    ({ kind, incarnation }) => kind !== KIND_COUNTER || incarnation === undefined,
  )
  const number = isCounter ? applyIncrementsToBase(register?.value(), counts, isFormat1) : undefined
  return { register, registers, counts, number }
}

/**
 * Whether these siblings merge into a visible value. For a single counter item, a fast path answers
 * without decoding the item.
 */
export function hasVisibleValue(items: readonly Item[], wallMs: number): boolean {
  const [only] = items
  if (items.length !== 1 || only!.kind !== KIND_COUNTER)
    return mergeSiblings(items, wallMs) !== undefined
  return isVisible(only!, wallMs) && !isTombstone(only!)
}

/**
 * Adds a counter's increments to the string that was last assigned to it, if any. Returns undefined
 * if that string is not a number. Increments in data format 1 apply only to an integer, as in the
 * releases that wrote that format (K12 numeric-base).
 */
export function applyIncrementsToBase(
  baseValue: Uint8Array | undefined,
  counts: CounterState,
  isFormat1 = false,
): bigint | string | undefined {
  const decimal = counterFloatPart(counts)
  if (decimal === undefined) {
    const whole = baseValue === undefined ? 0n : parseRedisInteger(baseValue)
    if (whole !== undefined) return whole + counterValue(counts)
    if (isFormat1) return undefined
  }
  const base = baseValue === undefined ? '0' : parseDecimalBytes(baseValue)
  if (base === undefined) return undefined
  const text = formatDecimal(sumOfDecimals([base, decimal, String(counterValue(counts))])!)
  return parseRedisInteger(fromBinaryString(text)) ?? text
}

export function parseDecimalBytes(value: Uint8Array): string | undefined {
  return value.length > DECIMAL_CHARS_MAX ? undefined : parseDecimal(toBinaryString(value))
}

export function encodeNumberAsText(number: bigint | string): Uint8Array {
  return fromBinaryString(typeof number === 'string' ? number : String(clampToInt64(number)))
}

/** Parses an integer as Redis does: no plus sign, no leading zeros, at most 64 bits. */
export function parseRedisInteger(value: Uint8Array): bigint | undefined {
  if (value.length > 20) return undefined
  const text = String.fromCharCode(...value)
  if (!INTEGER.test(text)) return undefined
  const number = BigInt(text)
  return BigInt.asIntN(64, number) === number ? number : undefined
}

/**
 * The visible value of a string, a counter or one element of `key`. Undefined if it is absent or
 * has expired.
 */
export function readMergedValue(
  view: MapView,
  key: string,
  internalKey: string,
  wallMs: number,
): MergedValue | undefined {
  return mergeSiblings(unexpiredSiblings(view, key, internalKey, wallMs), wallMs)
}

/** Whether one of the key's visible strings, winner or not, has a fixed TTL (E18 fixed-ttl). */
export function hasFixedTtl(view: MapView, key: string, wallMs: number): boolean {
  if (!view.condensedSiblings(key).some(({ isFixed }) => isFixed)) return false
  return readMergedValue(view, key, key, wallMs)?.registers.some(({ isFixed }) => isFixed) === true
}

/** The visible type of a key; undefined if the key does not exist. */
export function visibleKeyType(view: MapView, key: string, wallMs: number): KeyType | undefined {
  const string = readMergedValue(view, key, key, wallMs)
  if (string !== undefined) return string.number === undefined ? 'string' : 'counter'
  if (!view.hasKinds) return undefined
  const incarnations = keyIncarnationsWithElements(view, key)
  return COLLECTION_TYPES.find(({ tag }) =>
    hasVisibleElements(view, { key, tag, incarnations }, wallMs),
  )?.kind
}

/**
 * The deadline of each key incarnation (one lifetime of a key) that has visible values, by id. The
 * key must exist.
 */
export function expiryTimesByIncarnation(
  view: MapView,
  key: string,
  wallMs: number,
): Map<string, number> {
  const deadlines = new Map<string, number>()
  const add = (id: string, deadline: number): void => {
    deadlines.set(id, Math.max(deadline, deadlines.get(id) ?? 0))
  }
  const strings = unexpiredSiblings(view, key, key, wallMs)
  const string = mergeSiblings(strings, wallMs)
  for (const item of strings) {
    if (string === undefined || !isVisible(item, wallMs) || isCancelled(item, string.counts))
      continue
    add(keyIncarnationIdOf(item), deadlineOfItem(view, key, item))
  }
  const incarnations = view.hasKinds ? keyIncarnationsWithElements(view, key) : []
  if (incarnations.length === 0) return deadlines
  // If the key is a string and no element is visible, the elements' deadlines must not affect the
  // key's TTL. For example, after SET has overwritten a hash, a field's increments may still be
  // stored beside the tombstone that cancels them.
  const isTypeVisible = ({ tag }: { tag: PartTag }): boolean =>
    hasVisibleElements(view, { key, tag, incarnations }, wallMs)
  if (string !== undefined && !COLLECTION_TYPES.some(isTypeVisible)) return deadlines
  const isLive = ({ deadline, counts }: KeyIncarnationSummary): boolean =>
    deadline > wallMs && counts.format2Count > 0
  // An incarnation whose items are all cancelled is left out, or a write could join it and expire
  // with it (E1 incarnation-per-value). A sole candidate needs no scan, because the key exists.
  const candidates = incarnations.filter((one) => isLive(one) || one.counts.format1Count > 0)
  const cancelled = candidates.length > 1 ? cancelledItems(view, key, wallMs) : []
  for (const incarnation of incarnations) {
    const { id, deadline, counts } = incarnation
    const cancelledCount = cancelled.filter((item) => item.incarnation === id).length
    if (isLive(incarnation) && counts.format2Count > cancelledCount) add(id, deadline)
    const mayShowFormat1 =
      counts.format1Count > 0 && (counts.format1WithTtlCount > 0 || deadline > wallMs)
    const format1Item = mayShowFormat1 ? findVisibleFormat1Element(view, key, wallMs) : undefined
    if (format1Item !== undefined) add(INCARNATION_ZERO, deadlineOfItem(view, key, format1Item))
  }
  return deadlines
}

/** Whether the resets in `merged` have cancelled all increments of a counter item. */
function isCancelled(item: Item, { minus }: CounterState): boolean {
  return (
    item.kind === KIND_COUNTER && !hasLiveIncrements({ plus: counterStateOfItem(item).plus, minus })
  )
}

function cancelledAmong(siblings: readonly Item[], wallMs: number): Item[] {
  const visible = siblings.filter((item) => isVisible(item, wallMs))
  const merged = mergeCounterStates(visible.map(counterStateOfItem))
  return visible.filter((item) => !isTombstone(item) && isCancelled(item, merged))
}

/** The subkeys of a key's elements that store an item which a counter reset cancels. */
export function elementsWithCancelledItems(replica: Replica, key: string): Iterable<string> {
  const candidates = replica.subkeyCounts.of(key)?.doubtful
  for (const name of candidates ?? []) {
    // A reset applies until its tombstone expires, so at time 0 every reset applies. An element
    // that none affects even then need not be checked again.
    if (cancelledAmong(replica.findCondensedSiblings(name), 0).length === 0)
      candidates!.delete(name)
  }
  return candidates ?? []
}

function cancelledItems(view: MapView, key: string, wallMs: number): Item[] {
  return [...elementsWithCancelledItems(view.committed, key)].flatMap((name) =>
    cancelledAmong(view.condensedSiblings(name), wallMs),
  )
}

/** Finds a visible item of one of the key's elements that was written in data format 1. */
function findVisibleFormat1Element(view: MapView, key: string, wallMs: number): Item | undefined {
  if (keyTtlState(view, key, wallMs).isExpired) return undefined
  const isUnexpired = createUnexpiredFilter(view, key, wallMs)
  const isWanted = (item: Item): boolean =>
    item.incarnation === undefined &&
    isVisible(item, wallMs) &&
    isUnexpired(item) &&
    !isTombstone(item)
  for (const tag of PART_TAGS) {
    for (const name of findSubkeys(view, { key, tag }, isWanted)) {
      const item = view.siblings(name).find(isWanted)
      if (item !== undefined) return item
    }
  }
  return undefined
}

/**
 * When a key expires, in wall-clock milliseconds: the latest deadline of its visible values. 0 if
 * it never expires or does not exist.
 */
export function keyExpiryTime(view: MapView, key: string, wallMs: number): number {
  if (visibleKeyType(view, key, wallMs) === undefined) return 0
  const latest = Math.max(0, ...expiryTimesByIncarnation(view, key, wallMs).values())
  return latest === NEVER ? 0 : latest
}

/** Whether a part of the key expires. That can be so even if the key as a whole has no TTL. */
export function hasExpiringValue(view: MapView, key: string, wallMs: number): boolean {
  if (visibleKeyType(view, key, wallMs) === undefined) return false
  return [...expiryTimesByIncarnation(view, key, wallMs).values()].some((one) => one !== NEVER)
}

interface CollectionRef {
  key: string
  tag: PartTag
  incarnations: readonly KeyIncarnationSummary[]
}

/**
 * Whether a collection has a visible element. Every command calls this, so it avoids a scan where
 * it can. A scan can be slow, because a hash may still store very many expired fields, or
 * tombstones of deleted fields.
 */
export function hasVisibleElements(
  view: MapView,
  collection: CollectionRef,
  wallMs: number,
): boolean {
  const { key, tag, incarnations } = collection
  const isLive = ({ deadline, counts }: KeyIncarnationSummary): boolean =>
    deadline > wallMs && counts.format2ByType[tag] > 0
  if (incarnations.some(isLive)) {
    // Some element has an unexpired item. That element is visible, unless the item holds increments
    // (as from HINCRBY) that a tombstone has cancelled. So without tombstones, no scan is needed.
    if (!BY_TAG[tag].hasCounters || incarnations.every(({ counts }) => counts.tombstoneCount === 0))
      return true
  } else {
    const mayShowFormat1 = ({ deadline, counts }: KeyIncarnationSummary): boolean =>
      counts.format1Count > 0 && (counts.format1WithTtlCount > 0 || deadline > wallMs)
    if (!incarnations.some(mayShowFormat1) || keyTtlState(view, key, wallMs).isExpired) return false
  }
  const prefix = subkeyPrefix(key, tag)
  if (view.empty?.[tag] === prefix) return false
  if (scanForVisibleElement(view, collection, wallMs)) return true
  if (view.empty !== undefined) view.empty[tag] = prefix
  return false
}

/** Whether it is known, without a scan, that no TTL hides a field or member of the key. */
export function areAllElementsUnexpired(
  view: MapView,
  key: string,
  wallMs: number,
  incarnations: readonly KeyIncarnationSummary[] = keyIncarnationsWithElements(view, key),
): boolean {
  const { isExpired, expiredIncarnationIds } = keyTtlState(view, key, wallMs)
  const earliestExpiry = view.committed.subkeyCounts.of(key)?.earliestExpiry ?? 0
  if (isExpired || expiredIncarnationIds.size > 0 || wallMs >= earliestExpiry) return false
  return incarnations.every(({ deadline }) => deadline > wallMs)
}

function scanForVisibleElement(
  view: MapView,
  { key, tag, incarnations }: CollectionRef,
  wallMs: number,
): boolean {
  const { subkeyCounts } = view.committed
  const counts = subkeyCounts.of(key)
  const changed = view.changed(key, tag)
  const storedCount = counts?.[tag] ?? 0
  if (counts !== undefined && areAllElementsUnexpired(view, key, wallMs, incarnations)) {
    const changedCount = changed.reduce((sum, { size }) => sum + size, 0)
    if (storedCount > changedCount + (counts.doubtful?.size ?? 0)) return true
  }
  const isUnexpired = createUnexpiredFilter(view, key, wallMs)
  const isElementVisible = (name: string): boolean =>
    hasVisibleValue(view.condensedSiblings(name).filter(isUnexpired), wallMs)
  const cacheIfFound = (name: string | undefined): boolean => {
    if (name !== undefined) subkeyCounts.cacheVisibleElement(key, name)
    return name !== undefined
  }
  const nextAfter = (after?: string): string | undefined => {
    const next = visibleElements(view, key, tag, wallMs, after).next().value
    return next && encodeSubkey(key, tag, next.field)
  }
  // Any visible element will do, so try the most recently written one first. If a transaction has
  // deleted many elements and then added one, this avoids a scan over the deleted elements.
  const latest = view.logs(key, tag).at(-1)?.at(-1)
  if (latest !== undefined && isElementVisible(latest)) return true
  const prefix = subkeyPrefix(key, tag)
  if (counts?.shown?.startsWith(prefix) === true) {
    if (isElementVisible(counts.shown)) return true
    // Resume after the element that was last found visible, so that a bulk removal does not rescan
    // the removed elements each time.
    if (cacheIfFound(nextAfter(counts.shown.slice(prefix.length)))) return true
  }
  for (const names of changed)
    for (const name of names) if (isElementVisible(name)) return cacheIfFound(name)
  return storedCount > 0 && cacheIfFound(nextAfter())
}

/** Like `visibleElementsSorted`, but elements that are not yet committed come last, unsorted. */
export const visibleElements = createElementIterator(findSubkeys)

/**
 * Iterates a collection's visible elements, sorted bytewise by name. `after` is the name to resume
 * after.
 */
export const visibleElementsSorted = createElementIterator(findSubkeysSorted)

function createElementIterator(listSubkeys: typeof findSubkeys) {
  return function* (
    view: MapView,
    key: string,
    tag: PartTag,
    wallMs: number,
    after?: string,
  ): Generator<{ field: string; value: MergedValue }, undefined> {
    const last = after === undefined ? undefined : encodeSubkey(key, tag, after)
    const start = subkeyPrefix(key, tag).length
    const isUnexpired = createUnexpiredFilter(view, key, wallMs)
    const changed = view.changed(key, tag)
    /**
     * The item that `mayShow` has just accepted. If it has no siblings, as is usual, `itemsOf`
     * returns it and saves a lookup.
     */
    let found: Item | undefined
    const mayShow = (item: Item): boolean => {
      found = isVisible(item, wallMs) && isUnexpired(item) && !isTombstone(item) ? item : undefined
      return found !== undefined
    }
    const itemsOf = (name: string): readonly Item[] =>
      found?.key === name &&
      view.committed.isAlone(found) &&
      !changed.some((names) => names.has(name))
        ? [found]
        : view.condensedSiblings(name).filter(isUnexpired)
    for (const name of listSubkeys(
      view,
      { key, tag, after: last, skipsTombstones: true },
      mayShow,
    )) {
      const value = mergeSiblings(itemsOf(name), wallMs)
      if (value !== undefined) yield { field: name.slice(start), value }
    }
    return undefined
  }
}

/** The bytes of a string or a field: the value of its counter, or else of the winning register. */
export function mergedValueBytes({ number, register }: MergedValue): Uint8Array {
  if (number !== undefined) return encodeNumberAsText(number)
  return register?.value() ?? new Uint8Array(0)
}
