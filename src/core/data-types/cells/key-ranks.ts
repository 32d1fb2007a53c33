/**
 * Converts the number of items in a range of names into the number of keys, in O(log n).
 *
 * Invariant: after a commit, a key has an entry unless it has exactly one item under its own name,
 * and that is not a tombstone. So a plain string costs nothing.
 */
import { compareText } from '../../dots/bytes.ts'
import { KIND_PART, KIND_REGISTER } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { RangeIndex } from '../../map/range-index.ts'

interface Surplus {
  key: string
  /** Numbers a key's surplus items, from 1. */
  nth: number
}

function compareSurplus(a: Surplus, b: Surplus): number {
  return compareText(a.key, b.key) || a.nth - b.nth
}

export class KeyRanks {
  /** Keys that have only cells. */
  readonly #collections = new RangeIndex<string>({ compare: compareText })
  /** One entry for each sibling or tombstone that must not be counted as a key. */
  readonly #surplus = new RangeIndex<Surplus>({ compare: compareSurplus })
  readonly #unknown = new Set<string>()

  /**
   * Whether any key has a value of a later release. Listings show it, but its expiry is unknown.
   */
  get hasUnknown(): boolean {
    return this.#unknown.size > 0
  }

  /**
   * `strings`: the items under the key's own name. `isHeld`: whether it counts for `Replica.keys`.
   */
  update(key: string, strings: readonly Item[], isHeld: boolean): void {
    if (isHeld && strings.length === 0) this.#collections.insert(key)
    else this.#collections.delete(key)
    const surplus = Math.max(0, strings.length - (isHeld ? 1 : 0))
    let nth = surplus
    while (nth > 0 && this.#surplus.insert({ key, nth })) nth--
    nth = surplus + 1
    while (this.#surplus.delete({ key, nth })) nth++
    if (strings.some(isUnknown)) this.#unknown.add(key)
    else if (this.hasUnknown) this.#unknown.delete(key)
  }

  /** The number of stored keys before `name`, minus the number of items under their own names. */
  keyCountCorrection(name: string): number {
    const collections = this.#collections.rank((key) => (key < name ? -1 : 1))
    return collections - this.#surplus.rank(({ key }) => (key < name ? -1 : 1))
  }
}

function isUnknown({ kind, hasCounts }: Item): boolean {
  return kind !== KIND_REGISTER && !(kind === KIND_PART && hasCounts)
}
