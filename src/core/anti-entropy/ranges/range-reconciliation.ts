/**
 * Range-based set reconciliation (Meyer, arXiv:2212.13567) over the ordered set of stored items.
 *
 * The initiator sends fingerprints of ranges. The responder drops those that match, lists the items
 * of small ones, and splits the others. The initiator does the same with the response. Each message
 * goes one level deeper, so n items need O(log n) round trips. This only finds candidates for
 * repair: keys that may differ, or dots if only the peer knows the key. Items and contexts are
 * changed later, by key reconciliation (`key-reconciliation.ts`).
 *
 * The fingerprint of a range is the first 8 bytes of its hash sum. A collision hides a difference
 * only from range reconciliation: the digest's full fingerprint still detects it.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { toBinaryString } from '../../dots/bytes.ts'
import { dotToLookupKey, hashPrefix, int32sToBytes } from '../../items/item.ts'
import type { Dot, Item } from '../../items/item.ts'
import { rangeBoundAtTime, itemToBound, compareBounds } from '../../items/range-bound.ts'
import type { RangeBound } from '../../items/range-bound.ts'
import type { Replica } from '../../map/replica.ts'
import type { RepairSizes } from '../../contract/repair-sizes.ts'

/** The number of subranges into which a differing range is split. */
export const BRANCHES = 16
/**
 * The most items that a range summary lists one by one. A larger range is split, even if the peer
 * requested a list.
 */
const LIST_HARD_MAX = 256
/**
 * A response may be compared with `sizes.compared` local items, a budget that its item lists share.
 * However many lists there are, each gets at least this many items, or the whole budget if that is
 * smaller.
 */
const COMPARED_WITH_LIST_MIN = 64
/** The maximum number of ranges in a message. Further ranges wait for a later reconciliation. */
export const RANGES_MAX = 1024
export const FINGERPRINT_BYTES = 8

export interface Range {
  lower: RangeBound
  upper: RangeBound
}

export interface ListedItem {
  dot: Dot
  hash: string
}

/** A message can list 250,000 items, so `entries` makes the objects of one range at a time. */
export type RangeSummary =
  | (Range & { listed: false; fingerprint: string; count: number })
  | (Range & { listed: true; entries: () => ListedItem[] })

export interface RepairCandidates {
  keys: Set<string>
  dots: Dot[]
  /** Whether some local items were not compared with the peer's, because of a size limit. */
  partial: boolean
  /**
   * The dots of items that the peer stores, but that this replica has removed or stores with other
   * content (a dot issued twice). Only a read-only leaf collects them, to detect that it has
   * diverged (L8 reader-divergence).
   */
  unmatched?: Dot[]
}

/**
 * Splits a range into parts of about equal item count; into fewer parts if it has too few items.
 */
export function splitRange(replica: Replica, range: Range, parts: number): Range[] {
  const low = replica.rank(range.lower)
  const count = Math.max(replica.rank(range.upper) - low, 0)
  const ranges: Range[] = []
  let { lower } = range
  for (let part = 1; part < parts; part++) {
    const item = replica.atRank(low + Math.floor((count * part) / parts))
    if (item === undefined || count === 0) break
    const splitAt = shortestSeparatorBefore(replica, item, low)
    if (compareBounds(splitAt, lower) <= 0 || compareBounds(splitAt, range.upper) >= 0) continue
    ranges.push({ lower, upper: splitAt })
    lower = splitAt
  }
  ranges.push({ lower, upper: range.upper })
  return ranges
}

/**
 * A range boundary that separates `item` from the item before it. To save bytes, the boundary is
 * just a timestamp if that suffices, and otherwise the item's full sort key.
 */
function shortestSeparatorBefore(replica: Replica, item: Item, lowestRank: number): RangeBound {
  const full = itemToBound(item)
  const timeOnly = rangeBoundAtTime(full.space, full.ms)
  return replica.rank(timeOnly) === replica.rank(full) && replica.rank(timeOnly) >= lowestRank
    ? timeOnly
    : full
}

export function fingerprintRange(replica: Replica, range: Range): RangeSummary {
  const { count, lanes } = replica.sum(range.lower, range.upper)
  const fingerprint = toBinaryString(int32sToBytes(lanes).subarray(0, FINGERPRINT_BYTES))
  return { ...range, listed: false, fingerprint, count }
}

/**
 * Builds the response to the initiator's ranges: drops those that match, and splits or lists the
 * rest.
 */
export function respondToRanges(
  replica: Replica,
  summaries: readonly RangeSummary[],
  sizes: RepairSizes,
): RangeSummary[] {
  const response: RangeSummary[] = []
  for (const theirs of summaries) {
    if (response.length >= RANGES_MAX) break
    const mine = fingerprintRange(replica, theirs)
    if (mine.listed) continue
    if (theirs.listed) {
      if (mine.count <= LIST_HARD_MAX) response.push(summarizeRangeAsItemList(replica, theirs))
      else
        response.push(
          ...splitRange(replica, theirs, BRANCHES).map((r) => fingerprintRange(replica, r)),
        )
      continue
    }
    if (mine.fingerprint === theirs.fingerprint && mine.count === theirs.count) continue
    if (mine.count <= sizes.listed) response.push(summarizeRangeAsItemList(replica, theirs))
    else
      response.push(
        ...splitRange(replica, theirs, BRANCHES).map((r) => fingerprintRange(replica, r)),
      )
  }
  return response
}

/**
 * Compares the responder's range summaries with the local items. Adds the keys and dots that may
 * differ to `candidates`, and returns the ranges to send next. An item that the responder lacks is
 * a candidate only if the responder may have removed it (`mayBeRemoved`).
 *
 * To bound the work, only one slice of a very large range is compared, and only as many ranges are
 * returned as fit in a message. `seed` varies both choices. Otherwise every session could pick the
 * same differences that it cannot repair (items that the responder has yet to pull), and never
 * reach the others.
 */
export function processRangeResponse(
  replica: Replica,
  response: readonly RangeSummary[],
  candidates: RepairCandidates,
  mayBeRemoved: (item: Item) => boolean,
  sizes: RepairSizes,
  seed: number,
): RangeSummary[] {
  const next: RangeSummary[] = []
  const listCount = response.filter(({ listed }) => listed).length
  const sliceSizeMin = Math.min(COMPARED_WITH_LIST_MIN, sizes.compared)
  const sliceSize = Math.max(Math.floor(sizes.compared / listCount), sliceSizeMin)
  const from = response.length * BRANCHES > RANGES_MAX ? hashSeed(seed) % response.length : 0
  for (const theirs of [...response.slice(from), ...response.slice(0, from)]) {
    if (theirs.listed) {
      const part = pickSubrangeToCompare(replica, theirs, sliceSize, seed)
      candidates.partial ||= part !== theirs
      compareItemLists(replica, theirs, part, candidates, mayBeRemoved)
      continue
    }
    const mine = fingerprintRange(replica, theirs)
    if (mine.listed || next.length >= RANGES_MAX) continue
    if (mine.fingerprint === theirs.fingerprint && mine.count === theirs.count) continue
    const { lower, upper } = theirs
    if (Math.min(mine.count, theirs.count) <= sizes.listed) {
      next.push({ lower, upper, listed: true, entries: () => [] })
    } else {
      next.push(...splitRange(replica, theirs, BRANCHES).map((r) => fingerprintRange(replica, r)))
    }
  }
  return next
}

export function initialRangeFingerprints(
  replica: Replica,
  ranges: readonly Range[],
): RangeSummary[] {
  return ranges.flatMap((range) =>
    splitRange(replica, range, BRANCHES).map((part) => fingerprintRange(replica, part)),
  )
}

function itemsInRange(replica: Replica, range: Range): Item[] {
  const items: Item[] = []
  for (const item of replica.fromBound(range.lower)) {
    if (compareBounds(itemToBound(item), range.upper) >= 0) break
    items.push(item)
  }
  return items
}

function summarizeRangeAsItemList(replica: Replica, { lower, upper }: Range): RangeSummary {
  const entries = (): ListedItem[] =>
    itemsInRange(replica, { lower, upper }).map((item) => ({
      dot: { actor: item.actor, counter: item.counter },
      hash: hashPrefix(item),
    }))
  return { lower, upper, listed: true, entries }
}

/** Picks a pseudo-random slice of at most `size` items. A range that small is returned whole. */
function pickSubrangeToCompare(replica: Replica, range: Range, size: number, seed: number): Range {
  const low = replica.rank(range.lower)
  const high = replica.rank(range.upper)
  if (high - low <= size) return range
  const parts = Math.ceil((high - low) / size)
  const from = low + (hashSeed(seed) % parts) * size
  const end = from + size < high ? replica.atRank(from + size) : undefined
  return {
    lower: itemToBound(replica.atRank(from)!),
    upper: end === undefined ? range.upper : itemToBound(end),
  }
}

/**
 * Scrambles a seed with MurmurHash3's finaliser, so that `hash % n` picks a different slice or
 * range from session to session. Raw seeds can grow in fixed steps, so `seed % n` could pick the
 * same one forever.
 */
function hashSeed(seed: number): number {
  let mix = Math.imul(seed ^ (seed >>> 16), 0x85ebca6b)
  mix = Math.imul(mix ^ (mix >>> 13), 0xc2b2ae35)
  return (mix ^ (mix >>> 16)) >>> 0
}

/** Compares the peer's item list with the local items in `part` of its range. */
function compareItemLists(
  replica: Replica,
  theirs: RangeSummary & { listed: true },
  part: Range,
  candidates: RepairCandidates,
  mayBeRemoved: (item: Item) => boolean,
): void {
  const mine = new Map(itemsInRange(replica, part).map((item) => [dotToLookupKey(item), item]))
  for (const { dot, hash } of theirs.entries()) {
    const item = mine.get(dotToLookupKey(dot))
    if (item === undefined) {
      const other = replica.held(dot.actor, dot.counter)
      const isInOtherPart = part !== theirs && other !== undefined && hashPrefix(other) === hash
      if (isInOtherPart) continue
      // Ask the peer for the item if its dot is unseen here, or was issued twice
      // (R14 dot-conflict). If this replica has merely removed the item, the peer learns that in a
      // session that it initiates.
      const conflictsWithRemoved = replica.dropped.hasConflict(dot, hash)
      if (other !== undefined) candidates.keys.add(other.key)
      else if (conflictsWithRemoved || !replica.context.covers(dot.actor, dot.counter))
        candidates.dots.push(dot)
      if (replica.context.covers(dot.actor, dot.counter)) candidates.unmatched?.push(dot)
      continue
    }
    mine.delete(dotToLookupKey(dot))
    // Equal dots with different hashes mean that the dot was issued twice. Key reconciliation then
    // picks the winner (R14 dot-conflict).
    if (hashPrefix(item) === hash) continue
    candidates.keys.add(item.key)
    candidates.unmatched?.push(dot)
  }
  for (const item of mine.values()) if (mayBeRemoved(item)) candidates.keys.add(item.key)
}
