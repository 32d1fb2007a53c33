/**
 * Avoids futile repairs with a peer while one of the two replicas is at its memory limit
 * (R19 skip-when-full).
 *
 * A full replica skips incoming items, so the digests keep differing. If a pull and a range
 * reconciliation find nothing to repair, both kinds of repair are paused. Digest exchanges
 * continue, and end the pause when a replica changes or has room again.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { backoffMs } from '../base/backoff.ts'
import type { Digest } from '../anti-entropy/digest.ts'
import type { Replica } from '../map/replica.ts'

/**
 * While a replica is out of memory, range reconciliation is repeated only if the last run left some
 * differences unchecked. These are the bounds of the backoff between runs.
 */
const RETRY_MS_MIN = 60_000
const RETRY_MS_MAX = 60 * 60_000

/**
 * The steps towards pausing repairs with a peer. A replica that is out of memory skips incoming
 * items, and so differs from the peer however often repairs run.
 * - `none`: neither replica is out of memory.
 * - `moving`: a replica is out of memory, but the replicas still change between digest exchanges.
 * - `due`: the replicas have stopped changing. Range reconciliation must now check whether they
 *   also differ for another reason, such as a missed removal.
 * - `reached`: that check found nothing to repair. Only digests are exchanged.
 */
export type PausePhase = 'none' | 'moving' | 'due' | 'reached'

export class OutOfMemorySyncPause {
  phase: PausePhase = 'none'
  /** The monotonic time of the last digest exchange that showed a change, or no full replica. */
  changedAt = -Infinity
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
    this.changedAt = mono
    this.#lastStateSummary = stateSummary
    this.#nextReconcileAt = -Infinity
    this.#reconcileCount = 0
  }

  /** Whether the last reconciliation left differences that the next would not resolve either. */
  get isBackingOff(): boolean {
    return this.phase === 'reached' && this.#nextReconcileAt < Infinity
  }

  /** Records that the range reconciliation after the last digest exchange had nothing to repair. */
  recordReconciliationWithoutRepairs(hasCheckedAllDifferences: boolean, mono: number): void {
    const retryMs = backoffMs(RETRY_MS_MIN, this.#reconcileCount++, RETRY_MS_MAX)
    this.#nextReconcileAt = hasCheckedAllDifferences ? Infinity : mono + retryMs
  }
}
