/**
 * Converts the number of stored items in a key range into the number of keys, in O(log n).
 *
 * Invariant: after a commit, only keys that do not count as exactly one item have entries here:
 * collections, keys with several siblings, and tombstones. So a plain string costs nothing.
 */
import { compareText } from '../../dots/bytes.ts'
import { KIND_PART, KIND_REGISTER } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { RangeIndex } from '../../map/range-index.ts'

interface Surplus {
  key: string
  /** The 1-based index of this entry among the entries of its key. */
  nth: number
}

function compareByKeyThenIndex(a: Surplus, b: Surplus): number {
  return compareText(a.key, b.key) || a.nth - b.nth
}

export class KeyRanks {
  /** Keys with no item under their own name, such as hashes and sets. */
  readonly #collections = new RangeIndex<string>({ compare: compareText })
  /** One entry for each sibling or tombstone that must not be counted as a key. */
  readonly #surplus = new RangeIndex<Surplus>({ compare: compareByKeyThenIndex })
  readonly #unknown = new Set<string>()

  /**
   * Whether any key has a value of an unknown kind, written by a newer release. Listings show such
   * a key, but its expiry time is unknown.
   */
  get hasUnknown(): boolean {
    return this.#unknown.size > 0
  }

  /**
   * Updates the entries of a key. `strings` are the items stored under its own name, and `isHeld`
   * is whether the key counts towards `Replica.keys`.
   */
  update(key: string, strings: readonly Item[], isHeld: boolean): void {
    if (isHeld && strings.length === 0) this.#collections.insert(key)
    else this.#collections.delete(key)
    const surplus = Math.max(0, strings.length - (isHeld ? 1 : 0))
    let nth = surplus
    while (nth > 0 && this.#surplus.insert({ key, nth })) nth--
    nth = surplus + 1
    while (this.#surplus.delete({ key, nth })) nth++
    if (strings.some(isUnknownKind)) this.#unknown.add(key)
    else if (this.hasUnknown) this.#unknown.delete(key)
  }

  /**
   * The correction that turns an item count into a key count: the number of stored keys before
   * `name`, minus the number of items stored under those keys' own names.
   */
  keyCountCorrection(name: string): number {
    const collections = this.#collections.rank((key) => (key < name ? -1 : 1))
    return collections - this.#surplus.rank(({ key }) => (key < name ? -1 : 1))
  }
}

function isUnknownKind({ kind, hasCounts }: Item): boolean {
  return kind !== KIND_REGISTER && !(kind === KIND_PART && hasCounts)
}
