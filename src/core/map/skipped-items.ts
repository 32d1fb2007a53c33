/**
 * The dots of the items of peers for which a full map had no room (R19). Pulls name them, so that
 * they are not sent again. They are kept in batches, so that a little room costs a little traffic.
 *
 * This is only a cache: an item that it does not know arrives once more.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ContextPart, ContextView } from '../dots/context.ts'
import type { Dot } from '../dots/dot.ts'
import { GrowingDots } from '../dots/growing-set.ts'
import { countWithin, rangesOf } from '../dots/intervals.ts'

/** The size of a batch's items: this share of the map's capacity, and at least this many bytes. */
const BATCH_SHARE = 1 / 256
const BATCH_BYTES_MIN = 16 * 1024
/** The memory of this cache: a share of the map's capacity, within bounds. */
const MEMORY = { share: 1 / 16, min: 256 * 1024, max: 4 * 1024 * 1024 }
/** What an actor of a batch takes of that, and each of its intervals. */
const ACTOR_BYTES = 400
const INTERVAL_BYTES = 32

export interface Skip {
  /** The size of the item. */
  bytes: number
  /** With less room than this it would be skipped again. */
  roomNeeded: number
  /** It was skipped whatever its kind, so it may be an expiry record (N4). */
  isAnyKind: boolean
}

/** Has the total size of its items, and the least room that one of them needs. */
class Batch implements Skip {
  readonly dots = new GrowingDots()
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
  /** The sum of the batches, and of the items that found no place in them. */
  #all = new Batch()
  /** Whether some dots found no place, so that each pull brings their items again. */
  hasOverflowed = false

  /** The least room that one of the items needs; Infinity if there is none. */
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

  /** Forgets the overflow, and about as many items as fit into `room`. The next pull brings them. */
  release(room: number): void {
    let left = room
    this.#keep((batch) => {
      if (batch.roomNeeded > left) return true
      left -= batch.bytes
      return false
    })
  }

  /** Forgets the batches whose items have all arrived or were removed. */
  prune(context: ContextView): void {
    if (!this.hasOverflowed) this.#keep((batch) => !batch.isCoveredBy(context))
  }

  #keep(stays: (batch: Batch) => boolean): void {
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
