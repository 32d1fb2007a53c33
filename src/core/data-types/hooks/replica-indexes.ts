/**
 * The secondary indexes of a replica, which spare the commands of the data types a full scan.
 *
 * The replica reports each inserted or removed item, and calls `recomputeDirtyGenerations` at the end of a commit. The
 * indexes are neither persisted nor replicated.
 */
import { GenerationIndex } from '../../expiry/generation-index.ts'
import { estimateItemBytes } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { SubkeyCountIndex } from '../keys/subkey-counts.ts'
import { isSubkey, isNonStringItem, isExpiryRecordName, userKeyOf } from '../keys/subkeys.ts'
import { KeyCounts } from '../keys/key-counts.ts'
import { Orders } from '../keys/orders.ts'
import { isTombstone } from '../counter/item-counts.ts'

/** The primary index. It is updated before each change is reported. */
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
  /** Number of keys that hold collection elements as well as a string or counter. */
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

  /** Whether any item belongs to a data type other than a plain string (`keys/subkeys.ts`). */
  get hasKinds(): boolean {
    return this.#itemsOfKinds > 0
  }

  /** Keys with at least one held item. A key with many subkeys counts once. */
  get keys(): number {
    return (
      this.#names -
      this.subkeyCounts.subkeys +
      this.subkeyCounts.keys -
      this.#keysWithValueAndSubkeys
    )
  }

  /** Whether a name has held items, and all of them are tombstones. */
  hasOnlyTombstones(name: string): boolean {
    return this.#tombstonesByName.get(name) === this.#held.siblingCount(name)
  }

  /** Indexes an inserted item. `others` is the number of its siblings that are already indexed. */
  insert(item: Item, others: number): void {
    const { keys } = this
    this.#updateItemTotals(item, 1)
    if (!isExpiryRecordName(item.key)) this.#countAddedItem(item, others)
    this.#updateKeyCounts(item, keys)
  }

  /** Removes an item from the indexes. `others` is the number of its siblings that remain. */
  remove(item: Item, others: number): void {
    const { keys } = this
    this.#updateItemTotals(item, -1)
    if (!isExpiryRecordName(item.key)) this.#countRemovedItem(item, others)
    this.#updateKeyCounts(item, keys)
  }

  /** Reports the overwrite of a plain string that had no siblings. */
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
   * Recounts `#keysWithValueAndSubkeys` after a bulk load. The primary index already held all items
   * during the inserts, so `insert` miscounted.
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
    // Have the key's expiry time recomputed: even a plain string affects it, if that string is the
    // key's only visible item.
    if (this.keys === keysBefore) this.keyCounts.touched.add(userKeyOf(name))
    if (!isSubkey(name)) return
    const hasTombstones = this.#tombstonesByName.has(name)
    if (hasTombstones || isTombstone(item))
      this.subkeyCounts.setMayBeCancelled(name, hasTombstones && !this.hasOnlyTombstones(name))
  }

  /** Whether a key has a non-tombstone item under its own name. */
  #hasValue(key: string): boolean {
    return this.#held.siblings(key).length > this.#countTombstones(key)
  }

  /**
   * The number of tombstones under a name. Skips the lookup if the Map is empty, because even that
   * lookup would hash the name.
   */
  #countTombstones(name: string): number {
    return this.#tombstonesByName.size === 0 ? 0 : (this.#tombstonesByName.get(name) ?? 0)
  }

  #hasSubkeys(key: string): boolean {
    return this.subkeyCounts.keys > 0 && this.subkeyCounts.of(key) !== undefined
  }
}
