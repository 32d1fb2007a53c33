/**
 * Decides which items have expired (E3 latest-deadline), in a view that may include uncommitted
 * writes.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { NEVER } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { isHiddenByKeyTtl, keyTtlOf, keyTtlState } from '../old-ttl/reading.ts'
import {
  ElementItemCounts,
  expiresWithKeyIncarnation,
  keyIncarnationIdOf,
  latestDeadline,
  expiryRecordSubkey,
} from './key-incarnation.ts'
import type { ElementCountChange } from './key-incarnation.ts'
import type { MapView } from '../keys/map-view.ts'

/**
 * When a key incarnation (one lifetime of a key) expires. If the replica's `KeyIncarnationIndex`
 * lacks it, the result is `fallbackDeadline()`: the deadline that its values carry.
 */
function keyIncarnationDeadline(
  view: MapView,
  key: string,
  id: string,
  fallbackDeadline: () => number,
): number {
  const snapshotDeadlines = view.pastDeadlines?.(key)
  if (snapshotDeadlines !== undefined) return snapshotDeadlines.get(id) ?? fallbackDeadline()
  if (
    view.changed(key, 'e').some((names) => names.size > 0 && names.has(expiryRecordSubkey(key, id)))
  ) {
    const records = view.siblings(expiryRecordSubkey(key, id))
    if (records.length > 0) return latestDeadline(records)
  }
  const { incarnations } = view.committed
  const indexed = incarnations.get(key, id)
  if (indexed !== undefined && indexed.valueCount + indexed.records > 0) return indexed.deadline
  const deadline = fallbackDeadline()
  // An uncommitted value can carry a deadline that the stored one overrides.
  return deadline !== NEVER && incarnations.hasLoneItem(key, id) ? NEVER : deadline
}

/** The wall-clock time at which `item` expires, given the TTL of its user key `key`. */
export function deadlineOfItem(view: MapView, key: string, item: Item): number {
  if (item.incarnation !== undefined) {
    return keyIncarnationDeadline(view, key, keyIncarnationIdOf(item), () => item.deadline())
  }
  const until = keyTtlOf(view, key)?.until
  if (item.expiry !== 0) return (until ?? item.expiry) || NEVER
  if (!view.hasKinds) return until || NEVER
  return Math.min(
    until || NEVER,
    keyIncarnationDeadline(view, key, keyIncarnationIdOf(item), () => NEVER),
  )
}

/**
 * Returns a predicate that is false for items that have expired under the TTL of `key`. The
 * predicate ignores `Item.expiry`, the time at which an individual item expires.
 */
export function createUnexpiredFilter(
  view: MapView,
  key: string,
  wallMs: number,
): (item: Item) => boolean {
  const format1Ttl = keyTtlState(view, key, wallMs)
  const mayHaveRecords = view.hasKinds
  let lastId: string | undefined
  let lastIsLive = true
  const hidesElements = view.hidesElementsOf?.(key) === true
  return (item) => {
    if (hidesElements && item.key !== key) return false
    if (item.incarnation === undefined) {
      if (isHiddenByKeyTtl(format1Ttl, item)) return false
      if (!mayHaveRecords || !expiresWithKeyIncarnation(item)) return true
    }
    const id = keyIncarnationIdOf(item)
    if (id !== lastId)
      lastIsLive = keyIncarnationDeadline(view, key, id, () => item.deadline()) > wallMs
    lastId = id
    return lastIsLive
  }
}

/**
 * The condensed siblings of one string, hash field or set member, except those hidden by the key's
 * TTL. A write that removes some of them gives its own `items`.
 */
export function unexpiredSiblings(
  view: MapView,
  key: string,
  internalKey: string,
  wallMs: number,
  items = view.condensedSiblings(internalKey),
): readonly Item[] {
  // Fast path: most reads are on a map of plain strings.
  if (items.length === 0 || (!view.hasKinds && items.every(hasNoKeyIncarnation))) {
    return items
  }
  return items.filter(createUnexpiredFilter(view, key, wallMs))
}

function hasNoKeyIncarnation({ incarnation }: Item): boolean {
  return incarnation === undefined
}

export interface KeyIncarnationSummary {
  id: string
  deadline: number
  /** These may be the counts of the index itself, which the next commit changes. */
  counts: Readonly<ElementItemCounts>
}

/**
 * Returns the key incarnations (lifetimes of a key) in which the key has collection elements, each
 * with its deadline and item counts. Includes the view's uncommitted changes.
 */
export function keyIncarnationsWithElements(view: MapView, key: string): KeyIncarnationSummary[] {
  let found = view.committed.incarnations
    .listWithElements(key)
    .map(({ id, subkeys }): KeyIncarnationSummary => ({ id, deadline: 0, counts: subkeys! }))
  for (const changes of view.countChanges(key))
    if (changes !== undefined && changes.size > 0) found = withCountChanges(found, changes)
  found = found.filter(({ counts }) => !counts.isEmpty)
  if (view.hidesElementsOf?.(key) === true) return found.map((one) => ({ ...one, deadline: 0 }))
  for (const one of found)
    one.deadline = keyIncarnationDeadline(view, key, one.id, () => one.deadline || NEVER)
  return found
}

function withCountChanges(
  summaries: readonly KeyIncarnationSummary[],
  changes: ReadonlyMap<string, ElementCountChange>,
): KeyIncarnationSummary[] {
  const byId = new Map<string, KeyIncarnationSummary>()
  for (const one of summaries) byId.set(one.id, one)
  for (const [id, change] of changes) {
    const before = byId.get(id)
    const counts = new ElementItemCounts()
    if (before !== undefined) counts.add(before.counts)
    counts.add(change)
    byId.set(id, { id, deadline: Math.max(before?.deadline ?? 0, change.deadline), counts })
  }
  return [...byId.values()]
}
