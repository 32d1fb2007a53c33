/**
 * A no-op rewrite stores items again under new dots, without a visible change
 * (`data-types/write/no-op-rewrites.ts`). The change log names added items by dot, so a resuming
 * watcher must follow each missed commit's dots through later rewrites. This index finds rewrites
 * by their old dots, which avoids a scan: frequent `EXPIRE` commands can leave thousands.
 */
import type { ActorId } from '../../dots/bytes.ts'
import { rangesOf } from '../../dots/intervals.ts'
import type { Intervals, Range } from '../../dots/intervals.ts'

export type DotsByActor = ReadonlyMap<ActorId, Intervals>

/** The old and new dots of the items that one commit rewrote without a visible change. */
export interface NoOpRewrite {
  logEntry: string
  oldDots: DotsByActor
  newDots: DotsByActor
}

interface ReplacedRange extends Range {
  rewrite: NoOpRewrite
  /**
   * The maximum `to` of this and all earlier ranges. It tells a backward scan when to stop. `to`
   * alone is not enough, because ranges overlap in the rare case that a dot was rewritten twice.
   */
  runningMaxTo: number
}

export class NoOpRewriteIndex {
  /** The old dots of all indexed rewrites: per actor, ranges of dot counters sorted by `from`. */
  readonly #replacedByActor = new Map<ActorId, ReplacedRange[]>()

  constructor(rewrites: readonly NoOpRewrite[]) {
    for (const rewrite of rewrites) {
      for (const [actor, old] of rewrite.oldDots) {
        let replaced = this.#replacedByActor.get(actor)
        if (replaced === undefined) this.#replacedByActor.set(actor, (replaced = []))
        for (const { from, to } of rangesOf(old))
          replaced.push({ from, to, rewrite, runningMaxTo: to })
      }
    }
    for (const replaced of this.#replacedByActor.values()) {
      replaced.sort((a, b) => a.from - b.from)
      let runningMaxTo = 0
      for (const range of replaced)
        range.runningMaxTo = runningMaxTo = Math.max(runningMaxTo, range.to)
    }
  }

  /**
   * Finds where the items with these dots have moved. A rewrite stores an unchanged item under a
   * new dot, and can happen repeatedly. If dot A became B, and B became C, then A yields both
   * rewrites. Skips the rewrites in `visited`, and adds each yielded rewrite to that set.
   */
  *findRewritesTransitively(dots: DotsByActor, visited: Set<NoOpRewrite>): Generator<NoOpRewrite> {
    const queue = [dots]
    for (const queuedDots of queue) {
      for (const rewrite of this.#findRewritesOfDots(queuedDots)) {
        if (visited.has(rewrite)) continue
        visited.add(rewrite)
        queue.push(rewrite.newDots)
        yield rewrite
      }
    }
  }

  *#findRewritesOfDots(dots: DotsByActor): Generator<NoOpRewrite> {
    for (const [actor, intervals] of dots) {
      const replaced = this.#replacedByActor.get(actor)
      if (replaced === undefined) continue
      for (const { from, to } of rangesOf(intervals)) {
        for (let at = upperBound(replaced, to) - 1; at >= 0; at--) {
          const range = replaced[at]!
          if (range.runningMaxTo < from) break
          if (range.to >= from) yield range.rewrite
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
