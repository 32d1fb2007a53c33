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

export class Dropped {
  /** The oldest first. */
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
    const text = dotToMapKey(dot)
    const item = this.#byDot.get(text)
    if (item === undefined) return
    this.#byDot.delete(text)
    this.#bytes -= estimateItemBytes(item)
  }

  /** The dropped item with this dot, if its hash differs from `prefix`. */
  findConflictingItem(dot: Dot, prefix: string): Item | undefined {
    const item = this.#byDot.get(dotToMapKey(dot))
    return item === undefined || hashPrefix(item) === prefix ? undefined : item
  }
}

/**
 * Whether a dropped item wins the conflict with another item of the same dot, whose hash is
 * `prefix`. The greater hash wins, as it does between held items; otherwise the two could replace
 * each other forever around a ring of replicas. An item with an expiry always loses, because it
 * disappears anyway.
 */
export function winsDotConflict(dropped: Item, prefix: string): boolean {
  return dropped.expiry === 0 && hashPrefix(dropped) > prefix
}
