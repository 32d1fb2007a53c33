/**
 * Detects that a read-only leaf has diverged from its upstream, the cluster member that it mirrors
 * (L8 reader-divergence). There are two cases:
 * - The leaf has dots that the upstream lacks.
 * - The upstream stores an item whose dot the leaf has already seen, but the leaf has removed that
 *   item or has different content. The leaf never pulls a dot that it has seen.
 *
 * If the leaf were a member, the upstream would pull the missing dots, the removal or the
 * conflicting item from it. But no daemon pulls from a read-only leaf.
 *
 * Changes in flight, or a lagging upstream, cause the same differences for a while. So the leaf
 * counts as diverged only if the same dots keep differing, and the upstream is fully synced.
 *
 * Rules: docs/internals/maps.md#readers
 */
import type { DigestComparison, Digest } from '../anti-entropy/digest.ts'
import type { Now } from '../base/now.ts'
import type { EngineContext } from '../context/engine-context.ts'
import { groupRangesByActor, dotToRange } from '../dots/codec.ts'
import { countDots, intervalsOfActor } from '../dots/context.ts'
import type { DotsByActor } from '../dots/context.ts'
import type { Dot } from '../dots/dot.ts'
import * as intervals from '../dots/intervals.ts'

/**
 * A read-only leaf suspects divergence once it has differed from its upstream for this long, which
 * writes in flight cannot explain. While the suspicion lasts, an anti-entropy session does not
 * prove that the leaf is up to date.
 */
const SUSPECT_MS = 5_000
/**
 * After differing from an up-to-date upstream for this long, a read-only leaf counts as diverged.
 */
export const DIVERGED_MS = 10 * 60_000
/**
 * The most that the time between two anti-entropy sessions counts towards `DIVERGED_MS`. During a
 * longer pause the leaf may have been offline, with no chance to converge.
 */
const SESSION_GAP_MS_MAX = 2 * 60_000
const NO_DOTS: DotsByActor = new Map()

export interface DivergenceState {
  /** The wall-clock time when the divergence was first seen. */
  since: number
  /** The number of changes that this leaf has and its upstream lacks. */
  changesAhead: number
  /** A lower bound on the number of the upstream's items that this leaf lacks. */
  itemsMissing: number
}

/** A set of dots in which a read-only leaf differs from its upstream, and for how long. */
class DifferingDots {
  /** The differing dots that the latest session found. */
  latest = NO_DOTS
  /** The dots that every session since `#since` has found to differ. */
  #persistent = NO_DOTS
  #since: Now = { wall: 0, mono: 0 }
  /** How long the same dots have kept differing, measured at the latest session that found them. */
  durationMs = 0
  /**
   * The part of `durationMs` that replication lag cannot explain, because the upstream was up to
   * date with the rest of the cluster.
   */
  unexplainedMs = 0

  get firstSeenAt(): number {
    return this.#persistent.size === 0 ? Infinity : this.#since.wall
  }

  /** Records the differing dots from a session. `isExhaustive`: the session found all of them. */
  recordSessionResult(
    found: DotsByActor,
    now: Now,
    upstreamMayLag: boolean,
    isExhaustive = true,
  ): void {
    const stillDiffering = intersect(this.#persistent, found)
    if (found.size > 0 || isExhaustive) this.latest = found
    if (stillDiffering.size > 0) {
      if (isExhaustive) this.#persistent = stillDiffering
    } else if (isExhaustive || this.#persistent.size === 0) {
      this.#persistent = found
      this.#since = now
      this.durationMs = this.unexplainedMs = 0
    } else return
    const gapMs = now.mono - this.#since.mono - this.durationMs
    this.durationMs += gapMs
    if (!upstreamMayLag) this.unexplainedMs += Math.min(gapMs, SESSION_GAP_MS_MAX)
  }
}

export class DivergenceDetector {
  /** Dots that this leaf has and its upstream lacks. */
  readonly localOnly = new DifferingDots()
  /**
   * Dots that both sides have seen, but whose item differs. The upstream stores the item, while
   * this leaf has removed it or stores other content under the same dot (R14 dot-conflict).
   */
  readonly unmatched = new DifferingDots()
  readonly #engine: EngineContext
  #wasDiverged = false
  /**
   * Whether the upstream may lag behind the cluster: its latest digest says that it is partitioned,
   * or at its memory limit.
   */
  #upstreamMayLag = false

  constructor(engine: EngineContext) {
    this.#engine = engine
  }

  get isSuspected(): boolean {
    return Math.max(this.localOnly.durationMs, this.unmatched.durationMs) >= SUSPECT_MS
  }

  get isDiverged(): boolean {
    return Math.max(this.localOnly.unexplainedMs, this.unmatched.unexplainedMs) >= DIVERGED_MS
  }

  /** The changes that only this leaf has, if writes in flight cannot explain them. */
  get changesAhead(): number {
    return this.localOnly.durationMs >= SUSPECT_MS ? countDots(this.localOnly.latest) : 0
  }

  get stage(): 'none' | 'suspected' | 'reported' {
    return this.isDiverged ? 'reported' : this.isSuspected ? 'suspected' : 'none'
  }

  /**
   * The result of a convergence check. Valid only after this leaf has pulled all of its upstream's
   * changes. `has-all` means converged. `unsettled` means that the replicas differ, but may still
   * converge.
   */
  get syncState(): 'has-all' | 'unsettled' | 'diverged' {
    if (this.isDiverged) return 'diverged'
    return this.isSuspected || this.unmatched.latest.size > 0 ? 'unsettled' : 'has-all'
  }

  /** Undefined unless this leaf has diverged. */
  describeIfDiverged(): DivergenceState | undefined {
    if (!this.isDiverged) return undefined
    return {
      since: Math.floor(Math.min(this.localOnly.firstSeenAt, this.unmatched.firstSeenAt)),
      changesAhead: countDots(this.localOnly.latest),
      itemsMissing: countDots(this.unmatched.latest),
    }
  }

  onDigestsCompared({ contextsEqual, fingerprintsEqual }: DigestComparison, theirs: Digest): void {
    this.#upstreamMayLag = theirs.age?.isStale === true || theirs.isFull === true
    if (contextsEqual) this.recordDotsAhead(NO_DOTS)
    if (fingerprintsEqual) this.recordUnmatchedDots([], true)
  }

  recordDotsAhead(dotsUpstreamLacks: DotsByActor): void {
    this.localOnly.recordSessionResult(dotsUpstreamLacks, this.#engine.now(), this.#upstreamMayLag)
    this.#logIfDiverged()
  }

  recordUnmatchedDots(upstreamItemDots: readonly Dot[], isExhaustive: boolean): void {
    this.unmatched.recordSessionResult(
      groupRangesByActor(upstreamItemDots.map(dotToRange)),
      this.#engine.now(),
      this.#upstreamMayLag,
      isExhaustive,
    )
    this.#logIfDiverged()
  }

  clear(): void {
    this.recordDotsAhead(NO_DOTS)
    this.recordUnmatchedDots([], true)
  }

  #logIfDiverged(): void {
    if (this.isDiverged === this.#wasDiverged) return
    this.#wasDiverged = this.isDiverged
    if (!this.isDiverged) return
    this.#engine.emit({
      type: 'log',
      level: 'error',
      message:
        'this copy has differed from that of its member for ten minutes: a member with the changes is away, the members were restored from a backup, or this store has lost values. If no member is away, "hearsay map resync" makes the copies equal',
      fields: { code: 'DIVERGED', ...this.describeIfDiverged() },
    })
  }
}

function intersect(a: DotsByActor, b: DotsByActor): DotsByActor {
  const both = Array.from(
    a,
    ([actor, dots]) => [actor, intervals.intersect(dots, intervalsOfActor(b, actor))] as const,
  )
  return new Map(both.filter(([, dots]) => dots.length > 0))
}
