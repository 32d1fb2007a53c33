/**
 * The secondary indexes of a replica, with which commands avoid full scans.
 *
 * The replica passes in each inserted or removed item, and calls `recomputeKeyDeadlines` at the end
 * of a commit. The indexes are neither persisted nor replicated.
 */
import { GenerationIndex } from '../../expiry/generation-index.ts'
import { estimateItemBytes } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { SubkeyCountIndex } from '../keys/subkey-counts.ts'
import { isSubkey, isNonStringItem, isExpiryRecordName, userKeyOf } from '../keys/subkeys.ts'
import { KeyCounts } from '../keys/key-counts.ts'
import { Orders } from '../keys/orders.ts'
import { isTombstone } from '../counter/item-counts.ts'

/** The replica's items by internal key. It is updated before the secondary indexes. */
interface HeldItems {
  siblings(name: string): readonly Item[]
  findSiblings(name: string): readonly Item[]
  siblingCount(name: string): number
  fromKey(name: string): Iterable<Item>
}

export class ReplicaIndexes {
  readonly subkeyCounts = new SubkeyCountIndex()
  readonly orders = new Orders()
  readonly keyCounts: KeyCounts = new KeyCounts(
    () => this.keys,
    (item) => this.generations.of(item),
  )
  readonly generations: GenerationIndex
  /** The number and the total size of counter tombstones. */
  readonly tombstones = { items: 0, bytes: 0 }
  readonly #held: HeldItems
  readonly #tombstonesByName = new Map<string, number>()
  /** Number of internal keys with at least one stored item that is not a tombstone. */
  #names = 0
  /** Number of user keys that have subkeys as well as a string or counter value. */
  #keysWithValueAndSubkeys = 0
  /** Number of items that belong to counters and collections. */
  #itemsOfKinds = 0

  constructor(held: HeldItems) {
    this.#held = held
    this.generations = new GenerationIndex(held, (one) => this.keyCounts.beforeDeadlineChange(one))
  }

  /** Approximate memory of the indexes. */
  get bytes(): number {
    return this.generations.bytes + this.orders.bytes
  }

  /** Whether any stored item belongs to a counter or is under a subkey, such as a hash field. */
  get hasKinds(): boolean {
    return this.#itemsOfKinds > 0
  }

  /** The number of user keys with stored values, expired or not. A collection counts as one key. */
  get keys(): number {
    return (
      this.#names -
      this.subkeyCounts.subkeys +
      this.subkeyCounts.keys -
      this.#keysWithValueAndSubkeys
    )
  }

  /** Whether an internal key has at least one item, and all its items are tombstones. */
  hasOnlyTombstones(name: string): boolean {
    return this.#tombstonesByName.get(name) === this.#held.siblingCount(name)
  }

  /**
   * Indexes an inserted item. `siblingCount`: the other items of its internal key indexed so far.
   */
  insert(item: Item, others: number): void {
    const { keys } = this
    this.#updateItemTotals(item, 1)
    if (!isExpiryRecordName(item.key)) this.#countAddedItem(item, others)
    this.#updateKeyCounts(item, keys)
  }

  /** Unindexes a removed item. `siblingCount`: the items that remain under its internal key. */
  remove(item: Item, others: number): void {
    const { keys } = this
    this.#updateItemTotals(item, -1)
    if (!isExpiryRecordName(item.key)) this.#countRemovedItem(item, others)
    this.#updateKeyCounts(item, keys)
  }

  /** Updates the indexes when a string without siblings is overwritten by another string. */
  replace(old: Item, item: Item): void {
    this.#updateItemTotals(old, -1)
    this.#updateItemTotals(item, 1)
    if (old.isFixed) this.keyCounts.count(old, 0)
    this.keyCounts.count(item, 0)
  }

  recomputeDirtyGenerations(): void {
    this.generations.settle()
  }

  /**
   * Recomputes `#mixedTypeKeyCount` after a bulk load. `insert` miscounts during a load, because
   * the primary index already contains the items that are still to be inserted.
   */
  onLoaded(): void {
    this.#keysWithValueAndSubkeys = 0
    for (const key of this.subkeyCounts.names())
      if (this.#hasValue(key)) this.#keysWithValueAndSubkeys++
  }

  #updateItemTotals(item: Item, by: 1 | -1): void {
    if (isNonStringItem(item)) this.#itemsOfKinds += by
    if (isTombstone(item)) {
      this.tombstones.items += by
      this.tombstones.bytes += by * estimateItemBytes(item)
    }
    this.generations.count(item, by)
    this.orders.count(item, by)
  }

  #countAddedItem(item: Item, others: number): void {
    const { key: name } = item
    const tombstones = this.#countTombstones(name)
    if (isTombstone(item)) {
      this.#tombstonesByName.set(name, tombstones + 1)
      this.subkeyCounts.removedBy(item, name, item.ms)
      return
    }
    const isFirst = others === tombstones
    if (isFirst) this.#names++
    const owner = this.subkeyCounts.add(item, isFirst)
    if (owner !== undefined ? this.#hasValue(owner) : isFirst && this.#hasSubkeys(name))
      this.#keysWithValueAndSubkeys++
  }

  #countRemovedItem(item: Item, others: number): void {
    const { key: name } = item
    const tombstones = this.#countTombstones(name)
    if (isTombstone(item)) {
      if (tombstones === 1) this.#tombstonesByName.delete(name)
      else this.#tombstonesByName.set(name, tombstones - 1)
      return
    }
    const isLast = others === tombstones
    if (isLast) this.#names--
    const owner = this.subkeyCounts.remove(item, isLast)
    if (owner !== undefined ? this.#hasValue(owner) : isLast && this.#hasSubkeys(name))
      this.#keysWithValueAndSubkeys--
  }

  #updateKeyCounts(item: Item, keysBefore: number): void {
    const { key: name } = item
    this.keyCounts.count(item, this.keys - keysBefore)
    // If the item neither created nor deleted its key, the key may have other items. Then even a
    // string without a TTL can change when the key expires, so have that time recomputed.
    if (this.keys === keysBefore) this.keyCounts.touched.add(userKeyOf(name))
    if (!isSubkey(name)) return
    const hasTombstones = this.#tombstonesByName.has(name)
    if (hasTombstones || isTombstone(item))
      this.subkeyCounts.setMayBeCancelled(name, hasTombstones && !this.hasOnlyTombstones(name))
  }

  /** Whether a string or counter value is stored for the key. Tombstones do not count. */
  #hasValue(key: string): boolean {
    return this.#held.siblings(key).length > this.#countTombstones(key)
  }

  /**
   * The number of tombstones under an internal key. Skips the lookup if the Map is empty, because
   * even that lookup would hash the string.
   */
  #countTombstones(name: string): number {
    return this.#tombstonesByName.size === 0 ? 0 : (this.#tombstonesByName.get(name) ?? 0)
  }

  #hasSubkeys(key: string): boolean {
    return this.subkeyCounts.keys > 0 && this.subkeyCounts.of(key) !== undefined
  }
}
