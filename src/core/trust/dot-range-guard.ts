/**
 * Guards against reports of dots that their actor may never have written (R15 far-range).
 *
 * A range of dead dots (seen, but with no item left) has no contents to validate. A flipped bit
 * could make a peer report dots far beyond their actor's real counter. A daemon that accepted them
 * would treat the actor's next writes as removed. So a range that reaches *far* beyond its actor's
 * highest known counter is ignored. The range is accepted when a second peer reports a similar
 * counter. After a timeout it is accepted anyway, with an alarm.
 *
 * The second peer may have got the range from the first. That is safe, because the second peer runs
 * this check too.
 *
 * The range is ignored as a whole: if the report is false, the actor will write into that range,
 * and those writes are not dead. Items are never delayed, because an item proves its own dot.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import type { CausalContext } from '../dots/context.ts'
import type { DotRange } from '../dots/codec.ts'
import { evictOldest } from '../evict-oldest.ts'

/**
 * A range that ends more than this many dots beyond its actor's highest known counter is suspect.
 * An actor rarely makes so many consecutive mutations that leave no item, whereas a flipped high
 * bit easily causes such a jump.
 */
export const PLAUSIBLE_JUMP_MAX = 2 ** 20
/**
 * How long an implausibly high dot range waits for a second peer to confirm it, before it is
 * accepted anyway. Long enough to query every peer.
 */
export const RANGE_CONFIRM_TIMEOUT_MS = 10 * 60_000
/**
 * Maximum number of actors whose highest trusted counter is remembered. The oldest entry is evicted
 * first. At worst, a valid dot range of that actor then looks implausible, and is accepted late.
 */
const TRACKED_ACTORS_MAX = 4096
const PENDING_REPORTS_MAX = 1024

interface PendingRangeReport {
  peer: string
  /** When the peer first reported the range, in monotonic milliseconds. */
  reportedAt: number
  /** The greatest reported counter. */
  to: number
}

export interface RangeVerdict {
  /** The reported dot range if it is accepted; otherwise undefined. */
  range: DotRange | undefined
  /**
   * Whether the dot range is accepted unconfirmed, because the wait for a second peer timed out.
   */
  overdue: boolean
}

export class DotRangeGuard {
  readonly #maxCounters = new Map<ActorId, number>()
  readonly #pendingReports = new Map<ActorId, PendingRangeReport>()

  /**
   * Records a counter that the actor is known to have reached. Either the actor's own daemon
   * reported the counter, or this replica received the full mutation with that counter.
   */
  raiseKnownMaxCounter(actor: ActorId, counter: number): void {
    const before = this.#maxCounters.get(actor) ?? 0
    if (before >= counter) return
    this.#maxCounters.delete(actor)
    this.#maxCounters.set(actor, counter)
    evictOldest(this.#maxCounters, TRACKED_ACTORS_MAX)
  }

  /** Counts the actors with an implausibly high dot range that is reported but not accepted yet. */
  countSuspectActors(context: CausalContext): number {
    let actors = 0
    for (const [actor, { to }] of this.#pendingReports) if (!context.covers(actor, to)) actors++
    return actors
  }

  /**
   * Decides whether to accept a range of dots that `peer` reports as removed.
   * @param localMaxCounter this replica's highest counter of the range's actor, including the items
   * that came with the range
   */
  evaluateRange(
    range: DotRange,
    localMaxCounter: number,
    peer: string,
    mono: number,
  ): RangeVerdict {
    const { actor, to } = range
    const known = Math.max(localMaxCounter, this.#maxCounters.get(actor) ?? 0)
    if (to <= known + PLAUSIBLE_JUMP_MAX) return { range, overdue: false }
    const report = this.#pendingReports.get(actor)
    if (report === undefined || to > report.to + PLAUSIBLE_JUMP_MAX) {
      this.#pendingReports.set(actor, { peer, reportedAt: mono, to })
      evictOldest(this.#pendingReports, PENDING_REPORTS_MAX)
    } else if (report.peer !== peer) return { range, overdue: false }
    else if (mono - report.reportedAt >= RANGE_CONFIRM_TIMEOUT_MS) return { range, overdue: true }
    else report.to = Math.max(report.to, to)
    return { range: undefined, overdue: false }
  }
}
