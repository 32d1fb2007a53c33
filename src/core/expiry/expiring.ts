/**
 * Decides which items have expired (E3 latest-deadline), in a view that may include uncommitted
 * writes.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { NEVER } from '../map/item.ts'
import type { Item } from '../map/item.ts'
import { isHiddenByKeyTtl, keyTtlOf, keyTtlState } from '../data-types/keys/ttl-subkey.ts'
import {
  SubkeyCounts,
  expiresWithGeneration,
  generationOf,
  latestDeadline,
  expiryRecordName,
} from './generation.ts'
import type { MapView } from '../data-types/keys/map-view.ts'

/**
 * When a key generation (one lifetime of a key) expires. If the index does not know the generation,
 * the result is `fallbackDeadline()`: the deadline that its values carry.
 */
function generationDeadline(view: MapView, key: string, id: string, written: () => number): number {
  const past = view.pastDeadlines?.(key)
  if (past !== undefined) return past.get(id) ?? written()
  if (
    view.changed(key, 'e').some((names) => names.size > 0 && names.has(expiryRecordName(key, id)))
  ) {
    const records = view.siblings(expiryRecordName(key, id))
    if (records.length > 0) return latestDeadline(records)
  }
  const known = view.committed.generations.get(key, id)
  return known === undefined || known.values + known.records === 0 ? written() : known.deadline
}

/** The wall-clock time at which `item` expires, given the TTL of its user key `key`. */
export function deadlineOfItem(view: MapView, key: string, item: Item): number {
  if (item.generation !== undefined) {
    return generationDeadline(view, key, generationOf(item), () => item.deadline())
  }
  const until = keyTtlOf(view, key)?.until
  if (item.expiry !== 0) return (until ?? item.expiry) || NEVER
  if (view.format === 1 || !view.hasKinds) return until || NEVER
  return Math.min(
    until || NEVER,
    generationDeadline(view, key, generationOf(item), () => NEVER),
  )
}

/**
 * Returns a predicate that is false for an item if its key's TTL has made it expire. The predicate
 * does not compare the item's own `expiry` field with the clock.
 */
export function createUnexpiredFilter(
  view: MapView,
  key: string,
  wallMs: number,
): (item: Item) => boolean {
  const old = keyTtlState(view, key, wallMs)
  const mayHaveRecords = view.format > 1 && view.hasKinds
  let lastId: string | undefined
  let lastIsLive = true
  return (item) => {
    if (item.generation === undefined) {
      if (isHiddenByKeyTtl(old, item)) return false
      if (!mayHaveRecords || !expiresWithGeneration(item)) return true
    }
    const id = generationOf(item)
    if (id !== lastId)
      lastIsLive = generationDeadline(view, key, id, () => item.deadline()) > wallMs
    lastId = id
    return lastIsLive
  }
}

/** The siblings of one string, hash field or set member, except those hidden by the key's TTL. */
export function unexpiredSiblings(
  view: MapView,
  key: string,
  name: string,
  wallMs: number,
): readonly Item[] {
  const items = view.siblings(name)
  // Fast path: most reads are on a map of plain strings.
  if (items.length === 0 || (!view.hasKinds && items.every(hasNoGeneration))) {
    return items
  }
  return items.filter(createUnexpiredFilter(view, key, wallMs))
}

function hasNoGeneration({ generation }: Item): boolean {
  return generation === undefined
}

export interface SubkeyGeneration {
  id: string
  deadline: number
  counts: SubkeyCounts
}

/**
 * Returns the key generations (lifetimes of a key) in which the key has collection elements, each
 * with its deadline and item counts. Includes the view's uncommitted changes.
 */
export function subkeyGenerations(view: MapView, key: string): SubkeyGeneration[] {
  const all = new Map<string, SubkeyGeneration>()
  const add = (id: string, counts: SubkeyCounts, deadline: number): void => {
    let one = all.get(id)
    if (one === undefined) all.set(id, (one = { id, deadline, counts: new SubkeyCounts() }))
    one.counts.add(counts)
    one.deadline = Math.max(one.deadline, deadline)
  }
  for (const { id, subkeys } of view.committed.generations.withSubkeys(key)) add(id, subkeys!, 0)
  for (const changes of view.countChanges(key)) {
    for (const [id, change] of changes ?? []) add(id, change, change.deadline)
  }
  const found = [...all.values()].filter(({ counts }) => !counts.isEmpty)
  for (const one of found)
    one.deadline = generationDeadline(view, key, one.id, () => one.deadline || NEVER)
  return found
}
