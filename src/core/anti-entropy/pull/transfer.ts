/**
 * Credit-based flow control for the chunks of one pull.
 *
 * The send window follows the bytes that the initiator has recently acknowledged. On a fast link it
 * doubles every round trip, up to `repair.windowBytes`. On a slow link it stays at a few chunks, so
 * that little is wasted if the pull is aborted.
 */
import { intervalsOfActor } from '../../dots/context.ts'
import type { ContextPart } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import { RecentBytes } from '../../recent-bytes.ts'

/** The smallest window has room for two chunks. */
const WINDOW_BYTES_MIN = 64 * 1024
/** The minimum age at which a pull can count as slow. Nearly all pulls end sooner. */
export const YOUNG_MS = 1_000
/** A pull below this rate, about 1 Mbit/s, is slow. */
const SLOW_BYTES_PER_MS = 128

/** Whether a pull that has transferred `bytes` in `ms` is slow. */
export function isSlow(bytes: number, ms: number): boolean {
  return ms >= YOUNG_MS && bytes < SLOW_BYTES_PER_MS * ms
}

export function haveCommonDots(a: ContextPart, b: ContextPart): boolean {
  return [...a].some(
    ([actor, dots]) => intervals.intersect(dots, intervalsOfActor(b, actor)).length > 0,
  )
}

/** A link is fast once the window has grown to this size, which has room for four large chunks. */
const FAST_WINDOW_BYTES = 1024 * 1024

export class Transfer {
  readonly session: number
  /** The dots that the initiator lacked when the pull opened. */
  readonly dots: ContextPart
  /** Monotonic time when the pull opened. */
  readonly since: number
  readonly #windowMax: number
  readonly #recent = new RecentBytes()
  #window: number
  #sent = 0
  #confirmed = 0

  /**
   * `windowBytesMax` is `repair.windowBytes`. With `isPaused`, no chunk is sent before the first
   * credit.
   */
  constructor(
    pull: { session: number; dots: ContextPart; isPaused: boolean },
    windowMax: number,
    mono: number,
  ) {
    this.session = pull.session
    this.dots = pull.dots
    this.since = mono
    this.#windowMax = windowMax
    this.#window = pull.isPaused ? 0 : Math.min(WINDOW_BYTES_MIN, windowMax)
  }

  /** Whether the send window has room for another chunk. */
  get isOpen(): boolean {
    return this.#sent - this.#confirmed < this.#window
  }

  get isFast(): boolean {
    return this.#window >= FAST_WINDOW_BYTES
  }

  get isInFlight(): boolean {
    return this.#sent > this.#confirmed
  }

  /** Whether the transfer is slow, and the bottleneck is the link rather than the responder. */
  isSlow(mono: number): boolean {
    return !this.isOpen && isSlow(this.#confirmed, mono - this.since)
  }

  sent(bytes: number): void {
    this.#sent += bytes
  }

  /** Records a credit message from the initiator, and resizes the send window. */
  credit(bytes: number, mono: number): void {
    this.#confirmed += bytes
    this.#window = Math.min(WINDOW_BYTES_MIN + this.#recent.add(bytes, mono), this.#windowMax)
  }
}
