/**
 * What the asker of a pull sent to the answerer, and what it knows about the answerer in return.
 *
 * The answerer fixes its context `ctx0`, and first sends its intervals of every actor in which the two differ, in either
 * direction. So within the scope of the pull the asker knows `ctx0` exactly: every actor that is not named there is as the
 * asker sent it. Out of scope it knows nothing, and takes nothing for dead.
 *
 * With hundreds of actors a pull is narrowed first: the asker sends hashes of buckets of actors, learns which differ, and
 * asks for some of those.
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
import { encodeMarks, markOf } from '../../order/watermarks.ts'
import type { Marks, OrderState } from '../../order/watermarks.ts'
import type { Replica } from '../../map/replica.ts'
import type { Change } from '../../map/change.ts'

const NONE = new Uint8Array(0)

/** `fresh`: nothing is left to gossip. `isPaused`: only the opening is sent before the first credit. */
export type PullOptions = Pick<PullRequest, 'fresh' | 'isPaused'>

export class PullAsk {
  readonly #session: number
  readonly #options: PullOptions
  readonly #sizes: RepairSizes
  /** The asker's context as it was sent. */
  readonly #reported: ContextSnapshot
  /** The asker's watermarks at the time of the request; absent if it keeps no order. */
  readonly #order: OrderState | undefined
  readonly #skipped: PullRequest['skipped']
  #buckets: ReadonlySet<number> | undefined
  /** Buckets that the answerer called equal. */
  #equalBuckets: ReadonlySet<number> = new Set()
  #open: ReadonlyMap<ActorId, Intervals> | undefined
  /** Whether differing buckets were left out because of their size. */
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

  /** Whether `ctx0` is known. */
  get opened(): boolean {
    return this.#open !== undefined
  }

  /** The actors in which the answerer's context differs. */
  get differing(): Iterable<ActorId> {
    return this.#open?.keys() ?? []
  }

  /** The dots that the asker has reported, and that `ctx0` lacks. */
  *ahead(): Generator<[ActorId, Intervals]> {
    for (const [actor, theirs] of this.#open ?? []) {
      const dots = intervals.subtract(this.#reported.get(actor), theirs)
      if (dots.length > 0) yield [actor, dots]
    }
  }

  /** The asker's marks as they were sent. */
  get marks(): Marks {
    return this.#order?.marks ?? new Map()
  }

  /** Whether the asker has said that it is verified. */
  get isVerified(): boolean {
    return this.#order?.isVerified === true
  }

  /** The asker's `applied` as the answerer knows it. */
  appliedOf(actor: ActorId): number {
    return markOf(this.marks, actor, intervals.head(this.#reported.get(actor))).applied
  }

  /** The whole context, or the hashes of its buckets if it is long. */
  firstRequest(context: Context): PullRequest {
    const inline = this.#reported.actors <= this.#sizes.actorsInline
    return {
      session: this.#session,
      ...this.#options,
      summary: inline ? NONE : context.bucketHashes(),
      buckets: NONE,
      context: inline ? encodeContext(new Map(this.#reported)) : [],
      skipped: inline ? this.#skipped : [],
      ...(inline && this.#orderAsk()),
    }
  }

  #orderAsk(): Pick<PullRequest, 'order'> {
    if (this.#order === undefined) return {}
    return { order: { marks: encodeMarks(this.#order.marks), isVerified: this.#order.isVerified } }
  }

  /**
   * Chooses as many of the differing buckets as one pull may cover, none of them twice in a session. Returns the request
   * for them, `none` if all are done, or `malformed` if the answer is.
   */
  narrow(wire: PullBuckets, done: Set<number>): PullRequest | 'none' | 'malformed' {
    const buckets = unpackNumbers(wire.buckets, BUCKETS)
    const counts = unpackNumbers(wire.actorCounts, BUCKETS)
    if (buckets === undefined || counts?.length !== buckets.length) return 'malformed'
    if (this.#buckets !== undefined || buckets.some((bucket) => bucket >= BUCKETS)) {
      return 'malformed'
    }
    const chosen = this.#choose(buckets, counts, done)
    const isWhole = done.size === 0 && !this.moreBuckets
    // The watermarks can differ although the contexts do not.
    if (chosen.size === 0 && isWhole && this.#order !== undefined) chosen.add(0)
    if (chosen.size === 0) return 'none'
    for (const bucket of chosen) done.add(bucket)
    this.#buckets = chosen
    if (this.#reported.actors > this.#sizes.actorsInline) this.#equalBuckets = allBut(buckets)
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
      ...(isWhole && this.#orderAsk()),
    }
  }

  #choose(buckets: number[], counts: number[], done: ReadonlySet<number>): Set<number> {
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

  /** Learns `ctx0` from the intervals that the answerer sent first; `malformed` if they are wrong. */
  open(wire: PullOpen): ReadonlyMap<ActorId, Intervals> | 'malformed' {
    const open = decodeContext(wire.context)
    if (open === undefined || this.opened) return 'malformed'
    this.#open = open
    return open
  }

  /** Whether `ctx0` covers a dot, as far as the asker knows. */
  covers({ actor, counter }: Dot): boolean {
    return intervals.covers(this.#seenOf(actor), counter)
  }

  /** The greatest counter of an actor in `ctx0`, as far as the asker knows. */
  headOf(actor: ActorId): number {
    return intervals.head(this.#seenOf(actor))
  }

  #seenOf(actor: ActorId): Intervals {
    const open = this.#open?.get(actor)
    if (open !== undefined) return open
    const bucket = bucketOf(actor)
    const known =
      this.#buckets === undefined || this.#buckets.has(bucket) || this.#equalBuckets.has(bucket)
    return known ? this.#reported.get(actor) : intervals.EMPTY
  }

  /** Whether the asker has seen all of `ctx0` after this change. */
  isCoveredBy(change: Change): boolean {
    return [...(this.#open ?? [])].every(([actor, seen]) =>
      intervals.rangesOf(seen).every(({ from, to }) => change.unseen(actor, from, to).length === 0),
    )
  }

  /** Whether a chunk may cover this range. One outside of what was announced is a lie or a fault. */
  admits(range: DotRange): boolean {
    const open = this.#open?.get(range.actor)
    if (open === undefined) return false
    return intervals.countWithin(open, range.from, range.to) === range.to - range.from + 1
  }
}

function allBut(buckets: readonly number[]): Set<number> {
  const rest = new Set(Array.from({ length: BUCKETS }, (_, bucket) => bucket))
  for (const bucket of buckets) rest.delete(bucket)
  return rest
}
