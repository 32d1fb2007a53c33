/**
 * Pauses anti-entropy with a peer while one side is at its memory limit. That side skips items, so
 * the digests keep differing. Once a pull and a range reconciliation have found nothing to repair,
 * the two sides only compare digests until either changes (R19 skip-when-full).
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
 * The stages towards pausing anti-entropy with a peer while either replica is out of memory.
 * - `none`: memory is not short, so anti-entropy runs normally.
 * - `moving`: a replica is out of memory, but the replicas still change between digest exchanges.
 * - `due`: the replicas have stopped changing. Range reconciliation must look for missed removals.
 * - `reached`: range reconciliation found nothing. Anti-entropy is paused, except for digests.
 */
export type StandstillPhase = 'none' | 'moving' | 'due' | 'reached'

export class Standstill {
  phase: StandstillPhase = 'none'
  /**
   * The state of both replicas at the last digest exchange, joined into a string to detect a
   * change. Expiry alone does not change the string.
   */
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
