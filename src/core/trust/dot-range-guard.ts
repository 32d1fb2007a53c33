/**
 * Keeps a corrupt counter from erasing an actor's future writes (R15 far-range).
 *
 * A peer reports removed dots as a bare range, such as 1..500, with no items to check it against.
 * If a flipped bit turned 500 into a billion, the actor's next writes would all count as removed.
 *
 * So a range is suspect if it ends far above the highest counter known for its actor. It is ignored
 * whole: even a truncated range could cover the next write, 501. It is accepted when a second peer
 * reports about as high a counter, or after a timeout, with an alarm. The second peer cannot just
 * echo the first, because it runs this check too before it accepts the range.
 *
 * Items are never delayed, because an item proves that its dot was written.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import type { CausalContext } from '../dots/context.ts'
import type { DotRange } from '../dots/codec.ts'
import { PLAUSIBLE_JUMP_MAX } from '../dots/dot.ts'
import { evictOldest } from '../base/evict-oldest.ts'

/**
 * How long an implausibly high dot range waits for a second peer to confirm it, before it is
 * accepted anyway. Long enough to query every peer.
 */
export const RANGE_CONFIRM_TIMEOUT_MS = 10 * 60_000
/**
 * The wait begins again whenever the known counter has risen by this much. The first sync of a large
 * map takes longer than the timeout, and its items prove the range bit by bit.
 */
const PROGRESS_MIN = PLAUSIBLE_JUMP_MAX / 16
/**
 * Maximum number of actors whose highest counter is remembered. The oldest entry is evicted first.
 * Eviction is safe: at worst, a real jump in that actor's counter is mistaken for corruption, and
 * is accepted only after a delay.
 */
const TRACKED_ACTORS_MAX = 4096
const PENDING_REPORTS_MAX = 1024

interface PendingRangeReport {
  peer: string
  /** When the peer first reported the range, or `known` was last noted, in monotonic milliseconds. */
  reportedAt: number
  /** The highest counter that was known then. */
  known: number
  /** The greatest reported counter. */
  to: number
}

export interface RangeVerdict {
  /** The peer's dot range, or undefined if the range may be corrupt and must be ignored for now. */
  range: DotRange | undefined
  /**
   * True if the range looks corrupt, and is accepted only because the wait for a second peer to
   * report the same has timed out.
   */
  overdue: boolean
}

export class DotRangeGuard {
  readonly #maxCounters = new Map<ActorId, number>()
  readonly #pendingReports = new Map<ActorId, PendingRangeReport>()

  /**
   * Records a counter that the actor has really reached: the counter came from the actor's own
   * daemon, or in a gossiped mutation.
   */
  raiseKnownMaxCounter(actor: ActorId, counter: number): void {
    const before = this.#maxCounters.get(actor) ?? 0
    if (before >= counter) return
    this.#maxCounters.delete(actor)
    this.#maxCounters.set(actor, counter)
    evictOldest(this.#maxCounters, TRACKED_ACTORS_MAX)
  }

  /**
   * Counts the actors for which a peer has reported a suspiciously high counter that still awaits
   * confirmation.
   */
  countSuspectActors(context: CausalContext): number {
    let actors = 0
    for (const [actor, { to }] of this.#pendingReports) if (!context.covers(actor, to)) actors++
    return actors
  }

  postponeTimeouts(ms: number): void {
    for (const report of this.#pendingReports.values()) report.reportedAt += ms
  }

  /**
   * Decides whether to accept a range of dots that `peer` reports as removed.
   * @param localMaxCounter the highest counter of `range.actor` in this replica's causal context,
   * including the commit in progress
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
      this.#pendingReports.set(actor, { peer, reportedAt: mono, known, to })
      evictOldest(this.#pendingReports, PENDING_REPORTS_MAX)
    } else if (report.peer !== peer) return { range, overdue: false }
    else if (known > report.known + PROGRESS_MIN) Object.assign(report, { reportedAt: mono, known })
    else if (mono - report.reportedAt >= RANGE_CONFIRM_TIMEOUT_MS) return { range, overdue: true }
    else report.to = Math.max(report.to, to)
    return { range: undefined, overdue: false }
  }
}
