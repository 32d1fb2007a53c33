/**
 * Records, for each key that a pull delivers, what the responder had seen of it (R3 removals-last).
 * The records matter until the replica has the responder's dead dots (`map/unfinished-pulls.ts`).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { dotToRange, groupRangesByActor } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import { PLAUSIBLE_JUMP_MAX } from '../../dots/dot.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Change } from '../../map/change.ts'
import type { Dot } from '../../items/item.ts'
import type { UnfinishedPull } from '../../map/unfinished-pulls.ts'
import type { KeyState } from '../key-state.ts'
import type { PeerView } from '../peer-view.ts'
import { KeyContext } from './key-contexts.ts'

/** What the merge of one message needs to know. */
export interface RecordedMessage {
  pulls: UnfinishedPull[]
  /** Whether a key context shows that a local item, which the state does not list, was replaced. */
  showsReplaced(dot: Dot, state: KeyState): boolean
}

export class PullEvidence {
  readonly #peerView: PeerView
  /**
   * The responder's snapshot, for the keys of chunks and for those of key reconciliation. The records
   * are separate, because a response can replace the item of a chunk that was planned before it.
   */
  readonly #ofChunks = new KeyContext()
  readonly #ofResponses = new KeyContext()
  readonly #maxCounters = new Map<ActorId, number>()
  /** The records of the responder's own unfinished pulls. */
  #inherited: readonly KeyContext[] = []

  constructor(peerView: PeerView) {
    this.#peerView = peerView
  }

  /** @param seen the responder's dots, for the actors of which some are missing here */
  onPullOpened(seen: readonly [ActorId, Intervals][], inherited: readonly KeyContext[]): void {
    for (const context of [this.#ofChunks, this.#ofResponses]) context.addSeen(seen)
    for (const [actor, dots] of seen) this.#maxCounters.set(actor, intervals.maxCounter(dots))
    this.#inherited = inherited
  }

  /** Call it before the items of a chunk are added. */
  recordChunk(
    change: Change,
    states: readonly KeyState[],
    ranges: readonly DotRange[],
    contexts: readonly KeyContext[],
  ): RecordedMessage {
    return this.#record(change, states, ranges, this.#ofChunks, [...this.#inherited, ...contexts])
  }

  /** The same for a response of key reconciliation. If it has no contexts, its items must be in the snapshot. */
  recordResponse(
    change: Change,
    states: readonly KeyState[],
    contexts: readonly KeyContext[],
  ): RecordedMessage {
    const items = states
      .flatMap((state) => state.items)
      .filter(({ actor, counter }) => contexts.length > 0 || !change.covers(actor, counter))
    for (const { record } of [this.#ofResponses, ...contexts]) record.hasDeadDots = false
    return this.#record(change, states, items.map(dotToRange), this.#ofResponses, contexts)
  }

  #record(
    change: Change,
    states: readonly KeyState[],
    ranges: readonly DotRange[],
    snapshot: KeyContext,
    further: readonly KeyContext[],
  ): RecordedMessage {
    const contexts = [snapshot, ...further]
    if (ranges.length > 0 && states.some(({ items }) => items.length > 0)) {
      change.replica.unfinishedPulls.makeRoom()
      const delivered = groupRangesByActor(ranges)
      const isPlausible = (actor: ActorId, dots: Intervals): boolean =>
        intervals.maxCounter(dots) <= this.#believedMaxCounter(change, actor) + PLAUSIBLE_JUMP_MAX
      for (const context of contexts) context.recordDelivery(change, states, delivered, isPlausible)
    }
    return {
      pulls: contexts.map(({ record }) => record),
      showsReplaced: (dot, state) => further.some((context) => context.showsReplaced(dot, state)),
    }
  }

  #believedMaxCounter(change: Change, actor: ActorId): number {
    const isNear = this.#peerView.isMaxCounterNear(change, actor)
    return Math.max(change.maxSeenCounter(actor), isNear ? (this.#maxCounters.get(actor) ?? 0) : 0)
  }
}
