/**
 * Cells that were written again and read as before (`data-types/write/renewed.ts`), by the dots that they had until then. One `EXPIRE`
 * for each session makes thousands of renewals, so a watcher that was away must not compare each change with all of them.
 */
import type { ActorId } from '../../dots/bytes.ts'
import { rangesOf } from '../../dots/intervals.ts'
import type { Intervals, Range } from '../../dots/intervals.ts'

export type Dots = ReadonlyMap<ActorId, Intervals>

/** What an entry of the change log says of these cells. */
export interface Renewal {
  entry: string
  old: Dots
  fresh: Dots
}

interface Replaced extends Range {
  renewal: Renewal
  /** The greatest `to` up to here. Ranges rarely overlap, but a dot can come back and be replaced once more. */
  reach: number
}

export class RenewalIndex {
  /** Ascending by `from`. */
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
   * The renewals that lead from these dots to the current cells: those that replaced one of the dots, or a dot of another such
   * renewal. Those in `reached` are left out, and the others are added to it.
   */
  *from(dots: Dots, reached: Set<Renewal>): Generator<Renewal> {
    const known = [dots]
    for (const some of known) {
      for (const renewal of this.#replacing(some)) {
        if (reached.has(renewal)) continue
        reached.add(renewal)
        known.push(renewal.fresh)
        yield renewal
      }
    }
  }

  *#replacing(dots: Dots): Generator<Renewal> {
    for (const [actor, intervals] of dots) {
      const replaced = this.#byActor.get(actor)
      if (replaced === undefined) continue
      for (const { from, to } of rangesOf(intervals)) {
        for (let at = countUpTo(replaced, to) - 1; at >= 0; at--) {
          const one = replaced[at]!
          if (one.reach < from) break
          if (one.to >= from) yield one.renewal
        }
      }
    }
  }
}

/** How many of the ranges begin at `counter` or below. */
function countUpTo(ranges: readonly Range[], counter: number): number {
  let low = 0
  let high = ranges.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (ranges[middle]!.from <= counter) low = middle + 1
    else high = middle
  }
  return low
}
