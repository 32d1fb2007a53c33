/**
 * A two-way set-associative cache of the items that readers looked up by key. A search in the
 * ordered index touches about twenty scattered items, mostly CPU cache misses.
 *
 * Each key hashes to a pair of slots, and a new entry evicts one of them, so memory is bounded.
 */
import type { Item } from './item.ts'

type Places = (Item | undefined)[]

/** The slot count is a power of two that grows with the number of items, up to 4 MiB. */
const PLACES_MIN = 64
const PLACES_MAX = 512 * 1024
/** With fewer slots per item, collisions would evict many entries. */
const PLACES_PER_ITEM = 4

export class RecentItems {
  #places = placesFor(0)

  /** The cached item of a key, or undefined on a miss. */
  get(key: string): Item | undefined {
    const place = this.#firstPlace(key)
    const first = this.#places[place]
    if (first?.key === key) return first
    const second = this.#places[place ^ 1]
    return second?.key === key ? second : undefined
  }

  /** Caches an item that has no siblings. `items` is the number of items in the replica. */
  add(item: Item, items: number): void {
    // Resizing clears the cache, because every key hashes to different slots.
    if (this.#places.length < Math.min(items * PLACES_PER_ITEM, PLACES_MAX)) {
      this.#places = placesFor(items)
    }
    const place = this.#firstPlace(item.key)
    this.#places[this.#places[place] === undefined ? place : place ^ 1] = item
  }

  /** Updates the entry, if cached, after the only item of a key was overwritten. */
  replace(old: Item, item: Item): void {
    const place = this.#placeOf(item.key)
    if (this.#places[place] === old) this.#places[place] = item
  }

  /** Invalidates the entry of a key whose items have changed. */
  forget(key: string): void {
    const place = this.#placeOf(key)
    if (this.#places[place]?.key === key) this.#places[place] = undefined
  }

  /** The slot that holds the key's item, if it is cached. */
  #placeOf(key: string): number {
    const place = this.#firstPlace(key)
    return this.#places[place]?.key === key ? place : place ^ 1
  }

  #firstPlace(key: string): number {
    let hash = 0
    for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193)
    return (hash ^ (hash >>> 15)) & (this.#places.length - 1)
  }
}

function placesFor(items: number): Places {
  let count = PLACES_MIN
  while (count < items * PLACES_PER_ITEM && count < PLACES_MAX) count *= 2
  return new Array<Item | undefined>(count).fill(undefined)
}
