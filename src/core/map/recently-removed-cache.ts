/**
 * A cache of items that were recently removed without a known delete. Either they expired, or a
 * peer had seen their dot but had no such item under their key.
 *
 * The cache detects a dot that was issued twice, for different keys (R14 dot-conflict).
 * Anti-entropy compares key by key, so each side would silently take its own item as removed. While
 * the removed item is cached, the conflict is detected as soon as the other item arrives.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { dotToMapKey, hashPrefix, estimateItemBytes } from './item.ts'
import type { Dot, Item } from './item.ts'

const ITEMS_MAX = 4096
/** Memory limit of the cache. */
const BYTES_MAX = 8 * 1024 * 1024

export class RecentlyRemovedCache {
  /** The removed items by dot, in order of removal. */
  readonly #byDot = new Map<string, Item>()
  readonly #bytesMax: () => number
  #bytes = 0

  /** @param bytesMax returns the current size limit, which applies if it is below `BYTES_MAX` */
  constructor(bytesMax = (): number => Infinity) {
    this.#bytesMax = bytesMax
  }

  add(item: Item): void {
    this.delete(item)
    item.detach()
    this.#byDot.set(dotToMapKey(item), item)
    this.#bytes += estimateItemBytes(item)
    const bytesMax = Math.min(BYTES_MAX, this.#bytesMax())
    for (const oldest of this.#byDot.values()) {
      if (this.#byDot.size <= ITEMS_MAX && this.#bytes <= bytesMax) return
      this.delete(oldest)
    }
  }

  delete(dot: Dot): void {
    const mapKey = dotToMapKey(dot)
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
    const item = this.#byDot.get(dotToMapKey(dot))
    return item === undefined || hashPrefix(item) === otherHashPrefix ? undefined : item
  }
}

/**
 * Resolves a conflict between two different items with the same dot, one of them already removed
 * here. The greater hash wins, as it does between stored items. Otherwise replicas could replace
 * the two with each other forever. A removed item with an expiry always loses: it disappears
 * anyway.
 */
export function removedItemWinsDotConflict(removedItem: Item, otherHashPrefix: string): boolean {
  return removedItem.expiry === 0 && hashPrefix(removedItem) > otherHashPrefix
}
