/** The part of the daemon's request memory that the TCP port may hold: half, so that the unix sockets always have the rest. */
import { RequestMemory, SMALL_BYTES } from '../../core/map/request-memory.ts'
import type { Footprint } from '../../core/map/request-memory.ts'

/** `whole` gives a new `RequestMemory` after a failed commit. The share is then new, too. */
export function halfMemoryShare(whole: () => RequestMemory): () => RequestMemory {
  let half: Half | undefined
  return () => (half = half?.whole === whole() ? half : new Half(whole()))
}

class Half extends RequestMemory {
  readonly whole: RequestMemory
  #heldHeap = 0

  constructor(whole: RequestMemory) {
    super()
    this.whole = whole
  }

  /** A footprint fits if as much heap stays free as the port then holds. */
  override fits(footprint: Footprint): boolean {
    const { heap } = footprint
    const isWithin = heap <= SMALL_BYTES || this.#heldHeap + heap <= this.whole.freeHeap - heap
    return isWithin && this.whole.fits(footprint)
  }

  override hold(footprint: Footprint): void {
    this.#heldHeap += footprint.heap
    this.whole.hold(footprint)
  }

  override release(footprint: Footprint): void {
    this.#heldHeap -= footprint.heap
    this.whole.release(footprint)
  }
}
