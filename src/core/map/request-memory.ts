/**
 * Memory accounting for in-flight requests: their arguments, the writes of the current commit, and
 * replies. The map itself is accounted separately.
 *
 * A request takes many times its wire size in memory, and heap exhaustion kills the process. So
 * each part of a request is estimated before it is allocated, and the request is rejected if it
 * does not fit. The daemon's I/O layer measures the free memory.
 */

/** Estimated memory usage in bytes. */
export interface MemoryFootprint {
  heap: number
  /** Off-heap memory: buffers, and strings of a megabyte or more that were decoded from buffers. */
  external: number
}

/** Free bytes in the heap, and in the process as a whole. */
export interface FreeMemory {
  heap: number
  all: number
  /**
   * Whether the map has grown into the heap space meant for requests. `heap` then still reports a
   * minimum allowance, so that requests keep working.
   */
  isExhausted?: boolean
  /** What the process may still take for a moment, beyond its limit too: for the copies of a large value. */
  transit?: number
  /**
   * What the process may really still take before the kernel kills it, whatever uses the rest. If
   * that is less than `wanted`, garbage may be collected first.
   */
  onMachine?: (wanted: number) => number
}

/**
 * A request up to this size is never rejected. If memory is low, its client gets backpressure
 * instead.
 */
export const SMALL_REQUEST_BYTES = 64 * 1024
/**
 * The fraction of free memory that queued requests may use. It is small because a write needs
 * several times more memory while it executes than while it waits.
 */
const WAITING_SHARE = 1 / 8

/** A value up to this size is never refused for its copies in transit. */
export const LARGE_VALUE_BYTES = 1024 * 1024
/**
 * The copies of a large value at the peak of its commit, as measured: in the request or message, in
 * the item and its record, and in LevelDB. A peer has fewer, so it accepts what an equal writer has.
 */
export const TRANSIT_COPIES = { local: 9, peer: 8 }
/** So many of them exist when the value has arrived. */
export const ARRIVED_COPIES = 2

export function outOfMemoryMessage(what: string, advice: string): string {
  return `this daemon has too little free memory for ${what}: ${advice}, or give the daemon more memory`
}

export class RequestMemoryBudget {
  #probeFreeMemory = (): FreeMemory => ({ heap: Infinity, all: Infinity })
  /** The memory reserved for this map's in-flight requests. */
  readonly #reserved: MemoryFootprint = { heap: 0, external: 0 }
  /**
   * The memory reserved for the in-flight requests of all maps of the daemon, including this map.
   */
  #reservedByAllMaps: MemoryFootprint = { heap: 0, external: 0 }
  #reservedForCommit: MemoryFootprint = { heap: 0, external: 0 }
  #peakBytes = 0

  /** Sets the callback that reports free memory. */
  setFreeMemoryProbe(probe: () => FreeMemory): void {
    this.#probeFreeMemory = probe
  }

  /**
   * Switches to `total`, an accumulator shared by all maps of the daemon. This map's current and
   * future reservations are added to it.
   */
  useDaemonWideTotal(total: MemoryFootprint): void {
    if (total === this.#reservedByAllMaps) return
    add(total, this.#reserved, 1)
    this.#reservedByAllMaps = total
  }

  /** Whether `footprint` fits in addition to all current reservations. */
  fits(footprint: MemoryFootprint): boolean {
    const bytes = footprint.heap + footprint.external
    if (bytes <= SMALL_REQUEST_BYTES) return true
    const fits = this.#fitsInFractionOfFreeMemory(footprint, 1) && this.fitsOnMachine(bytes)
    if (fits) this.#peakBytes = Math.max(this.#peakBytes, this.#reservedBytes + bytes)
    return fits
  }

  /** Returns the peak memory of requests since the last call, and resets it. */
  takePeak(): number {
    const peak = Math.max(this.#peakBytes, this.#reservedBytes)
    this.#peakBytes = this.#reservedBytes
    return peak
  }

  get #reservedBytes(): number {
    return this.#reserved.heap + this.#reserved.external
  }

  /** Whether memory is too low for further long-lived allocations. */
  get isExhausted(): boolean {
    return this.#probeFreeMemory().isExhausted === true
  }

  fitsOnMachine(bytes: number): boolean {
    return bytes <= (this.#probeFreeMemory().onMachine?.(bytes) ?? Infinity)
  }

  /** How much memory is lacking for `copies` of a value that has arrived. Not positive if they fit. */
  transitShortfall(valueBytes: number, copies: number): number {
    if (valueBytes <= LARGE_VALUE_BYTES) return 0
    const { transit = Infinity, onMachine } = this.#probeFreeMemory()
    const toCome = (copies - ARRIVED_COPIES) * valueBytes
    return Math.max(copies * valueBytes - transit, toCome - (onMachine?.(toCome) ?? Infinity))
  }

  /** Whether a peer's value could arrive and be committed now. It collects no garbage, so it suits polling. */
  hasRoomToFetch(valueBytes: number): boolean {
    const { transit = Infinity, onMachine } = this.#probeFreeMemory()
    return TRANSIT_COPIES.peer * valueBytes <= Math.min(transit, onMachine?.(0) ?? Infinity)
  }

  get freeHeap(): number {
    const { heap, all } = this.#probeFreeMemory()
    return Math.max(
      SMALL_REQUEST_BYTES,
      Math.min(heap, all - this.#reservedByAllMaps.external) - this.#reservedByAllMaps.heap,
    )
  }

  /**
   * Whether in-flight requests take more than `WAITING_SHARE` of the free memory. If so, the caller
   * should apply backpressure: pause a client until its earlier requests are answered.
   */
  get isTight(): boolean {
    return !this.#fitsInFractionOfFreeMemory({ heap: 0, external: 0 }, WAITING_SHARE)
  }

  /** Reserves memory for a request, without checking that it fits. `release` undoes this. */
  hold(footprint: MemoryFootprint): void {
    add(this.#reserved, footprint, 1)
    add(this.#reservedByAllMaps, footprint, 1)
  }

  release(footprint: MemoryFootprint): void {
    add(this.#reserved, footprint, -1)
    add(this.#reservedByAllMaps, footprint, -1)
  }

  /** Reserves memory for a write until the current commit ends. */
  reserveUntilCommitEnds(footprint: MemoryFootprint): void {
    this.hold(footprint)
    add(this.#reservedForCommit, footprint, 1)
  }

  releaseCommitReservations(): void {
    this.release(this.#reservedForCommit)
    this.#reservedForCommit = { heap: 0, external: 0 }
  }

  #fitsInFractionOfFreeMemory({ heap, external }: MemoryFootprint, share: number): boolean {
    const free = this.#probeFreeMemory()
    const onHeap = this.#reservedByAllMaps.heap + heap
    const all = onHeap + this.#reservedByAllMaps.external + external
    return onHeap <= share * free.heap && all <= share * free.all
  }
}

function add(sum: MemoryFootprint, { heap, external }: MemoryFootprint, sign: 1 | -1): void {
  sum.heap += sign * heap
  sum.external += sign * external
}

/** The memory reserved for one request while it is being received. */
export class MemoryReservation {
  readonly #currentBudget: () => RequestMemoryBudget
  /**
   * The budget in which the memory was reserved, and to which it must be released. That may no
   * longer be the current budget, because a failed commit makes the daemon create a new one.
   */
  #reservedIn: RequestMemoryBudget | undefined
  #footprint: MemoryFootprint = { heap: 0, external: 0 }

  constructor(currentBudget: () => RequestMemoryBudget) {
    this.#currentBudget = currentBudget
  }

  /** Adds to the footprint. Returns false, and releases everything, if the sum would not fit. */
  grow({ heap, external }: MemoryFootprint): boolean {
    const whole = {
      heap: this.#footprint.heap + heap,
      external: this.#footprint.external + external,
    }
    this.release()
    const budget = this.#currentBudget()
    if (!budget.fits(whole)) return false
    budget.hold(whole)
    this.#reservedIn = budget
    this.#footprint = whole
    return true
  }

  release(): void {
    if (this.#reservedIn === undefined) return
    this.#reservedIn.release(this.#footprint)
    this.#reservedIn = undefined
    this.#footprint = { heap: 0, external: 0 }
  }
}
