/**
 * Random keys, fields and members, without reading all of them. An item is drawn by its rank, and drawn again if it is not
 * visible. If that keeps failing, few are visible, and the caller reads those.
 */
import type { PartTag } from '../../api/data-types.ts'
import { subkeyPrefix, userKeyOf, readMergedValue } from '../../core/data-types/index.ts'
import type { MergedValue } from '../../core/data-types/index.ts'
import { belongsToDatabase, databasePrefix } from './databases.ts'
import type { ReadView } from './read-view.ts'
import { keyExists } from './values.ts'

/** Draws that may fail, and further ones for each entry that is wanted. */
const MISSES_MAX = 64
const MISSES_EACH = 4
const SUBKEY_PREFIX = subkeyPrefix('').slice(0, 2)

export interface Entry {
  field: string
  value: MergedValue
}

/** The stored items whose names share a prefix, by their ranks. */
interface RankRange {
  first: number
  count: number
}

const randomIndex = (count: number): number => Math.floor(Math.random() * count)

/** Whether to draw `count` entries of a collection is quicker than to read all. */
export function isSamplingFasterThanFullScan(
  view: ReadView,
  key: string,
  tag: PartTag,
  count: number,
): boolean {
  const committed = view.committed.ranksWith(subkeyPrefix(key, tag)).count
  const names = view.changed(key, tag).reduce((sum, { size }) => sum + size, committed)
  return names >= MISSES_MAX + MISSES_EACH * count
}

/** `count` visible entries of a collection, each as likely as any other. Undefined if too many draws have failed. */
export function sampleEntries(
  view: ReadView,
  key: string,
  tag: PartTag,
  { count, mayRepeat }: { count: number; mayRepeat: boolean },
): Entry[] | undefined {
  const prefix = subkeyPrefix(key, tag)
  const ranks = view.committed.ranksWith(prefix)
  const entries: Entry[] = []
  const drawn = new Set<string>()
  for (let misses = 0; entries.length < count;) {
    const name = sampleElementSubkey(view, ranks, view.changed(key, tag))
    const value =
      name === undefined || drawn.has(name)
        ? undefined
        : readMergedValue(view, key, name, view.wall)
    if (name === undefined || value === undefined) {
      if (++misses > MISSES_MAX + MISSES_EACH * count) return undefined
      continue
    }
    if (!mayRepeat) drawn.add(name)
    entries.push({ field: name.slice(prefix.length), value })
  }
  return entries
}

/** Draws a committed or an uncommitted subkey. Undefined for a repeated occurrence of a subkey, so that each has the same chance. */
function sampleElementSubkey(
  { committed }: ReadView,
  { first, count }: RankRange,
  uncommittedSubkeys: readonly ReadonlySet<string>[],
): string | undefined {
  let at = randomIndex(uncommittedSubkeys.reduce((sum, { size }) => sum + size, count))
  if (at < count) {
    const name = committed.nameAtRank(first + at)
    return at > 0 && name === committed.nameAtRank(first + at - 1) ? undefined : name
  }
  at -= count
  for (const [index, names] of uncommittedSubkeys.entries()) {
    if (at < names.size) {
      const name = nameAt(names, at)
      const isRepeat =
        committed.countItems(name) > 0 ||
        uncommittedSubkeys.slice(0, index).some((earlier) => earlier.has(name))
      return isRepeat ? undefined : name
    }
    at -= names.size
  }
  return undefined
}

/** A set of changed subkeys only grows, and its iterator sees what is added. So each is listed once, however often it is drawn from. */
const LISTED = new WeakMap<ReadonlySet<string>, { names: string[]; rest: Iterator<string> }>()

function nameAt(set: ReadonlySet<string>, at: number): string {
  const listed = LISTED.get(set) ?? { names: [], rest: set.values() }
  LISTED.set(set, listed)
  while (listed.names.length <= at) listed.names.push(listed.rest.next().value as string)
  return listed.names[at]!
}

/** A visible, committed key of a database. Among collections, a larger one is more likely. Undefined if none was drawn. */
export function sampleKey(view: ReadView, database: number): string | undefined {
  const { committed } = view
  const prefix = databasePrefix(database)
  const subkeys = committed.ranksWith(subkeyPrefix(prefix).slice(0, -1))
  const all = committed.ranksWith(prefix)
  // In database 0, the subkeys and the other databases stand in the middle of the strings.
  const between =
    database === 0 ? committed.ranksWith(SUBKEY_PREFIX) : { first: Infinity, count: 0 }
  const strings = all.count - between.count
  const keys = strings + Math.min(subkeys.count, committed.subkeyCounts.keys)
  if (keys === 0) return undefined
  for (let misses = 0; misses < MISSES_MAX; misses++) {
    const at = randomIndex(keys)
    const string = all.first + at
    const rank =
      at >= strings
        ? subkeys.first + randomIndex(subkeys.count)
        : string < between.first
          ? string
          : string + between.count
    const key = userKeyOf(committed.nameAtRank(rank)!)
    if (belongsToDatabase(database, key) && keyExists(view, key)) return key
  }
  // Nearly all have expired, as in a cache at rest.
  const { keyCounts } = committed
  const rank = randomIndex(keyCounts.expiring(database, view.wall))
  const key = keyCounts.expiringAt(database, view.wall, rank)?.key
  return key !== undefined && keyExists(view, key) ? key : undefined
}

/** The first `count` elements of a Fisher-Yates shuffle. Changes the array. */
export function partialShuffle<T>(all: T[], count: number): T[] {
  const wanted = Math.min(count, all.length)
  for (let at = 0; at < wanted; at++) {
    const other = at + randomIndex(all.length - at)
    const one = all[at]!
    all[at] = all[other]!
    all[other] = one
  }
  return all.slice(0, wanted)
}

export function sampleWithRepeats<T>(all: readonly T[], count: number): T[] {
  return Array.from({ length: count }, () => all[randomIndex(all.length)]!)
}

/** Different ranks below `size`; with a negative count, ones that may repeat. */
export function sampleRanks(size: number, count: number): number[] {
  if (count < 0) return Array.from({ length: -count }, () => randomIndex(size))
  // A Fisher-Yates shuffle that stores only the ranks that it has moved.
  const moved = new Map<number, number>()
  return Array.from({ length: Math.min(count, size) }, (_, at) => {
    const other = at + randomIndex(size - at)
    const chosen = moved.get(other) ?? other
    moved.set(other, moved.get(at) ?? at)
    return chosen
  })
}
