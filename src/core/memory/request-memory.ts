/**
 * Memory accounting for in-flight requests: their arguments, the writes of the current commit, and
 * replies. The map itself is accounted separately.
 *
 * A request takes many times its wire size in memory, and heap exhaustion kills the process. So
 * each part of a request is estimated before it is allocated, and the request is rejected if it
 * does not fit. The daemon's I/O layer measures the free memory.
 */
import { clientBufferCaps } from './memory-plan.ts'

/** Estimated memory usage in bytes. */
export interface MemoryFootprint {
  heap: number
  /** Off-heap memory: buffers, and strings of a megabyte or more that were decoded from buffers. */
  external: number
}

const NOTHING: Readonly<MemoryFootprint> = { heap: 0, external: 0 }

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

/** The bytes in one kind of buffer, of all clients together, and their cap. */
export class ByteQuota {
  taken = 0
  max: number

  constructor(max = Infinity) {
    this.max = max
  }

  /** False, and nothing is taken, if there is no room. A negative number gives bytes back. */
  tryTake(bytes: number): boolean {
    if (bytes > 0 && this.taken + bytes > this.max) return false
    this.taken += bytes
    return true
  }
}

/** What the clients of a daemon hold, whatever their map and listener. */
class Ledger {
  probeFreeMemory = (): FreeMemory => ({ heap: Infinity, all: Infinity })
  readonly reserved: MemoryFootprint = { heap: 0, external: 0 }
  peakBytes = 0
  /** The part of `reserved` that only slow readers keep in use. */
  unreadBytes = 0
  /** The announced sizes of the large bodies of unanswered requests. */
  largeBodyBytes = 0
  /** Called once, when next to nothing is reserved any more. */
  onDrained: (() => void) | undefined
  readonly commandInput = new ByteQuota()
  /** Apart from `reserved`, so that stalled pipelines cannot take the memory of other requests. */
  readonly backlogs = { replies: new ByteQuota(), commands: new ByteQuota() }

  constructor() {
    this.setLimit(Infinity)
  }

  /** Caps the buffers for a daemon that may use so much memory. */
  setLimit(limitBytes: number): void {
    const { input, backlog } = clientBufferCaps(limitBytes)
    this.commandInput.max = input
    this.backlogs.replies.max = this.backlogs.commands.max = backlog
  }
}

/** An account of a ledger. A daemon has one ledger, and a replica alone an unlimited one. */
export class RequestMemoryBudget {
  readonly ledger: Ledger
  readonly #isCapped: boolean
  #heldHeap = 0

  /** @param parent if given, this is a further account of its ledger, and may hold half of the free heap */
  constructor(parent?: RequestMemoryBudget) {
    this.ledger = parent?.ledger ?? new Ledger()
    this.#isCapped = parent !== undefined
  }

  /** Sets the callback that reports free memory. */
  setFreeMemoryProbe(probe: () => FreeMemory): void {
    this.ledger.probeFreeMemory = probe
  }

  /** Whether `footprint` fits in addition to all current reservations. */
  fits(footprint: MemoryFootprint): boolean {
    const bytes = footprint.heap + footprint.external
    if (bytes <= SMALL_REQUEST_BYTES) return true
    if (this.#isCapped && this.#exceedsHalf(footprint.heap)) return false
    const fits = this.#fitsInFractionOfFreeMemory(footprint, 1) && this.fitsOnMachine(bytes)
    if (fits) this.ledger.peakBytes = Math.max(this.ledger.peakBytes, this.reservedBytes + bytes)
    return fits
  }

  /** Returns the peak memory of requests since the last call, and resets it. */
  takePeak(): number {
    const peak = Math.max(this.ledger.peakBytes, this.reservedBytes)
    this.ledger.peakBytes = this.reservedBytes
    return peak
  }

  get reservedBytes(): number {
    return this.ledger.reserved.heap + this.ledger.reserved.external
  }

  /** Whether memory is too low for further long-lived allocations. */
  get isExhausted(): boolean {
    return this.ledger.probeFreeMemory().isExhausted === true
  }

  fitsOnMachine(bytes: number): boolean {
    return bytes <= (this.ledger.probeFreeMemory().onMachine?.(bytes) ?? Infinity)
  }

  /** How much memory is lacking for `copies` of a value that has arrived. Not positive if they fit. */
  transitShortfall(valueBytes: number, copies: number): number {
    if (valueBytes <= LARGE_VALUE_BYTES) return 0
    const { transit = Infinity, onMachine } = this.ledger.probeFreeMemory()
    const toCome = (copies - ARRIVED_COPIES) * valueBytes
    return Math.max(copies * valueBytes - transit, toCome - (onMachine?.(toCome) ?? Infinity))
  }

  /** Whether a peer's value could arrive and be committed now. It collects no garbage, so it suits polling. */
  hasRoomToFetch(valueBytes: number): boolean {
    const { transit = Infinity, onMachine } = this.ledger.probeFreeMemory()
    return TRANSIT_COPIES.peer * valueBytes <= Math.min(transit, onMachine?.(0) ?? Infinity)
  }

  get freeHeap(): number {
    const { heap, all } = this.ledger.probeFreeMemory()
    return Math.max(
      SMALL_REQUEST_BYTES,
      Math.min(heap, all - this.ledger.reserved.external) - this.ledger.reserved.heap,
    )
  }

  /**
   * Whether in-flight requests take more than `WAITING_SHARE` of the free memory. If so, the caller
   * should apply backpressure: pause a client until its earlier requests are answered.
   */
  get isTight(): boolean {
    return !this.#fitsInFractionOfFreeMemory(NOTHING, WAITING_SHARE)
  }

  /** Reserves memory for a request, without checking that it fits. `release` undoes this. */
  hold(footprint: MemoryFootprint): void {
    this.#heldHeap += footprint.heap
    addFootprint(this.ledger.reserved, footprint, 1)
  }

  release(footprint: MemoryFootprint): void {
    this.#heldHeap -= footprint.heap
    addFootprint(this.ledger.reserved, footprint, -1)
    const { onDrained } = this.ledger
    if (onDrained === undefined || this.reservedBytes > SMALL_REQUEST_BYTES) return
    this.ledger.onDrained = undefined
    onDrained()
  }

  /** Whether this account would hold more heap than stays free. */
  #exceedsHalf(heap: number): boolean {
    return heap > SMALL_REQUEST_BYTES && this.#heldHeap + heap > this.freeHeap - heap
  }

  #fitsInFractionOfFreeMemory({ heap, external }: MemoryFootprint, share: number): boolean {
    const free = this.ledger.probeFreeMemory()
    const onHeap = this.ledger.reserved.heap + heap
    const all = onHeap + this.ledger.reserved.external + external
    return onHeap <= share * free.heap && all <= share * free.all
  }
}

export function addFootprint(
  sum: MemoryFootprint,
  { heap, external }: MemoryFootprint,
  sign: 1 | -1,
): void {
  sum.heap += sign * heap
  sum.external += sign * external
}

/** The memory reserved for one request while it is being received. */
export class MemoryReservation {
  readonly #budget: RequestMemoryBudget
  #footprint = NOTHING

  constructor(budget: RequestMemoryBudget) {
    this.#budget = budget
  }

  /** Adds to the footprint. Returns false, and releases everything, if the sum would not fit. */
  grow({ heap, external }: MemoryFootprint): boolean {
    const whole = {
      heap: this.#footprint.heap + heap,
      external: this.#footprint.external + external,
    }
    this.release()
    if (!this.#budget.fits(whole)) return false
    this.#budget.hold(whole)
    this.#footprint = whole
    return true
  }

  release(): void {
    this.#budget.release(this.#footprint)
    this.#footprint = NOTHING
  }
}
