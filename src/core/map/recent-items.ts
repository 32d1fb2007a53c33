/**
 * A two-way set-associative cache of the items that readers looked up by key. The search in the ordered index visits some twenty
 * items all over the memory, and most of them are CPU cache misses.
 *
 * Each key has two places, which it shares with other keys, and the latest one takes one of them. So the memory is limited.
 */
import type { Item } from './item.ts'

type Places = (Item | undefined)[]

/** The number of places is a power of two, and grows with the number of items up to the largest: 4 MiB. */
const PLACES_MIN = 64
const PLACES_MAX = 512 * 1024
/** With fewer places for each item, many would lose theirs. */
const PLACES_PER_ITEM = 4

export class RecentItems {
  #places = placesFor(0)

  /** The item that was remembered for this key, if no other has taken its place. */
  get(key: string): Item | undefined {
    const place = this.#firstPlace(key)
    const first = this.#places[place]
    if (first?.key === key) return first
    const second = this.#places[place ^ 1]
    return second?.key === key ? second : undefined
  }

  /** Remembers the only item of a key. `items`: how many there are in all. */
  add(item: Item, items: number): void {
    // The cache is cleared, because each key gets other places.
    if (this.#places.length < Math.min(items * PLACES_PER_ITEM, PLACES_MAX)) {
      this.#places = placesFor(items)
    }
    const place = this.#firstPlace(item.key)
    this.#places[this.#places[place] === undefined ? place : place ^ 1] = item
  }

  /** An item takes the place of the only one of its key. */
  replace(old: Item, item: Item): void {
    const place = this.#placeOf(item.key)
    if (this.#places[place] === old) this.#places[place] = item
  }

  /** Call it when the items of a key change. */
  forget(key: string): void {
    const place = this.#placeOf(key)
    if (this.#places[place]?.key === key) this.#places[place] = undefined
  }

  /** Where the item of a key is, if it is there. */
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
