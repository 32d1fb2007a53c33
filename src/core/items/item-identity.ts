/**
 * Equality of items. A replica returns a new `Item` for each read, so `===`, `includes`, and a plain
 * Set or Map do not recognize an item. `npm run check` rejects them.
 */
import type { Item } from './item.ts'

/** Whether both are items, with the same dot and the same hash. */
export function isSameItem(a: Item | undefined, b: Item | undefined): boolean {
  return (
    a !== undefined &&
    b !== undefined &&
    a.lane0 === b.lane0 &&
    a.lane1 === b.lane1 &&
    a.lane2 === b.lane2 &&
    a.lane3 === b.lane3 &&
    a.counter === b.counter &&
    a.actor === b.actor
  )
}

export function includesItem(items: readonly Item[], item: Item): boolean {
  return items.some((one) => isSameItem(one, item))
}

/** Below this many, a linear search is faster than a set. */
const SEARCHED_ITEMS_MAX = 8

export function excludeItems(items: readonly Item[], excluded: readonly Item[]): Item[] {
  if (excluded.length <= SEARCHED_ITEMS_MAX)
    return items.filter((item) => !includesItem(excluded, item))
  const set = new ItemSet(excluded)
  return items.filter((item) => !set.has(item))
}

/** The one object that stands for each item in a Set or Map. */
class Representatives {
  /** By the first word of the hash. Created lazily, because most sets of a commit stay empty. */
  #buckets: Map<number, Item[]> | undefined

  /** The representative of `item`, or else `item` itself. */
  find(item: Item): Item {
    return this.#buckets?.get(item.lane0)?.find((one) => isSameItem(one, item)) ?? item
  }

  /** Makes `item` the representative unless it has one, and returns the representative. */
  add(item: Item): Item {
    const bucket = (this.#buckets ??= new Map<number, Item[]>()).get(item.lane0)
    if (bucket === undefined) this.#buckets.set(item.lane0, [item])
    else if (includesItem(bucket, item)) return this.find(item)
    else bucket.push(item)
    return item
  }

  /** Like `find`, and forgets the representative. */
  take(item: Item): Item {
    const bucket = this.#buckets?.get(item.lane0)
    const index = bucket?.findIndex((one) => isSameItem(one, item)) ?? -1
    if (index < 0) return item
    if (bucket!.length === 1) this.#buckets!.delete(item.lane0)
    return bucket!.splice(index, 1)[0]!
  }

  clear(): void {
    this.#buckets = undefined
  }
}

export class ItemSet extends Set<Item> {
  readonly #representatives = new Representatives()

  constructor(items: Iterable<Item> = []) {
    super()
    for (const item of items) this.add(item)
  }

  override has(item: Item): boolean {
    return super.has(this.#representatives.find(item))
  }

  override add(item: Item): this {
    return super.add(this.#representatives.add(item))
  }

  override delete(item: Item): boolean {
    return super.delete(this.#representatives.take(item))
  }

  override clear(): void {
    this.#representatives.clear()
    super.clear()
  }
}

export class ItemMap<Value> extends Map<Item, Value> {
  readonly #representatives = new Representatives()

  override has(item: Item): boolean {
    return super.has(this.#representatives.find(item))
  }

  override get(item: Item): Value | undefined {
    return super.get(this.#representatives.find(item))
  }

  override set(item: Item, value: Value): this {
    return super.set(this.#representatives.add(item), value)
  }

  override delete(item: Item): boolean {
    return super.delete(this.#representatives.take(item))
  }

  override clear(): void {
    this.#representatives.clear()
    super.clear()
  }
}
