/**
 * Lists user keys and counts their elements. One key can have a million elements, each stored under
 * an internal key (a subkey).
 */
import type { Item } from '../../map/item.ts'
import type { MapView } from './map-view.ts'
import type { Replica } from '../../map/replica.ts'
import { subkeyPrefix, isSubkey, parseSubkey, sumByTag } from './subkeys.ts'
import { getRankIndex } from '../read/ordered.ts'
import { isOrderedPartTag } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import type { Subkey } from './subkeys.ts'
import { DATABASES } from './databases.ts'
import { subkeyGenerations } from '../../expiry/expiring.ts'
import {
  entriesInOrder,
  entriesOf,
  hasVisibleElements,
  hasValue,
  areAllSubkeysUnexpired,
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
 * Iterates the keys with stored items in byte order, starting at `from`. Keys of the Redis
 * databases 1 to 15 are skipped, unless `from` is in one of those databases.
 */
export function keysFrom(replica: Replica, from: string): Generator<string, undefined> {
  return mergeSortedNames(plainKeys(replica, from), keysWithSubkeys(replica, from))
}

/** The keys with `prefix` in the half-open range [`from`, `before`). */
export interface KeyInterval {
  prefix: string
  from: string
  before: string
}

/**
 * Iterates the keys with stored items in a key range. Keys of databases other than 0 are included
 * only if the prefix selects them.
 */
export function* keysIn(
  replica: Replica,
  interval: KeyInterval,
  isReverse: boolean,
): Generator<string, undefined> {
  const { prefix } = interval
  const hidden = otherDatabasesPrefix(prefix)
  // Each character of a key is one byte, so this sorts after every key with the prefix.
  const end = `${prefix}\u0100`
  const before = interval.before < end ? interval.before : end
  let from = interval.from > prefix ? interval.from : prefix
  if (hidden !== undefined && from.startsWith(hidden)) from = AFTER_DATABASES
  const keys = isReverse
    ? mergeSortedNames(
        plainKeysBefore(replica, before, hidden),
        keysWithSubkeysBefore(replica, before, hidden),
        true,
      )
    : keysFrom(replica, from)
  for (const key of keys) {
    if (key < from || key >= before) break
    yield key
  }
  return undefined
}

/** Merges two sorted sequences, without duplicates. */
export function* mergeSortedNames(
  some: Iterator<string, undefined>,
  others: Iterator<string, undefined>,
  isReverse = false,
): Generator<string, undefined> {
  let name = some.next().value
  let key = others.next().value
  while (name !== undefined || key !== undefined) {
    if (key === undefined || (name !== undefined && (isReverse ? name > key : name < key))) {
      yield name!
      name = some.next().value
    } else {
      yield key
      if (name === key) name = some.next().value
      key = others.next().value
    }
  }
  return undefined
}

/** Iterates the keys that have string or counter items, in byte order. It seeks past subkeys. */
function* plainKeys(replica: Replica, from: string): Generator<string, undefined> {
  const hidden = otherDatabasesPrefix(from)
  let last: string | undefined
  let start: string | undefined = from
  while (start !== undefined) {
    const items = replica.fromKey(start)
    start = undefined
    for (const { key } of items) {
      if (key === last) continue
      if (isSubkey(key)) {
        const subkey = parseSubkey(key)
        if (subkey !== undefined) start = boundAfterSubkeys(replica, subkey)
        else if (hidden !== undefined && key.startsWith(hidden)) start = AFTER_DATABASES
        if (start !== undefined) break
      }
      last = key
      yield key
    }
  }
  return undefined
}

/**
 * Where a scan continues after it has met a subkey. It skips all subkeys at once, unless user keys
 * with the reserved prefix lie between them. Then it skips only this key's subkeys of this type.
 */
function boundAfterSubkeys(replica: Replica, { key, tag }: Subkey): string {
  if (!replica.subkeyCounts.hasKeysWithSubkeyPrefix) return AFTER_SUBKEYS
  return subkeyPrefix(
    key,
    tag.slice(0, -1) + String.fromCharCode(tag.charCodeAt(tag.length - 1) + 1),
  )
}

/** Iterates the keys that have subkeys, reading one subkey per key. */
function* keysWithSubkeys(replica: Replica, from: string): Generator<string, undefined> {
  if (replica.subkeyCounts.keys === 0) return undefined
  const hidden = otherDatabasesPrefix(from)
  let start: string | undefined = boundBeforeSubkeys(from)
  while (start !== undefined) {
    const items = replica.fromKey(start)
    start = undefined
    for (const { key: name } of items) {
      if (!name.startsWith(SUBKEY_PREFIX)) return undefined
      const subkey = parseSubkey(name)
      if (subkey === undefined) {
        if (!name.startsWith(DATABASES)) continue
        start = AFTER_DATABASES
      } else if (hidden !== undefined && subkey.key.startsWith(hidden)) {
        start = boundBeforeSubkeys(AFTER_DATABASES)
      } else {
        yield subkey.key
        start = subkeyPrefix(subkey.key, 'u')
      }
      break
    }
  }
  return undefined
}

function nameBefore(replica: Replica, name: string): string | undefined {
  return replica.nameAtRank(replica.rankOfName(name) - 1)
}

/** Iterates the keys below `before` that have string or counter items, in descending order. */
function* plainKeysBefore(
  replica: Replica,
  before: string,
  hidden: string | undefined,
): Generator<string, undefined> {
  let end = before
  for (let name; (name = nameBefore(replica, end)) !== undefined;) {
    const subkey = parseSubkey(name)
    if (subkey !== undefined) {
      end = replica.subkeyCounts.hasKeysWithSubkeyPrefix
        ? subkeyPrefix(subkey.key, subkey.tag)
        : AFTER_DATABASES
    } else if (hidden !== undefined && name.startsWith(hidden)) end = hidden
    else yield (end = name)
  }
  return undefined
}

/** Iterates the keys below `before` that have subkeys, in descending order. */
function* keysWithSubkeysBefore(
  replica: Replica,
  before: string,
  hidden: string | undefined,
): Generator<string, undefined> {
  if (replica.subkeyCounts.keys === 0) return undefined
  let end = boundBeforeSubkeys(before)
  for (let name; (name = nameBefore(replica, end)) !== undefined && name >= AFTER_DATABASES;) {
    const key = parseSubkey(name)?.key
    if (key === undefined) end = name
    else if (hidden !== undefined && key.startsWith(hidden)) end = boundBeforeSubkeys(hidden)
    else {
      yield key
      end = boundBeforeSubkeys(key)
    }
  }
  return undefined
}

/** The prefix of Redis databases 1 to 15, which a scan skips unless `from` is in one of them. */
function otherDatabasesPrefix(from: string): string | undefined {
  return from.startsWith(DATABASES) ? undefined : DATABASES
}

/** A bound that sorts before this key's subkeys, and after the subkeys of all smaller keys. */
function boundBeforeSubkeys(key: string): string {
  return subkeyPrefix(key).slice(0, -1)
}

/**
 * Counts the visible elements of a collection. It scans them only if some may be hidden, because
 * watchers, for example, read the size of a large key after each change.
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
  if (wallMs >= counts.endsFrom)
    replica.subkeyCounts.setEarliestExpiry(key, findEarliestExpiry(replica, key))
  const view = createCommittedView(replica)
  if (!hasVisibleElements(view, { key, tag, generations: subkeyGenerations(view, key) }, wallMs))
    return 0
  if (areAllSubkeysUnexpired(view, key, wallMs)) {
    return (
      counts[tag] -
      countElementsHiddenByReset(replica, counts.doubtful, subkeyPrefix(key, tag), wallMs)
    )
  }
  let size = 0
  for (const _ of entriesOf(view, key, tag, wallMs)) size++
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
  for (const { deadline, counts } of subkeyGenerations(view, key)) {
    if (deadline > wallMs) items += counts.parts + counts.old
  }
  // Take the lower of two overestimates. The item count includes every sibling of an element, and
  // the subkey count includes expired elements.
  return Math.min(items, sumByTag(subkeys))
}

/** A snapshot of a set's visible members, in byte order. Later writes do not affect it. */
export function snapshotOfSet(view: MapView, key: string, wallMs: number): Iterable<string> {
  const isChanged = (['m', 'e', 't'] as const).some((tag) => view.logs(key, tag).length > 0)
  if (isChanged || !areAllSubkeysUnexpired(view, key, wallMs)) {
    return Array.from(entriesInOrder(view, key, 'm', wallMs), ({ field }) => field)
  }
  // Items are immutable, so collect references now, which is cheap, and decode them lazily.
  const { committed } = view
  const prefix = subkeyPrefix(key, 'm')
  let left = committed.ranksWith(prefix).count
  const items: Item[] = []
  for (const item of committed.fromKey(prefix)) {
    if (left-- === 0) break
    items.push(item)
  }
  return decodeVisibleMembers(items, prefix.length, wallMs)
}

function* decodeVisibleMembers(
  items: readonly Item[],
  start: number,
  wallMs: number,
): Generator<string> {
  for (let at = 0; at < items.length;) {
    const first = at
    const { key: name } = items[at]!
    while (items[at]?.key === name) at++
    if (hasValue(items.slice(first, at), wallMs)) yield name.slice(start)
  }
}

/**
 * Counts the stored elements with this subkey prefix that are invisible because a counter reset
 * cancelled all their increments. `candidates`: the subkeys with a tombstone beside other items.
 */
function countElementsHiddenByReset(
  replica: Replica,
  doubtful: Set<string> | undefined,
  prefix: string,
  wallMs: number,
): number {
  let count = 0
  for (const name of doubtful ?? []) {
    const items = replica.findSiblings(name)
    // Reading at time 0 applies all tombstones, expired or not. If the element is visible even
    // then, its tombstones can never hide it, so stop tracking it.
    if (mergeSiblings(items, 0) !== undefined) doubtful!.delete(name)
    else if (name.startsWith(prefix) && mergeSiblings(items, wallMs) === undefined) count++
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
