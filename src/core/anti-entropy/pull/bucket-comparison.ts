/**
 * What the responder knows of the initiator's context between the comparison of bucket hashes and
 * the pull.
 *
 * The actors of the differing buckets may not fit into one message. The initiator then sends its
 * context in pages, and each is answered with the responder's dots of the same buckets. The pull
 * begins after the last page, and is the same as if there had been one request and one answer.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { bucketOf, BUCKETS, intervalsOfActor } from '../../dots/context.ts'
import type { CausalContext, CausalContextSnapshot, DotsByActor } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Replica } from '../../map/replica.ts'
import { findDifferingActors } from './pull-responder.ts'
import type { PullScope } from './pull-responder.ts'
import { countSubBuckets, hashSubBuckets, subBucketOf } from './sub-buckets.ts'

/**
 * The pages of one pull may have this many intervals beyond one for each actor and item of the
 * responder. That bounds the memory that a peer can occupy here.
 */
const SPARE_PAGED_INTERVALS_MAX = 65_536

/** A smaller bucket is not split, because its hashes would save next to nothing. */
const UNSPLIT_ACTORS_MAX = 8
/** Bounds the time for the hashes of sub-buckets. The buckets beyond this many actors are not split. */
const HASHED_ACTORS_MAX = 65_536
const BUCKET_HASH_BYTES = 8

export const BUCKET_SUMMARY_BYTES = BUCKETS * BUCKET_HASH_BYTES

/** The buckets whose hashes differ in two results of `CausalContext.bucketHashes`. */
function findDifferingBuckets(a: Uint8Array, b: Uint8Array): number[] {
  const differing = new Set<number>()
  a.forEach((byte, at) => byte !== b[at] && differing.add(Math.floor(at / BUCKET_HASH_BYTES)))
  return [...differing]
}

export class BucketComparison {
  /** The responder's context when the hashes were compared. */
  readonly context: CausalContextSnapshot
  readonly #bucketHashes: Uint8Array
  readonly differingBuckets: readonly number[]
  /** The number of sub-buckets of each bucket that was split. */
  readonly #subBucketCounts = new Map<number, number>()
  readonly #receivedBuckets = new Set<number>()
  readonly #theirs = new Map<ActorId, Intervals>()
  #receivedIntervals = 0
  /** The responder's dots in its answers so far. */
  readonly #answered = new Map<ActorId, Intervals>()

  /** @param summary the initiator's bucket hashes; empty if it has sent none */
  constructor(context: CausalContext, summary: Uint8Array) {
    this.context = context.snapshot()
    this.#bucketHashes = context.bucketHashes()
    this.differingBuckets =
      summary.length > 0
        ? findDifferingBuckets(this.#bucketHashes, summary)
        : Array.from({ length: BUCKETS }, (_, bucket) => bucket).filter(
            (bucket) => context.actorsIn(bucket) > 0,
          )
  }

  /** Splits the large ones of the differing buckets, and returns the hashes of each bucket's parts. */
  splitBuckets(
    hasher: CausalContext,
    unsplitActorsMax = UNSPLIT_ACTORS_MAX,
  ): Uint8Array<ArrayBuffer>[] {
    let hashed = 0
    const hashes = this.differingBuckets.map((bucket) => {
      const actors = this.context.actorsIn(bucket)
      if (actors <= unsplitActorsMax || (hashed += actors) > HASHED_ACTORS_MAX)
        return new Uint8Array(0)
      this.#subBucketCounts.set(bucket, countSubBuckets(actors))
      return hashSubBuckets(hasher, this.context.bucket(bucket), countSubBuckets(actors))
    })
    return this.#subBucketCounts.size > 0 ? hashes : []
  }

  /** Adds the actors of the equal sub-buckets, which the initiator has left out, to its page. */
  completePage(
    page: Map<ActorId, Intervals>,
    buckets: readonly number[],
    subBuckets: readonly Uint8Array[],
  ): void {
    subBuckets.forEach((indexes, at) => {
      const count = this.#subBucketCounts.get(buckets[at]!)
      if (count === undefined) return
      const differing = new Set(indexes)
      for (const [actor, dots] of this.context.bucket(buckets[at]!))
        if (!differing.has(subBucketOf(actor, count))) page.set(actor, dots)
    })
  }

  get answeredActors(): number {
    return this.#answered.size
  }

  /** Returns the scope of all pages so far. */
  addPage(theirs: DotsByActor, buckets: ReadonlySet<number>): PullScope {
    for (const bucket of buckets) this.#receivedBuckets.add(bucket)
    for (const [actor, dots] of theirs) {
      this.#theirs.set(actor, dots)
      this.#receivedIntervals += Math.max(1, dots.length / 2)
    }
    return { theirs: this.#theirs, buckets: this.#receivedBuckets }
  }

  hasRoomForPage({ context, size }: Replica): boolean {
    return this.#receivedIntervals <= context.actors + size + SPARE_PAGED_INTERVALS_MAX
  }

  answerPage(page: PullScope): DotsByActor {
    const differing = findDifferingActors(this.context, page)
    for (const [actor, dots] of differing) this.#answered.set(actor, dots)
    return differing
  }

  /**
   * The entries that turn the earlier answers into `differing`. A pull that preserves write order is
   * served from a later context than they were, so an actor may have to be corrected.
   */
  answerLastPage(differing: DotsByActor): DotsByActor {
    const rest = new Map([...differing].filter(([actor]) => !this.#answered.has(actor)))
    for (const [actor, answered] of this.#answered) {
      const dots = differing.get(actor) ?? intervalsOfActor(this.#theirs, actor)
      if (!intervals.equals(dots, answered)) rest.set(actor, dots)
    }
    return rest
  }

  /**
   * The initiator's whole context. The buckets that it has not sent had equal hashes, so they are
   * those of the responder. Undefined if it has omitted a bucket that differed.
   *
   * @param current the responder's context now, in which more buckets may differ
   */
  inferInitiatorContext(
    current: CausalContext,
  ): Pick<PullScope, 'theirs' | 'unequalBuckets'> | undefined {
    const received = this.#receivedBuckets
    if (!this.differingBuckets.every((bucket) => received.has(bucket))) return undefined
    const changed = findDifferingBuckets(this.#bucketHashes, current.bucketHashes())
    const listed = new Map(this.#theirs)
    for (const bucket of changed.filter((one) => !received.has(one)))
      for (const [actor, dots] of this.context.bucket(bucket)) listed.set(actor, dots)
    const get = (actor: ActorId): Intervals | undefined =>
      received.has(bucketOf(actor)) ? listed.get(actor) : this.context.get(actor)
    const unequalBuckets = [...new Set([...received, ...changed])].sort((a, b) => a - b)
    return { theirs: { get, keys: () => listed.keys() }, unequalBuckets }
  }
}
