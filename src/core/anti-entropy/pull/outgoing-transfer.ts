/**
 * Credit-based flow control for the chunks of one pull.
 *
 * The send window is `WINDOW_BYTES_MIN` plus the bytes that the initiator has acknowledged in about
 * the last second. On a fast link, a whole window is acknowledged every round trip, so the window
 * doubles each time, up to `repair.windowBytes`. On a slow link it stays at a few chunks, so that
 * little is wasted if the pull is aborted.
 */
import { intervalsOfActor } from '../../dots/context.ts'
import type { DotsByActor } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import { DecayingByteSum } from '../../base/recent-bytes.ts'

/** The smallest window has room for two chunks. */
const WINDOW_BYTES_MIN = 64 * 1024
/** The minimum age at which a pull can count as slow. Nearly all pulls end sooner. */
export const SLOW_PULL_AGE_MIN_MS = 1_000
/** A pull below this rate, about 1 Mbit/s, is slow. */
const SLOW_BYTES_PER_MS = 128

/** Whether a pull that has transferred `bytes` in `ms` is slow. */
export function isSlow(bytes: number, ms: number): boolean {
  return ms >= SLOW_PULL_AGE_MIN_MS && bytes < SLOW_BYTES_PER_MS * ms
}

export function haveCommonDots(a: DotsByActor, b: DotsByActor): boolean {
  return [...a].some(
    ([actor, dots]) => intervals.intersect(dots, intervalsOfActor(b, actor)).length > 0,
  )
}

/**
 * A link counts as fast once the send window reaches this size, which takes about 1 MB/s. The pull
 * may then send large chunks (256 KiB), four of which fit into the window.
 */
const FAST_WINDOW_BYTES = 1024 * 1024

export class OutgoingTransfer {
  readonly session: number
  /** The dots that the initiator lacked when the pull opened. */
  readonly dots: DotsByActor
  /** Monotonic time when the pull opened. */
  readonly startedAt: number
  readonly #windowBytesMax: number
  readonly #recentlyAcked = new DecayingByteSum()
  #windowBytes: number
  #sentBytes = 0
  #ackedBytes = 0

  /**
   * With `isPaused`, the window starts at 0: no chunk is sent until the initiator grants credit.
   */
  constructor(
    pull: { session: number; dots: DotsByActor; isPaused: boolean },
    windowBytesMax: number,
    mono: number,
  ) {
    this.session = pull.session
    this.dots = pull.dots
    this.startedAt = mono
    this.#windowBytesMax = windowBytesMax
    this.#windowBytes = pull.isPaused ? 0 : Math.min(WINDOW_BYTES_MIN, windowBytesMax)
  }

  /** Whether the send window has room for another chunk. */
  get hasRoomInWindow(): boolean {
    return this.#sentBytes - this.#ackedBytes < this.#windowBytes
  }

  get isLinkFast(): boolean {
    return this.#windowBytes >= FAST_WINDOW_BYTES
  }

  get hasUnackedBytes(): boolean {
    return this.#sentBytes > this.#ackedBytes
  }

  /** Whether the transfer is slow, and the bottleneck is the link rather than the responder. */
  isSlow(mono: number): boolean {
    return !this.hasRoomInWindow && isSlow(this.#ackedBytes, mono - this.startedAt)
  }

  recordSentBytes(bytes: number): void {
    this.#sentBytes += bytes
  }

  /** Records a credit message from the initiator, and resizes the send window. */
  recordAckedBytes(bytes: number, mono: number): void {
    this.#ackedBytes += bytes
    this.#windowBytes = Math.min(
      WINDOW_BYTES_MIN + this.#recentlyAcked.addAndGetSum(bytes, mono),
      this.#windowBytesMax,
    )
  }
}
