/**
 * The write-order part of a pull: the watermarks of both sides, and the dots that the missing
 * mutations have superseded.
 *
 * A watermark is sent only if it differs from the actor's highest counter in the sender's context.
 * The receiver derives all other watermarks from that context.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { decodeContext, encodeContext } from '../../dots/codec.ts'
import { intervalsOfActor } from '../../dots/context.ts'
import type { ContextPart } from '../../dots/context.ts'
import { peerHashOfActor } from '../../dots/dot.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Range } from '../../dots/intervals.ts'
import type { Change } from '../../map/change.ts'
import type { Item } from '../../map/item.ts'
import type { Replica } from '../../map/replica.ts'
import { findSupersededDots } from '../../order/superseded-log.ts'
import {
  decodeWatermarks,
  encodeWatermarks,
  isInOrder,
  watermarkOrDefault,
  NO_MARKS,
  guessWatermarks,
} from '../../order/watermarks.ts'
import type { Mark, Marks } from '../../order/watermarks.ts'
import type { Exposure, OrderAnswer } from '../../wire/messages.ts'
import type { PeerView } from '../peer-view.ts'
import type { PullInitiator } from './pull-ask.ts'

/** The responder's view of the initiator, in a pull that covers all actors. */
export interface InitiatorState {
  context: ContextPart
  marks: Marks
  isVerified: boolean
}

/**
 * Builds the `order` field of `pullOpen`. `differingActors`: the actors in which the contexts differ.
 * `peerHash`: the hash of the responder's peer id.
 */
export function buildWatermarkResponse(
  replica: Replica,
  peerHash: string,
  initiator: InitiatorState,
  { differingActors, isPartial }: { differingActors: Iterable<ActorId>; isPartial: boolean },
): Omit<OrderAnswer, 'isAtomic'> {
  const { state } = replica.watermarks
  const actors = new Set([...differingActors, ...initiator.marks.keys(), ...state.marks.keys()])
  const { isVerified } = state
  if (!initiator.isVerified) return { marks: encodeWatermarks(state.marks), isVerified }
  const marks = isVerified ? state.marks : unverifiedWatermarks(replica, peerHash, actors)
  const missing = new Map<ActorId, Range>()
  for (const actor of actors) {
    const theirs = watermarkOrDefault(
      initiator.marks,
      actor,
      intervals.head(intervalsOfActor(initiator.context, actor)),
    )
    const { applied } = watermarkOrDefault(marks, actor, intervals.head(replica.context.get(actor)))
    if (applied > theirs.applied) missing.set(actor, { from: theirs.applied + 1, to: applied })
  }
  // Omit the superseded dots from a partial pull: the initiator could not apply them
  // (O6 exact-watermarks).
  const dots = isPartial ? undefined : findSupersededDots(replica, missing)
  const superseded = dots && { superseded: { dots: encodeContext(dots), by: [] } }
  return { marks: encodeWatermarks(marks), isVerified, ...superseded }
}

function unverifiedWatermarks(
  replica: Replica,
  peerHash: string,
  actors: Iterable<ActorId>,
): Marks {
  const marks = new Map<ActorId, Mark>()
  const gaps = new Map(Array.from(actors, (one) => [one, intervals.gaps(replica.context.get(one))]))
  // Undoing an expiry by a wrong clock leaves gaps in the context (E19 tentative-removal). Ignore
  // them: those writes were applied, and a replica at its memory limit may never refetch them.
  const lost = replica.tentative.withoutRevoked(gaps)
  for (const actor of gaps.keys()) {
    const exposed = intervals.head(replica.context.get(actor))
    if (!isOwnActorWithAllWrites(replica, peerHash, actor, lost.get(actor)))
      marks.set(actor, { applied: 0, exposed })
  }
  return marks
}

/**
 * Whether an actor belongs to this daemon (each start creates one), and all its writes are applied
 * in order. That holds for all of this daemon's actors, unless the store has lost writes.
 */
function isOwnActorWithAllWrites(
  { context, watermarks }: Replica,
  peerHash: string,
  actor: ActorId,
  gaps = intervals.gaps(context.get(actor)),
): boolean {
  const { isDamaged, lastRun } = watermarks.state
  if (isDamaged) return actor === lastRun
  return peerHashOfActor(actor) === peerHash && gaps.length === 0
}

function hasGapUpTo(change: Change, actor: ActorId, counter: number): boolean {
  const from = change.watermarks.of(actor).applied + 1
  return from <= counter && change.unseen(actor, from, counter).length > 0
}

/** The responder's write-order state, as the initiator sees it. */
export class PullOrder {
  readonly isAtomic: boolean
  readonly isVerified: boolean
  readonly #pull: PullInitiator
  readonly #view: PeerView
  readonly #marks: Marks
  /**
   * The responder's watermarks, for the actors in which the two contexts differ, and for those
   * whose watermark either side has sent.
   */
  readonly theirs = new Map<ActorId, Mark>()
  readonly #superseded: ContextPart | undefined
  /**
   * Per actor, the highest counter whose effects may be visible in the data that the responder
   * sent.
   */
  readonly #exposed = new Map<ActorId, number>()

  private constructor(pull: PullInitiator, view: PeerView, wire: OrderAnswer, parts: Decoded) {
    this.isAtomic = wire.isAtomic
    this.isVerified = wire.isVerified
    this.#pull = pull
    this.#view = view
    this.#marks = parts.marks
    this.#superseded = parts.superseded
    for (const actor of [
      ...pull.differingActors,
      ...pull.sentWatermarks.keys(),
      ...parts.marks.keys(),
    ]) {
      const mark = this.#watermarkOf(actor)
      this.theirs.set(actor, mark)
      this.#exposed.set(actor, mark.exposed)
    }
  }

  /** Returns undefined if the answer is malformed. */
  static decode(pull: PullInitiator, view: PeerView, wire: OrderAnswer): PullOrder | undefined {
    const marks = decodeWatermarks(wire.marks)
    const superseded = wire.superseded && decodeContext(wire.superseded.dots)
    if (marks === undefined || (wire.superseded !== undefined && !superseded)) return undefined
    return new PullOrder(pull, view, wire, { marks, superseded })
  }

  #watermarkOf(actor: ActorId): Mark {
    return watermarkOrDefault(this.#marks, actor, this.#pull.headOf(actor))
  }

  /** Whether the responder has applied the writes of every actor in order. */
  get isInOrder(): boolean {
    return [...this.#marks.values()].every(isInOrder)
  }

  /**
   * Records the responder's `exposed` watermarks (the highest counters whose effects may be
   * visible) from a message after `pullOpen`. Returns false if the message has none.
   */
  recordExposedWatermarks(exposure: Exposure | undefined): boolean {
    const marks = exposure && decodeWatermarks(exposure.marks)
    for (const [actor, { exposed }] of marks ?? NO_MARKS) this.#exposed.set(actor, exposed)
    return marks !== undefined
  }

  /**
   * Raises the local `exposed` watermarks (the highest counters whose effects may be visible) to
   * the responder's. Called in each commit that applies the responder's data (O6 exact-watermarks).
   */
  expose(change: Change): void {
    if (!change.watermarks.isVerified) return
    for (const [actor, counter] of this.#exposed) {
      if (this.#view.isHeadPlausible(change, actor)) change.watermarks.expose({ actor, counter })
    }
  }

  /** The responder's `applied` watermarks that are ahead of the local ones. */
  ahead(own: Change | Replica): Map<ActorId, number> {
    const { watermarks } = own
    const ahead = new Map<ActorId, number>()
    // No watermarks were exchanged if neither side knew its own at the time of the request. That
    // holds even if another session has established the local ones since.
    if (!this.isVerified && !this.#pull.sentVerifiedWatermarks) return ahead
    for (const [actor, { applied }] of this.theirs) {
      // A responder that does not know its watermarks reports all its own writes as applied. It may
      // lack some that it expired by a wrong clock (E19 tentative-removal), so check for gaps.
      if (!this.isVerified && 'unseen' in own && hasGapUpTo(own, actor, applied)) continue
      if (applied > watermarks.of(actor).applied) ahead.set(actor, applied)
    }
    return ahead
  }

  /** The superseded items that `change` has yet to remove, at most `itemsMax`. */
  findSupersededItems(change: Change, itemsMax: number): Item[] {
    const superseded = this.#superseded ?? new Map()
    const items = [...change.added].filter(({ actor, counter }) =>
      intervals.covers(intervalsOfActor(superseded, actor), counter),
    )
    for (const item of change.replica.heldOf(superseded)) {
      if (items.length >= itemsMax) break
      if (!change.removed.has(item) && !change.replica.kept.has(item)) items.push(item)
    }
    return items
  }

  /**
   * Completes a pull once all its dots have arrived: removes the superseded items, and advances the
   * `applied` watermarks (O5 superseded-log). `next` says what else is needed: another `commit` if
   * over `itemsMax` items must go, or `proof` (a range comparison) if they are not all known.
   */
  finish(change: Change, itemsMax: number): { removed: Item[]; next?: 'commit' | 'proof' } {
    const { watermarks } = change
    if (!watermarks.isVerified) return { removed: [], next: 'proof' }
    const ahead = this.ahead(change)
    if (ahead.size === 0) return { removed: [] }
    // The responder listed superseded dots only for writes above the watermarks in the request.
    const isBehindRequest = [...ahead.keys()].some(
      (actor) => watermarks.of(actor).applied < this.#pull.appliedWatermarkOf(actor),
    )
    if (this.#superseded === undefined || isBehindRequest) return { removed: [], next: 'proof' }
    const items = this.findSupersededItems(change, itemsMax + 1)
    for (const item of items) change.remove(item)
    this.expose(change)
    if (items.length > itemsMax) return { removed: items, next: 'commit' }
    watermarks.applyPull(ahead, this.#superseded)
    return { removed: items }
  }

  /**
   * Advances the `applied` watermarks, once a range comparison has proven that this replica has
   * everything that the responder had at `pullOpen` (O9 order-recovery).
   */
  advance(change: Change): void {
    for (const [actor, applied] of this.ahead(change)) change.watermarks.advance(actor, applied)
    this.expose(change)
  }

  /**
   * Rebuilds the local watermarks from the responder's, once a range comparison has shown that this
   * replica has everything that the responder had. Writes that the responder lacked count as out of
   * order, unless this daemon made them.
   */
  verify(change: Change, peerHash: string): void {
    const { replica } = change
    const marks = new Map(this.#marks)
    for (const [actor, seen] of replica.context) {
      const head = change.head(actor)
      const applied = isOwnActorWithAllWrites(replica, peerHash, actor)
        ? head
        : this.#watermarkOf(actor).applied
      if (applied !== intervals.head(seen) || marks.has(actor)) {
        marks.set(actor, { applied, exposed: head })
      }
    }
    for (const [actor, mark] of this.isVerified ? NO_MARKS : guessWatermarks(replica.context)) {
      if (mark.applied < (marks.get(actor)?.applied ?? Infinity)) marks.set(actor, mark)
    }
    change.watermarks.verify(marks)
    this.expose(change)
  }
}

interface Decoded {
  marks: Marks
  superseded: ContextPart | undefined
}
