/**
 * The initiator's record of one pull: the context that it sent, and what it learned of the
 * responder's.
 *
 * The responder takes a snapshot of its context, and first sends its intervals for every actor for
 * which the two sides have seen different dots. Any other actor that the pull covers is as in the
 * request, so the initiator knows that part of the snapshot exactly. For actors whose dots at the
 * responder are unknown, it treats no dot as removed.
 *
 * With hundreds of actors, a pull is narrowed first: the initiator sends one hash per bucket of
 * actors, learns which buckets differ, and requests some of those.
 */
import type { ActorId } from '../../dots/bytes.ts'
import { BUCKETS, bucketOf } from '../../dots/context.ts'
import type { Context, ContextSnapshot } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Dot } from '../../map/item.ts'
import { decodeContext, encodeContext } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import type { PullBuckets, PullOpen, PullRequest } from '../../wire/messages.ts'
import { packNumbers, unpackNumbers } from '../../wire/numbers.ts'
import type { RepairSizes } from '../sizes.ts'
import { encodeWatermarks, watermarkOrDefault } from '../../order/watermarks.ts'
import type { Marks, OrderState } from '../../order/watermarks.ts'
import type { Replica } from '../../map/replica.ts'
import type { Change } from '../../map/change.ts'

const NONE = new Uint8Array(0)

/**
 * `fresh`: include recent dots that gossip may still deliver. `isPaused`: send no chunk before the
 * first credit.
 */
export type PullOptions = Pick<PullRequest, 'fresh' | 'isPaused'>

export class PullInitiator {
  readonly #session: number
  readonly #options: PullOptions
  readonly #sizes: RepairSizes
  /** The initiator's context, as sent in the request. */
  readonly #reported: ContextSnapshot
  /**
   * The initiator's watermarks at the time of the request; absent if it does not track write order.
   */
  readonly #order: OrderState | undefined
  readonly #skipped: PullRequest['skipped']
  #buckets: ReadonlySet<number> | undefined
  /** The buckets of actors whose hashes the responder reported as equal. */
  #equalBuckets: ReadonlySet<number> = new Set()
  #open: ReadonlyMap<ActorId, Intervals> | undefined
  /** Whether some differing buckets of actors did not fit into this pull. */
  moreBuckets = false

  constructor(session: number, options: PullOptions, replica: Replica, sizes: RepairSizes) {
    const { context, watermarks } = replica
    this.#order = watermarks.isOff ? undefined : watermarks.state
    this.#session = session
    this.#options = options
    this.#sizes = sizes
    this.#reported = context.snapshot()
    this.#skipped = encodeContext(replica.memory.skipped.dots)
  }

  get isOpen(): boolean {
    return this.#open !== undefined
  }

  /** The actors for which the responder has seen different dots than the initiator. */
  get differingActors(): Iterable<ActorId> {
    return this.#open?.keys() ?? []
  }

  /** The dots in the request that the responder's context lacks. */
  *dotsPeerLacks(): Generator<[ActorId, Intervals]> {
    for (const [actor, theirs] of this.#open ?? []) {
      const dots = intervals.subtract(this.#reported.get(actor), theirs)
      if (dots.length > 0) yield [actor, dots]
    }
  }

  /**
   * The initiator's write-order watermarks as sent in the request: only those that cannot be
   * derived from its context.
   */
  get sentWatermarks(): Marks {
    return this.#order?.marks ?? new Map()
  }

  /**
   * Whether the initiator knew, at the time of the request, how far it had applied each actor's
   * writes in order.
   */
  get sentVerifiedWatermarks(): boolean {
    return this.#order?.isVerified === true
  }

  /**
   * The counter up to which the initiator had applied an actor's writes in order, according to its
   * pull request.
   */
  appliedWatermarkOf(actor: ActorId): number {
    return watermarkOrDefault(this.sentWatermarks, actor, intervals.head(this.#reported.get(actor)))
      .applied
  }

  /**
   * Builds the first request: with the whole context, or with one hash per bucket of actors if the
   * context is large.
   */
  buildFirstRequest(context: Context): PullRequest {
    const inline = this.#reported.actors <= this.#sizes.actorsInline
    return {
      session: this.#session,
      ...this.#options,
      summary: inline ? NONE : context.bucketHashes(),
      buckets: NONE,
      context: inline ? encodeContext(new Map(this.#reported)) : [],
      skipped: inline ? this.#skipped : [],
      ...(inline && this.#buildWatermarkFields()),
    }
  }

  #buildWatermarkFields(): Pick<PullRequest, 'order'> {
    if (this.#order === undefined) return {}
    return {
      order: { marks: encodeWatermarks(this.#order.marks), isVerified: this.#order.isVerified },
    }
  }

  /**
   * Builds a request for as many differing buckets of actors as fit into one pull. A bucket is
   * pulled at most once per session. Returns `none` if no bucket is left, or `malformed` if the
   * responder's list is invalid.
   */
  buildBucketRequest(wire: PullBuckets, done: Set<number>): PullRequest | 'none' | 'malformed' {
    const buckets = unpackNumbers(wire.buckets, BUCKETS)
    const counts = unpackNumbers(wire.actorCounts, BUCKETS)
    if (buckets === undefined || counts?.length !== buckets.length) return 'malformed'
    if (this.#buckets !== undefined || buckets.some((bucket) => bucket >= BUCKETS)) {
      return 'malformed'
    }
    const chosen = this.#chooseBuckets(buckets, counts, done)
    const isWhole = done.size === 0 && !this.moreBuckets
    // Request one bucket of actors even if none differs: replicas with equal contexts may still
    // have different write-order watermarks.
    if (chosen.size === 0 && isWhole && this.#order !== undefined) chosen.add(0)
    if (chosen.size === 0) return 'none'
    for (const bucket of chosen) done.add(bucket)
    this.#buckets = chosen
    if (this.#reported.actors > this.#sizes.actorsInline)
      this.#equalBuckets = allBucketsExcept(buckets)
    const context = new Map<ActorId, Intervals>()
    for (const bucket of chosen) {
      for (const [actor, set] of this.#reported.bucket(bucket)) context.set(actor, set)
    }
    return {
      session: this.#session,
      ...this.#options,
      summary: NONE,
      buckets: packNumbers([...chosen]),
      context: encodeContext(context),
      skipped: this.#skipped,
      ...(isWhole && this.#buildWatermarkFields()),
    }
  }

  #chooseBuckets(buckets: number[], counts: number[], done: ReadonlySet<number>): Set<number> {
    const chosen = new Set<number>()
    let actors = 0
    for (const [index, bucket] of buckets.entries()) {
      if (done.has(bucket)) continue
      actors += Math.max(counts[index]!, this.#reported.actorsIn(bucket))
      this.moreBuckets = chosen.size > 0 && actors > this.#sizes.actorsPerPull
      if (this.moreBuckets) break
      chosen.add(bucket)
    }
    return chosen
  }

  /**
   * Reads the responder's context snapshot from `pullOpen`. Returns `malformed` for an invalid or
   * repeated message.
   */
  open(wire: PullOpen): ReadonlyMap<ActorId, Intervals> | 'malformed' {
    const open = decodeContext(wire.context)
    if (open === undefined || this.isOpen) return 'malformed'
    this.#open = open
    return open
  }

  /** Whether the responder's context is known to cover a dot. */
  responderCovers({ actor, counter }: Dot): boolean {
    return intervals.covers(this.#responderIntervalsOf(actor), counter)
  }

  /** The highest counter of an actor that the responder's context is known to cover. */
  headOf(actor: ActorId): number {
    return intervals.head(this.#responderIntervalsOf(actor))
  }

  #responderIntervalsOf(actor: ActorId): Intervals {
    const open = this.#open?.get(actor)
    if (open !== undefined) return open
    const bucket = bucketOf(actor)
    const known =
      this.#buckets === undefined || this.#buckets.has(bucket) || this.#equalBuckets.has(bucket)
    return known ? this.#reported.get(actor) : intervals.EMPTY
  }

  /** Whether the local context covers the responder's whole context snapshot after this change. */
  hasAllResponderDotsAfter(change: Change): boolean {
    return [...(this.#open ?? [])].every(([actor, seen]) =>
      intervals.rangesOf(seen).every(({ from, to }) => change.unseen(actor, from, to).length === 0),
    )
  }

  /**
   * Whether the responder's context covers a whole dot range. A chunk with any other range comes
   * from a faulty peer.
   */
  isRangeAnnounced(range: DotRange): boolean {
    const open = this.#open?.get(range.actor)
    if (open === undefined) return false
    return intervals.countWithin(open, range.from, range.to) === range.to - range.from + 1
  }
}

function allBucketsExcept(buckets: readonly number[]): Set<number> {
  const rest = new Set(Array.from({ length: BUCKETS }, (_, bucket) => bucket))
  for (const bucket of buckets) rest.delete(bucket)
  return rest
}
