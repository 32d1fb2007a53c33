/**
 * Second-hand removals: dots that this replica considers removed only because a peer said so. This
 * replica saw neither the item nor the delete.
 *
 * A replica that doubts a removal asks its other peers to confirm the removal (R13 removal-guard).
 * A second-hand removal does not count as a confirmation, because the report may have come from the
 * peer that is in doubt.
 *
 * There are very many such dots: they include everything removed before this replica joined. So the
 * set is approximate. It has no false negatives, and a false positive only discards a valid
 * confirmation. Each actor has a bounded number of intervals, and the smallest gaps are merged
 * first. Beyond `ACTORS_MAX`, the oldest actors move to a bitmap indexed by an id prefix, and all
 * their dots count as second-hand.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { evictOldest } from '../base/evict-oldest.ts'
import type { ActorId } from '../dots/bytes.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'

/**
 * Maximum counter intervals per actor. Each update rewrites all of an actor's intervals on disk, so
 * this limits that write to about 600 bytes.
 */
const INTERVALS_MAX = 64
/** Maximum number of actors whose counter intervals are kept in memory. They take about 5 MiB. */
const ACTORS_MAX = 4096
/**
 * Size of the bitmap that marks which actors were evicted to stay within `ACTORS_MAX`. It works
 * like a Bloom filter, indexed by the first 20 bits of an actor id, which are random.
 */
const BITMAP_BITS = 2 ** 20
const ALL_COUNTERS: Intervals = [1, Number.MAX_SAFE_INTEGER]

export class SecondHandRemovals implements Iterable<[ActorId, Intervals]> {
  readonly #byActor = new Map<ActorId, Intervals>()
  #evictedActorBitmap: Uint32Array | undefined

  has(actor: ActorId, counter: number): boolean {
    return intervals.covers(this.countersOfActor(actor), counter)
  }

  countersOfActor(actor: ActorId): Intervals {
    const set = this.#byActor.get(actor)
    if (set !== undefined) return set
    const bit = indexInEvictedActorBitmap(actor)
    const wasEvicted =
      this.#evictedActorBitmap !== undefined &&
      (this.#evictedActorBitmap[bit >>> 5]! & (1 << (bit & 31))) !== 0
    return wasEvicted ? ALL_COUNTERS : intervals.EMPTY
  }

  /**
   * Previews `add`: returns the actor's counter intervals merged with `dots`, and stores nothing.
   * The result may cover extra counters, because the number of intervals is limited.
   */
  countersAfterAdding(actor: ActorId, dots: Intervals): Intervals {
    return mergeClosestIntervals(intervals.union(this.countersOfActor(actor), dots))
  }

  add(actor: ActorId, dots: Intervals): void {
    const set = this.countersAfterAdding(actor, dots)
    this.#byActor.delete(actor)
    this.#byActor.set(actor, set)
    const oldest = evictOldest(this.#byActor, ACTORS_MAX)
    if (oldest === undefined) return
    const bit = indexInEvictedActorBitmap(oldest)
    this.#evictedActorBitmap ??= new Uint32Array(BITMAP_BITS / 32)
    this.#evictedActorBitmap[bit >>> 5]! |= 1 << (bit & 31)
  }

  /** Yields each actor with its counter intervals. Omits the actors that are only in the bitmap. */
  [Symbol.iterator](): Iterator<[ActorId, Intervals]> {
    return this.#byActor[Symbol.iterator]()
  }
}

function indexInEvictedActorBitmap(actor: ActorId): number {
  const [a, b, c] = [0, 1, 2].map((at) => actor.charCodeAt(at)) as [number, number, number]
  return (a << 12) | (b << 4) | (c >>> 4)
}

/** Merges the closest intervals until at most `INTERVALS_MAX` remain. */
function mergeClosestIntervals(set: Intervals): Intervals {
  const excess = set.length / 2 - INTERVALS_MAX
  if (excess <= 0) return set
  const gaps: number[] = []
  for (let i = 2; i < set.length; i += 2) gaps.push(set[i]! - set[i - 1]!)
  const widths = Float64Array.from(gaps).sort()
  // At least `excess` gaps are no wider than this.
  const gapMax = widths[excess - 1]!
  const joined: number[] = [set[0]!]
  for (const [index, gap] of gaps.entries()) {
    if (gap > gapMax) joined.push(set[2 * index + 1]!, set[2 * index + 2]!)
  }
  joined.push(set.at(-1)!)
  return joined
}
