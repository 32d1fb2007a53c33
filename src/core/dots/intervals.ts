/**
 * Sets of positive integers as closed intervals: which counters of an actor have been seen.
 *
 * A set is the flat list [from0, to0, from1, to1, …] with 1 <= from <= to, and each from at least 2
 * above the previous to. So the intervals are ascending, disjoint and never adjacent, and this form
 * is canonical: equal sets have equal lists. Lists are immutable, so any reference is a snapshot.
 */
import { packNumbers, unpackNumbers } from '../wire/numbers.ts'

export type Intervals = readonly number[]

export const EMPTY: Intervals = []

/** From this many numbers on, copying a list is faster than merging it. */
const COPIED_HEAD_MIN = 16

/** The inclusive range from..to. */
export interface Range {
  from: number
  to: number
}

/**
 * Whether `numbers` is a list of from/to pairs of positive integers, in ascending order, with a gap
 * between any two intervals. Untrusted input must pass this check first.
 */
export function isValid(numbers: readonly number[]): numbers is Intervals {
  if (numbers.length % 2 !== 0) return false
  let lowest = 1
  for (let i = 0; i < numbers.length; i += 2) {
    const from = numbers[i]!
    const to = numbers[i + 1]!
    if (!Number.isSafeInteger(from) || !Number.isSafeInteger(to)) return false
    if (from < lowest || to < from) return false
    lowest = to + 2
  }
  return true
}

/**
 * Index of the first interval that ends at or above `n`; the number of intervals if there is none.
 */
function lowerBoundByEnd(set: Intervals, n: number): number {
  let low = 0
  let high = set.length / 2
  while (low < high) {
    const middle = (low + high) >>> 1
    if (set[2 * middle + 1]! < n) low = middle + 1
    else high = middle
  }
  return low
}

export function covers(set: Intervals, n: number): boolean {
  const at = 2 * lowerBoundByEnd(set, n)
  return at < set.length && set[at]! <= n
}

/** Whether `set` has every integer of `part`. It takes O(log n) for each interval of `part`. */
export function includes(set: Intervals, part: Intervals): boolean {
  for (let i = 0; i < part.length; i += 2) {
    const at = 2 * lowerBoundByEnd(set, part[i + 1]!)
    if (at >= set.length || set[at]! > part[i]!) return false
  }
  return true
}

/** The highest counter in the set; 0 if the set is empty. */
export function maxCounter(set: Intervals): number {
  return set.length === 0 ? 0 : set[set.length - 1]!
}

export function count(set: Intervals): number {
  let total = 0
  for (let i = 0; i < set.length; i += 2) total += set[i + 1]! - set[i]! + 1
  return total
}

/** Counts the integers of `set` that lie in [from, to]. */
export function countWithin(set: Intervals, from: number, to: number): number {
  let total = 0
  for (let i = 2 * lowerBoundByEnd(set, from); i < set.length && set[i]! <= to; i += 2) {
    total += Math.min(set[i + 1]!, to) - Math.max(set[i]!, from) + 1
  }
  return total
}

/** The size of `subtract(a, b)`, without building that list. */
export function countMissing(a: Intervals, b: Intervals): number {
  let total = count(a)
  let [i, j] = [0, 2 * lowerBoundByEnd(b, a[0] ?? Infinity)]
  while (i < a.length && j < b.length) {
    total -= Math.max(0, Math.min(a[i + 1]!, b[j + 1]!) - Math.max(a[i]!, b[j]!) + 1)
    if (a[i + 1]! < b[j + 1]!) i += 2
    else j += 2
  }
  return total
}

export function equals(a: Intervals, b: Intervals): boolean {
  if (a === b) return true
  if (a.length !== b.length) return false
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return true
}

/**
 * Returns the set with [from, to] added. Returns the same list if the set already covers the range,
 * or if the range is empty.
 */
export function addRange(set: Intervals, from: number, to: number): Intervals {
  if (from > to) return set
  // Intervals first..last-1 overlap or touch [from, to], and are joined into one.
  const first = lowerBoundByEnd(set, from - 1)
  let last = first
  while (2 * last < set.length && set[2 * last]! <= to + 1) last++
  if (last === first + 1 && set[2 * first]! <= from && to <= set[2 * first + 1]!) return set
  const low = first < last ? Math.min(from, set[2 * first]!) : from
  const high = first < last ? Math.max(to, set[2 * last - 1]!) : to
  if (first === 0 && 2 * last === set.length) return [low, high]
  return set.toSpliced(2 * first, 2 * (last - first), low, high)
}

/** Returns the union of the ranges. The input may be unsorted, and may contain overlaps. */
export function fromRanges(ranges: Iterable<Range>): Intervals {
  const set: number[] = []
  for (const { from, to } of Array.from(ranges).sort((a, b) => a.from - b.from)) {
    const end = set.length - 1
    if (end < 0 || set[end]! < from - 1) set.push(from, to)
    else if (set[end]! < to) set[end] = to
  }
  return set
}

export function union(a: Intervals, b: Intervals): Intervals {
  if (a.length === 0) return b
  if (b.length === 0) return a
  if (b.length === 2) return addRange(a, b[0]!, b[1]!)
  const head = 2 * lowerBoundByEnd(a, b[0]! - 1)
  return head > COPIED_HEAD_MIN ? withTail(a, head, union(a.slice(head), b)) : merge(a, b)
}

/** Replaces all from index `head` on, in one native copy. A pull adds to the end of a long list. */
function withTail(set: Intervals, head: number, tail: Intervals): Intervals {
  const joined = set.concat(tail.slice(set.length - head))
  for (let i = 0; i < tail.length; i++) joined[head + i] = tail[i]!
  joined.length = head + tail.length
  return joined
}

function merge(a: Intervals, b: Intervals): Intervals {
  // Preallocate: growing a long array copies it repeatedly, and allocation would dominate the time.
  const joined = new Array<number>(a.length + b.length)
  let length = 0
  let i = 0
  let j = 0
  while (i < a.length || j < b.length) {
    const takeA = j >= b.length || (i < a.length && a[i]! <= b[j]!)
    const from = takeA ? a[i]! : b[j]!
    const to = takeA ? a[i + 1]! : b[j + 1]!
    if (takeA) i += 2
    else j += 2
    if (length === 0 || joined[length - 1]! < from - 1) {
      joined[length++] = from
      joined[length++] = to
    } else if (joined[length - 1]! < to) joined[length - 1] = to
  }
  joined.length = length
  return joined
}

export function rangesOf(set: Intervals): Range[] {
  const ranges: Range[] = []
  for (let i = 0; i < set.length; i += 2) ranges.push({ from: set[i]!, to: set[i + 1]! })
  return ranges
}

/** The integers of `a` that are not in `b`. */
export function subtract(a: Intervals, b: Intervals): Intervals {
  if (a.length === 0 || b.length === 0) return a
  const rest: number[] = []
  let j = 2 * lowerBoundByEnd(b, a[0]!)
  for (let i = 0; i < a.length; i += 2) {
    let from = a[i]!
    const to = a[i + 1]!
    while (j < b.length && b[j + 1]! < from) j += 2
    while (j < b.length && b[j]! <= to) {
      if (from < b[j]!) rest.push(from, b[j]! - 1)
      from = b[j + 1]! + 1
      if (from > to) break
      j += 2
    }
    if (from <= to) rest.push(from, to)
  }
  return rest
}

export function intersect(a: Intervals, b: Intervals): Intervals {
  if (a.length === 0 || b.length === 0) return EMPTY
  const common: number[] = []
  let i = 2 * lowerBoundByEnd(a, b[0]!)
  let j = 2 * lowerBoundByEnd(b, a[0]!)
  while (i < a.length && j < b.length) {
    const from = Math.max(a[i]!, b[j]!)
    const to = Math.min(a[i + 1]!, b[j + 1]!)
    if (from <= to) common.push(from, to)
    if (a[i + 1]! < b[j + 1]!) i += 2
    else j += 2
  }
  return common
}

/** The integers that are missing between 1 and the set's maximum. */
export function gaps(set: Intervals): Intervals {
  const holes: number[] = []
  let next = 1
  for (let i = 0; i < set.length; i += 2) {
    if (next < set[i]!) holes.push(next, set[i]! - 1)
    next = set[i + 1]! + 1
  }
  return holes
}

/**
 * Encodes each interval as two varints: its offset from the lowest possible start, and `to - from`.
 * The lowest possible start is 1 for the first interval, and afterwards the previous `to` plus 2.
 * Each set has exactly one encoding, so the encoding can be hashed.
 */
export function encodeIntervals(set: Intervals): Uint8Array<ArrayBuffer> {
  // A typed array, because allocating a long plain array would dominate the time.
  const steps = new Float64Array(set.length)
  let lowest = 1
  for (let i = 0; i < set.length; i += 2) {
    steps[i] = set[i]! - lowest
    steps[i + 1] = set[i + 1]! - set[i]!
    lowest = set[i + 1]! + 2
  }
  return packNumbers(steps)
}

/**
 * Decodes a set of counters. Returns undefined if the bytes are not a canonical encoding. Empty
 * input is the empty set.
 */
export function decodeIntervals(bytes: Uint8Array): Intervals | undefined {
  if (hasPaddedVarint(bytes)) return undefined
  const steps = unpackNumbers(bytes, bytes.length)
  if (steps === undefined || steps.length % 2 !== 0) return undefined
  let lowest = 1
  for (let i = 0; i < steps.length; i += 2) {
    steps[i] = lowest + steps[i]!
    steps[i + 1] = steps[i]! + steps[i + 1]!
    lowest = steps[i + 1]! + 2
  }
  return Number.isSafeInteger(maxCounter(steps)) ? steps : undefined
}

/** Detects an overlong varint: a zero byte that follows a continuation byte. */
function hasPaddedVarint(bytes: Uint8Array): boolean {
  for (let i = 1; i < bytes.length; i++) if (bytes[i] === 0 && bytes[i - 1]! >= 0x80) return true
  return false
}
