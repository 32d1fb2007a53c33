/**
 * Preserves write order across a pull. The two sides exchange watermarks, and the responder lists
 * the dots that the pulled mutations have superseded.
 *
 * Each actor has two watermarks. Up to `applied`, its writes were applied in order. Up to
 * `exposed`, their effects may be visible.
 *
 * A watermark is sent only if it differs from the actor's highest counter in the sender's context.
 * The receiver derives all other watermarks from that context.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { decodeContext, encodeContext } from '../../dots/codec.ts'
import { intervalsOfActor } from '../../dots/context.ts'
import type { DotsByActor } from '../../dots/context.ts'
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
  isActorInOrder,
  watermarkOrDefault,
  NO_WATERMARKS,
  guessWatermarks,
} from '../../order/watermarks.ts'
import type { ActorWatermarks, WatermarksByActor } from '../../order/watermarks.ts'
import type { Exposure, OrderAnswer } from '../../wire/messages.ts'
import type { PeerView } from '../peer-view.ts'
import type { PullInitiator } from './pull-initiator.ts'

/** The initiator's full causal context and its watermarks, as known to the responder. */
export interface InitiatorState {
  context: DotsByActor
  marks: WatermarksByActor
  isVerified: boolean
}

/**
 * Builds the responder's write-order data for a pull: its watermarks, and the dots superseded by
 * the writes that the initiator has yet to apply. `peerHash` is the hash of the responder's peer
 * id.
 */
export function buildWatermarkResponse(
  replica: Replica,
  peerHash: string,
  initiator: InitiatorState,
  {
    differingActors,
    omitsSkippedItems,
  }: { differingActors: Iterable<ActorId>; omitsSkippedItems: boolean },
): Omit<OrderAnswer, 'isAtomic'> {
  const { state } = replica.watermarks
  const actors = new Set([...differingActors, ...initiator.marks.keys(), ...state.marks.keys()])
  const { isVerified } = state
  if (!initiator.isVerified) return { marks: encodeWatermarks(state.marks), isVerified }
  const marks = isVerified ? state.marks : buildFallbackWatermarks(replica, peerHash, actors)
  const missing = new Map<ActorId, Range>()
  for (const actor of actors) {
    const theirs = watermarkOrDefault(
      initiator.marks,
      actor,
      intervals.maxCounter(intervalsOfActor(initiator.context, actor)),
    )
    const { applied } = watermarkOrDefault(
      marks,
      actor,
      intervals.maxCounter(replica.context.get(actor)),
    )
    if (applied > theirs.applied) missing.set(actor, { from: theirs.applied + 1, to: applied })
  }
  // If the pull omits items, the initiator cannot finish applying the pulled writes. It will then
  // remove no superseded items, so do not list their dots (O6 exact-watermarks).
  const dots = omitsSkippedItems ? undefined : findSupersededDots(replica, missing)
  const superseded = dots && { superseded: { dots: encodeContext(dots), by: [] } }
  return { marks: encodeWatermarks(marks), isVerified, ...superseded }
}

/**
 * The watermarks to send while this replica does not know which writes it has applied in order. It
 * reports only its own writes as applied.
 */
function buildFallbackWatermarks(
  replica: Replica,
  peerHash: string,
  actors: Iterable<ActorId>,
): WatermarksByActor {
  const marks = new Map<ActorId, ActorWatermarks>()
  const gaps = new Map(Array.from(actors, (one) => [one, intervals.gaps(replica.context.get(one))]))
  // Undoing a purge drops the purged dots from the context (E19 tentative-removal). Ignore the
  // resulting gaps, because those writes were already applied. A replica at its memory limit may
  // never fill the gaps.
  const lost = replica.tentative.excludeUndonePurges(gaps)
  for (const actor of gaps.keys()) {
    const exposed = intervals.maxCounter(replica.context.get(actor))
    if (!isLocalActorWithoutGaps(replica, peerHash, actor, lost.get(actor)))
      marks.set(actor, { applied: 0, exposed })
  }
  return marks
}

/**
 * Whether an actor belongs to this daemon and has no missing writes. Each run of the daemon has its
 * own actor. A damaged store may have lost writes of earlier runs without leaving a gap, so then
 * only the latest actor qualifies.
 */
function isLocalActorWithoutGaps(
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
  const from = change.watermarks.forActor(actor).applied + 1
  return from <= counter && change.findUnseenDots(actor, from, counter).length > 0
}

/** How far the responder of a pull has applied each actor's writes, as known to the initiator. */
export class PeerWatermarks {
  /** Whether all chunks of the pull come from one snapshot, and should be committed together. */
  readonly isAtomic: boolean
  /** Whether the responder knows, for every actor, which writes it has applied in order. */
  readonly isVerified: boolean
  readonly #pull: PullInitiator
  readonly #peerView: PeerView
  readonly #marks: WatermarksByActor
  /** The responder's watermarks for every actor in which the two replicas may differ. */
  readonly byActor = new Map<ActorId, ActorWatermarks>()
  readonly #superseded: DotsByActor | undefined
  /** Per actor, the counter of the latest write that the responder's data may reflect. */
  readonly #exposedCounters = new Map<ActorId, number>()

  private constructor(
    pull: PullInitiator,
    peerView: PeerView,
    wire: OrderAnswer,
    decoded: DecodedWatermarks,
  ) {
    this.isAtomic = wire.isAtomic
    this.isVerified = wire.isVerified
    this.#pull = pull
    this.#peerView = peerView
    this.#marks = decoded.marks
    this.#superseded = decoded.superseded
    for (const actor of [
      ...pull.differingActors,
      ...pull.sentWatermarks.keys(),
      ...decoded.marks.keys(),
    ]) {
      const mark = this.#watermarkOf(actor)
      this.byActor.set(actor, mark)
      this.#exposedCounters.set(actor, mark.exposed)
    }
  }

  /** Returns undefined if the response is malformed. */
  static decode(
    pull: PullInitiator,
    peerView: PeerView,
    wire: OrderAnswer,
  ): PeerWatermarks | undefined {
    const marks = decodeWatermarks(wire.marks)
    const superseded = wire.superseded && decodeContext(wire.superseded.dots)
    if (marks === undefined || (wire.superseded !== undefined && !superseded)) return undefined
    return new PeerWatermarks(pull, peerView, wire, { marks, superseded })
  }

  #watermarkOf(actor: ActorId): ActorWatermarks {
    return watermarkOrDefault(this.#marks, actor, this.#pull.responderMaxCounter(actor))
  }

  /** Whether the responder has applied the writes of every actor in order. */
  get areAllWritesInOrder(): boolean {
    return [...this.#marks.values()].every(isActorInOrder)
  }

  /**
   * Records a mid-session update from the responder: per actor, the latest write that its data may
   * now reflect. Returns false if the update is absent or malformed.
   */
  recordWatermarkUpdate(update: Exposure | undefined): boolean {
    const marks = update && decodeWatermarks(update.marks)
    for (const [actor, { exposed }] of marks ?? NO_WATERMARKS)
      this.#exposedCounters.set(actor, exposed)
    return marks !== undefined
  }

  /**
   * Raises the local `exposed` watermarks (the latest writes that may be visible) to the
   * responder's. Call this in every commit that applies the responder's data (O6 exact-watermarks).
   */
  markPeerWritesVisible(change: Change): void {
    if (!change.watermarks.isWriteOrderKnown) return
    for (const [actor, counter] of this.#exposedCounters) {
      if (this.#peerView.isMaxCounterPlausible(change, actor))
        change.watermarks.markVisibleUpTo({ actor, counter })
    }
  }

  /** Returns the responder's `applied` watermarks that are higher than the local ones. */
  findWatermarksAheadOf(local: Change | Replica): Map<ActorId, number> {
    const { watermarks } = local
    const ahead = new Map<ActorId, number>()
    // If neither replica knew its watermarks at the time of the request, the responder sent none.
    // So there is nothing to compare, even if this replica has rebuilt its watermarks since.
    if (!this.isVerified && !this.#pull.sentVerifiedWatermarks) return ahead
    for (const [actor, { applied }] of this.byActor) {
      // A responder without verified watermarks still reports its own writes as applied. Yet it may
      // have lost some of their dots by undoing a purge (E19 tentative-removal). So skip an actor
      // if the local context still has a gap up to `applied`.
      if (!this.isVerified && 'findUnseenDots' in local && hasGapUpTo(local, actor, applied))
        continue
      if (applied > watermarks.forActor(actor).applied) ahead.set(actor, applied)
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
   * Finishes a pull whose dots have all arrived: removes the items that the pulled writes
   * superseded, and marks those writes as applied in order (O5 superseded-log). `next` says what
   * remains to do:
   * - `commit`: call again in another commit, because more than `itemsMax` items are superseded.
   * - `reconcile`: run range reconciliation, because the superseded items are not all known.
   */
  finishOrderedPull(
    change: Change,
    itemsMax: number,
  ): { removed: Item[]; next?: 'commit' | 'reconcile' } {
    const { watermarks } = change
    if (!watermarks.isWriteOrderKnown) return { removed: [], next: 'reconcile' }
    const ahead = this.findWatermarksAheadOf(change)
    if (ahead.size === 0) return { removed: [] }
    // The responder listed what was superseded after the watermarks in the request. If the local
    // watermarks were rebuilt during the pull, they may now be lower. The list is then incomplete.
    const isBehindRequest = [...ahead.keys()].some(
      (actor) => watermarks.forActor(actor).applied < this.#pull.watermarkSentInPullRequest(actor),
    )
    if (this.#superseded === undefined || isBehindRequest) return { removed: [], next: 'reconcile' }
    const items = this.findSupersededItems(change, itemsMax + 1)
    for (const item of items) change.remove(item)
    this.markPeerWritesVisible(change)
    if (items.length > itemsMax) return { removed: items, next: 'commit' }
    watermarks.recordAppliedPull(ahead, this.#superseded)
    return { removed: items }
  }

  /**
   * Marks the writes that the responder had applied in order as applied here too. Call only after
   * range reconciliation has shown that this replica has everything that the responder had when the
   * pull began (O9 order-recovery).
   */
  advanceLocalWatermarks(change: Change): void {
    for (const [actor, applied] of this.findWatermarksAheadOf(change))
      change.watermarks.markAppliedUpTo(actor, applied)
    this.markPeerWritesVisible(change)
  }

  /**
   * Rebuilds this replica's record of which writes are applied in order, from the responder's
   * record. Call only after range reconciliation has shown that this replica has everything that
   * the responder had. Local writes count as in order; other writes that the responder lacked do
   * not.
   */
  rebuildLocalWatermarks(change: Change, peerHash: string): void {
    const { replica } = change
    const marks = new Map(this.#marks)
    for (const [actor, seen] of replica.context) {
      const maxCounter = change.maxSeenCounter(actor)
      const applied = isLocalActorWithoutGaps(replica, peerHash, actor)
        ? maxCounter
        : this.#watermarkOf(actor).applied
      if (applied !== intervals.maxCounter(seen) || marks.has(actor)) {
        marks.set(actor, { applied, exposed: maxCounter })
      }
    }
    for (const [actor, mark] of this.isVerified
      ? NO_WATERMARKS
      : guessWatermarks(replica.context)) {
      if (mark.applied < (marks.get(actor)?.applied ?? Infinity)) marks.set(actor, mark)
    }
    change.watermarks.markWriteOrderKnown(marks)
    this.markPeerWritesVisible(change)
  }
}

interface DecodedWatermarks {
  marks: WatermarksByActor
  superseded: DotsByActor | undefined
}
