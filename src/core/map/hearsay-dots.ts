/**
 * Dots that are dead here only because a peer said so: this replica saw neither their items nor what removed them. If
 * another replica asks whether they are really removed, it must be told this, because the peer that it checks may be the
 * source (R13).
 *
 * Every replica has very many of these: everything that was dead before it joined. So they are stored roughly, with errors
 * to one side only: a dot may be called hearsay that is not, never the opposite. Each actor has a limited number of
 * intervals, and the smallest gaps between them are dropped first. Above a number of actors, the oldest are remembered by
 * three bytes of their id, with all of their dots. An error only means that a verdict does not count although it could.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'

/** Intervals of one actor: a record of at most some 600 bytes in every batch that adds to it. */
const INTERVALS_MAX = 64
/** Actors with their own intervals: at most some 5 MiB. */
const ACTORS_MAX = 4096
/** One bit for each value of the first 20 bits of an id, which are random. */
const BITS = 2 ** 20
const WHOLE: Intervals = [1, Number.MAX_SAFE_INTEGER]

export class HearsayDots implements Iterable<[ActorId, Intervals]> {
  readonly #byActor = new Map<ActorId, Intervals>()
  #oldest: Uint32Array | undefined

  get any(): boolean {
    return this.#byActor.size > 0
  }

  has(actor: ActorId, counter: number): boolean {
    return intervals.covers(this.get(actor), counter)
  }

  get(actor: ActorId): Intervals {
    const set = this.#byActor.get(actor)
    if (set !== undefined) return set
    const bit = bitOf(actor)
    const isOld = this.#oldest !== undefined && (this.#oldest[bit >>> 5]! & (1 << (bit & 31))) !== 0
    return isOld ? WHOLE : intervals.EMPTY
  }

  /** The intervals of an actor after these dots were added. */
  with(actor: ActorId, dots: Intervals): Intervals {
    return mergeClosestIntervals(intervals.union(this.get(actor), dots))
  }

  add(actor: ActorId, dots: Intervals): void {
    const set = this.with(actor, dots)
    this.#byActor.delete(actor)
    this.#byActor.set(actor, set)
    if (this.#byActor.size <= ACTORS_MAX) return
    const [oldest] = this.#byActor.keys()
    this.#byActor.delete(oldest!)
    const bit = bitOf(oldest!)
    this.#oldest ??= new Uint32Array(BITS / 32)
    this.#oldest[bit >>> 5]! |= 1 << (bit & 31)
  }

  /** Actors that have their own intervals. */
  [Symbol.iterator](): Iterator<[ActorId, Intervals]> {
    return this.#byActor[Symbol.iterator]()
  }
}

function bitOf(actor: ActorId): number {
  const [a, b, c] = [0, 1, 2].map((at) => actor.charCodeAt(at)) as [number, number, number]
  return (a << 12) | (b << 4) | (c >>> 4)
}

/** Joins the closest intervals until few enough are left. */
function mergeClosestIntervals(set: Intervals): Intervals {
  const excess = set.length / 2 - INTERVALS_MAX
  if (excess <= 0) return set
  const gaps: number[] = []
  for (let i = 2; i < set.length; i += 2) gaps.push(set[i]! - set[i - 1]!)
  const widths = gaps.toSorted((a, b) => a - b)
  // At least `excess` gaps are as small as this.
  const gapMax = widths[excess - 1]!
  const joined: number[] = [set[0]!]
  for (const [index, gap] of gaps.entries()) {
    if (gap > gapMax) joined.push(set[2 * index + 1]!, set[2 * index + 2]!)
  }
  joined.push(set.at(-1)!)
  return joined
}
