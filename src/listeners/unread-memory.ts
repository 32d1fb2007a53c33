/**
 * The memory that clients keep in use by reading slowly. It counts in the daemon's budget for requests, of which all slow
 * readers together get a part. A reader that needs more is disconnected, because it may be in the middle of a value.
 */
import { MemoryReservation, SMALL_REQUEST_BYTES } from '../core/map/request-memory.ts'
import type { RequestMemoryBudget } from '../core/map/request-memory.ts'

/** Slow readers get one part in this many. The rest of the smallest budget is enough to write the largest value. */
const BUDGET_PARTS = 4

/** Of all sockets and maps of the process. */
let unreadBytes = 0

export class UnreadMemory {
  readonly #budget: () => RequestMemoryBudget
  readonly #reservation: MemoryReservation
  #bytes = 0

  constructor(budget: () => RequestMemoryBudget) {
    this.#budget = budget
    this.#reservation = new MemoryReservation(budget)
  }

  /** Returns false, and releases everything, if there is no room to grow to this size. */
  resize(bytes: number): boolean {
    if (bytes === this.#bytes) return true
    const needsRoom = bytes > Math.max(this.#bytes, SMALL_REQUEST_BYTES)
    this.release()
    // The budget already has the bytes of the other readers once.
    const external = BUDGET_PARTS * (unreadBytes + bytes) - unreadBytes
    if (needsRoom && !this.#budget().fits({ heap: 0, external })) return false
    if (!this.#reservation.grow({ heap: 0, external: bytes })) return !needsRoom
    this.#bytes = bytes
    unreadBytes += bytes
    return true
  }

  release(): void {
    this.#reservation.release()
    unreadBytes -= this.#bytes
    this.#bytes = 0
  }
}
