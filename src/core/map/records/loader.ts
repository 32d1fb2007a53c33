/**
 * Rebuilds a replica from the records of its store (`record-layout.ts`), and finds what is wrong with them.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { toBinary, toHex } from '../../dots/bytes.ts'
import { gather, rangeOf } from '../../dots/codec.ts'
import { covers, decodeIntervals, EMPTY } from '../../dots/intervals.ts'
import { isEntry, watermarksIn } from '../change-log/change-log.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'
import { compareDots, lanesToBytes } from '../item.ts'
import type { Format, Hash, Item } from '../item.ts'
import { readImageBlock, readImageLabel } from './image.ts'
import type { RawRecord } from './raw-batch.ts'
import {
  addItem,
  CONTEXT,
  decodeMeta,
  formatOf,
  hasHash,
  hasKey,
  HEARSAY,
  ITEM,
  itemIn,
  MAP,
  MAP_BYTES,
  META,
  NO_HISTORY,
  NO_META,
  sumOf,
} from './record-layout.ts'
import type { Meta, Sum, Sums } from './record-layout.ts'
import { sumsOf } from './records.ts'
import { Replica } from '../replica.ts'
import type { MemoryCheck } from '../memory-bound.ts'

/** How many faults of a store are named; the rest is only counted. */
const DAMAGE_NAMED_MAX = 16
/** What the three orders of a replica take for an item, beyond its place in the list of the loaded ones. */
const ORDERS_BYTES = 20

export interface Loaded {
  replica: Replica
  meta: Meta
  /** Absent in a store that was never used, and if it cannot be read. */
  map: Uint8Array | undefined
  /** Human-readable descriptions of the damage. If there is damage, the replica is as `record-layout.ts` describes. */
  damage: readonly string[]
  /** Items that were written and are not intact; undefined if their count was lost as well. */
  itemsLost: number | undefined
}

export interface StoreSummary {
  format: Format
  items: number
  dots: number
  actors: number
  /** The hash of the context. */
  context: string
  /** The sum of the hashes of all items. */
  fingerprint: string
}

/** Rebuilds a replica from the records of a store, which come in ascending order of their keys. */
export class Loader {
  readonly #hash: Hash
  readonly #replica: Replica
  readonly #keepsItems: boolean
  readonly #items: Item[] = []
  readonly #damage: string[] = []
  #damagedMore = 0
  #meta: { meta: Meta; sums: Sums } | undefined
  #map: Uint8Array | undefined
  #identity: string | undefined
  #records = 0
  #intact = 0
  #unreadable = 0
  readonly #sum: Sum = [0, 0, 0, 0]
  #last: Item | undefined
  /** The dots of its actor in the context. */
  #seen = EMPTY

  /** @param keepsItems false to check a store without keeping all of it in memory; then `finish` cannot be used */
  constructor(hash: Hash, keepsItems = true) {
    this.#hash = hash
    this.#replica = new Replica(hash)
    this.#keepsItems = keepsItems
  }

  /** Whether the store may belong to another cluster: it names no map, and no item in it can be read with this cluster's key. */
  get strange(): boolean {
    return this.#map === undefined && this.#intact === 0 && this.#unreadable > 0
  }

  add(records: readonly RawRecord[]): void {
    for (const record of records) {
      this.#records++
      if (!this.#addOne(record)) {
        this.damaged(`record ${toHex(toBinary(record.key.subarray(0, 32)))} cannot be read`)
      }
    }
  }

  /** Prepares for the image with this label, after all other records were added. False if the store should have other items. */
  expectImage(label: Uint8Array): boolean {
    const slabBytes = this.#meta && readImageLabel(label, this.#meta.sums)
    if (slabBytes !== undefined) this.#replica.slabs.reserve(slabBytes)
    return slabBytes !== undefined
  }

  /** Adds a block of that image in place of the records of its items; false if it is malformed. Nothing refers to the block afterwards. */
  addImage(block: Uint8Array): boolean {
    return readImageBlock(block, (item) => this.#take(item))
  }

  /** Whether the added items are those of the store's last commit. */
  get hasAllItems(): boolean {
    const sums = this.#meta?.sums
    return sums?.count === this.#intact && sameSum(sums.items, this.#sum)
  }

  /** The memory that `finish` will take in its first step. */
  get bytesToCome(): number {
    return this.#items.length * ORDERS_BYTES
  }

  /** The store could not read something. Everything before and after it is still used. */
  damaged(what: string): void {
    if (this.#damage.includes(what)) return
    if (this.#damage.length < DAMAGE_NAMED_MAX) this.#damage.push(what)
    else this.#damagedMore++
  }

  /** How many records were added. */
  get records(): number {
    return this.#records
  }

  /** The id of the map; absent until its record was added. */
  get map(): Uint8Array | undefined {
    return this.#map
  }

  /** The sums of the records that were added. */
  get sums(): Sums {
    const context = sumOf(this.#replica.context.hash())
    return { count: this.#intact, items: this.#sum, context }
  }

  /** The state of the replica, by the records that were added. */
  get meta(): Meta {
    return this.#withIdentity(this.#meta?.meta ?? NO_META)
  }

  /** Whether the added records have the items and the context of a replica. */
  hasSumsOf(replica: Replica): boolean {
    const [own, other] = [this.sums, sumsOf(replica)]
    return (
      own.count === other.count &&
      sameSum(own.items, other.items) &&
      sameSum(own.context, other.context)
    )
  }

  /** What the added records contain. */
  summary(): StoreSummary {
    const { context } = this.#replica
    return {
      format: formatOf(this.#meta?.meta ?? NO_META),
      items: this.#intact,
      dots: context.dots,
      actors: context.actors,
      context: toBinary(context.hash()),
      fingerprint: toBinary(lanesToBytes(this.#sum)),
    }
  }

  /** What is wrong with the store. Call it when all records were added. */
  check(): readonly string[] {
    if (this.#records > 0) this.#checkSums()
    const more = this.#damagedMore === 0 ? [] : [`and ${this.#damagedMore} more`]
    return [...this.#damage, ...more]
  }

  finish(checkMemory?: MemoryCheck): Loaded {
    const damage = this.check()
    const map = this.#map
    if (damage.length === 0) {
      this.#replica.load(this.#items, checkMemory)
      return {
        replica: this.#replica,
        meta: this.meta,
        map,
        damage,
        itemsLost: 0,
      }
    }
    const replica = new Replica(this.#hash)
    for (const [actor, seen] of gather(this.#items.map(rangeOf))) replica.context.add(actor, seen)
    replica.load(this.#items, checkMemory)
    replica.watermarks.set({ ...replica.watermarks.state, isDamaged: true })
    const meta = this.#withIdentity({ ...NO_META, clock: this.#meta?.meta.clock ?? 0 })
    const format2 = this.#meta?.meta.format2
    if (format2 !== undefined) meta.format2 = format2
    // The record is lost, so assume a fleet.
    else if (replica.hasFormat2) meta.format2 = { ...NO_HISTORY, isShared: true, hadFleet: true }
    const written = this.#meta?.sums.count
    const itemsLost = written === undefined ? undefined : Math.max(written - this.#intact, 0)
    return { replica, meta, map, damage, itemsLost }
  }

  #withIdentity(meta: Meta): Meta {
    return this.#identity === undefined ? meta : { ...meta, identity: this.#identity }
  }

  #checkSums(): void {
    if (this.#map === undefined) this.damaged('the record of the map is missing')
    if (this.#meta === undefined) return this.damaged('the record of sums and count is missing')
    const { sums } = this.#meta
    if (sums.count !== this.#intact) {
      this.damaged(`${this.#intact} items are intact, ${sums.count} were written`)
    }
    if (!sameSum(this.#sum, sums.items)) {
      this.damaged('the sum of the item hashes differs from the one written')
    }
    if (!sameSum(sumOf(this.#replica.context.hash()), sums.context)) {
      this.damaged('the context differs from the one written')
    }
  }

  #addOne({ key, value }: RawRecord): boolean {
    switch (key[0]) {
      case CONTEXT:
        return this.#addContext(key, value)
      case HEARSAY:
        return this.#addHearsay({ key, value })
      case ITEM:
        return this.#addItem(key, value)
      case META:
        this.#meta = decodeMeta(value, this.#hash)
        return key.length === 1 && this.#meta !== undefined
      case MAP:
        if (key.length !== 1 || value.length !== MAP_BYTES) return false
        this.#map = value
        return true
      case undefined:
      default:
        return false
    }
  }

  #addContext(key: Uint8Array, value: Uint8Array): boolean {
    const seen = decodeIntervals(value)
    if (key.length !== 1 + ACTOR_BYTES || seen === undefined) return false
    const actor = toBinary(key.subarray(1))
    if (seen.length > 0) this.#replica.context.add(actor, seen)
    else this.#identity = actor
    return true
  }

  #addHearsay(record: RawRecord): boolean {
    if (isEntry(record)) {
      if (this.#replica.tentative.load(record)) return true
      const watermarks = watermarksIn(record)
      if (watermarks !== undefined) this.#replica.watermarks.load(watermarks)
      else if (this.#keepsItems) this.#replica.changes.load(record)
      return true
    }
    const { key, value } = record
    const dots = decodeIntervals(value)
    if (key.length !== 1 + ACTOR_BYTES || dots === undefined) return false
    this.#replica.hearsay.add(toBinary(key.subarray(1)), dots)
    return true
  }

  #addItem(key: Uint8Array, value: Uint8Array): boolean {
    const item = itemIn(value, this.#hash)
    if (item === undefined || !hasHash(item, value) || !hasKey(item, key) || !this.#take(item)) {
      this.#unreadable++
      return false
    }
    return true
  }

  #take(item: Item): boolean {
    if (this.#repeats(item)) return false
    // Strings are shared at once: a million copies would survive the garbage collector until the end of the load.
    if (item.generation === this.#last?.generation) item.generation = this.#last?.generation
    if (item.actor === this.#last?.actor) item.actor = this.#last.actor
    // Contexts come before items, so they are complete by now.
    else this.#seen = this.#replica.context.get(item.actor)
    this.#last = item
    this.#intact++
    addItem(this.#sum, item, 1)
    if (this.#keepsItems) {
      // The copy lets the record be freed.
      item.moveTo(this.#replica.slabs)
      this.#items.push(item)
    }
    if (!covers(this.#seen, item.counter)) {
      this.damaged(`the context lacks the held item ${toHex(item.actor)}:${item.counter}`)
    }
    return true
  }

  /** Keys ascend, so only damage can bring one again. */
  #repeats(item: Item): boolean {
    return this.#last !== undefined && compareDots(this.#last, item) >= 0
  }
}

function sameSum(a: Sum, b: Sum): boolean {
  return a.every((value, index) => value === b[index])
}
