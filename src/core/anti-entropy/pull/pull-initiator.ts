/**
 * The initiator's record of one pull: the context that it sent, and what it learned of the
 * responder's.
 *
 * The responder takes a snapshot of its context, and sends only the actors whose dots differ. The
 * initiator fills in the equal actors from its own request. For an actor that was not compared, it
 * assumes that the responder has seen no dots, and therefore has removed none.
 *
 * With hundreds of actors, a pull is narrowed first: the initiator sends one hash per bucket of
 * actors, learns which buckets differ, and sends its dots of those, in pages of `actorsPerPull`
 * (`bucket-comparison.ts`). A responder that takes no further page serves the buckets so far. The
 * pull then has several parts, each with a record of its own.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { BUCKETS, bucketOf } from '../../dots/context.ts'
import type { CausalContext, CausalContextSnapshot, DotsByActor } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Dot } from '../../items/item.ts'
import { decodeContext, encodeContext } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import type { PullBuckets, PullOpen, PullRequest } from '../../wire/messages.ts'
import { packNumbers, unpackNumbers } from '../../wire/numbers.ts'
import type { RepairSizes } from '../../contract/repair-sizes.ts'
import { encodeWatermarks, watermarkOrDefault } from '../../map/watermarks/watermarks.ts'
import type { WatermarksByActor, WatermarkState } from '../../map/watermarks/watermarks.ts'
import type { Replica } from '../../map/replica.ts'
import { toBinaryString } from '../../dots/bytes.ts'
import { isProven } from './far-counters.ts'
import { isValidSubBucketHashes, narrowBucket } from './sub-buckets.ts'
import type { Change } from '../../map/change.ts'

const NO_BYTES = new Uint8Array(0)

/**
 * `fresh`: include recent dots that gossip may still deliver. `isPaused`: the responder sends no
 * chunk until the initiator grants flow-control credit.
 */
export type PullOptions = Pick<PullRequest, 'fresh' | 'isPaused'>

export class PullInitiator {
  readonly #session: number
  readonly #options: PullOptions
  readonly #sizes: RepairSizes
  readonly #context: CausalContext
  /** The initiator's context, as sent in the request. */
  readonly #sentContext: CausalContextSnapshot
  /**
   * The initiator's watermarks at the time of the request; absent if it does not track write order.
   */
  readonly #sentOrderState: WatermarkState
  readonly #skipped: PullRequest['skipped']
  /** The buckets that have been requested; undefined if the request had the whole context. */
  #buckets: Set<number> | undefined
  /** The differing buckets that have not, each with the higher of the two sides' actor counts. */
  #remainingBuckets: { bucket: number; actors: number; subHashes?: Uint8Array | undefined }[] = []
  #isFirstPart = true
  /** Actors are grouped into buckets. In these buckets, both sides have seen the same dots. */
  #equalBuckets: ReadonlySet<number> = new Set()
  readonly #responderContext = new Map<ActorId, Intervals>()
  /** The actors of that context whose far counters the responder has proven (R15 far-range). */
  readonly provenActors = new Set<ActorId>()
  hasFailedProof = false
  /** Whether the responder's context has arrived with all its pages. */
  hasResponderContext = false

  constructor(session: number, options: PullOptions, replica: Replica, sizes: RepairSizes) {
    const { context, watermarks } = replica
    this.#sentOrderState = watermarks.state
    this.#session = session
    this.#options = options
    this.#sizes = sizes
    this.#context = context
    this.#sentContext = context.snapshot()
    this.#skipped = encodeContext(replica.memory.skipped.dots)
  }

  get hasMoreBuckets(): boolean {
    return this.#remainingBuckets.length > 0
  }

  /** The actors for which the responder has seen different dots than the initiator. */
  get differingActors(): Iterable<ActorId> {
    return this.#responderContext.keys()
  }

  /** The dots in the request that the responder's context lacks. */
  *dotsPeerLacks(): Generator<[ActorId, Intervals]> {
    for (const [actor, theirs] of this.#responderContext) {
      const dots = intervals.subtract(this.#sentContext.get(actor), theirs)
      if (dots.length > 0) yield [actor, dots]
    }
  }

  /**
   * The watermarks (`map/watermarks/watermarks.ts`) that the request listed. An unlisted actor's watermarks
   * equal its highest counter in the context.
   */
  get sentWatermarks(): WatermarksByActor {
    return this.#sentOrderState.marks
  }

  /** Whether the request said that the initiator knows the watermarks of all its actors. */
  get sentVerifiedWatermarks(): boolean {
    return this.#sentOrderState.isVerified
  }

  /**
   * The counter up to which the initiator had applied an actor's writes in order, according to its
   * pull request.
   */
  watermarkSentInPullRequest(actor: ActorId): number {
    return watermarkOrDefault(
      this.sentWatermarks,
      actor,
      intervals.maxCounter(this.#sentContext.get(actor)),
    ).applied
  }

  /**
   * Builds the first request: with the whole context, or with one hash per bucket of actors if the
   * context is large.
   */
  buildFirstRequest(context: CausalContext): PullRequest {
    const inline = this.#sentContext.actors <= this.#sizes.actorsInline
    return {
      session: this.#session,
      ...this.#options,
      summary: inline ? NO_BYTES : context.bucketHashes(),
      buckets: NO_BYTES,
      context: inline ? encodeContext(new Map(this.#sentContext)) : [],
      skipped: inline ? this.#skipped : [],
      takesShares: true,
      subBuckets: [],
      ...(!inline && { takesSubBuckets: true }),
      ...(inline && this.#buildWatermarkFields()),
    }
  }

  #buildWatermarkFields(): Pick<PullRequest, 'order'> {
    return {
      order: {
        marks: encodeWatermarks(this.#sentOrderState.marks),
        isVerified: this.#sentOrderState.isVerified,
      },
    }
  }

  /**
   * Builds the request for the first page of the differing buckets. A bucket is pulled at most once
   * per session. Returns `none` if no bucket is left, or `malformed` if the responder's list is
   * invalid.
   */
  buildBucketRequest(
    wire: PullBuckets,
    pulledBuckets: Set<number>,
  ): PullRequest | 'none' | 'malformed' {
    const buckets = unpackNumbers(wire.buckets, BUCKETS)
    const counts = unpackNumbers(wire.actorCounts, BUCKETS)
    if (buckets === undefined || counts?.length !== buckets.length) return 'malformed'
    if (!wire.subHashes.every(isValidSubBucketHashes)) return 'malformed'
    if (this.#buckets !== undefined || buckets.some((bucket) => bucket >= BUCKETS)) {
      return 'malformed'
    }
    this.#buckets = new Set()
    this.#isFirstPart = pulledBuckets.size === 0
    if (this.#sentContext.actors > this.#sizes.actorsInline)
      this.#equalBuckets = allBucketsExcept(buckets)
    this.#remainingBuckets = buckets
      .map((bucket, at) => ({
        bucket,
        actors: Math.max(counts[at]!, this.#sentContext.actorsIn(bucket)),
        subHashes: wire.subHashes[at],
      }))
      .filter(({ bucket }) => !pulledBuckets.has(bucket))
    // Replicas with equal contexts can still have different watermarks. The response to any bucket
    // request carries the watermarks of all actors, so request bucket 0 to get them.
    if (!this.hasMoreBuckets && this.#isFirstPart)
      this.#remainingBuckets = [{ bucket: 0, actors: 0 }]
    return this.hasMoreBuckets ? this.buildNextPage(pulledBuckets) : 'none'
  }

  /** Requests as many of the remaining buckets as fit into one message, and at least one. */
  buildNextPage(pulledBuckets: Set<number>): PullRequest {
    const page: number[] = []
    const context = new Map<ActorId, Intervals>()
    const subBuckets: PullRequest['subBuckets'] = []
    let total = 0
    for (const { bucket, actors, subHashes } of this.#remainingBuckets) {
      total += actors
      if (page.length > 0 && total > this.#sizes.actorsPerPull) break
      page.push(bucket)
      pulledBuckets.add(bucket)
      this.#buckets!.add(bucket)
      const narrowed = narrowBucket(this.#context, this.#sentContext, bucket, subHashes ?? NO_BYTES)
      if (subHashes !== undefined) subBuckets.push(narrowed.differing)
      for (const [actor, set] of narrowed.actors) context.set(actor, set)
    }
    this.#remainingBuckets.splice(0, page.length)
    const coversAllActors = this.#isFirstPart && !this.hasMoreBuckets
    return {
      session: this.#session,
      ...this.#options,
      // One part may show the effect of a recent write of another part's actor (O4 atomic-pull).
      fresh: this.#options.fresh || !coversAllActors,
      summary: NO_BYTES,
      buckets: packNumbers(page),
      subBuckets,
      context: encodeContext(context),
      skipped: this.#skipped,
      takesShares: true,
      ...(this.hasMoreBuckets && { hasMorePages: true }),
      ...(coversAllActors && this.#buildWatermarkFields()),
    }
  }

  /**
   * Reads a page of the responder's context snapshot from `pullOpen`, and returns the whole after
   * the last. Returns `malformed` for an invalid or repeated message.
   */
  readResponderContext(wire: PullOpen): DotsByActor | 'next page' | 'malformed' {
    const page = decodeContext(wire.context)
    if (page === undefined || this.hasResponderContext) return 'malformed'
    for (const [actor, dots] of page) {
      // A later page can revoke a difference.
      if (intervals.equals(dots, this.#sentContext.get(actor))) this.#responderContext.delete(actor)
      else this.#responderContext.set(actor, dots)
    }
    for (const entry of wire.context) {
      if (entry.proof === undefined && this.provenActors.size === 0) continue
      const actor = toBinaryString(entry.actor)
      if (isProven(this.#context, actor, page.get(actor)!, entry)) this.provenActors.add(actor)
      else {
        this.provenActors.delete(actor)
        this.hasFailedProof ||= entry.proof !== undefined
      }
    }
    if (wire.awaitsNextPage === true) return this.hasMoreBuckets ? 'next page' : 'malformed'
    this.hasResponderContext = true
    return this.#responderContext
  }

  /** Whether the responder's context is known to cover a dot. */
  responderCovers({ actor, counter }: Dot): boolean {
    return intervals.covers(this.#responderIntervalsOf(actor), counter)
  }

  /** The highest counter of an actor that the responder's context is known to cover. */
  responderMaxCounter(actor: ActorId): number {
    return intervals.maxCounter(this.#responderIntervalsOf(actor))
  }

  #responderIntervalsOf(actor: ActorId): Intervals {
    const received = this.#responderContext.get(actor)
    if (received !== undefined) return received
    const bucket = bucketOf(actor)
    const known =
      this.#buckets === undefined || this.#buckets.has(bucket) || this.#equalBuckets.has(bucket)
    return known ? this.#sentContext.get(actor) : intervals.EMPTY
  }

  /** Whether the local context covers the responder's whole context snapshot after this change. */
  isResponderContextCoveredBy(change: Change): boolean {
    return [...this.#responderContext].every(
      ([actor, seen]) => change.findUnseenDots(actor, seen).length === 0,
    )
  }

  /**
   * Whether the responder's context has every dot in `range`. If not, a chunk that contains `range`
   * comes from a faulty peer.
   */
  isRangeInResponderContext(range: DotRange): boolean {
    const seen = this.#responderContext.get(range.actor)
    if (seen === undefined) return false
    return intervals.countWithin(seen, range.from, range.to) === range.to - range.from + 1
  }
}

function allBucketsExcept(buckets: readonly number[]): Set<number> {
  const rest = new Set(Array.from({ length: BUCKETS }, (_, bucket) => bucket))
  for (const bucket of buckets) rest.delete(bucket)
  return rest
}
