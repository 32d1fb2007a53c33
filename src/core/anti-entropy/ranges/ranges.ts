/**
 * The range step: range-based set reconciliation (Meyer, arXiv:2212.13567) over the order of held items.
 *
 * The asker sends fingerprints of ranges. The answerer leaves out those that agree, lists small ones, and splits the
 * others. The asker does the same with the answer. So each message goes one level deeper, and n items need O(log n) rounds.
 * The step only names candidates: keys (or dots, if only the other side knows the key) that may differ. It decides nothing
 * and never changes a context; `resolve` decides.
 *
 * The fingerprint of a range is the first 8 bytes of the sum. If two differ but look the same, only this step misses the
 * difference; the full fingerprint of the digest still shows that there is one.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { toBinary } from '../../dots/bytes.ts'
import { dotText, hashPrefix, lanesToBytes } from '../../map/item.ts'
import type { Dot, Item } from '../../map/item.ts'
import { boundAt, boundOf, compareBounds } from '../../map/replica.ts'
import type { Bound, Replica } from '../../map/replica.ts'
import type { RepairSizes } from '../sizes.ts'

/** Parts into which a differing range is split. */
export const BRANCHES = 16
/** A longer list is refused even if it was asked for, and the range is split instead. */
const LIST_HARD_MAX = 256
/** How many own items are compared with each list, at least, if so many may be compared at all. */
const COMPARED_WITH_LIST_MIN = 64
/** Ranges in one message. The next step finds what does not fit. */
export const RANGES_MAX = 1024
export const FINGERPRINT_BYTES = 8

export interface Range {
  lower: Bound
  upper: Bound
}

export type RangeClaim =
  | (Range & { listed: false; fingerprint: string; count: number })
  | (Range & { listed: true; entries: { dot: Dot; hash: string }[] })

export interface Candidates {
  keys: Set<string>
  dots: Dot[]
  /** Not all own items in the listed ranges were compared. */
  partial: boolean
  /** Only for a reader: dots of the answerer's items that are dead here, or held with another content (L8). */
  unmatched?: Dot[]
}

/** Splits into parts with about the same number of items; into fewer parts if there are fewer items. */
export function splitRange(replica: Replica, range: Range, parts: number): Range[] {
  const low = replica.rank(range.lower)
  const count = Math.max(replica.rank(range.upper) - low, 0)
  const ranges: Range[] = []
  let { lower } = range
  for (let part = 1; part < parts; part++) {
    const item = replica.atRank(low + Math.floor((count * part) / parts))
    if (item === undefined || count === 0) break
    const splitAt = shortestBound(replica, item, low)
    if (compareBounds(splitAt, lower) <= 0 || compareBounds(splitAt, range.upper) >= 0) continue
    ranges.push({ lower, upper: splitAt })
    lower = splitAt
  }
  ranges.push({ lower, upper: range.upper })
  return ranges
}

/** A bound before `item` and after its predecessor: only the time, if that is enough. */
function shortestBound(replica: Replica, item: Item, lowestRank: number): Bound {
  const full = boundOf(item)
  const bare = boundAt(full.space, full.ms)
  return replica.rank(bare) === replica.rank(full) && replica.rank(bare) >= lowestRank ? bare : full
}

export function claim(replica: Replica, range: Range): RangeClaim {
  const { count, lanes } = replica.sum(range.lower, range.upper)
  const fingerprint = toBinary(lanesToBytes(lanes).subarray(0, FINGERPRINT_BYTES))
  return { ...range, listed: false, fingerprint, count }
}

/** The answer to the asker's claims: nothing for ranges that agree; others are split or listed. */
export function answerRanges(
  replica: Replica,
  claims: readonly RangeClaim[],
  sizes: RepairSizes,
): RangeClaim[] {
  const answer: RangeClaim[] = []
  for (const theirs of claims) {
    if (answer.length >= RANGES_MAX) break
    const mine = claim(replica, theirs)
    if (mine.listed) continue
    if (theirs.listed) {
      if (mine.count <= LIST_HARD_MAX) answer.push(list(replica, theirs))
      else answer.push(...splitRange(replica, theirs, BRANCHES).map((r) => claim(replica, r)))
      continue
    }
    if (mine.fingerprint === theirs.fingerprint && mine.count === theirs.count) continue
    if (mine.count <= sizes.listed) answer.push(list(replica, theirs))
    else answer.push(...splitRange(replica, theirs, BRANCHES).map((r) => claim(replica, r)))
  }
  return answer
}

/**
 * The asker's next claims after an answer. Candidates from listed ranges are added to `found`. Of the items that only the
 * asker has, these are the ones that the answerer may have removed. The answerer has not seen the others yet, and will
 * fetch them itself. If the asker has very many, it compares only a part; `step`, the number of the range step, decides
 * which. It does the same with an answer that may not fit into the next claims: otherwise the first ones could always be
 * those that only the answerer can repair.
 */
export function nextClaims(
  replica: Replica,
  answer: readonly RangeClaim[],
  found: Candidates,
  mayBeRemoved: (item: Item) => boolean,
  sizes: RepairSizes,
  step: number,
): RangeClaim[] {
  const next: RangeClaim[] = []
  const lists = answer.filter(({ listed }) => listed).length
  const least = Math.min(COMPARED_WITH_LIST_MIN, sizes.compared)
  const size = Math.max(Math.floor(sizes.compared / lists), least)
  const from = answer.length * BRANCHES > RANGES_MAX ? scramble(step) % answer.length : 0
  for (const theirs of [...answer.slice(from), ...answer.slice(0, from)]) {
    if (theirs.listed) {
      const part = partOf(replica, theirs, size, step)
      found.partial ||= part !== theirs
      compareLists(replica, theirs, part, found, mayBeRemoved)
      continue
    }
    const mine = claim(replica, theirs)
    if (mine.listed || next.length >= RANGES_MAX) continue
    if (mine.fingerprint === theirs.fingerprint && mine.count === theirs.count) continue
    const { lower, upper } = theirs
    if (Math.min(mine.count, theirs.count) <= sizes.listed) {
      next.push({ lower, upper, listed: true, entries: [] })
    } else {
      next.push(...splitRange(replica, theirs, BRANCHES).map((r) => claim(replica, r)))
    }
  }
  return next
}

export function firstClaims(replica: Replica, ranges: readonly Range[]): RangeClaim[] {
  return ranges.flatMap((range) =>
    splitRange(replica, range, BRANCHES).map((part) => claim(replica, part)),
  )
}

function itemsOf(replica: Replica, range: Range): Item[] {
  const items: Item[] = []
  for (const item of replica.fromBound(range.lower)) {
    if (compareBounds(boundOf(item), range.upper) >= 0) break
    items.push(item)
  }
  return items
}

function list(replica: Replica, { lower, upper }: Range): RangeClaim {
  const entries = itemsOf(replica, { lower, upper }).map((item) => ({
    dot: { actor: item.actor, counter: item.counter },
    hash: hashPrefix(item),
  }))
  return { lower, upper, listed: true, entries }
}

/** The range itself, or one of its parts with this many items. */
function partOf(replica: Replica, range: Range, size: number, step: number): Range {
  const low = replica.rank(range.lower)
  const high = replica.rank(range.upper)
  if (high - low <= size) return range
  const parts = Math.ceil((high - low) / size)
  const from = low + (scramble(step) % parts) * size
  const end = from + size < high ? replica.atRank(from + size) : undefined
  return {
    lower: boundOf(replica.atRank(from)!),
    upper: end === undefined ? range.upper : boundOf(end),
  }
}

/** Scatters the numbers of steps, because those with one peer may be every nth (MurmurHash3's finaliser). */
function scramble(step: number): number {
  let mix = Math.imul(step ^ (step >>> 16), 0x85ebca6b)
  mix = Math.imul(mix ^ (mix >>> 13), 0xc2b2ae35)
  return (mix ^ (mix >>> 16)) >>> 0
}

/** Compares a list with the own items in `part` of its range. */
function compareLists(
  replica: Replica,
  theirs: RangeClaim & { listed: true },
  part: Range,
  found: Candidates,
  mayBeRemoved: (item: Item) => boolean,
): void {
  const mine = new Map(itemsOf(replica, part).map((item) => [dotText(item), item]))
  for (const { dot, hash } of theirs.entries) {
    const item = mine.get(dotText(dot))
    if (item === undefined) {
      const other = replica.held(dot.actor, dot.counter)
      const isInOtherPart = part !== theirs && other !== undefined && hashPrefix(other) === hash
      if (isInOtherPart) continue
      // Held at another place of the order, or dropped: one dot with two contents (R14). If ours is covered and dead, the
      // peer learns it when it asks. Theirs are named for `resolve`.
      const isDropped = replica.dropped.withOtherContent(dot, hash) !== undefined
      if (other !== undefined) found.keys.add(other.key)
      else if (isDropped || !replica.context.covers(dot.actor, dot.counter)) found.dots.push(dot)
      if (replica.context.covers(dot.actor, dot.counter)) found.unmatched?.push(dot)
      continue
    }
    mine.delete(dotText(dot))
    // One dot with two contents. `resolve` decides which one stays (R14).
    if (hashPrefix(item) === hash) continue
    found.keys.add(item.key)
    found.unmatched?.push(dot)
  }
  for (const item of mine.values()) if (mayBeRemoved(item)) found.keys.add(item.key)
}
