/**
 * Gaps: missing dots below the highest counter seen of their actor. Gossip reorders messages, so a
 * gap gets a short time to close by itself. Then the dots are requested from one peer at a time,
 * with exponential backoff. If every linked peer has the same gap, the dot is lost rather than
 * late: only its writer's disk had it.
 */
import { backoffMs } from '../base/backoff.ts'
import type { ActorId } from '../dots/bytes.ts'
import { intervalsOfActor } from '../dots/context.ts'
import type { CausalContext, DotsByActor } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'

const RETRY_MAX_MS = 60_000

export function findContextGaps(context: CausalContext): DotsByActor {
  const gaps = new Map<ActorId, Intervals>()
  for (const [actor, seen] of context.gapCount === 0 ? [] : context) {
    if (seen.length > 2 || seen[0] !== 1) gaps.set(actor, intervals.gaps(seen))
  }
  return gaps
}

/**
 * The gaps that a peer cannot fill: those that were open before it was asked, still are, and are not among the dots that
 * it has offered.
 */
export function findUnfillableGaps(
  earlierGaps: DotsByActor,
  context: CausalContext,
  offered: DotsByActor,
): DotsByActor {
  const unfillable = new Map<ActorId, Intervals>()
  for (const [actor, dots] of earlierGaps) {
    const open = intervals.subtract(dots, context.get(actor))
    unfillable.set(actor, intervals.subtract(open, intervalsOfActor(offered, actor)))
  }
  return unfillable
}

/**
 * Counts the missing dots that no linked peer can supply.
 * @param reports for each peer the gaps that it cannot fill, or undefined if it was not asked yet
 */
export function countLostDots(
  context: CausalContext,
  reports: readonly (DotsByActor | undefined)[],
): number {
  if (reports.length === 0 || !reports.every((report) => report !== undefined)) return 0
  let count = 0
  for (const [actor, all] of findContextGaps(context)) {
    const lost = reports.reduce(
      (dots, unfillable) => intervals.intersect(dots, intervalsOfActor(unfillable, actor)),
      all,
    )
    count += intervals.count(lost)
  }
  return count
}

/** Decides when to pull the dots that are missing in gaps of the causal context. */
export class GapPullTimer {
  readonly #context: CausalContext
  readonly #delayMs: number
  /** The number of gaps at the last check. */
  #gapCount = 0
  #requestAt = Infinity
  #attemptCount = 0

  constructor(context: CausalContext, delayMs: number) {
    this.#context = context
    this.#delayMs = delayMs
  }

  /** Whether it is time to request the missing dots from a peer. */
  isRequestDue(mono: number): boolean {
    this.#refreshGaps(mono)
    return mono >= this.#requestAt
  }

  nextWakeupAt(mono: number): number {
    this.#refreshGaps(mono)
    return this.#requestAt
  }

  recordRequest(mono: number): void {
    this.#attemptCount++
    this.#requestAt = mono + backoffMs(this.#delayMs, this.#attemptCount, RETRY_MAX_MS)
  }

  #refreshGaps(mono: number): void {
    const count = this.#context.gapCount
    if (count === this.#gapCount) return
    if (count > this.#gapCount) {
      this.#attemptCount = 0
      // A new gap never postpones a request that is already scheduled.
      this.#requestAt = Math.min(this.#requestAt, mono + this.#delayMs)
    }
    this.#gapCount = count
    if (count === 0) this.#requestAt = Infinity
  }
}
