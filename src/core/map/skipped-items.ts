/**
 * The dots of peers' items that were skipped because the map was full (R19 skip-when-full). Each
 * request for a pull includes this list, so that peers do not resend those items. Dots are grouped
 * by arrival, so that freeing a little memory triggers only a little traffic.
 *
 * This is only a cache: an item that is missing from it is just sent again.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ContextPart, ContextView } from '../dots/context.ts'
import type { Dot } from '../dots/dot.ts'
import { MutableDotSet } from '../dots/growing-set.ts'
import { countWithin, rangesOf } from '../dots/intervals.ts'

/**
 * Skipped items are fetched again in groups. A group's items add up to this fraction of the map's
 * capacity, but at least to `GROUP_BYTES_MIN`.
 */
const BATCH_SHARE = 1 / 256
const BATCH_BYTES_MIN = 16 * 1024
/** The memory of this cache: a share of the map's capacity, within bounds. */
const MEMORY = { share: 1 / 16, min: 256 * 1024, max: 4 * 1024 * 1024 }
/** Estimated memory of a set of skipped dots: per actor, and per counter interval. */
const ACTOR_BYTES = 400
const INTERVAL_BYTES = 32

export interface Skip {
  /** The size of the item. */
  bytes: number
  /** The free memory that the item needs in order to be accepted. */
  roomNeeded: number
  /**
   * Whether the item hit the map's hard limit (N4 map-isolation). The normal memory limit always
   * admits the items that EXPIRE and PERSIST write, but the hard limit admits nothing.
   */
  isAnyKind: boolean
}

/**
 * Items that were skipped for lack of memory, and will be fetched again together. `bytes` is their
 * total size. `freeBytesNeeded` is the smallest requirement among them.
 */
class Batch implements Skip {
  readonly dots = new MutableDotSet()
  bytes = 0
  roomNeeded = Infinity
  isAnyKind = false
  memory = 0

  count(skip: Skip, memory: number): void {
    this.bytes += skip.bytes
    this.roomNeeded = Math.min(this.roomNeeded, skip.roomNeeded)
    this.isAnyKind ||= skip.isAnyKind
    this.memory += memory
  }

  isCoveredBy(context: ContextView): boolean {
    return [...this.dots].every(([actor, set]) =>
      rangesOf(set).every(({ from, to }) => countWithin(context.get(actor), from, to) > to - from),
    )
  }
}

export class SkippedItems {
  #batches: Batch[] = []
  /** The union of all groups. Its totals also count items whose dots did not fit in this cache. */
  #all = new Batch()
  /**
   * Whether this cache had no room for some skipped dots, so that every pull resends their items.
   */
  hasOverflowed = false

  /** How much memory must be free before any skipped item fits. Infinity if none is skipped. */
  get roomNeeded(): number {
    return this.#all.roomNeeded
  }

  get isEmpty(): boolean {
    return this.#all.bytes === 0
  }

  get mayHaveRecords(): boolean {
    return this.#all.isAnyKind
  }

  get dots(): ContextPart {
    return new Map(this.#all.dots)
  }

  has({ actor, counter }: Dot): boolean {
    return this.#all.dots.covers(actor, counter)
  }

  add(dot: Dot, skip: Skip, capacity: number): void {
    if (this.has(dot)) return
    if (this.#all.memory >= Math.min(Math.max(MEMORY.share * capacity, MEMORY.min), MEMORY.max)) {
      this.hasOverflowed = true
      return this.#all.count(skip, 0)
    }
    let batch = this.#batches.at(-1)
    if (batch === undefined || batch.bytes >= Math.max(BATCH_SHARE * capacity, BATCH_BYTES_MIN))
      this.#batches.push((batch = new Batch()))
    const { actor, counter } = dot
    const head = batch.dots.head(actor)
    const memory = head === 0 ? ACTOR_BYTES : head === counter - 1 ? 0 : INTERVAL_BYTES
    for (const one of [batch, this.#all]) {
      one.dots.addRange(actor, counter, counter)
      one.count(skip, memory)
    }
  }

  /**
   * Forgets about as many skipped items as fit into `freeBytes`, so that the next pull fetches
   * them. Also clears `hasOverflowed`.
   */
  release(room: number): void {
    let left = room
    this.#retainBatches((batch) => {
      if (batch.roomNeeded > left) return true
      left -= batch.bytes
      return false
    })
  }

  /** Forgets each group of skipped items once the causal context covers all of its dots. */
  prune(context: ContextView): void {
    if (!this.hasOverflowed) this.#retainBatches((batch) => !batch.isCoveredBy(context))
  }

  #retainBatches(stays: (batch: Batch) => boolean): void {
    const batches = this.#batches.filter(stays)
    if (batches.length === this.#batches.length && !this.hasOverflowed) return
    this.#batches = batches
    this.#all = new Batch()
    this.hasOverflowed = false
    for (const batch of batches) {
      this.#all.count(batch, batch.memory)
      for (const [actor, set] of batch.dots)
        for (const { from, to } of rangesOf(set)) this.#all.dots.addRange(actor, from, to)
    }
  }
}
