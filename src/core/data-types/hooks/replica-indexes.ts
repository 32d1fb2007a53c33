/**
 * The secondary indexes of a replica, with which commands avoid full scans.
 *
 * The replica passes in each inserted or removed item, and calls `recomputeKeyDeadlines` at the end
 * of a commit. The indexes are neither persisted nor replicated.
 */
import { KeyIncarnationIndex } from '../incarnations/key-incarnation-index.ts'
import { estimateItemBytes } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { SubkeyCountIndex } from '../keys/subkey-counts.ts'
import {
  isSubkey,
  isNonStringItem,
  isExpiryRecordSubkey,
  isFormat1TtlSubkey,
  userKeyOf,
} from '../keys/subkeys.ts'
import { KeyCounts } from '../keys/key-counts.ts'
import { DeleteMarkerIndex, isDeleteMarker } from '../keys/unfinished-deletes.ts'
import { RankIndexes } from '../keys/rank-indexes.ts'
import { CounterSummaryIndex } from '../counter/summary-index.ts'
import type { ActorId } from '../../dots/bytes.ts'
import { TombstoneRuns } from '../keys/tombstone-runs.ts'
import { isTombstone, isWaitingTombstone } from '../counter/item-state.ts'
import { isStringValue } from './item-rules.ts'

/** The replica's items by internal key. It is updated before the secondary indexes. */
interface PrimaryIndex {
  countItems(internalKey: string): number
  findSiblings(internalKey: string): readonly Item[]
  siblingCount(internalKey: string): number
  fromKey(internalKey: string): Iterable<Item>
  held(actor: ActorId, counter: number): Item | undefined
  rankOfName(internalKey: string): number
  nameAtRank(rank: number): string | undefined
  hasOnlyTombstones(internalKey: string): boolean
}

export class ReplicaIndexes {
  readonly subkeyCounts = new SubkeyCountIndex()
  readonly rankIndexes = new RankIndexes()
  readonly deleteMarkers = new DeleteMarkerIndex()
  readonly keyCounts: KeyCounts = new KeyCounts(
    () => this.storedKeyCount,
    (item) => this.incarnations.of(item),
  )
  readonly incarnations: KeyIncarnationIndex
  readonly counters: CounterSummaryIndex
  /** The number and the total size of counter tombstones. */
  readonly tombstones = { items: 0, bytes: 0 }
  /** Those of them that wait for the daemon that counted (K26 tombstone-waits). */
  readonly waitingTombstones = { items: 0, bytes: 0 }
  readonly tombstoneRuns: TombstoneRuns
  /** The number of items that store a TTL of data format 1, including their tombstones. */
  format1TtlItemCount = 0
  readonly #primaryIndex: PrimaryIndex
  readonly #tombstoneCounts = new Map<string, number>()
  /** Number of internal keys with at least one stored item that is not a tombstone. */
  #internalKeyCount = 0
  /** Number of user keys that have subkeys as well as a string or counter value. */
  #mixedTypeKeyCount = 0
  /** Number of items that belong to counters and collections. */
  #nonStringItemCount = 0

  constructor(primaryIndex: PrimaryIndex) {
    this.#primaryIndex = primaryIndex
    this.tombstoneRuns = new TombstoneRuns(primaryIndex, this.tombstones)
    this.counters = new CounterSummaryIndex(primaryIndex)
    this.incarnations = new KeyIncarnationIndex(primaryIndex, this, (one) =>
      this.keyCounts.invalidateCachedExpiry(one),
    )
  }

  /** What the indexes add to the size of the map. */
  get bytes(): number {
    return this.incarnations.bytes + this.rankIndexes.bytes
  }

  /** The estimated real memory of the indexes. */
  get memoryBytes(): number {
    return this.incarnations.memoryBytes + this.rankIndexes.memoryBytes + this.counters.memoryBytes
  }

  /** Whether any stored item belongs to a counter or is under a subkey, such as a hash field. */
  get hasNonStringItems(): boolean {
    return this.#nonStringItemCount > 0
  }

  /** The number of user keys with stored values, expired or not. A collection counts as one key. */
  get storedKeyCount(): number {
    return (
      this.#internalKeyCount -
      this.subkeyCounts.subkeyCount +
      this.subkeyCounts.keys -
      this.#mixedTypeKeyCount
    )
  }

  /** Whether an internal key has at least one item, and all its items are tombstones. */
  hasOnlyTombstones(internalKey: string): boolean {
    return this.#tombstoneCounts.get(internalKey) === this.#primaryIndex.siblingCount(internalKey)
  }

  /**
   * Indexes an inserted item. `siblingCount`: the other items of its internal key indexed so far.
   */
  insert(item: Item, siblingCount: number): void {
    const { storedKeyCount } = this
    this.counters.insert(item, siblingCount > 0)
    this.#updateItemTotals(item, 1)
    if (!isTombstone(item)) this.tombstoneRuns.onValueInserted(item.key)
    if (!isExpiryRecordSubkey(item.key)) this.#incrementKeyTotals(item, siblingCount)
    this.#updateKeyCounts(item, storedKeyCount)
  }

  /** Unindexes a removed item. `siblingCount`: the items that remain under its internal key. */
  remove(item: Item, siblingCount: number): void {
    const { storedKeyCount } = this
    this.counters.remove(item)
    this.#updateItemTotals(item, -1)
    if (!isExpiryRecordSubkey(item.key)) this.#decrementKeyTotals(item, siblingCount)
    this.#updateKeyCounts(item, storedKeyCount)
  }

  /** Updates the indexes when the only item of an internal key is overwritten. */
  replace(oldItem: Item, newItem: Item): void {
    // The key still has its summary if this commit has removed the other items of a large counter.
    const hasSummary = this.counters.get(newItem.key) !== undefined
    if (hasSummary || !isStringValue(oldItem) || !isStringValue(newItem)) {
      this.remove(oldItem, 0)
      return this.insert(newItem, 0)
    }
    this.#updateItemTotals(oldItem, -1)
    this.#updateItemTotals(newItem, 1)
    if (oldItem.isFixed) this.keyCounts.recordItemChange(oldItem, 0)
    this.keyCounts.recordItemChange(newItem, 0)
  }

  recomputeKeyDeadlines(): void {
    this.incarnations.recomputeDirty()
  }

  /**
   * Recomputes `#mixedTypeKeyCount` after a bulk load. A load fills the primary index first, so
   * `insert` sees items that it has not been given yet, and miscounts.
   */
  onLoaded(): void {
    this.#mixedTypeKeyCount = 0
    for (const key of this.subkeyCounts.userKeys())
      if (this.#hasStringOrCounter(key)) this.#mixedTypeKeyCount++
  }

  #updateItemTotals(item: Item, delta: 1 | -1): void {
    if (isNonStringItem(item)) {
      this.#nonStringItemCount += delta
      if (isFormat1TtlSubkey(item.key)) this.format1TtlItemCount += delta
    }
    if (isTombstone(item)) {
      const bytes = delta * estimateItemBytes(item)
      this.tombstones.items += delta
      this.tombstones.bytes += bytes
      if (isWaitingTombstone(item)) {
        this.waitingTombstones.items += delta
        this.waitingTombstones.bytes += bytes
      }
      if (isDeleteMarker(item)) this.deleteMarkers.recordItemChange(item, delta)
    }
    this.incarnations.recordItemChange(item, delta)
    this.rankIndexes.recordItemChange(item, delta)
  }

  #incrementKeyTotals(item: Item, siblingCount: number): void {
    const { key: name } = item
    const tombstoneCount = this.#countTombstones(name)
    if (isTombstone(item)) {
      this.#tombstoneCounts.set(name, tombstoneCount + 1)
      this.subkeyCounts.recordElementRemoval(item, name, item.ms)
      return
    }
    const isFirst = siblingCount === tombstoneCount
    if (isFirst) this.#internalKeyCount++
    const collectionKey = this.subkeyCounts.recordAddedItem(item, isFirst)
    if (
      collectionKey !== undefined
        ? this.#hasStringOrCounter(collectionKey)
        : isFirst && this.#hasSubkeys(name)
    )
      this.#mixedTypeKeyCount++
  }

  #decrementKeyTotals(item: Item, siblingCount: number): void {
    const { key: name } = item
    const tombstoneCount = this.#countTombstones(name)
    if (isTombstone(item)) {
      if (tombstoneCount === 1) this.#tombstoneCounts.delete(name)
      else this.#tombstoneCounts.set(name, tombstoneCount - 1)
      return
    }
    const isLast = siblingCount === tombstoneCount
    if (isLast) this.#internalKeyCount--
    const collectionKey = this.subkeyCounts.recordRemovedItem(item, isLast)
    if (
      collectionKey !== undefined
        ? this.#hasStringOrCounter(collectionKey)
        : isLast && this.#hasSubkeys(name)
    )
      this.#mixedTypeKeyCount--
  }

  #updateKeyCounts(item: Item, keyCountBefore: number): void {
    const { key: name } = item
    this.keyCounts.recordItemChange(item, this.storedKeyCount - keyCountBefore)
    // If the key count is unchanged, the key may have other items. Recompute its expiry time even
    // if this item has no TTL: such an item can keep the key alive when the rest expire.
    if (this.storedKeyCount === keyCountBefore) this.keyCounts.dirtyKeys.add(userKeyOf(name))
    if (!isSubkey(name)) return
    const hasTombstones = this.#tombstoneCounts.has(name)
    if (hasTombstones || isTombstone(item))
      this.subkeyCounts.setElementMayBeHidden(name, hasTombstones && !this.hasOnlyTombstones(name))
  }

  /** Whether a string or counter value is stored for the key. Tombstones do not count. */
  #hasStringOrCounter(key: string): boolean {
    return this.#primaryIndex.countItems(key) > this.#countTombstones(key)
  }

  /**
   * The number of tombstones under an internal key. Skips the lookup if the Map is empty, because
   * even that lookup would hash the string.
   */
  #countTombstones(internalKey: string): number {
    return this.#tombstoneCounts.size === 0 ? 0 : (this.#tombstoneCounts.get(internalKey) ?? 0)
  }

  #hasSubkeys(key: string): boolean {
    return this.subkeyCounts.keys > 0 && this.subkeyCounts.of(key) !== undefined
  }
}
