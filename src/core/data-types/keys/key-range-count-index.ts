/**
 * An index for counting the keys in a range in O(log n). The replica can count only items. For a
 * plain string that is enough, because it is one key and one item. This index holds the exceptions.
 *
 * Invariant: after a commit, the index holds only collections, keys with several siblings, and keys
 * with tombstones.
 */
import { compareBinaryStrings } from '../../dots/bytes.ts'
import { KIND_COUNTER, KIND_REGISTER } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { RangeIndex } from '../../items/range-index.ts'

/** A stored item that must not be counted as a key: an additional sibling, or a tombstone. */
interface ExtraItem {
  key: string
  /** The position among the extra items of the key, from 1. */
  ordinal: number
}

function compareByKeyThenOrdinal(a: ExtraItem, b: ExtraItem): number {
  return compareBinaryStrings(a.key, b.key) || a.ordinal - b.ordinal
}

export class KeyRangeCountIndex {
  /**
   * The keys that an item count misses: collections, which have no item under the key itself. Their
   * elements are stored under separate internal keys.
   */
  readonly #collectionKeys = new RangeIndex<string>({ compare: compareBinaryStrings })
  /**
   * One entry for each item by which an item count overstates the number of keys. An existing key
   * with three items (siblings or tombstones) has two entries. A deleted key has one entry per
   * tombstone.
   */
  readonly #extraItems = new RangeIndex<ExtraItem>({ compare: compareByKeyThenOrdinal })
  readonly #keysWithUnknownKinds = new Set<string>()

  /**
   * Whether any key has a value of an unknown kind, written by a newer release. This daemon cannot
   * tell when such a key expires, so counting keys then requires a scan.
   */
  get hasUnknownItemKinds(): boolean {
    return this.#keysWithUnknownKinds.size > 0
  }

  /**
   * Re-indexes a key after a commit. `stringItems` are its condensed string and counter items, and
   * `itemCount` counts the stored ones, including tombstones. `isStoredKey` is whether the key counts towards `Replica.keys`.
   */
  update(key: string, stringItems: readonly Item[], itemCount: number, isStoredKey: boolean): void {
    if (isStoredKey && itemCount === 0) this.#collectionKeys.insert(key)
    else this.#collectionKeys.delete(key)
    const extraCount = Math.max(0, itemCount - (isStoredKey ? 1 : 0))
    let ordinal = extraCount
    while (ordinal > 0 && this.#extraItems.insert({ key, ordinal })) ordinal--
    ordinal = extraCount + 1
    while (this.#extraItems.delete({ key, ordinal })) ordinal++
    if (stringItems.some(isUnknownItemKind)) this.#keysWithUnknownKinds.add(key)
    else if (this.hasUnknownItemKinds) this.#keysWithUnknownKinds.delete(key)
  }

  /**
   * Returns what to add to an item count to get a key count. Both counts cover the keys that sort
   * before `bound`. Each collection adds 1, because the item count covers only strings and
   * counters. Each extra sibling or tombstone subtracts 1.
   */
  keysMinusItemsBefore(bound: string): number {
    const collections = this.#collectionKeys.rank((key) => (key < bound ? -1 : 1))
    return collections - this.#extraItems.rank(({ key }) => (key < bound ? -1 : 1))
  }
}

function isUnknownItemKind({ kind, hasCounts }: Item): boolean {
  return kind !== KIND_REGISTER && !(kind === KIND_COUNTER && hasCounts)
}
