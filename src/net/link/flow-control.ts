/**
 * Flow control of a link: how many bytes may be sent before the peer has acknowledged them.
 *
 * TCP and yamux accept hundreds of kilobytes at once. On a slow link that is a queue of minutes, and gossip and pings wait
 * behind it. So the window follows the delay, as in LEDBAT: it doubles in each round trip while acknowledgements come
 * nearly as fast as on an idle link, and shrinks while they come later.
 *
 * Positions count the bytes of all frames of one direction as they are on the wire, without their length prefixes. Times are monotonic.
 */
import { PIECE_BYTES } from './frames.ts'

/** A receiver acknowledges when this much has arrived. Small messages so cost no extra packet. */
export const ACK_EVERY_BYTES = 2 * 1024
/** One second at 64 kbit/s. */
const WINDOW_BYTES_MIN = 4 * ACK_EVERY_BYTES
const WINDOW_BYTES_FIRST = 2 * WINDOW_BYTES_MIN
/** As much as yamux allows. */
const WINDOW_BYTES_MAX = 4 * 1024 * 1024
const PIECES_PER_WINDOW = 4
/** How long the queueing delay may be. */
const QUEUE_MS = 500
/** After this time without a transfer the path may have changed, so the window starts again. */
const IDLE_MS = 30_000
/** Send times that are kept. Beyond it, frames share one. */
const MARKS_MAX = 4096

export class FlowControl {
  /** From the sending of the last acknowledged byte until its acknowledgement. */
  lastAckDelayMs = 0
  #sentBytes = 0
  #ackedBytes = 0
  #receivedBytes = 0
  /** The position that was last acknowledged to the peer. */
  #ackedToPeer = 0
  #window = WINDOW_BYTES_FIRST
  #windowUsedAt = -Infinity
  #roundTripMs = Infinity
  /** When the unacknowledged bytes up to each position were sent. */
  readonly #marks: { end: number; at: number }[] = []

  get sentBytes(): number {
    return this.#sentBytes
  }

  get ackedBytes(): number {
    return this.#ackedBytes
  }

  /** Whether the window is open, and the size of the next piece of a large message. */
  sendAllowance(now: number): { isOpen: boolean; pieceBytes: number } {
    if (now - this.#windowUsedAt > IDLE_MS) this.#window = WINDOW_BYTES_FIRST
    return {
      isOpen: this.#sentBytes - this.#ackedBytes < this.#window,
      pieceBytes: Math.min(Math.floor(this.#window / PIECES_PER_WINDOW), PIECE_BYTES),
    }
  }

  recordSent(bytes: number, now: number): void {
    this.#sentBytes += bytes
    if (this.#marks.length < MARKS_MAX) this.#marks.push({ end: this.#sentBytes, at: now })
    else this.#marks.at(-1)!.end = this.#sentBytes
  }

  /** The peer has received everything up to `position`. False if that was never sent. */
  onAck(position: number, now: number): boolean {
    if (position > this.#sentBytes) return false
    if (position <= this.#ackedBytes) return true
    const at = this.#marks.findIndex(({ end }) => end >= position)
    this.lastAckDelayMs = now - this.#marks[at]!.at
    this.#marks.splice(0, at)
    this.#adaptWindow(position - this.#ackedBytes, this.lastAckDelayMs, now)
    this.#ackedBytes = position
    return true
  }

  #adaptWindow(bytes: number, delayMs: number, now: number): void {
    this.#roundTripMs = Math.min(this.#roundTripMs, delayMs)
    const inFlight = this.#sentBytes - this.#ackedBytes
    if (inFlight >= WINDOW_BYTES_MIN) this.#windowUsedAt = now
    if (delayMs > this.#roundTripMs + QUEUE_MS) {
      this.#window = Math.max(Math.min(this.#window, inFlight) - bytes / 2, WINDOW_BYTES_MIN)
    } else if (inFlight >= this.#window / 2) {
      // A window that is not used says nothing about the path.
      this.#window = Math.min(this.#window + bytes, WINDOW_BYTES_MAX)
    }
  }

  /** Returns whether an acknowledgement is due. */
  recordReceivedAndCheckAckDue(bytes: number): boolean {
    this.#receivedBytes += bytes
    return this.#receivedBytes - this.#ackedToPeer >= ACK_EVERY_BYTES
  }

  /** The position for an acknowledgement that is sent now. */
  takeAckPosition(): number {
    return (this.#ackedToPeer = this.#receivedBytes)
  }
}
