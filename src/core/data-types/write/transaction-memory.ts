/**
 * Memory accounting for one write transaction. It enforces two limits:
 *
 * - Until the commit ends, its mutations and reads must fit in the memory for in-flight requests
 *   (`map/request-memory.ts`).
 * - Its new items must fit in the map (`map/memory-limiter.ts`).
 */
import type { Change } from '../../map/change.ts'
import { KIND_EXPIRY_RECORD, estimateItemBytes } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import type { MemoryLimiter } from '../../memory/memory-limiter.ts'
import {
  outOfMemoryMessage,
  SMALL_REQUEST_BYTES,
  TRANSIT_COPIES,
} from '../../memory/request-memory.ts'
import type { MemoryFootprint } from '../../memory/request-memory.ts'
import { isTombstone } from '../counter/item-state.ts'
import type { Mutation } from './transaction-view.ts'
import { RefusedWrite } from './refusals.ts'

/** Heap usage of a mutation until it is stored and sent, excluding its key. */
const MUTATION_HEAP_BYTES = 1_000
/** An in-flight item has three copies: in the map, in the store's batch, and in a message. */
const IN_FLIGHT_COPIES = 3
/**
 * A write within these limits is exempt from the memory limit for in-flight requests. So a daemon
 * that is out of memory can still delete a large key, a small batch at a time.
 */
const SMALL_WRITE = { mutations: 2_000, bytes: 1024 * 1024 }
/**
 * The factor by which a write's memory usage is assumed to grow, at most, between two calls of
 * `hasHeadroom`.
 */
const HEADROOM_FACTOR = 1.1

/**
 * Rejects a request because the memory for in-flight requests is used up. A retry may succeed once
 * earlier commands finish.
 */
export class RequestMemoryExhausted extends RefusedWrite {
  constructor(what: string, advice: string) {
    super('MEMORY_FULL', outOfMemoryMessage(what, advice))
  }
}

export class WriteMemoryBudget {
  /** Total size of the new items: an upper bound on the growth of the map. */
  itemBytes = 0
  readonly #change: Change
  readonly #mutations: readonly Mutation[]
  /** The bytes by which the map may still grow. Negative if it is above its limit. */
  readonly #freeMapBytes: number
  #writtenHeap = 0
  #writtenExternal = 0
  #readHeap = 0
  #readExternal = 0
  #exemptGrowth = 0
  // The savepoint is kept in separate numbers, not in an object, so that the savepoint after each
  // command of a pipeline allocates nothing.
  #savedReadHeap = 0
  #savedReadExternal = 0
  #savedExemptGrowth = 0

  constructor(change: Change, mutations: readonly Mutation[]) {
    this.#change = change
    this.#mutations = mutations
    this.#freeMapBytes = change.replica.memory.surelyFreeBytes(change, 'writes')
  }

  /**
   * Adds a mutation's memory to this write's total, or subtracts it if `sign` is -1. Rejects the
   * write if the total exceeds the memory available to in-flight requests.
   */
  chargeMutation({ item }: Mutation, sign: 1 | -1 = 1): void {
    this.#writtenHeap += sign * (MUTATION_HEAP_BYTES + IN_FLIGHT_COPIES * (item?.key.length ?? 0))
    if (item !== undefined) {
      this.#writtenExternal += sign * IN_FLIGHT_COPIES * item.envelopeBytes
      // The item that EXPIRE writes does not count towards the map's limit, because setting a TTL
      // is a way to free memory in a full map.
      if (item.kind !== KIND_EXPIRY_RECORD) this.itemBytes += sign * estimateItemBytes(item)
      if (sign > 0) this.#requireTransitMemory(item.envelopeBytes)
    }
    const isSmall =
      this.#mutations.length <= SMALL_WRITE.mutations && this.itemBytes <= SMALL_WRITE.bytes
    if (sign < 0 || isSmall || this.#fitsInMemory) return
    throw new RequestMemoryExhausted('a write of this size', 'send several smaller ones')
  }

  #requireTransitMemory(bytes: number): void {
    const { requests } = this.#change.replica.memory
    if (requests.transitShortfall(bytes, TRANSIT_COPIES.local) <= 0) return
    const what = `a value of ${Math.round(bytes / 2 ** 20)} MiB, which takes ${TRANSIT_COPIES.local} times as much while it is written`
    throw new RefusedWrite('MEMORY_FULL', outOfMemoryMessage(what, 'split the value'))
  }

  /**
   * Adds the memory of data that the command reads to this write's total. Rejects the write if the
   * total exceeds the memory available to in-flight requests.
   */
  reserve(heapBytes: number, externalBytes = 0): void {
    this.#readHeap += heapBytes
    this.#readExternal += externalBytes
    if (this.#readHeap + this.#readExternal <= SMALL_REQUEST_BYTES || this.#fitsInMemory) return
    throw new RequestMemoryExhausted('what this request reads', 'read less at once')
  }

  /**
   * Whether the memory for in-flight requests has room for a few more mutations, and for a value of
   * `valueBytes`.
   */
  hasHeadroom(valueBytes: number): boolean {
    const { heap, external } = this.#footprint
    return this.#change.replica.memory.requests.fits({
      heap: HEADROOM_FACTOR * heap,
      external: HEADROOM_FACTOR * external + IN_FLIGHT_COPIES * valueBytes,
    })
  }

  /**
   * Calls `run`, then releases the memory that `run` reserved for its reads. The data read must be
   * unreferenced by then.
   */
  withTemporaryReservation<T>(run: () => T): T {
    const [heap, external] = [this.#readHeap, this.#readExternal]
    try {
      return run()
    } finally {
      this.#readHeap = heap
      this.#readExternal = external
    }
  }

  /**
   * Rejects the write unless the map has room for the mutations so far, plus `computeExtraBytes()`.
   * That function may be slow, so it is called only if its upper bound `extraBytesMax` does not
   * fit.
   */
  requireCapacity(extraBytesMax: number, computeExtraBytes: () => number): void {
    const { memory } = this.#change.replica
    const growth = (): number =>
      netGrowthBytes(this.#mutations, { memory, bytes: this.#change.bytes }) -
      this.#exemptGrowth -
      this.#firstIncrementBytes() +
      computeExtraBytes()
    const refusal = memory.checkLocalWrite(this.#change, this.itemBytes + extraBytesMax, growth)
    if (refusal !== undefined) throw new RefusedWrite(refusal.code, refusal.message)
  }

  /**
   * A daemon's first increment of a number that exists adds an item beside the others. A full map takes
   * those up to the margin for TTLs.
   */
  #firstIncrementBytes(): number {
    const change = this.#change
    let bytes = 0
    for (const { name, item, gone, isIncrement } of this.#mutations) {
      if (!isIncrement || item === undefined || gone.length > 0) continue
      if (change.siblings(name).some((one) => !isTombstone(one))) bytes += estimateItemBytes(item)
    }
    return change.replica.memory.hasMarginUpTo(change.bytes + bytes) ? bytes : 0
  }

  /** A full map takes expiry records beyond its limit, up to a margin. */
  requireRoomForExpiryRecord(): void {
    const { memory } = this.#change.replica
    if (this.#change.bytes < memory.capacityForExemptItems('writes')) return
    memory.writesRefused++
    if (memory.isBoundByDisk) {
      const message = 'the disk of this daemon has no space for another TTL: delete keys'
      throw new RefusedWrite('STORE_FAILED', message)
    }
    throw new RefusedWrite('MEMORY_FULL', outOfMemoryMessage('another TTL', 'delete keys'))
  }

  /** Allows the write to grow the map by `growthBytes`, even if the map is full. */
  exemptFromMemoryLimit(growthBytes: number): void {
    this.#exemptGrowth += Math.max(0, growthBytes)
  }

  /**
   * Sets the state to which `rollBack` returns. Rejects the write if the map has no room for the
   * mutations so far.
   */
  savepoint(): void {
    if (this.itemBytes > this.#freeMapBytes) this.requireCapacity(0, () => 0)
    this.#savedReadHeap = this.#readHeap
    this.#savedReadExternal = this.#readExternal
    this.#savedExemptGrowth = this.#exemptGrowth
  }

  /** Releases the memory charged since the savepoint. `undone` are the mutations made since. */
  rollBack(undone: readonly Mutation[]): void {
    for (const mutation of undone) this.chargeMutation(mutation, -1)
    this.#readHeap = this.#savedReadHeap
    this.#readExternal = this.#savedReadExternal
    this.#exemptGrowth = this.#savedExemptGrowth
  }

  /** Counts this write's memory as in use by in-flight requests until its commit ends. */
  reserveUntilCommitEnds(): void {
    this.#change.replica.memory.reserveUntilCommitEnds(this.#footprint)
  }

  get #fitsInMemory(): boolean {
    return this.#change.replica.memory.requests.fits(this.#footprint)
  }

  get #footprint(): MemoryFootprint {
    return {
      heap: this.#writtenHeap + this.#readHeap,
      external: this.#writtenExternal + this.#readExternal,
    }
  }
}

/** The net growth of the map from these mutations, in bytes. */
export function netGrowthBytes(
  mutations: readonly Mutation[],
  map: { memory: MemoryLimiter; bytes: number },
): number {
  let bytes = 0
  const [added, removed]: [Item[], Item[]] = [[], []]
  for (const { item, gone } of mutations) {
    let growth =
      item === undefined || item.kind === KIND_EXPIRY_RECORD ? 0 : estimateItemBytes(item)
    for (const one of gone) growth -= estimateItemBytes(one)
    // A tombstone can be larger than the counter items that it replaces. Count that growth as zero,
    // so that a full map never rejects a delete.
    const isCounterDelete = item !== undefined && isTombstone(item)
    bytes += isCounterDelete ? Math.min(0, growth) : growth
    if (isCounterDelete) continue
    if (item !== undefined) added.push(item)
    for (const one of gone) removed.push(one)
  }
  return map.memory.chargedGrowth(map.bytes, bytes, added, removed)
}
