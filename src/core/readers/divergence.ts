/**
 * Whether a reader has diverged (L8): it has dots that its member lacks, or the member holds items that the reader will never take.
 * Between peers the other side pulls, and so ends both. Nobody pulls from a reader.
 *
 * Changes in flight look the same for a moment, and so does a member that is behind. So a difference counts by how long the same
 * dots have shown it, and only against a complete member.
 *
 * Rules: docs/internals/maps.md#readers
 */
import type { Comparison, Digest } from '../anti-entropy/digest.ts'
import { gather, rangeOf } from '../dots/codec.ts'
import { intervalsIn } from '../dots/context.ts'
import type { ContextPart } from '../dots/context.ts'
import type { Dot } from '../dots/dot.ts'
import * as intervals from '../dots/intervals.ts'
import type { CoreEffect } from '../events.ts'
import type { Now } from '../now.ts'

/** No change is in flight for this long. From then on the member no longer confirms that the reader is complete. */
const SUSPECT_MS = 5_000
export const DIVERGED_MS = 10 * 60_000
/** The most that the time between two sessions counts: the reader may have been offline. */
const SESSION_GAP_MS_MAX = 2 * 60_000
const NOTHING: ContextPart = new Map()

export interface DivergenceState {
  /** Wall clock when it was first seen. */
  since: number
  /** Changes that only the reader has. */
  changesAhead: number
  /** At least this many items of the member are missing. */
  itemsMissing: number
}

/** One kind of difference. */
class Difference {
  /** What the latest session found. */
  latest = NOTHING
  /** The dots that have differed since `#since`. */
  #lasting = NOTHING
  #since: Now = { wall: 0, mono: 0 }
  /** Up to the latest session that found them. */
  lastedMs = 0
  /** The part of that time which no lag of the member explains. */
  unexplainedMs = 0

  get since(): number {
    return this.#lasting.size === 0 ? Infinity : this.#since.wall
  }

  /** `isWhole`: the session has found all that differs. */
  note(found: ContextPart, now: Now, mayLag: boolean, isWhole = true): void {
    const still = common(this.#lasting, found)
    if (found.size > 0 || isWhole) this.latest = found
    if (still.size > 0) {
      if (isWhole) this.#lasting = still
    } else if (isWhole || this.#lasting.size === 0) {
      this.#lasting = found
      this.#since = now
      this.lastedMs = this.unexplainedMs = 0
    } else return
    const gapMs = now.mono - this.#since.mono - this.lastedMs
    this.lastedMs += gapMs
    if (!mayLag) this.unexplainedMs += Math.min(gapMs, SESSION_GAP_MS_MAX)
  }
}

export class Divergence {
  /** Dots that the member lacks. */
  readonly ahead = new Difference()
  /** Dots of the member's items that are dead here, or have another content (R14). */
  readonly unmatched = new Difference()
  readonly #host: { now(): Now; emit(effect: CoreEffect): void }
  #wasDiverged = false
  /** By its latest digest, the member is partitioned or full, so it may lack what others have. */
  #mayLag = false

  constructor(host: { now(): Now; emit(effect: CoreEffect): void }) {
    this.#host = host
  }

  get isSuspected(): boolean {
    return Math.max(this.ahead.lastedMs, this.unmatched.lastedMs) >= SUSPECT_MS
  }

  get isDiverged(): boolean {
    return Math.max(this.ahead.unexplainedMs, this.unmatched.unexplainedMs) >= DIVERGED_MS
  }

  /** What is left of a proof that this reader has all that its member has. */
  get standing(): 'has-all' | 'unsettled' | 'diverged' {
    if (this.isDiverged) return 'diverged'
    return this.isSuspected || this.unmatched.latest.size > 0 ? 'unsettled' : 'has-all'
  }

  /** Undefined unless it has diverged. */
  state(): DivergenceState | undefined {
    if (!this.isDiverged) return undefined
    return {
      since: Math.floor(Math.min(this.ahead.since, this.unmatched.since)),
      changesAhead: countOf(this.ahead.latest),
      itemsMissing: countOf(this.unmatched.latest),
    }
  }

  compared({ contextsEqual, fingerprintsEqual }: Comparison, theirs: Digest): void {
    this.#mayLag = theirs.age?.isStale === true || theirs.isFull === true
    if (contextsEqual) this.pulled(NOTHING)
    if (fingerprintsEqual) this.searched([], true)
  }

  pulled(ahead: ContextPart): void {
    this.ahead.note(ahead, this.#host.now(), this.#mayLag)
    this.#report()
  }

  searched(unmatched: readonly Dot[], isWhole: boolean): void {
    this.unmatched.note(gather(unmatched.map(rangeOf)), this.#host.now(), this.#mayLag, isWhole)
    this.#report()
  }

  clear(): void {
    this.pulled(NOTHING)
    this.searched([], true)
  }

  #report(): void {
    if (this.isDiverged === this.#wasDiverged) return
    this.#wasDiverged = this.isDiverged
    if (!this.isDiverged) return
    this.#host.emit({
      type: 'log',
      level: 'error',
      message:
        'this copy differs from that of the members, and repair cannot end that: they were restored from a backup, or this store has lost values. "hearsay map resync" makes it equal to theirs',
      fields: { code: 'DIVERGED', ...this.state() },
    })
  }
}

function common(a: ContextPart, b: ContextPart): ContextPart {
  const both = Array.from(
    a,
    ([actor, dots]) => [actor, intervals.intersect(dots, intervalsIn(b, actor))] as const,
  )
  return new Map(both.filter(([, dots]) => dots.length > 0))
}

function countOf(part: ContextPart): number {
  return [...part.values()].reduce((sum, dots) => sum + intervals.count(dots), 0)
}
