/**
 * Gaps: dots that are missing below the greatest one seen of their actor. Gossip changes the order, so a gap is given a
 * moment to close. Then one peer after the other is asked, with backoff. If every linked peer has the same gap, the
 * dot is lost, not late: only the disk of its writer had it.
 */
import type { Context } from '../dots/context.ts'

const ASK_AGAIN_MAX_MS = 60_000

export class GapTracker {
  readonly #context: Context
  readonly #delay: number
  /** Monotonic time since which there are gaps, and their number when the questions last began from the start. */
  #since: number | undefined
  #count = 0
  #askAt = Infinity
  #tries = 0

  constructor(context: Context, delay: number) {
    this.#context = context
    this.#delay = delay
  }

  /** Whether a peer should be asked now. */
  due(mono: number): boolean {
    this.#check(mono)
    return mono >= this.#askAt
  }

  deadline(mono: number): number {
    this.#check(mono)
    return this.#askAt
  }

  asked(mono: number): void {
    this.#tries++
    this.#askAt = mono + Math.min(this.#delay * 2 ** this.#tries, ASK_AGAIN_MAX_MS)
  }

  /** Dots that are lost. The argument says when each linked peer last gave everything it had (monotonic; undefined for never). */
  lostDotCount(pulls: readonly (number | undefined)[]): number {
    const since = this.#since
    if (since === undefined || pulls.length === 0) return 0
    return pulls.every((at) => at !== undefined && at > since) ? this.#count : 0
  }

  #check(mono: number): void {
    const count = this.#context.gapCount
    if (count === this.#count) return
    if (count > this.#count) {
      this.#since = mono
      this.#tries = 0
      // New gaps do not delay this.
      this.#askAt = Math.min(this.#askAt, mono + this.#delay)
    }
    this.#count = count
    if (count > 0) return
    this.#since = undefined
    this.#askAt = Infinity
  }
}
