/** What stored items can show at any time, whichever of them have expired. The indexes of filters rely on this being a superset. */
import type { Item } from '../../items/item.ts'
import type { Replica } from '../../map/replica.ts'
import { isTombstone } from '../counter/item-state.ts'
import { keyIncarnationIdOf } from '../incarnations/key-incarnation.ts'
import { parseSubkey, subkeyPrefix, subkeysWithPrefix } from '../keys/subkeys.ts'
import { visibleValuesOfSiblings } from './visible-values.ts'
import type { VisibleValue } from './visible-values.ts'

/** The items of a counter are merged once for each subset of their lifetimes. */
const LIFETIMES_MAX = 4
/** In a larger hash, the fields with several items are not looked for. */
const HASH_ITEMS_MAX = 256

/**
 * Lists of siblings of a string, a counter or a field, such that each read gives a part of one. Undefined if there are too many. Only
 * a counter has several lists, because its sum depends on which items have expired.
 */
export function possibleValues(replica: Replica, name: string): VisibleValue[][] | undefined {
  const items = replica.findCondensedSiblings(name)
  if (!items.some(({ hasCounts }) => hasCounts)) return [visibleValuesOfSiblings(items, 0)]
  const ofItems = items.map(lifetimeOf)
  const lifetimes = [...new Set(ofItems)]
  if (lifetimes.length > LIFETIMES_MAX) return undefined
  return Array.from({ length: 2 ** lifetimes.length - 1 }, (_, subset) => {
    const isLive = (at: number): boolean =>
      (((subset + 1) >> lifetimes.indexOf(ofItems[at]!)) & 1) > 0
    return visibleValuesOfSiblings(
      items.filter((_item, at) => isLive(at)),
      0,
    )
  })
}

/** Items with the same result are hidden together (`createUnexpiredFilter`, `isVisible`). */
function lifetimeOf(item: Item): string {
  const isFormat1 = item.incarnation === undefined
  return `${keyIncarnationIdOf(item)} ${item.expiry} ${isFormat1} ${isTombstone(item)}`
}

/** False if neither a key nor a field of it can show siblings. The items of one counter are none. */
export function mayHaveSiblings(replica: Replica, key: string): boolean {
  const mayHave = (name: string): boolean =>
    !replica.isAlone({ key: name }) &&
    (possibleValues(replica, name)?.some(({ length }) => length > 1) ?? true)
  if (replica.keyCounts.mixedTypeKeys.has(key) || mayHave(key)) return true
  const fields = replica.subkeyCounts.of(key)?.f ?? 0
  if (fields === 0) return false
  const prefix = subkeyPrefix(key, 'f')
  const { count } = replica.ranksWith(prefix)
  if (count === fields) return false
  return count > HASH_ITEMS_MAX || [...subkeysWithPrefix(replica, prefix)].some(mayHave)
}

/** Each key for which `mayHaveSiblings` can be true, at least once. */
export function keysWithConcurrentItems(replica: Replica): string[] {
  const keys = [...replica.keyCounts.mixedTypeKeys]
  for (const name of replica.namesWithSiblings()) {
    const { key = name, tag = 'f' } = parseSubkey(name) ?? {}
    if (tag === 'f') keys.push(key)
  }
  return keys
}
