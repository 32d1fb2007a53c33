/**
 * The memory that clients keep in use by reading slowly. It counts in the daemon's budget for requests, of which all slow
 * readers together get a part. A reader that needs more is disconnected, because it may be in the middle of a value.
 */
import type { Socket } from 'node:net'
import { MemoryReservation, SMALL_REQUEST_BYTES } from '../core/memory/request-memory.ts'
import { SLOW_READERS_SHARE } from '../core/memory/memory-shares.ts'
import type { RequestMemoryBudget } from '../core/memory/request-memory.ts'
import { streamingSockets } from './uncounted-memory.ts'

/** So many sockets may always stream, so that an operator can list and delete keys. */
const STREAMING_SOCKETS_MIN = 32
/** So many may also stall, as under a pager. Fewer than the above, or they would keep all others out. */
const STALLED_SOCKETS_MIN = 4
/** A client has stopped reading if it takes nothing between two checks. */
const STALL_CHECK_MS = 2_000
/** What further sockets leave free on the machine: a little more than maps need to grow (`memory/machine-room.ts`). */
const FREE_FOR_OTHERS_BYTES = 40 * 1024 * 1024

export class UnreadMemory {
  readonly #budget: RequestMemoryBudget
  readonly #reservation: MemoryReservation
  #bytes = 0

  constructor(budget: RequestMemoryBudget) {
    this.#budget = budget
    this.#reservation = new MemoryReservation(budget)
  }

  /** Returns false, and releases everything, if there is no room to grow to this size. */
  resize(bytes: number): boolean {
    if (bytes === this.#bytes) return true
    const needsRoom = bytes > Math.max(this.#bytes, SMALL_REQUEST_BYTES)
    this.release()
    const { ledger } = this.#budget
    // The budget already has the bytes of the other readers once.
    const external = (ledger.unreadBytes + bytes) / SLOW_READERS_SHARE - ledger.unreadBytes
    if (needsRoom && !this.#budget.fits({ heap: 0, external })) return false
    if (!this.#reservation.grow({ heap: 0, external: bytes })) return !needsRoom
    this.#bytes = bytes
    ledger.unreadBytes += bytes
    return true
  }

  release(): void {
    this.#reservation.release()
    this.#budget.ledger.unreadBytes -= this.#bytes
    this.#bytes = 0
  }
}

/**
 * Counts a socket whose buffers may fill. Returns the function that ends this, or undefined if the machine has no room.
 * `disconnect` is called if its client has stopped reading, and others need the memory.
 */
export function reserveSocketBuffers(
  budget: RequestMemoryBudget,
  socket: Pick<Socket, 'writableNeedDrain' | 'bytesWritten'>,
  disconnect: () => void,
): (() => void) | undefined {
  const isShort = (): boolean => !budget.fitsOnMachine(FREE_FOR_OTHERS_BYTES)
  if (streamingSockets.count >= STREAMING_SOCKETS_MIN && isShort()) return undefined
  let blockedAt: number | undefined
  const timer = setInterval(() => {
    const before = blockedAt
    blockedAt = socket.writableNeedDrain ? socket.bytesWritten : undefined
    if (before === undefined || before !== blockedAt) return
    if (streamingSockets.count <= STALLED_SOCKETS_MIN || !isShort()) return
    // At once, so that no more clients are disconnected than it takes.
    release()
    disconnect()
  }, STALL_CHECK_MS).unref()
  let isCounted = true
  const release = (): void => {
    clearInterval(timer)
    if (isCounted) streamingSockets.count--
    isCounted = false
  }
  streamingSockets.count++
  return release
}
