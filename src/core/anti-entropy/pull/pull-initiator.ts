/**
 * The initiator's record of one pull: the context that it sent, and what it learned of the
 * responder's.
 *
 * The responder takes a snapshot of its context, and sends only the actors whose dots differ. The
 * initiator fills in the equal actors from its own request. For an actor that was not compared, it
 * assumes that the responder has seen no dots, and therefore has removed none.
 *
 * With hundreds of actors, a pull is narrowed first: the initiator sends one hash per bucket of
 * actors, learns which buckets differ, and requests some of those.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { BUCKETS, bucketOf } from '../../dots/context.ts'
import type { CausalContext, CausalContextSnapshot } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Dot } from '../../map/item.ts'
import { decodeContext, encodeContext } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import type { PullBuckets, PullOpen, PullRequest } from '../../wire/messages.ts'
import { packNumbers, unpackNumbers } from '../../wire/numbers.ts'
import type { RepairSizes } from '../../contract/repair-sizes.ts'
import { encodeWatermarks, watermarkOrDefault } from '../../map/watermarks/watermarks.ts'
import type { WatermarksByActor, WatermarkState } from '../../map/watermarks/watermarks.ts'
import type { Replica } from '../../map/replica.ts'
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
  /** The initiator's context, as sent in the request. */
  readonly #sentContext: CausalContextSnapshot
  /**
   * The initiator's watermarks at the time of the request; absent if it does not track write order.
   */
  readonly #sentOrderState: WatermarkState | undefined
  readonly #skipped: PullRequest['skipped']
  #buckets: ReadonlySet<number> | undefined
  /** Actors are grouped into buckets. In these buckets, both sides have seen the same dots. */
  #equalBuckets: ReadonlySet<number> = new Set()
  #responderContext: ReadonlyMap<ActorId, Intervals> | undefined
  /** Whether some differing buckets of actors did not fit into this pull. */
  hasMoreBuckets = false

  constructor(session: number, options: PullOptions, replica: Replica, sizes: RepairSizes) {
    const { context, watermarks } = replica
    this.#sentOrderState = watermarks.isOrderingOff ? undefined : watermarks.state
    this.#session = session
    this.#options = options
    this.#sizes = sizes
    this.#sentContext = context.snapshot()
    this.#skipped = encodeContext(replica.memory.skipped.dots)
  }

  get hasResponderContext(): boolean {
    return this.#responderContext !== undefined
  }

  /** The actors for which the responder has seen different dots than the initiator. */
  get differingActors(): Iterable<ActorId> {
    return this.#responderContext?.keys() ?? []
  }

  /** The dots in the request that the responder's context lacks. */
  *dotsPeerLacks(): Generator<[ActorId, Intervals]> {
    for (const [actor, theirs] of this.#responderContext ?? []) {
      const dots = intervals.subtract(this.#sentContext.get(actor), theirs)
      if (dots.length > 0) yield [actor, dots]
    }
  }

  /**
   * The watermarks (`map/watermarks/watermarks.ts`) that the request listed. An unlisted actor's watermarks
   * equal its highest counter in the context.
   */
  get sentWatermarks(): WatermarksByActor {
    return this.#sentOrderState?.marks ?? new Map()
  }

  /** Whether the request said that the initiator knows the watermarks of all its actors. */
  get sentVerifiedWatermarks(): boolean {
    return this.#sentOrderState?.isVerified === true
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
      ...(inline && this.#buildWatermarkFields()),
    }
  }

  #buildWatermarkFields(): Pick<PullRequest, 'order'> {
    if (this.#sentOrderState === undefined) return {}
    return {
      order: {
        marks: encodeWatermarks(this.#sentOrderState.marks),
        isVerified: this.#sentOrderState.isVerified,
      },
    }
  }

  /**
   * Builds a request for as many differing buckets of actors as fit into one pull. A bucket is
   * pulled at most once per session. Returns `none` if no bucket is left, or `malformed` if the
   * responder's list is invalid.
   */
  buildBucketRequest(
    wire: PullBuckets,
    pulledBuckets: Set<number>,
  ): PullRequest | 'none' | 'malformed' {
    const buckets = unpackNumbers(wire.buckets, BUCKETS)
    const counts = unpackNumbers(wire.actorCounts, BUCKETS)
    if (buckets === undefined || counts?.length !== buckets.length) return 'malformed'
    if (this.#buckets !== undefined || buckets.some((bucket) => bucket >= BUCKETS)) {
      return 'malformed'
    }
    const chosen = this.#pickActorBucketsToPull(buckets, counts, pulledBuckets)
    const coversAllActors = pulledBuckets.size === 0 && !this.hasMoreBuckets
    // Replicas with equal contexts can still have different watermarks. The response to any bucket
    // request carries the watermarks of all actors, so request bucket 0 to get them.
    if (chosen.size === 0 && coversAllActors && this.#sentOrderState !== undefined) chosen.add(0)
    for (const bucket of chosen) pulledBuckets.add(bucket)
    this.#buckets = chosen
    if (this.#sentContext.actors > this.#sizes.actorsInline)
      this.#equalBuckets = allBucketsExcept(buckets)
    if (chosen.size === 0) return 'none'
    const context = new Map<ActorId, Intervals>()
    for (const bucket of chosen) {
      for (const [actor, set] of this.#sentContext.bucket(bucket)) context.set(actor, set)
    }
    return {
      session: this.#session,
      ...this.#options,
      // One part may show the effect of a recent write of another part's actor (O4 atomic-pull).
      fresh: this.#options.fresh || !coversAllActors,
      summary: NO_BYTES,
      buckets: packNumbers([...chosen]),
      context: encodeContext(context),
      skipped: this.#skipped,
      ...(coversAllActors && this.#buildWatermarkFields()),
    }
  }

  #pickActorBucketsToPull(
    buckets: number[],
    actorCounts: number[],
    pulledBuckets: ReadonlySet<number>,
  ): Set<number> {
    const chosen = new Set<number>()
    let actors = 0
    for (const [index, bucket] of buckets.entries()) {
      if (pulledBuckets.has(bucket)) continue
      actors += Math.max(actorCounts[index]!, this.#sentContext.actorsIn(bucket))
      this.hasMoreBuckets = chosen.size > 0 && actors > this.#sizes.actorsPerPull
      if (this.hasMoreBuckets) break
      chosen.add(bucket)
    }
    return chosen
  }

  /**
   * Reads the responder's context snapshot from `pullOpen`. Returns `malformed` for an invalid or
   * repeated message.
   */
  readResponderContext(wire: PullOpen): ReadonlyMap<ActorId, Intervals> | 'malformed' {
    const context = decodeContext(wire.context)
    if (context === undefined || this.hasResponderContext) return 'malformed'
    this.#responderContext = context
    return context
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
    const received = this.#responderContext?.get(actor)
    if (received !== undefined) return received
    const bucket = bucketOf(actor)
    const known =
      this.#buckets === undefined || this.#buckets.has(bucket) || this.#equalBuckets.has(bucket)
    return known ? this.#sentContext.get(actor) : intervals.EMPTY
  }

  /** Whether the local context covers the responder's whole context snapshot after this change. */
  isResponderContextCoveredBy(change: Change): boolean {
    return [...(this.#responderContext ?? [])].every(
      ([actor, seen]) => change.findUnseenDots(actor, seen).length === 0,
    )
  }

  /**
   * Whether the responder's context has every dot in `range`. If not, a chunk that contains `range`
   * comes from a faulty peer.
   */
  isRangeInResponderContext(range: DotRange): boolean {
    const seen = this.#responderContext?.get(range.actor)
    if (seen === undefined) return false
    return intervals.countWithin(seen, range.from, range.to) === range.to - range.from + 1
  }
}

function allBucketsExcept(buckets: readonly number[]): Set<number> {
  const rest = new Set(Array.from({ length: BUCKETS }, (_, bucket) => bucket))
  for (const bucket of buckets) rest.delete(bucket)
  return rest
}
