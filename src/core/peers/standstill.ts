/**
 * Pauses anti-entropy with a peer while one side is at its memory limit. That side skips items, so
 * the digests keep differing. Once a pull and a range reconciliation ("search") have found nothing
 * to repair, the two sides only compare digests until either changes (R19 skip-when-full).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { backoff } from '../backoff.ts'
import type { Digest } from '../anti-entropy/digest.ts'
import type { Replica } from '../map/replica.ts'

/** The bounds of the retry backoff after an inconclusive range reconciliation. */
const RETRY_MS_MIN = 60_000
const RETRY_MS_MAX = 60 * 60_000

/**
 * Whether anti-entropy with a peer is paused because one side is at its memory limit.
 * - `none`: neither side is full, or this side has room again.
 * - `moving`: a side has changed since the last comparison.
 * - `due`: neither side has changed; range reconciliation must verify that no removal is missing.
 * - `reached`: that is verified, so only digests are compared.
 */
export type StandstillPhase = 'none' | 'moving' | 'due' | 'reached'

export class Standstill {
  phase: StandstillPhase = 'none'
  /** A signature of both replicas at the last comparison. Expiry alone does not change it. */
  #states: string | undefined
  #searchAt = -Infinity
  #searches = 0

  compared(theirs: Digest, { memory, context, bytes }: Replica, mono: number): void {
    const isFull = memory.isSkippingItems
      ? !memory.hasRoomForSkipped(bytes)
      : theirs.isFull === true
    const states = isFull
      ? [
          theirs.contextHash,
          theirs.settled,
          theirs.complete,
          context.dots,
          memory.isSkippingItems,
        ].join()
      : undefined
    if (isFull && states === this.#states) {
      this.phase = mono < this.#searchAt ? 'reached' : 'due'
      return
    }
    this.phase = isFull ? 'moving' : 'none'
    this.#states = states
    this.#searchAt = -Infinity
    this.#searches = 0
  }

  /** Records that the range reconciliation after the last comparison found nothing to repair. */
  searched(isConclusive: boolean, mono: number): void {
    const retryMs = backoff(RETRY_MS_MIN, this.#searches++, RETRY_MS_MAX)
    this.#searchAt = isConclusive ? Infinity : mono + retryMs
  }
}
