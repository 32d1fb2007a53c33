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
import { bucketOf, intervalsOfActor } from '../../dots/context.ts'
import type { CausalContextSnapshot, DotsByActor } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Replica } from '../../map/replica.ts'
import { findDifferingActors } from './pull-responder.ts'
import type { PullScope } from './pull-responder.ts'

/**
 * The pages of one pull may have this many intervals beyond one for each actor and item of the
 * responder. That bounds the memory that a peer can occupy here.
 */
const SPARE_PAGED_INTERVALS_MAX = 65_536

export class BucketComparison {
  readonly #context: CausalContextSnapshot
  readonly #differingBuckets: readonly number[]
  readonly #receivedBuckets = new Set<number>()
  readonly #theirs = new Map<ActorId, Intervals>()
  #receivedIntervals = 0
  /** The responder's dots in its answers so far. */
  readonly #answered = new Map<ActorId, Intervals>()

  /** @param context the responder's context when the hashes were compared */
  constructor(context: CausalContextSnapshot, differingBuckets: readonly number[]) {
    this.#context = context
    this.#differingBuckets = differingBuckets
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
    const differing = findDifferingActors(this.#context, page)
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
   * copied from the responder's. Undefined if it has omitted a bucket that differed.
   */
  inferInitiatorContext(): DotsByActor | undefined {
    const received = this.#receivedBuckets
    if (!this.#differingBuckets.every((bucket) => received.has(bucket))) return undefined
    const equal = [...this.#context].filter(([actor]) => !received.has(bucketOf(actor)))
    return new Map([...this.#theirs, ...equal])
  }
}
