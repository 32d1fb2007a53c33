/**
 * A no-op rewrite stores items again under new dots, without a visible change
 * (`data-types/write/renewed.ts`). This index finds such rewrites by the dots that they replaced.
 * One `EXPIRE` per user session makes thousands of them, so a resuming watcher must not scan them
 * all for each change.
 */
import type { ActorId } from '../../dots/bytes.ts'
import { rangesOf } from '../../dots/intervals.ts'
import type { Intervals, Range } from '../../dots/intervals.ts'

export type Dots = ReadonlyMap<ActorId, Intervals>

/** The old and new dots of the items that one commit rewrote without a visible change. */
export interface Renewal {
  entry: string
  old: Dots
  fresh: Dots
}

interface Replaced extends Range {
  renewal: Renewal
  /**
   * The maximum `to` of this and all earlier ranges. Ranges can overlap, though rarely: a replaced
   * item can reappear and be replaced again.
   */
  reach: number
}

export class RenewalIndex {
  /** For each actor, the counter ranges that rewrites replaced, sorted by first counter. */
  readonly #byActor = new Map<ActorId, Replaced[]>()

  constructor(renewals: readonly Renewal[]) {
    for (const renewal of renewals) {
      for (const [actor, old] of renewal.old) {
        let replaced = this.#byActor.get(actor)
        if (replaced === undefined) this.#byActor.set(actor, (replaced = []))
        for (const { from, to } of rangesOf(old)) replaced.push({ from, to, renewal, reach: to })
      }
    }
    for (const replaced of this.#byActor.values()) {
      replaced.sort((a, b) => a.from - b.from)
      let reach = 0
      for (const one of replaced) one.reach = reach = Math.max(reach, one.to)
    }
  }

  /**
   * Yields the rewrites that replaced any of these dots, then the rewrites of their new dots, and
   * so on. Skips the rewrites in `visited`, and adds each yielded rewrite to that set.
   */
  *findTransitiveRewrites(dots: Dots, reached: Set<Renewal>): Generator<Renewal> {
    const known = [dots]
    for (const some of known) {
      for (const renewal of this.#findDirectRewrites(some)) {
        if (reached.has(renewal)) continue
        reached.add(renewal)
        known.push(renewal.fresh)
        yield renewal
      }
    }
  }

  *#findDirectRewrites(dots: Dots): Generator<Renewal> {
    for (const [actor, intervals] of dots) {
      const replaced = this.#byActor.get(actor)
      if (replaced === undefined) continue
      for (const { from, to } of rangesOf(intervals)) {
        for (let at = upperBound(replaced, to) - 1; at >= 0; at--) {
          const one = replaced[at]!
          if (one.reach < from) break
          if (one.to >= from) yield one.renewal
        }
      }
    }
  }
}

/** How many of the ranges begin at `counter` or below. */
function upperBound(ranges: readonly Range[], counter: number): number {
  let low = 0
  let high = ranges.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (ranges[middle]!.from <= counter) low = middle + 1
    else high = middle
  }
  return low
}
