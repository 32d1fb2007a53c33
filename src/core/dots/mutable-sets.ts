/**
 * A set of positive integers optimized for many small inserts. Inserting into one immutable
 * interval list would copy the whole list, so inserts go to a small buffer that is merged into the
 * main list when it is full. Ascending inserts, as in a pull or a load, are appended without a copy.
 */
import type { ActorId } from './bytes.ts'
import * as intervals from './intervals.ts'
import type { Intervals } from './intervals.ts'

/**
 * The capacity of the insert buffer, in interval endpoints. Any other insert copies the whole buffer.
 * At this size, the copy costs less than the other work done for each dot.
 */
const INSERT_BUFFER_MAX = 1024

export class MutableIntervalSet {
  #merged = intervals.EMPTY
  #insertBuffer: number[] = []

  /** Adds the inclusive range `from`..`to`. An empty range is ignored. */
  addRange(from: number, to: number): void {
    if (from > to) return
    const buffer = this.#insertBuffer
    const end = buffer.at(-1) ?? -1
    if (from > end + 1) buffer.push(from, to)
    else if (from === end + 1) buffer[buffer.length - 1] = to
    else {
      // The result is the buffer itself or a new list, so nobody else holds it.
      this.#insertBuffer = intervals.addRange(buffer, from, to) as number[]
      if (this.#insertBuffer.length > INSERT_BUFFER_MAX) this.#mergeInsertBuffer()
    }
  }

  add(set: Intervals): void {
    if (set.length > INSERT_BUFFER_MAX) this.#merged = intervals.union(this.#merged, set)
    else for (let i = 0; i < set.length; i += 2) this.addRange(set[i]!, set[i + 1]!)
  }

  covers(n: number): boolean {
    return intervals.covers(this.#insertBuffer, n) || intervals.covers(this.#merged, n)
  }

  /** The greatest integer in the set; 0 if the set is empty. */
  get max(): number {
    return Math.max(intervals.maxCounter(this.#insertBuffer), intervals.maxCounter(this.#merged))
  }

  get all(): Intervals {
    this.#mergeInsertBuffer()
    return this.#merged
  }

  /** Returns the integers in `candidates` that this set does not contain. */
  findMissing(candidates: Intervals): Intervals {
    return intervals.subtract(intervals.subtract(candidates, this.#merged), this.#insertBuffer)
  }

  #mergeInsertBuffer(): void {
    this.#merged = intervals.union(this.#merged, this.#insertBuffer)
    this.#insertBuffer = []
  }
}

/** A set of dots, with a `MutableIntervalSet` for each actor. */
export class MutableDotSet implements Iterable<[ActorId, Intervals]> {
  readonly #sets = new Map<ActorId, MutableIntervalSet>()

  get actorCount(): number {
    return this.#sets.size
  }

  actors(): Iterable<ActorId> {
    return this.#sets.keys()
  }

  addRange(actor: ActorId, from: number, to: number): void {
    this.#setOf(actor).addRange(from, to)
  }

  add(actor: ActorId, counters: Intervals): void {
    if (counters.length > 0) this.#setOf(actor).add(counters)
  }

  #setOf(actor: ActorId): MutableIntervalSet {
    let set = this.#sets.get(actor)
    if (set === undefined) this.#sets.set(actor, (set = new MutableIntervalSet()))
    return set
  }

  covers(actor: ActorId, counter: number): boolean {
    return this.#sets.get(actor)?.covers(counter) === true
  }

  /** An actor's highest counter in this set; 0 if the set has no dot of the actor. */
  maxCounter(actor: ActorId): number {
    return this.#sets.get(actor)?.max ?? 0
  }

  /** The given counters of an actor that this set lacks. */
  countersNotInSet(actor: ActorId, counters: Intervals): Intervals {
    return this.#sets.get(actor)?.findMissing(counters) ?? counters
  }

  *[Symbol.iterator](): Generator<[ActorId, Intervals], undefined> {
    for (const [actor, { all }] of this.#sets) yield [actor, all]
  }
}
