/**
 * Lists user keys and counts their elements. One key can have a million elements, each stored under
 * an internal key (a subkey).
 */
import type { MapView } from './map-view.ts'
import type { Replica } from '../../map/replica.ts'
import { subkeyPrefix, isSubkey, parseSubkey, sumOverTypes } from './subkeys.ts'
import { getRankIndex } from '../read/rank-access.ts'
import { isOrderedPartTag } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import type { ParsedSubkey } from './subkeys.ts'
import { DATABASES_PREFIX } from './databases.ts'
import { keyIncarnationsWithElements } from '../incarnations/item-expiry.ts'
import {
  visibleElementsSorted,
  visibleElements,
  elementsWithCancelledItems,
  hasVisibleElements,
  areAllElementsUnexpired,
  isTombstone,
  mergeSiblings,
  createCommittedView,
} from '../read/reading.ts'

export const SUBKEY_PREFIX = subkeyPrefix('').slice(0, 2)
/** Sorts after every subkey (the internal key of a collection element or a TTL). */
export const AFTER_SUBKEYS = '\x01'
/** Sorts after every key of the Redis databases 1 to 15. */
const AFTER_DATABASES = `${SUBKEY_PREFIX}\0e`

/**
 * Iterates the keys with stored values in byte order, starting at `from`, and some with only tombstones. Keys of the Redis
 * databases 1 to 15 are skipped, unless `from` is in one of those databases.
 */
export function storedKeysFrom(replica: Replica, from: string): Generator<string, undefined> {
  return mergeSortedKeys(stringKeysFrom(replica, from), collectionKeysFrom(replica, from))
}

/** The keys with `prefix` in the half-open range [`from`, `before`). */
export interface UserKeyRange {
  prefix: string
  from: string
  before: string
}

/**
 * Iterates the keys with stored items in a key range. Keys of databases other than 0 are included
 * only if the prefix selects them.
 */
export function* storedKeysIn(
  replica: Replica,
  range: UserKeyRange,
  isReverse: boolean,
): Generator<string, undefined> {
  const { prefix } = range
  const skippedPrefix = databasesPrefixToSkip(prefix)
  // Each character of a key is one byte, so this sorts after every key with the prefix.
  const end = `${prefix}\u0100`
  const before = range.before < end ? range.before : end
  let from = range.from > prefix ? range.from : prefix
  if (skippedPrefix !== undefined && from.startsWith(skippedPrefix)) from = AFTER_DATABASES
  const keys = isReverse
    ? mergeSortedKeys(
        stringKeysDescending(replica, before, skippedPrefix),
        collectionKeysDescending(replica, before, skippedPrefix),
        true,
      )
    : storedKeysFrom(replica, from)
  for (const key of keys) {
    if (key < from || key >= before) break
    yield key
  }
  return undefined
}

/** Merges two sorted sequences, without duplicates. */
export function* mergeSortedKeys(
  left: Iterator<string, undefined>,
  right: Iterator<string, undefined>,
  isReverse = false,
): Generator<string, undefined> {
  let leftKey = left.next().value
  let rightKey = right.next().value
  while (leftKey !== undefined || rightKey !== undefined) {
    if (
      rightKey === undefined ||
      (leftKey !== undefined && (isReverse ? leftKey > rightKey : leftKey < rightKey))
    ) {
      yield leftKey!
      leftKey = left.next().value
    } else {
      yield rightKey
      if (leftKey === rightKey) leftKey = left.next().value
      rightKey = right.next().value
    }
  }
  return undefined
}

/** Iterates the keys that have string or counter items, in byte order. It seeks past subkeys. */
function* stringKeysFrom(replica: Replica, from: string): Generator<string, undefined> {
  const skippedPrefix = databasesPrefixToSkip(from)
  let last: string | undefined
  let start: string | undefined = from
  while (start !== undefined) {
    const items = replica.tombstoneRuns.fromKey(start)
    start = undefined
    for (const { key } of items) {
      if (key === last) {
        // A key may have thousands of siblings, so the scan seeks past them.
        start = `${key}\0`
        break
      }
      if (isSubkey(key)) {
        const subkey = parseSubkey(key)
        if (subkey !== undefined) start = findResumeKeyAfterSubkeys(replica, subkey)
        else if (skippedPrefix !== undefined && key.startsWith(skippedPrefix))
          start = AFTER_DATABASES
        if (start !== undefined) break
      }
      last = key
      yield key
    }
  }
  return undefined
}

/**
 * Where a scan of user keys continues after meeting a subkey: normally after all subkeys. If the
 * map has user keys that sort between subkeys, as old releases allowed, the scan skips only the
 * subkeys with this `key` and `tag`.
 */
function findResumeKeyAfterSubkeys(replica: Replica, { key, tag }: ParsedSubkey): string {
  if (!replica.subkeyCounts.hasReservedPrefixKeys) return AFTER_SUBKEYS
  return subkeyPrefix(
    key,
    tag.slice(0, -1) + String.fromCharCode(tag.charCodeAt(tag.length - 1) + 1),
  )
}

/** Iterates the keys that have subkeys, reading one subkey per key. */
function* collectionKeysFrom(replica: Replica, from: string): Generator<string, undefined> {
  if (replica.subkeyCounts.keys === 0) return undefined
  const skippedPrefix = databasesPrefixToSkip(from)
  let start: string | undefined = subkeysLowerBound(from)
  while (start !== undefined) {
    const items = replica.tombstoneRuns.fromKey(start)
    start = undefined
    for (const { key: name } of items) {
      if (!name.startsWith(SUBKEY_PREFIX)) return undefined
      const subkey = parseSubkey(name)
      if (subkey === undefined) {
        if (!name.startsWith(DATABASES_PREFIX)) continue
        start = AFTER_DATABASES
      } else if (skippedPrefix !== undefined && subkey.key.startsWith(skippedPrefix)) {
        start = subkeysLowerBound(AFTER_DATABASES)
      } else {
        yield subkey.key
        start = subkeyPrefix(subkey.key, 'u')
      }
      break
    }
  }
  return undefined
}

/** Iterates the keys below `before` that have string or counter items, in descending order. */
function* stringKeysDescending(
  replica: Replica,
  before: string,
  skippedPrefix: string | undefined,
): Generator<string, undefined> {
  let end = before
  for (let name; (name = replica.tombstoneRuns.keyBefore(end)) !== undefined;) {
    const subkey = parseSubkey(name)
    if (subkey !== undefined) {
      end = replica.subkeyCounts.hasReservedPrefixKeys
        ? subkeyPrefix(subkey.key, subkey.tag)
        : AFTER_DATABASES
    } else if (skippedPrefix !== undefined && name.startsWith(skippedPrefix)) end = skippedPrefix
    else yield (end = name)
  }
  return undefined
}

/** Iterates the keys below `before` that have subkeys, in descending order. */
function* collectionKeysDescending(
  replica: Replica,
  before: string,
  skippedPrefix: string | undefined,
): Generator<string, undefined> {
  if (replica.subkeyCounts.keys === 0) return undefined
  let end = subkeysLowerBound(before)
  for (
    let name;
    (name = replica.tombstoneRuns.keyBefore(end)) !== undefined && name >= AFTER_DATABASES;
  ) {
    const key = parseSubkey(name)?.key
    if (key === undefined) end = name
    else if (skippedPrefix !== undefined && key.startsWith(skippedPrefix))
      end = subkeysLowerBound(skippedPrefix)
    else {
      yield key
      end = subkeysLowerBound(key)
    }
  }
  return undefined
}

/** The prefix of Redis databases 1 to 15, which a scan skips unless `from` is in one of them. */
function databasesPrefixToSkip(from: string): string | undefined {
  return from.startsWith(DATABASES_PREFIX) ? undefined : DATABASES_PREFIX
}

/** A bound that sorts before this key's subkeys, and after the subkeys of all smaller keys. */
function subkeysLowerBound(key: string): string {
  return subkeyPrefix(key).slice(0, -1)
}

/**
 * Counts the visible elements of a collection. Watchers read the size after each change, so a scan
 * would be too slow. This function therefore uses stored counts, unless some elements may have
 * expired.
 */
export function countVisibleElements(
  replica: Replica,
  key: string,
  tag: PartTag,
  wallMs: number,
): number {
  const counts = replica.subkeyCounts.of(key)
  if (counts === undefined || counts[tag] === 0) return 0
  if (isOrderedPartTag(tag))
    return getRankIndex(createCommittedView(replica), key, tag, wallMs).size
  if (wallMs >= counts.earliestExpiry)
    replica.subkeyCounts.setEarliestExpiry(key, findEarliestExpiry(replica, key))
  const view = createCommittedView(replica)
  if (
    !hasVisibleElements(
      view,
      { key, tag, incarnations: keyIncarnationsWithElements(view, key) },
      wallMs,
    )
  )
    return 0
  if (areAllElementsUnexpired(view, key, wallMs)) {
    return counts[tag] - countElementsHiddenByReset(replica, key, tag, wallMs)
  }
  let size = 0
  for (const _ of visibleElements(view, key, tag, wallMs)) size++
  return size
}

/**
 * Estimates the number of stored elements of a key without scanning them. With `wallMs`, only
 * unexpired elements count.
 */
export function estimateElementCount(view: MapView, key: string, wallMs = -Infinity): number {
  const subkeys = view.committed.subkeyCounts.of(key)
  if (subkeys === undefined) return 0
  let items = 0
  for (const { deadline, counts } of keyIncarnationsWithElements(view, key)) {
    if (deadline > wallMs) items += counts.format2Count + counts.format1Count
  }
  // Take the lower of two overestimates. The item count includes every sibling of an element, and
  // the subkey count includes expired elements.
  return Math.min(items, sumOverTypes(subkeys))
}

/** A snapshot of a set's visible members, in byte order. Later writes do not affect it. */
export function snapshotSetMembers(view: MapView, key: string, wallMs: number): Iterable<string> {
  const { committed } = view
  const areAllVisible =
    (['m', 'e', 't'] as const).every((tag) => view.logs(key, tag).length === 0) &&
    areAllElementsUnexpired(view, key, wallMs) &&
    countElementsHiddenByReset(committed, key, 'm', wallMs) === 0
  if (!areAllVisible)
    return Array.from(visibleElementsSorted(view, key, 'm', wallMs), ({ field }) => field)
  // This runs in one step, so it reads only names: to unpack each item would stall the daemon.
  const prefix = subkeyPrefix(key, 'm')
  const { first, count } = committed.ranksWith(prefix)
  const names = Array.from({ length: count }, (_, at) => committed.nameAtRank(first + at)!)
  const withoutSiblings = names.values().filter((name, at) => name !== names[at - 1])
  return withoutSiblings.map((name) => name.slice(prefix.length))
}

/**
 * Counts the elements that are stored but invisible, because a counter reset has cancelled all
 * their increments.
 */
function countElementsHiddenByReset(
  replica: Replica,
  key: string,
  tag: PartTag,
  wallMs: number,
): number {
  const prefix = subkeyPrefix(key, tag)
  let count = 0
  for (const name of elementsWithCancelledItems(replica, key)) {
    if (
      name.startsWith(prefix) &&
      mergeSiblings(replica.findCondensedSiblings(name), wallMs) === undefined
    )
      count++
  }
  return count
}

/** The earliest expiry of a field or member; Infinity if there is none. */
function findEarliestExpiry(replica: Replica, key: string): number {
  let end = Infinity
  const [prefix, last] = [subkeyPrefix(key), subkeyPrefix(key, 't')]
  for (const item of replica.fromKey(prefix)) {
    if (!item.key.startsWith(prefix) || item.key === last) break
    if (item.expiry !== 0 && !isTombstone(item)) end = Math.min(end, item.expiry)
  }
  return end
}
