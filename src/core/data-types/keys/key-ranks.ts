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

/** A stored item that must not be counted as a key: an additional sibling, or a tombstone. */
interface Surplus {
  key: string
  /** The position among the extra items of the key, from 1. */
  nth: number
}

function compareByKeyThenIndex(a: Surplus, b: Surplus): number {
  return compareText(a.key, b.key) || a.nth - b.nth
}

export class KeyRanks {
  /** Keys that have only subkeys, such as hashes and sets. An item count misses these keys. */
  readonly #collections = new RangeIndex<string>({ compare: compareText })
  /** The items that an item count overcounts: all siblings but one, and those of deleted keys. */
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
   * Re-indexes a key after a commit. `stringItems` are its string and counter items, including
   * tombstones. `isStoredKey` is whether the key counts towards `Replica.keys`.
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
   * The number of stored keys before `bound`, minus the number of their string and counter items.
   * Adding this to a count of such items gives a count of keys.
   */
  keyCountCorrection(name: string): number {
    const collections = this.#collections.rank((key) => (key < name ? -1 : 1))
    return collections - this.#surplus.rank(({ key }) => (key < name ? -1 : 1))
  }
}

function isUnknownKind({ kind, hasCounts }: Item): boolean {
  return kind !== KIND_REGISTER && !(kind === KIND_PART && hasCounts)
}
