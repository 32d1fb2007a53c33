/**
 * The dots of peers' items that were skipped because the map was full (R19 skip-when-full). Each
 * request for a pull includes this list, so that peers do not resend those items. Dots are grouped
 * in batches, so that freeing a little memory triggers only a little traffic.
 *
 * This is only a cache: an item that is missing from it is just sent again.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ContextPart, ContextView } from '../dots/context.ts'
import type { Dot } from '../dots/dot.ts'
import { MutableDotSet } from '../dots/growing-set.ts'
import { countWithin, rangesOf } from '../dots/intervals.ts'

/** Total item size per batch: a fraction of the map's capacity, with a minimum. */
const BATCH_SHARE = 1 / 256
const BATCH_BYTES_MIN = 16 * 1024
/** The memory of this cache: a share of the map's capacity, within bounds. */
const MEMORY = { share: 1 / 16, min: 256 * 1024, max: 4 * 1024 * 1024 }
/** Estimated memory of each actor in a batch, and of each of its intervals. */
const ACTOR_BYTES = 400
const INTERVAL_BYTES = 32

export interface Skip {
  /** The size of the item. */
  bytes: number
  /** The free memory that the item needs in order to be accepted. */
  roomNeeded: number
  /**
   * Whether the item was skipped at the hard memory limit of a named map (N4 map-isolation). Unlike
   * the normal limit, that one also skips TTL changes (EXPIRE, PERSIST), so the item may be of any
   * kind.
   */
  isAnyKind: boolean
}

/** A group of skipped items. `bytes` is their total, and `roomNeeded` their minimum. */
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
  /** The aggregate of all batches, plus the sizes of items that overflowed the list. */
  #all = new Batch()
  /** Whether some dots did not fit in the list, so that every pull resends their items. */
  hasOverflowed = false

  /** The least free memory with which some skipped item would fit; Infinity if none is skipped. */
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
   * Clears the overflow flag, and removes about as many items from the list as fit into `room`. The
   * next pull fetches them.
   */
  release(room: number): void {
    let left = room
    this.#retainBatches((batch) => {
      if (batch.roomNeeded > left) return true
      left -= batch.bytes
      return false
    })
  }

  /** Forgets the batches whose items have all arrived or were removed. */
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
