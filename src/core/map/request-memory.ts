/**
 * Memory for requests in progress, beside the map: their arguments, the writes of the current commit, and replies.
 *
 * A request takes many times its size on the wire, and a full heap ends the process. So each part of a request is estimated before
 * it is built, and the request is refused if it does not fit. The shell measures how much is free.
 */

/** Bytes, as estimated. */
export interface Footprint {
  heap: number
  /** Buffers, and strings of a megabyte or more that are made from them. */
  external: number
}

/** What is free in the heap, and in all memory of the process. */
export interface Spare {
  heap: number
  all: number
  /** Whether less than this is free: `heap` and `all` are then the minimum that requests always get. */
  isExhausted?: boolean
}

/** A request up to this size is never refused. Its client waits instead (`isTight`). */
export const SMALL_BYTES = 64 * 1024
/** A write takes several times as much as its waiting request, so those may fill only this share. */
const WAITING_SHARE = 1 / 8

export function noMemoryFor(what: string, advice: string): string {
  return `this daemon has too little free memory for ${what}: ${advice}, or give the daemon more memory`
}

export class RequestMemory {
  #spare = (): Spare => ({ heap: Infinity, all: Infinity })
  readonly #held: Footprint = { heap: 0, external: 0 }
  #commit: Footprint = { heap: 0, external: 0 }
  #peak = 0

  /** Sets the function by which the shell says what is free. */
  measureBy(spare: () => Spare): void {
    this.#spare = spare
  }

  /** Whether there is room for this beside all that is held. */
  fits(footprint: Footprint): boolean {
    const bytes = footprint.heap + footprint.external
    if (bytes <= SMALL_BYTES) return true
    const fits = this.#isWithin(footprint, 1)
    if (fits) this.#peak = Math.max(this.#peak, this.#heldBytes + bytes)
    return fits
  }

  /** The most that requests have taken since the last call. */
  takePeak(): number {
    const peak = Math.max(this.#peak, this.#heldBytes)
    this.#peak = this.#heldBytes
    return peak
  }

  get #heldBytes(): number {
    return this.#held.heap + this.#held.external
  }

  /** Whether so little is free that nothing more should be kept for long. */
  get isExhausted(): boolean {
    return this.#spare().isExhausted === true
  }

  get freeHeap(): number {
    const { heap, all } = this.#spare()
    return Math.max(SMALL_BYTES, Math.min(heap, all - this.#held.external) - this.#held.heap)
  }

  /** Whether clients should wait for their replies before more of their requests are read. */
  get isTight(): boolean {
    return !this.#isWithin({ heap: 0, external: 0 }, WAITING_SHARE)
  }

  hold({ heap, external }: Footprint): void {
    this.#held.heap += heap
    this.#held.external += external
  }

  release({ heap, external }: Footprint): void {
    this.#held.heap -= heap
    this.#held.external -= external
  }

  /** Holds a footprint until `commitEnded`. */
  holdForCommit(footprint: Footprint): void {
    this.hold(footprint)
    this.#commit.heap += footprint.heap
    this.#commit.external += footprint.external
  }

  commitEnded(): void {
    this.release(this.#commit)
    this.#commit = { heap: 0, external: 0 }
  }

  #isWithin({ heap, external }: Footprint, share: number): boolean {
    const spare = this.#spare()
    const onHeap = this.#held.heap + heap
    const all = onHeap + this.#held.external + external
    return onHeap <= share * spare.heap && all <= share * spare.all
  }
}

/** The memory that one request holds while it arrives in parts. */
export class Reservation {
  readonly #memory: () => RequestMemory
  /** Where the footprint is held. After a failed commit the daemon has a new `RequestMemory`. */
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
