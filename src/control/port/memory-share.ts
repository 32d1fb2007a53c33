/** The part of the daemon's request memory that the TCP port may hold: half, so that the unix sockets always have the rest. */
import { RequestMemoryBudget, SMALL_REQUEST_BYTES } from '../../core/map/request-memory.ts'
import type { MemoryFootprint } from '../../core/map/request-memory.ts'

/** `daemonBudget` gives a new `RequestMemoryBudget` after a failed commit. The share is then new, too. */
export function halfMemoryShare(whole: () => RequestMemoryBudget): () => RequestMemoryBudget {
  let half: Half | undefined
  return () => (half = half?.whole === whole() ? half : new Half(whole()))
}

class Half extends RequestMemoryBudget {
  readonly whole: RequestMemoryBudget
  #heldHeap = 0

  constructor(whole: RequestMemoryBudget) {
    super()
    this.whole = whole
  }

  /** A footprint fits if as much heap stays free as the port then holds. */
  override fits(footprint: MemoryFootprint): boolean {
    const { heap } = footprint
    const isWithin =
      heap <= SMALL_REQUEST_BYTES || this.#heldHeap + heap <= this.whole.freeHeap - heap
    return isWithin && this.whole.fits(footprint)
  }

  override hold(footprint: MemoryFootprint): void {
    this.#heldHeap += footprint.heap
    this.whole.hold(footprint)
  }

  override release(footprint: MemoryFootprint): void {
    this.#heldHeap -= footprint.heap
    this.whole.release(footprint)
  }
}
