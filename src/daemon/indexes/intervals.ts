/** Intervals of keys, and a set of them. */
import { intersect } from '../../api/indexes.ts'
import type { Interval } from '../../api/indexes.ts'

/** No byte has this value, so it sorts after every key. */
export const END = '\u0100'
export const ALL: Interval = { from: '', before: END }

/** The first position from 0 to `length` that is not below what is sought. */
export function bisect(length: number, isBelow: (at: number) => boolean): number {
  let [low, high] = [0, length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isBelow(middle)) low = middle + 1
    else high = middle
  }
  return low
}

export function isEmpty({ from, before }: Interval): boolean {
  return from >= before
}

/** The bound at which a listing enters an interval. With the other direction, that at which it leaves. */
export function startOf({ from, before }: Interval, isReverse: boolean): string {
  return isReverse ? before : from
}

/** What follows a bound in the order of a listing. With the other direction, what precedes it. */
export function beyond({ from, before }: Interval, bound: string, isReverse: boolean): Interval {
  return isReverse ? { from, before: bound } : { from: bound, before }
}

/** The bound between a key and those that follow it. With the other direction, those that precede it. */
export function boundAfter(key: string, isReverse: boolean): string {
  return isReverse ? key : `${key}\0`
}

export class IntervalSet {
  /** The estimated heap of the set. */
  bytes = 0
  /** Ascending. An interval begins at each even position, and ends at the next. */
  readonly #bounds: string[] = []

  has(key: string): boolean {
    return this.#countUpTo(key) % 2 === 1
  }

  add({ from, before }: Interval): void {
    const [low, high] = [this.#countBelow(from), this.#countUpTo(before)]
    const added = [...(low % 2 === 0 ? [from] : []), ...(high % 2 === 0 ? [before] : [])]
    this.bytes += bytesOf(added) - bytesOf(this.#bounds.splice(low, high - low, ...added))
  }

  /** The longest start of an interval that is wholly inside the set, or wholly outside. */
  firstPart(interval: Interval, isReverse: boolean): Interval & { isInside: boolean } {
    const at = isReverse ? this.#countBelow(interval.before) : this.#countUpTo(interval.from)
    const around = { from: this.#bounds[at - 1] ?? '', before: this.#bounds[at] ?? END }
    return { ...intersect(interval, around), isInside: at % 2 === 1 }
  }

  #countBelow(bound: string): number {
    return bisect(this.#bounds.length, (at) => this.#bounds[at]! < bound)
  }

  #countUpTo(bound: string): number {
    return bisect(this.#bounds.length, (at) => this.#bounds[at]! <= bound)
  }
}

/** The heap of a string in an array or a set, besides its characters. */
export const STRING_BYTES = 56

export function bytesOf(strings: readonly string[]): number {
  return strings.reduce((sum, { length }) => sum + STRING_BYTES + length, 0)
}
