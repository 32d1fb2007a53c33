/**
 * The memory of one write transaction. It has two limits:
 *
 * - Request memory (`map/request-memory.ts`) must hold its mutations and what it has read, until its commit ends.
 * - The map (`map/memory-bound.ts`) must have room for what it adds.
 */
import type { Change } from '../../map/change.ts'
import { KIND_RECORD, sizeOf } from '../../map/item.ts'
import { noMemoryFor, SMALL_BYTES } from '../../map/request-memory.ts'
import type { Footprint } from '../../map/request-memory.ts'
import { isTombstone } from '../counter/item-counts.ts'
import type { Mutation } from './overlay.ts'
import { RefusedWrite } from './refusals.ts'

/** The heap that a mutation takes until it is stored and sent, besides its name. */
const MUTATION_HEAP_BYTES = 1_000
/** Meanwhile an item exists in the map, in the batch of the store, and in a message. */
const COPIES = 3
/** A write within these is never refused for its footprint, so that a full daemon can still delete in steps. */
const SMALL_WRITE = { mutations: 2_000, bytes: 1024 * 1024 }
/** By how much the footprint of a large command may grow between two chances to yield. */
const HEADROOM = 1.1

/** The refusal of a request that may fit when the commands before it have left memory. */
export class NoRequestMemory extends RefusedWrite {
  constructor(what: string, advice: string) {
    super('MEMORY_FULL', noMemoryFor(what, advice))
  }
}

export class WriteBudget {
  /** What the new items take in the map. The growth of the map is at most this. */
  itemBytes = 0
  readonly #change: Change
  readonly #mutations: readonly Mutation[]
  /** By how much the map may still grow. It is negative in a map above its limit. */
  readonly #room: number
  #writtenHeap = 0
  #writtenExternal = 0
  #readHeap = 0
  #readExternal = 0
  #exemptGrowth = 0
  // A savepoint follows each command of a pipeline, so it allocates nothing.
  #savedReadHeap = 0
  #savedReadExternal = 0
  #savedExemptGrowth = 0

  constructor(change: Change, mutations: readonly Mutation[]) {
    this.#change = change
    this.#mutations = mutations
    this.#room = change.replica.memory.capacity - change.bytes
  }

  /** Charges a mutation, and refuses the write if request memory has no room for it. */
  charge({ item }: Mutation, sign: 1 | -1 = 1): void {
    this.#writtenHeap += sign * (MUTATION_HEAP_BYTES + COPIES * (item?.key.length ?? 0))
    if (item !== undefined) {
      this.#writtenExternal += sign * COPIES * item.envelopeBytes
      // A TTL can be set in a full map: it is a way to free memory.
      if (item.kind !== KIND_RECORD) this.itemBytes += sign * sizeOf(item)
    }
    const isSmall =
      this.#mutations.length <= SMALL_WRITE.mutations && this.itemBytes <= SMALL_WRITE.bytes
    if (sign < 0 || isSmall || this.#fits) return
    throw new NoRequestMemory('a write of this size', 'send several smaller ones')
  }

  /** Charges what a command reads, and refuses the write if request memory has no room for it. */
  reserve(heap: number, external = 0): void {
    this.#readHeap += heap
    this.#readExternal += external
    if (this.#readHeap + this.#readExternal <= SMALL_BYTES || this.#fits) return
    throw new NoRequestMemory('what this request reads', 'read less at once')
  }

  /** Whether request memory has room for a few more mutations, and for a value of this size. */
  hasHeadroom(valueBytes: number): boolean {
    const { heap, external } = this.#footprint
    return this.#change.replica.memory.requests.fits({
      heap: HEADROOM * heap,
      external: HEADROOM * external + COPIES * valueBytes,
    })
  }

  /** Releases what `run` has reserved when it ends. Its reads must be garbage by then. */
  withTemporaryReservation<T>(run: () => T): T {
    const [heap, external] = [this.#readHeap, this.#readExternal]
    try {
      return run()
    } finally {
      this.#readHeap = heap
      this.#readExternal = external
    }
  }

  /** Refuses the write if the map has no room for it and for `more`. That is called only near the limit. */
  needRoom(moreAtMost: number, more: () => number): void {
    const growth = (): number => growthOf(this.#mutations) - this.#exemptGrowth + more()
    const { memory } = this.#change.replica
    const refusal = memory.refusalFor(this.#change, this.itemBytes + moreAtMost, growth)
    if (refusal !== undefined) throw new RefusedWrite(refusal.code, refusal.message)
  }

  /** Lets the write make the map larger by this much, even if it is full. */
  exemptFromMemoryLimit(growth: number): void {
    this.#exemptGrowth += Math.max(0, growth)
  }

  /** Refuses the write if the map has no room for the mutations so far. Otherwise `rollBack` returns to this state. */
  savepoint(): void {
    if (this.itemBytes > this.#room) this.needRoom(0, () => 0)
    this.#savedReadHeap = this.#readHeap
    this.#savedReadExternal = this.#readExternal
    this.#savedExemptGrowth = this.#exemptGrowth
  }

  /** `undone`: the mutations since the savepoint. */
  rollBack(undone: readonly Mutation[]): void {
    for (const mutation of undone) this.charge(mutation, -1)
    this.#readHeap = this.#savedReadHeap
    this.#readExternal = this.#savedReadExternal
    this.#exemptGrowth = this.#savedExemptGrowth
  }

  /** Keeps the footprint of the write from other requests until its commit has ended. */
  holdForCommit(): void {
    this.#change.replica.memory.requests.holdForCommit(this.#footprint)
  }

  get #fits(): boolean {
    return this.#change.replica.memory.requests.fits(this.#footprint)
  }

  get #footprint(): Footprint {
    return {
      heap: this.#writtenHeap + this.#readHeap,
      external: this.#writtenExternal + this.#readExternal,
    }
  }
}

/** By how many bytes some mutations make the map larger. */
export function growthOf(mutations: readonly Mutation[]): number {
  let bytes = 0
  for (const { item, gone } of mutations) {
    let growth = item === undefined || item.kind === KIND_RECORD ? 0 : sizeOf(item)
    for (const one of gone) growth -= sizeOf(one)
    // A tombstone can be larger than the counts that it replaces, and a delete is never refused.
    bytes += item !== undefined && isTombstone(item) ? Math.min(0, growth) : growth
  }
  return bytes
}
