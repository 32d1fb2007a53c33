/**
 * Memory accounting for in-flight requests: their arguments, the writes of the current commit, and
 * replies. The map itself is accounted separately.
 *
 * A request takes many times its wire size in memory, and heap exhaustion kills the process. So
 * each part of a request is estimated before it is allocated, and the request is rejected if it
 * does not fit. The daemon's I/O layer measures the free memory.
 */

/** Estimated memory usage in bytes. */
export interface Footprint {
  heap: number
  /** Off-heap memory: buffers, and strings of a megabyte or more created from them. */
  external: number
}

/** Free bytes in the heap, and in the process as a whole. */
export interface FreeMemory {
  heap: number
  all: number
  /**
   * Whether the heap is over its budget. `heap` then is not measured free memory, but a fixed
   * minimum that keeps requests working.
   */
  isExhausted?: boolean
}

/**
 * A request up to this size is never rejected. If memory is low, its client gets backpressure
 * instead.
 */
export const SMALL_BYTES = 64 * 1024
/**
 * Queued requests may use only this fraction of free memory, because executing a write takes
 * several times as much.
 */
const WAITING_SHARE = 1 / 8

export function outOfMemoryMessage(what: string, advice: string): string {
  return `this daemon has too little free memory for ${what}: ${advice}, or give the daemon more memory`
}

export class RequestMemory {
  #spare = (): FreeMemory => ({ heap: Infinity, all: Infinity })
  /** The memory reserved for this map's in-flight requests. */
  readonly #held: Footprint = { heap: 0, external: 0 }
  /**
   * The memory reserved for the in-flight requests of all maps of the daemon, including this map.
   */
  #total: Footprint = { heap: 0, external: 0 }
  #commit: Footprint = { heap: 0, external: 0 }
  #peak = 0

  /** Sets the callback that reports free memory. */
  setFreeMemoryProbe(spare: () => FreeMemory): void {
    this.#spare = spare
  }

  /**
   * Counts the memory reserved for requests to this map in `total`, which all maps of a daemon
   * share.
   */
  shareTotal(total: Footprint): void {
    if (total === this.#total) return
    add(total, this.#held, 1)
    this.#total = total
  }

  /** Whether `footprint` fits in addition to all current reservations. */
  fits(footprint: Footprint): boolean {
    const bytes = footprint.heap + footprint.external
    if (bytes <= SMALL_BYTES) return true
    const fits = this.#fitsInFractionOfFreeMemory(footprint, 1)
    if (fits) this.#peak = Math.max(this.#peak, this.#heldBytes + bytes)
    return fits
  }

  /** Returns the peak memory of requests since the last call, and resets it. */
  takePeak(): number {
    const peak = Math.max(this.#peak, this.#heldBytes)
    this.#peak = this.#heldBytes
    return peak
  }

  get #heldBytes(): number {
    return this.#held.heap + this.#held.external
  }

  /** Whether memory is too low for further long-lived allocations. */
  get isExhausted(): boolean {
    return this.#spare().isExhausted === true
  }

  get freeHeap(): number {
    const { heap, all } = this.#spare()
    return Math.max(SMALL_BYTES, Math.min(heap, all - this.#total.external) - this.#total.heap)
  }

  /**
   * Whether to apply backpressure: read no more requests from a client until it has its replies.
   */
  get isTight(): boolean {
    return !this.#fitsInFractionOfFreeMemory({ heap: 0, external: 0 }, WAITING_SHARE)
  }

  /** Reserves memory for a request, without checking that it fits. `release` undoes this. */
  hold(footprint: Footprint): void {
    add(this.#held, footprint, 1)
    add(this.#total, footprint, 1)
  }

  release(footprint: Footprint): void {
    add(this.#held, footprint, -1)
    add(this.#total, footprint, -1)
  }

  /** Reserves memory for a write until the current commit ends. */
  holdForCommit(footprint: Footprint): void {
    this.hold(footprint)
    add(this.#commit, footprint, 1)
  }

  commitEnded(): void {
    this.release(this.#commit)
    this.#commit = { heap: 0, external: 0 }
  }

  #fitsInFractionOfFreeMemory({ heap, external }: Footprint, share: number): boolean {
    const spare = this.#spare()
    const onHeap = this.#total.heap + heap
    const all = onHeap + this.#total.external + external
    return onHeap <= share * spare.heap && all <= share * spare.all
  }
}

function add(sum: Footprint, { heap, external }: Footprint, sign: 1 | -1): void {
  sum.heap += sign * heap
  sum.external += sign * external
}

/** The memory reserved for one request while it is being received. */
export class Reservation {
  readonly #memory: () => RequestMemory
  /**
   * The budget in which the memory was reserved, and to which it must be released. That may no
   * longer be the current budget, because a failed commit makes the daemon create a new one.
   */
  #holder: RequestMemory | undefined
  #footprint: Footprint = { heap: 0, external: 0 }

  constructor(memory: () => RequestMemory) {
    this.#memory = memory
  }

  /** Adds to the footprint. Returns false, and releases everything, if the sum would not fit. */
  grow({ heap, external }: Footprint): boolean {
    const whole = {
      heap: this.#footprint.heap + heap,
      external: this.#footprint.external + external,
    }
    this.release()
    const memory = this.#memory()
    if (!memory.fits(whole)) return false
    memory.hold(whole)
    this.#holder = memory
    this.#footprint = whole
    return true
  }

  release(): void {
    if (this.#holder === undefined) return
    this.#holder.release(this.#footprint)
    this.#holder = undefined
    this.#footprint = { heap: 0, external: 0 }
  }
}
