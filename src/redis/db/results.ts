/**
 * The reads whose result can be as large as the map: keys, and the elements of collections.
 *
 * Each charges the budget of its view before it collects, and so throws if request memory has no room. Commands that read through
 * these functions need not know of memory.
 */
import { visibleElementsSorted, snapshotSetMembers } from '../../core/data-types/index.ts'
import type { RankedElement, ReadonlyRankIndex } from '../../core/data-types/index.ts'
import { BY_TAG } from '../../api/data-types.ts'
import type { PartTag } from '../../api/data-types.ts'
import { Failure } from '../resp/reply.ts'
import { databasePrefix, withoutDatabasePrefix } from './databases.ts'
import { countElements } from './read-view.ts'
import type { IndexedView, ReadView } from './read-view.ts'
import {
  isSamplingFasterThanFullScan,
  sampleEntries,
  sampleRanks,
  sampleWithRepeats,
  partialShuffle,
} from './sampling.ts'
import type { Entry } from './sampling.ts'
import { existsOrThrowIfWrongType, keyExists } from './values.ts'

/** The heap of one element of a result. A key shares its bytes with the map, and a pair is an element with its value or score. */
const KEY_BYTES = 48
const NAME_BYTES = 64
const PAIR_BYTES = 250
const ENTRY_BYTES = 250

/** How many keys `matchingKeys` reads before other clients get their turn. */
const STEP_KEYS = 1000
/** The most elements that a random choice with repeats may have. The client chooses the count, and a large one costs it nothing. */
const REPEATS_MAX = 1_000_000

export const COUNT_OUT_OF_RANGE = 'ERR value is out of range'

const replyBytesPerEntry = (tag: PartTag): number =>
  BY_TAG[tag].value === undefined ? NAME_BYTES : PAIR_BYTES

/** One page of a scan. `last` is the name at which it has stopped; undefined at the end. */
export interface Page<T> {
  found: T[]
  last: string | undefined
}

/** KEYS: the visible keys that begin with `start` and match. Each step searches again, because writes may have moved everything. */
export function* matchingKeys(
  view: IndexedView,
  database: number,
  start: string,
  matches: (name: string) => boolean,
): Generator<void, string[]> {
  const isWanted = (name: string, key: string): boolean => matches(name) && keyExists(view, key)
  const all: string[] = []
  for (let after: string | undefined; ; yield) {
    const { found, last } = pageOfKeys(view, database, { start, after, count: STEP_KEYS }, isWanted)
    for (const name of found) all.push(name)
    if (last === undefined) return all
    after = last
  }
}

/** SCAN: the wanted ones among the next `count` keys that begin with `start`. `isWanted` gets the client's and the core's name. */
export function pageOfKeys(
  view: IndexedView,
  database: number,
  { start, after, count }: { start: string; after: string | undefined; count: number },
  isWanted: (name: string, key: string) => boolean,
): Page<string> {
  const prefix = databasePrefix(database) + start
  const next = after === undefined ? prefix : `${after}\0`
  const found: string[] = []
  let seen = 0
  for (const key of view.keysFrom(database, next > prefix ? next : prefix)) {
    if (!key.startsWith(prefix)) break
    const name = withoutDatabasePrefix(database, key)
    if (isWanted(name, key)) {
      view.budget.reserve(KEY_BYTES)
      found.push(name)
    }
    if (++seen >= count) return { found, last: key }
  }
  return { found, last: undefined }
}

/** HSCAN, SSCAN and ZSCAN: the matching ones among the next `count` elements. */
export function pageOfEntries(
  view: ReadView,
  key: string,
  tag: PartTag,
  { after, count }: { after: string | undefined; count: number },
  matches: (name: string) => boolean,
): Page<Entry> {
  const found: Entry[] = []
  let seen = 0
  for (const entry of visibleElementsSorted(view, key, tag, view.wall, after)) {
    if (matches(entry.field)) {
      view.budget.reserve(replyBytesPerEntry(tag))
      found.push(entry)
    }
    if (++seen >= count) return { found, last: entry.field }
  }
  return { found, last: undefined }
}

/** The elements of a collection in the order of their names. Throws WRONGTYPE for a key of another type. */
export function readCollectionEntries(
  view: ReadView,
  key: string,
  typeTag: PartTag,
): Generator<Entry> {
  return readEntriesReservingMemory(view, key, typeTag, replyBytesPerEntry(typeTag))
}

/** The names of the elements of a collection, in their order. Throws WRONGTYPE for a key of another type. */
export function readElementNames(view: ReadView, key: string, tag: PartTag): string[] {
  return Array.from(readEntriesReservingMemory(view, key, tag, NAME_BYTES), ({ field }) => field)
}

function* readEntriesReservingMemory(
  view: ReadView,
  key: string,
  typeTag: PartTag,
  bytesPerEntry: number,
): Generator<Entry> {
  if (!existsOrThrowIfWrongType(view, key, BY_TAG[typeTag].kind)) return
  for (const entry of visibleElementsSorted(view, key, typeTag, view.wall)) {
    view.budget.reserve(bytesPerEntry)
    yield entry
  }
}

/** Collects members that a command has selected from sets. */
export function collectMembers(view: ReadView, members: Iterable<string>): string[] {
  return Array.from(members, (member) => {
    view.budget.reserve(NAME_BYTES)
    return member
  })
}

/** The members that a set has now. Later writes do not change the result. */
export function snapshotOfMembers(view: ReadView, key: string): Iterable<string> {
  view.budget.reserve(NAME_BYTES * countElements(view, key, 'm'))
  return snapshotSetMembers(view, key, view.wall)
}

/** A set as a sorted set whose scores are 1. Later writes do not change the result. */
export function copySetMembersWithScoreOne(view: ReadView, key: string): Iterable<RankedElement> {
  view.budget.reserve(PAIR_BYTES * countElements(view, key, 'm'))
  return withDefaultScore(snapshotSetMembers(view, key, view.wall))
}

function* withDefaultScore(members: Iterable<string>): Generator<RankedElement> {
  for (const field of members) yield { field, score: 1 }
}

/** A set as a sorted set whose scores are 1, read only as far as it is consumed. */
export function* iterateSetAsSortedSet(view: ReadView, key: string): Generator<RankedElement> {
  for (const { field } of readEntriesReservingMemory(view, key, 'm', PAIR_BYTES))
    yield { field, score: 1 }
}

/** The elements of a sorted set or a list by rank, read only as far as they are consumed. */
export function* iterateElementsByRank(
  view: ReadView,
  ranks: ReadonlyRankIndex,
): Generator<RankedElement> {
  for (let rank = 0; rank < ranks.size; rank++) {
    view.budget.reserve(PAIR_BYTES)
    yield ranks.at(rank)!
  }
}

/** The elements of a sorted set or a list from rank `start` up to rank `end`, without that one. */
export function readRankRange(
  view: ReadView,
  ranks: ReadonlyRankIndex,
  start: number,
  end: number,
): RankedElement[] {
  view.budget.reserve((end - start) * PAIR_BYTES)
  return ranks.slice(start, end)
}

/** Different elements of a hash or a set at random; with a negative count, ones that may repeat. Throws WRONGTYPE. */
export function randomEntries(view: ReadView, key: string, tag: PartTag, count: number): Entry[] {
  if (!existsOrThrowIfWrongType(view, key, BY_TAG[tag].kind)) return []
  const size = view.committed.subkeyCounts.of(key)?.[tag] ?? 0
  view.budget.reserve(randomReplyLength(count, size) * replyBytesPerEntry(tag))
  const wanted = Math.abs(count)
  if (isSamplingFasterThanFullScan(view, key, tag, wanted)) {
    view.budget.reserve(wanted * ENTRY_BYTES)
    const sample = sampleEntries(view, key, tag, { count: wanted, mayRepeat: count < 0 })
    if (sample !== undefined) return sample
  }
  const all = [...readEntriesReservingMemory(view, key, tag, replyBytesPerEntry(tag) + ENTRY_BYTES)]
  return count < 0 ? sampleWithRepeats(all, wanted) : partialShuffle(all, wanted)
}

/** Different members of a sorted set at random; with a negative count, ones that may repeat. */
export function randomSortedSetMembers(
  view: ReadView,
  ranks: ReadonlyRankIndex,
  count: number,
): RankedElement[] {
  if (ranks.size === 0) return []
  view.budget.reserve(randomReplyLength(count, ranks.size) * PAIR_BYTES)
  return sampleRanks(ranks.size, count).map((rank) => ranks.at(rank)!)
}

function randomReplyLength(requestedCount: number, collectionSize: number): number {
  if (-requestedCount > REPEATS_MAX) throw new Failure(COUNT_OUT_OF_RANGE)
  return requestedCount < 0 ? -requestedCount : Math.min(requestedCount, collectionSize)
}
