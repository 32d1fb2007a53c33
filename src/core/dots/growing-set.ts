/**
 * A set of positive integers optimized for many small inserts. Inserting into one immutable
 * interval list would copy the whole list, so inserts go to a small buffer that is merged into the
 * main list when it is full.
 */
import type { ActorId } from './bytes.ts'
import * as intervals from './intervals.ts'
import type { Intervals } from './intervals.ts'

/**
 * Capacity of the insert buffer, in interval endpoints. Each insert copies the buffer, which at
 * this size costs less than the rest of processing a dot.
 */
const RECENT_MAX = 1024

export class MutableIntervalSet {
  #merged = intervals.EMPTY
  #recent = intervals.EMPTY

  /** Adds the inclusive range `from`..`to`. An empty range is ignored. */
  addRange(from: number, to: number): void {
    this.#recent = intervals.addRange(this.#recent, from, to)
    if (this.#recent.length > RECENT_MAX) this.#flush()
  }

  covers(n: number): boolean {
    return intervals.covers(this.#recent, n) || intervals.covers(this.#merged, n)
  }

  /** Greatest member; 0 if the set is empty. */
  get head(): number {
    return Math.max(intervals.head(this.#recent), intervals.head(this.#merged))
  }

  get all(): Intervals {
    this.#flush()
    return this.#merged
  }

  /** The members of `set` that this set lacks. */
  findMissing(set: Intervals): Intervals {
    return intervals.subtract(intervals.subtract(set, this.#merged), this.#recent)
  }

  #flush(): void {
    this.#merged = intervals.union(this.#merged, this.#recent)
    this.#recent = intervals.EMPTY
  }
}

/** A set of dots, with a `MutableIntervalSet` for each actor. */
export class MutableDotSet implements Iterable<[ActorId, Intervals]> {
  readonly #sets = new Map<ActorId, MutableIntervalSet>()

  get size(): number {
    return this.#sets.size
  }

  actors(): Iterable<ActorId> {
    return this.#sets.keys()
  }

  addRange(actor: ActorId, from: number, to: number): void {
    let set = this.#sets.get(actor)
    if (set === undefined) this.#sets.set(actor, (set = new MutableIntervalSet()))
    set.addRange(from, to)
  }

  covers(actor: ActorId, counter: number): boolean {
    return this.#sets.get(actor)?.covers(counter) === true
  }

  /** An actor's highest counter in this set; 0 if the set has no dot of the actor. */
  head(actor: ActorId): number {
    return this.#sets.get(actor)?.head ?? 0
  }

  /** The given counters of an actor that this set lacks. */
  missingOf(actor: ActorId, counters: Intervals): Intervals {
    return this.#sets.get(actor)?.findMissing(counters) ?? counters
  }

  *[Symbol.iterator](): Generator<[ActorId, Intervals], undefined> {
    for (const [actor, { all }] of this.#sets) yield [actor, all]
  }
}
