/**
 * Pauses anti-entropy with a peer while one side is at its memory limit. That side skips items, so
 * the digests keep differing. Once a pull and a range reconciliation have found nothing to repair,
 * the two sides only compare digests until either changes (R19 skip-when-full).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { backoffMs } from '../backoff.ts'
import type { Digest } from '../anti-entropy/digest.ts'
import type { Replica } from '../map/replica.ts'

/** The bounds of the retry backoff after an inconclusive range reconciliation. */
const RETRY_MS_MIN = 60_000
const RETRY_MS_MAX = 60 * 60_000

/**
 * Whether anti-entropy with a peer is paused because either replica is out of memory.
 * - `none`: memory is not short, so anti-entropy runs normally.
 * - `moving`: a replica is out of memory, but the replicas still change between digest exchanges.
 * - `due`: the replicas no longer change, but still differ. The cause may be a missed removal
 *   rather than a skipped item, so range reconciliation must check.
 * - `reached`: range reconciliation found nothing. Anti-entropy is paused, except for digests.
 */
export type PausePhase = 'none' | 'moving' | 'due' | 'reached'

export class OutOfMemorySyncPause {
  phase: PausePhase = 'none'
  /**
   * The state of both replicas at the last digest exchange, joined into a string to detect a
   * change. Expiry alone does not change the string.
   */
  #lastStateSummary: string | undefined
  #nextReconcileAt = -Infinity
  #reconcileCount = 0

  onDigestsCompared(theirs: Digest, { memory, context, bytes }: Replica, mono: number): void {
    const isFull = memory.isSkippingItems
      ? !memory.hasRoomForSkippedItem(bytes)
      : theirs.isFull === true
    const stateSummary = isFull
      ? [
          theirs.contextHash,
          theirs.settled,
          theirs.complete,
          context.dots,
          memory.isSkippingItems,
        ].join()
      : undefined
    if (isFull && stateSummary === this.#lastStateSummary) {
      this.phase = mono < this.#nextReconcileAt ? 'reached' : 'due'
      return
    }
    this.phase = isFull ? 'moving' : 'none'
    this.#lastStateSummary = stateSummary
    this.#nextReconcileAt = -Infinity
    this.#reconcileCount = 0
  }

  /** Records that the range reconciliation after the last comparison found nothing to repair. */
  recordEmptyReconciliation(isConclusive: boolean, mono: number): void {
    const retryMs = backoffMs(RETRY_MS_MIN, this.#reconcileCount++, RETRY_MS_MAX)
    this.#nextReconcileAt = isConclusive ? Infinity : mono + retryMs
  }
}
