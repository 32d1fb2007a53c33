/**
 * When a key incarnation was created at the earliest (E7 member-horizon). Its id is the dot of its
 * first item, which a later write may have replaced. So for each actor, the first item beyond each
 * horizon leaves a *mark*: no later dot of that actor is older. A lost mark only makes keys wait.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { evictOldest } from '../../base/evict-oldest.ts'
import type { ActorId } from '../../dots/bytes.ts'
import type { Dot } from '../../dots/dot.ts'
import type { Replica } from '../../map/replica.ts'

const ACTORS_MAX = 1024
/** The first marks of an actor serve the members that have been away longest, and the last serves the latest. */
const MARKS_PER_ACTOR_MAX = 8

export interface CreationMark extends Dot {
  ms: number
}

export class CreationTimes {
  /** Each list is in order of time. */
  readonly #marks = new Map<ActorId, CreationMark[]>()
  /** The times of the closed horizons, in ascending order. */
  #horizons: readonly number[] = []

  get marks(): CreationMark[] {
    return [...this.#marks.values()].flat()
  }

  /** A lower bound of the timestamp of this dot. */
  of(replica: Replica, { actor, counter }: Dot): number {
    let ms = replica.held(actor, counter)?.ms ?? 0
    for (const mark of this.#marks.get(actor) ?? [])
      if (mark.counter <= counter) ms = Math.max(ms, mark.ms)
    return ms
  }

  /** Returns whether the item has left a mark. */
  observe({ actor, counter, ms }: CreationMark): boolean {
    const horizon = this.#horizonBefore(ms)
    if (horizon === undefined) return false
    const marks = this.#marks.get(actor) ?? []
    if (marks.some((mark) => mark.ms > horizon && mark.counter <= counter)) return false
    const others = marks.filter((mark) => this.#horizonBefore(mark.ms) !== horizon)
    const all = [...others, { actor, counter, ms }].sort((a, b) => a.ms - b.ms)
    if (all.length > MARKS_PER_ACTOR_MAX) all.splice(-2, 1)
    this.#marks.set(actor, all)
    evictOldest(this.#marks, ACTORS_MAX)
    return true
  }

  /** Keeps the marks that these horizons need. One after `latestMs` came from a clock that was set back since. */
  setHorizons(times: number[], latestMs: number): void {
    const { marks } = this
    this.#horizons = times.sort((a, b) => a - b)
    this.#marks.clear()
    for (const mark of marks) if (mark.ms <= latestMs) this.observe(mark)
  }

  #horizonBefore(ms: number): number | undefined {
    return this.#horizons.findLast((horizon) => horizon < ms)
  }
}
