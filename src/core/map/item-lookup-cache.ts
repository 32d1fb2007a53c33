/**
 * A two-way set-associative cache for lookups of items by key. It saves a search in the ordered
 * index, which touches about twenty scattered items, mostly CPU cache misses.
 *
 * Each key hashes to a pair of slots, and a new entry evicts one of them, so memory is bounded.
 */
import type { Item } from './item.ts'

type Slots = (Item | undefined)[]

/** Bounds on the cache's slot count, which is a power of two. `SLOTS_MAX` slots take 4 MiB. */
const SLOTS_MIN = 64
const SLOTS_MAX = 512 * 1024
/** With fewer slots per item, collisions would evict many entries. */
const SLOTS_PER_ITEM = 4

export class ItemLookupCache {
  #slots = allocateSlots(0)

  /** The cached item of a key, or undefined on a miss. */
  get(key: string): Item | undefined {
    const slot = this.#hashKeyToSlot(key)
    const first = this.#slots[slot]
    if (first?.key === key) return first
    const second = this.#slots[slot ^ 1]
    return second?.key === key ? second : undefined
  }

  /** Caches an item that has no siblings. The cache grows in proportion to `replicaItemCount`. */
  add(item: Item, replicaItemCount: number): void {
    // Resizing clears the cache, because every key hashes to different slots.
    if (this.#slots.length < Math.min(replicaItemCount * SLOTS_PER_ITEM, SLOTS_MAX)) {
      this.#slots = allocateSlots(replicaItemCount)
    }
    const slot = this.#hashKeyToSlot(item.key)
    this.#slots[this.#slots[slot] === undefined ? slot : slot ^ 1] = item
  }

  /** Updates the entry, if cached, after the only item of a key was overwritten. */
  replace(old: Item, item: Item): void {
    const slot = this.#slotOf(item.key)
    if (this.#slots[slot] === old) this.#slots[slot] = item
  }

  /** Invalidates the entry of a key whose items have changed. */
  invalidate(key: string): void {
    const slot = this.#slotOf(key)
    if (this.#slots[slot]?.key === key) this.#slots[slot] = undefined
  }

  /**
   * Each key has two candidate slots. Returns the first if it holds the key's item, and otherwise
   * the second. The caller must check whether the returned slot holds the key.
   */
  #slotOf(key: string): number {
    const slot = this.#hashKeyToSlot(key)
    return this.#slots[slot]?.key === key ? slot : slot ^ 1
  }

  #hashKeyToSlot(key: string): number {
    let hash = 0
    for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193)
    return (hash ^ (hash >>> 15)) & (this.#slots.length - 1)
  }
}

function allocateSlots(replicaItemCount: number): Slots {
  let count = SLOTS_MIN
  while (count < replicaItemCount * SLOTS_PER_ITEM && count < SLOTS_MAX) count *= 2
  return new Array<Item | undefined>(count).fill(undefined)
}
