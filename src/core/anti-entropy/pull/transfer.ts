/**
 * The chunks of one pull on their way to the asker, and their flow control.
 *
 * The window follows what the asker has confirmed lately. It doubles in each round trip on a fast link, up to `repair.windowBytes`.
 * On a slow link it stays at a few chunks, so that little is wasted if the pull ends early.
 */
import { intervalsIn } from '../../dots/context.ts'
import type { ContextPart } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import { RecentBytes } from '../../recent-bytes.ts'

/** The smallest window has room for two chunks. */
const WINDOW_BYTES_MIN = 64 * 1024
/** A pull can count as slow only after this time. Nearly all end sooner. */
export const YOUNG_MS = 1_000
/** A pull below this rate, about 1 Mbit/s, is slow. */
const SLOW_BYTES_PER_MS = 128

/** Whether a pull that has brought this much in this time is slow. */
export function isSlow(bytes: number, ms: number): boolean {
  return ms >= YOUNG_MS && bytes < SLOW_BYTES_PER_MS * ms
}

export function overlap(a: ContextPart, b: ContextPart): boolean {
  return [...a].some(([actor, dots]) => intervals.intersect(dots, intervalsIn(b, actor)).length > 0)
}

/** A link is fast once the window has grown to this size, which has room for four large chunks. */
const FAST_WINDOW_BYTES = 1024 * 1024

export class Transfer {
  readonly session: number
  /** What the asker lacked at the opening. */
  readonly dots: ContextPart
  /** Monotonic time of the opening. */
  readonly since: number
  readonly #windowMax: number
  readonly #recent = new RecentBytes()
  #window: number
  #sent = 0
  #confirmed = 0

  /** `windowMax`: `repair.windowBytes`. `isPaused`: nothing is sent before the first credit. */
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

  /** Whether the asker has room for another chunk. */
  get isOpen(): boolean {
    return this.#sent - this.#confirmed < this.#window
  }

  get isFast(): boolean {
    return this.#window >= FAST_WINDOW_BYTES
  }

  get isInFlight(): boolean {
    return this.#sent > this.#confirmed
  }

  /** Whether it is the link that holds it up, and not the answerer. */
  isSlow(mono: number): boolean {
    return !this.isOpen && isSlow(this.#confirmed, mono - this.since)
  }

  sent(bytes: number): void {
    this.#sent += bytes
  }

  credit(bytes: number, mono: number): void {
    this.#confirmed += bytes
    this.#window = Math.min(WINDOW_BYTES_MIN + this.#recent.add(bytes, mono), this.#windowMax)
  }
}
