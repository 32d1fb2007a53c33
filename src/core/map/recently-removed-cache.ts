/**
 * A cache of recently removed items. It detects a dot that was issued twice, for different keys
 * (R14 dot-conflict).
 *
 * Suppose that replica A has the dot under key x, and replica B has it under key y. Anti-entropy
 * compares key by key. A finds that B has seen the dot but lacks the item of x, so A removes that
 * item. B likewise removes the item of y, and both writes would be lost silently. With this cache,
 * A notices the conflict when the item of y arrives.
 *
 * Only items that were removed without a known delete are cached: expired items, and items removed
 * as in this example. A restart keeps only their hashes (`removed-item-hashes.ts`).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { dotToLookupKey, hashPrefix, estimateItemBytes } from '../items/item.ts'
import type { Dot, Item } from '../items/item.ts'
import { RemovedItemHashes } from './removed-item-hashes.ts'

const ITEMS_MAX = 4096
/** Memory limit of the cache. */
const BYTES_MAX = 8 * 1024 * 1024

export class RecentlyRemovedCache {
  readonly stored = new RemovedItemHashes()
  /** The removed items by dot, in order of removal. */
  readonly #byDot = new Map<string, Item>()
  readonly #bytesMax: () => number
  #bytes = 0
  #hasValuesOnDisk = false

  /** @param bytesMax returns the current size limit, which applies if it is below `BYTES_MAX` */
  constructor(bytesMax = (): number => Infinity) {
    this.#bytesMax = bytesMax
  }

  add(item: Item): void {
    this.delete(item)
    if (item.bytesOnDisk === 0) item.detach()
    else this.#hasValuesOnDisk = true
    this.#byDot.set(dotToLookupKey(item), item)
    this.#bytes += estimateItemBytes(item)
    const bytesMax = Math.min(BYTES_MAX, this.#bytesMax())
    for (const oldest of this.#byDot.values()) {
      if (this.#byDot.size <= ITEMS_MAX && this.#bytes <= bytesMax) return
      this.delete(oldest)
    }
  }

  /**
   * Call it after a commit, so that no cached item keeps a log on the disk. `add` reads no value,
   * because most items of a large purge are evicted at once.
   */
  detachValuesOnDisk(): void {
    if (!this.#hasValuesOnDisk) return
    this.#hasValuesOnDisk = false
    for (const item of this.#byDot.values()) if (item.bytesOnDisk > 0) item.detach()
  }

  delete(dot: Dot): void {
    this.stored.delete(dot)
    const mapKey = dotToLookupKey(dot)
    const item = this.#byDot.get(mapKey)
    if (item === undefined) return
    this.#byDot.delete(mapKey)
    this.#bytes -= estimateItemBytes(item)
  }

  /**
   * Returns the recently removed item with this dot, if its contents differ from those of another
   * item with the same dot. `otherHashPrefix` is the truncated hash of that other item.
   */
  findConflictingItem(dot: Dot, otherHashPrefix: string): Item | undefined {
    const item = this.#byDot.get(dotToLookupKey(dot))
    return item === undefined || hashPrefix(item) === otherHashPrefix ? undefined : item
  }

  /**
   * Whether a recently removed item with this dot had other contents. If `findConflictingItem` lacks
   * it, only its hash is left, and it loses the conflict.
   */
  hasConflict(dot: Dot, otherHashPrefix: string): boolean {
    return (
      this.findConflictingItem(dot, otherHashPrefix) !== undefined ||
      this.stored.differsFrom(dot, otherHashPrefix)
    )
  }
}

/**
 * Picks the winner if a peer's item has the same dot as a different item that this replica removed.
 * The conflict itself may have caused the removal (see the top of this file), so the caller
 * restores a removed item that wins.
 *
 * A removed item with an expiry always loses, because it would only be purged again. Otherwise the
 * greater hash wins, as in a conflict with a stored item. All replicas must use the same rule, or
 * they could swap the two items forever.
 */
export function removedItemWinsDotConflict(removedItem: Item, otherHashPrefix: string): boolean {
  return removedItem.expiry === 0 && hashPrefix(removedItem) > otherHashPrefix
}
