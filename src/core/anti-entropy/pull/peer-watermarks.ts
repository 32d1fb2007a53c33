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
import { estimateCommitHeapBytes } from '../../map/change.ts'
import type { CommitLimit } from '../../contract/repair-sizes.ts'
import type { ActorId } from '../../dots/bytes.ts'
import { decodeContext, encodeContext } from '../../dots/codec.ts'
import { intervalsOfActor } from '../../dots/context.ts'
import type { DotsByActor } from '../../dots/context.ts'
import { peerHashOfActor } from '../../dots/dot.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Range } from '../../dots/intervals.ts'
import type { Change } from '../../map/change.ts'
import type { Item } from '../../items/item.ts'
import type { Replica } from '../../map/replica.ts'
import { findSupersededDots } from '../../map/watermarks/superseded-log.ts'
import {
  decodeWatermarks,
  encodeWatermarks,
  isActorInOrder,
  watermarkOrDefault,
  NO_WATERMARKS,
  guessWatermarks,
} from '../../map/watermarks/watermarks.ts'
import type { ActorWatermarks, WatermarksByActor } from '../../map/watermarks/watermarks.ts'
import type { Exposure, OrderAnswer } from '../../wire/messages.ts'
import type { PeerView } from '../peer-view.ts'
import type { PullInitiator } from './pull-initiator.ts'
import type { PullResponder } from './pull-responder.ts'

/**
 * What the responder knows of the initiator: the dots that it has seen, and up to which counter it
 * has applied each actor's writes in order.
 */
export interface InitiatorState {
  context: Pick<DotsByActor, 'get'>
  marks: WatermarksByActor
  isVerified: boolean
}

/**
 * Builds the part of a pull response that lets the initiator preserve write order:
 * - The responder's watermarks: how far it has applied each actor's writes in order.
 * - The dots that the initiator must remove, because its missing writes have superseded them.
 *
 * `peerHash` is the hash of the responder's peer id.
 */
export function buildWatermarkResponse(
  replica: Replica,
  peerHash: string,
  initiator: InitiatorState,
  { differingContext, omitsSkippedItems }: PullResponder,
): Omit<OrderAnswer, 'isAtomic' | 'atomicBytes'> {
  const { state } = replica.watermarks
  const actors = new Set([
    ...differingContext.keys(),
    ...initiator.marks.keys(),
    ...state.marks.keys(),
  ])
  const { isVerified } = state
  if (!initiator.isVerified) return { marks: encodeWatermarks(state.marks), isVerified }
  const marks = isVerified
    ? state.marks
    : buildWatermarksForUnverifiedReplica(replica, peerHash, actors)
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
  // A pull that omits items, because the initiator has no memory for them, stays incomplete. Only a
  // complete pull removes superseded items (O6 exact-watermarks), so do not list them.
  const dots = omitsSkippedItems ? undefined : findSupersededDots(replica, missing)
  const superseded = dots && { superseded: { dots: encodeContext(dots), by: [] } }
  return { marks: encodeWatermarks(marks), isVerified, ...superseded }
}

/**
 * Builds conservative watermarks for a replica that has lost track of which writes it applied in
 * order. Only the replica's own writes are reported as applied. Other actors get `applied: 0`.
 */
function buildWatermarksForUnverifiedReplica(
  replica: Replica,
  peerHash: string,
  actors: Iterable<ActorId>,
): WatermarksByActor {
  const marks = new Map<ActorId, ActorWatermarks>()
  const gaps = new Map(Array.from(actors, (one) => [one, intervals.gaps(replica.context.get(one))]))
  // Undoing a purge drops dots from the context (E19 tentative-removal). Ignore those gaps: the
  // writes were applied, and a replica with no memory to refetch the items would never fill them.
  const lost = replica.tentative.excludeUndonePurges(gaps)
  for (const actor of gaps.keys()) {
    const exposed = intervals.maxCounter(replica.context.get(actor))
    if (!isLocalActorWithoutGaps(replica, peerHash, actor, lost.get(actor)))
      marks.set(actor, { applied: 0, exposed })
  }
  return marks
}

/**
 * Whether an actor belongs to this daemon and has no missing writes. If the store is damaged, only
 * the latest run's actor qualifies: losing the last writes of an earlier run leaves no gap.
 */
function isLocalActorWithoutGaps(
  { context, watermarks }: Replica,
  peerHash: string,
  actor: ActorId,
  gaps = intervals.gaps(context.get(actor)),
): boolean {
  const { isDamaged, lastRun } = watermarks.state
  if (watermarks.rolledBackRuns.has(actor) || gaps.length > 0) return false
  return isDamaged ? actor === lastRun : peerHashOfActor(actor) === peerHash
}

function hasGapUpTo(change: Change, actor: ActorId, counter: number): boolean {
  const from = change.watermarks.forActor(actor).applied + 1
  return from <= counter && change.findUnseenDots(actor, [from, counter]).length > 0
}

/** How far the responder of a pull has applied each actor's writes, as known to the initiator. */
export class PeerWatermarks {
  /** Whether all chunks of the pull come from one snapshot, and should be committed together. */
  readonly isAtomic: boolean
  /** The size of all items of an atomic pull, or 0 if the responder does not say. */
  readonly atomicBytes: number
  /** Whether the responder knows, for every actor, which writes it has applied in order. */
  readonly isVerified: boolean
  readonly #pull: PullInitiator
  readonly #peerView: PeerView
  readonly #marks: WatermarksByActor
  /** How far the responder has got with each actor's writes. Omits actors known to be in sync. */
  readonly byActor = new Map<ActorId, ActorWatermarks>()
  readonly #superseded: DotsByActor | undefined
  /**
   * Per actor, the responder's `exposed` watermark: data from the responder may show the effects of
   * writes up to this counter, but of no later write.
   */
  readonly #exposedCounters = new Map<ActorId, number>()

  private constructor(
    pull: PullInitiator,
    peerView: PeerView,
    wire: OrderAnswer,
    decoded: DecodedWatermarks,
  ) {
    this.isAtomic = wire.isAtomic
    this.atomicBytes = wire.atomicBytes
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

  /** Whether the responder lists the superseded items, and one commit can remove them. */
  canRemoveAllSuperseded(change: Change, limit: CommitLimit): boolean {
    return this.#superseded !== undefined && !this.findSupersededItems(change, limit).hasMore
  }

  /** Whether the responder has applied the writes of every actor in order. */
  get areAllWritesInOrder(): boolean {
    return [...this.#marks.values()].every(isActorInOrder)
  }

  /**
   * Records that the responder has applied more writes during the session. `update` has its new
   * `exposed` watermarks: per actor, the latest write whose effect may show in the responder's
   * data. Returns false if `update` is absent or malformed.
   */
  tryUpdateExposedWatermarks(update: Exposure | undefined): boolean {
    const marks = update && decodeWatermarks(update.marks)
    for (const [actor, { exposed }] of marks ?? NO_WATERMARKS)
      this.#exposedCounters.set(actor, exposed)
    return marks !== undefined
  }

  /**
   * Records that any write that is visible at the responder may now be visible here too, by raising
   * the local `exposed` watermarks. Call this in every commit that applies data from the responder:
   * even one item or removal may be the effect of any of those writes (O6 exact-watermarks).
   */
  markPeerWritesVisible(change: Change): void {
    if (!change.watermarks.isWriteOrderKnown) return
    for (const [actor, counter] of this.#exposedCounters) {
      if (this.#peerView.isMaxCounterPlausible(change, actor))
        change.watermarks.markVisibleUpTo({ actor, counter })
    }
  }

  /**
   * The mutations whose effect the responder may show without having applied them. A full responder
   * applies deletes without taking their dots (R3 removals-last).
   */
  get exposedDots(): DotsByActor {
    const outOfOrder = [...this.#marks].filter(([, mark]) => !isActorInOrder(mark))
    return new Map(outOfOrder.map(([actor, mark]) => [actor, [mark.applied + 1, mark.exposed]]))
  }

  /** Returns the responder's `applied` watermarks that are higher than the local ones. */
  findWatermarksAheadOf(local: Change | Replica): Map<ActorId, number> {
    const { watermarks } = local
    const ahead = new Map<ActorId, number>()
    // If neither side knew its watermarks at the time of the request, the responder sent none.
    // `byActor` then has defaults, which wrongly claim that every write seen was applied in order.
    // Ignore them, even if this replica has rebuilt its own watermarks since.
    if (!this.isVerified && !this.#pull.sentVerifiedWatermarks) return ahead
    for (const [actor, { applied }] of this.byActor) {
      // Even an unverified responder reports its own writes as applied. But it may have dropped
      // some of those writes from its context (E19 tentative-removal), so that the pull could not
      // deliver them. Skip the actor if any write up to `applied` is still missing here.
      if (!this.isVerified && 'findUnseenDots' in local && hasGapUpTo(local, actor, applied))
        continue
      if (applied > watermarks.forActor(actor).applied) ahead.set(actor, applied)
    }
    return ahead
  }

  /**
   * The items that the responder lists as superseded and that are still stored here. Stops at the
   * `limit` of one commit, but includes all that `change` has just added.
   */
  findSupersededItems(change: Change, limit: CommitLimit): { items: Item[]; hasMore: boolean } {
    const superseded = this.#superseded ?? new Map()
    const items = [...change.added].filter(({ actor, counter }) =>
      intervals.covers(intervalsOfActor(superseded, actor), counter),
    )
    let bytes = 0
    for (const item of change.replica.heldOf(superseded)) {
      if (change.removed.has(item) || change.replica.kept.has(item)) continue
      if (items.length >= limit.items || bytes >= limit.bytes) return { items, hasMore: true }
      items.push(item)
      bytes += estimateCommitHeapBytes(item)
    }
    return { items, hasMore: false }
  }

  /**
   * Finishes a pull whose dots have all arrived: removes the items that the pulled writes
   * superseded, and marks those writes as applied in order (O5 superseded-log). `next` says what
   * remains to do:
   * - `commit`: call again in another commit, because more items are superseded than `limit` allows.
   * - `reconcile`: run range reconciliation, because the superseded items are not all known.
   */
  removeSupersededAndAdvanceWatermarks(
    change: Change,
    limit: CommitLimit,
  ): { removed: Item[]; next?: 'commit' | 'reconcile' } {
    const { watermarks } = change
    if (!watermarks.isWriteOrderKnown) return { removed: [], next: 'reconcile' }
    const ahead = this.findWatermarksAheadOf(change)
    if (ahead.size === 0) return { removed: [] }
    // If the request said `applied: 5`, the responder lists only what writes 6 and up superseded.
    // If the local watermark has since been reset to 2, the list lacks what writes 3 to 5
    // superseded.
    const isBehindRequest = [...ahead.keys()].some(
      (actor) => watermarks.forActor(actor).applied < this.#pull.watermarkSentInPullRequest(actor),
    )
    if (this.#superseded === undefined || isBehindRequest) return { removed: [], next: 'reconcile' }
    const { items, hasMore } = this.findSupersededItems(change, limit)
    for (const item of items) change.remove(item)
    this.markPeerWritesVisible(change)
    if (hasMore) return { removed: items, next: 'commit' }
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
   * Rebuilds the lost local watermarks, which say how far each actor's writes were applied in
   * order. Call only after range reconciliation has shown that this replica has everything that the
   * responder had.
   *
   * The responder's watermarks then hold here too, so they are copied. This daemon's own writes
   * also count as applied in order, unless some are missing.
   */
  copyToLocalReplica(change: Change, peerHash: string): void {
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
