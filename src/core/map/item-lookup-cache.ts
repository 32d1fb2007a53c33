/**
 * A two-way set-associative cache for lookups of records by key. It saves a search in the ordered
 * index, which touches about twenty scattered records, mostly CPU cache misses.
 *
 * Each key hashes to a pair of slots, and a new entry evicts one of them, so memory is bounded.
 */
import type { PackedItems } from './packed-items.ts'
import type { Address } from './slabs.ts'

type Slots = (Address | undefined)[]

const SLOT_BYTES = 8
/** Bounds on the cache's slot count, which is a power of two. */
const SLOTS_MIN = 64
const SLOTS_MAX = 512 * 1024
/** With fewer slots per item, collisions would evict many entries. */
const SLOTS_PER_ITEM = 4

export class ItemLookupCache {
  readonly #records: PackedItems
  readonly #bytesMax: () => number
  #slots: Slots = []

  constructor(records: PackedItems, bytesMax: () => number) {
    this.#bytesMax = bytesMax
    this.#records = records
  }

  /** The cached record of a key, or undefined on a miss. */
  get(key: string): Address | undefined {
    const slot = this.#findSlot(key)
    return slot === undefined ? undefined : this.#slots[slot]
  }

  /** Caches a record that has no siblings. The cache grows in proportion to `replicaItemCount`. */
  add(key: string, address: Address, replicaItemCount: number): void {
    const wanted = Math.min(
      replicaItemCount * SLOTS_PER_ITEM,
      SLOTS_MAX,
      this.#bytesMax() / SLOT_BYTES,
    )
    // Resizing clears the cache, because every key hashes to different slots.
    if (this.#slots.length < wanted) this.#slots = allocateSlots(wanted)
    const slot = this.#hashKeyToSlot(key)
    this.#slots[this.#slots[slot] === undefined ? slot : slot ^ 1] = address
  }

  /** Changes or removes the entry of a key, if it is cached. Its old record must still be readable. */
  update(key: string, address: Address | undefined): void {
    const slot = this.#findSlot(key)
    if (slot !== undefined) this.#slots[slot] = address
  }

  #findSlot(key: string): number | undefined {
    if (this.#slots.length === 0) return undefined
    const slot = this.#hashKeyToSlot(key)
    if (this.#holds(slot, key)) return slot
    return this.#holds(slot ^ 1, key) ? slot ^ 1 : undefined
  }

  #holds(slot: number, key: string): boolean {
    const address = this.#slots[slot]
    return address !== undefined && this.#records.compareToKey(address, key) === 0
  }

  #hashKeyToSlot(key: string): number {
    let hash = 0
    for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193)
    return (hash ^ (hash >>> 15)) & (this.#slots.length - 1)
  }
}

function allocateSlots(wanted: number): Slots {
  let count = SLOTS_MIN
  while (count < wanted) count *= 2
  return new Array<Address | undefined>(count).fill(undefined)
}
