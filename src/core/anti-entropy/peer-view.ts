/**
 * What an anti-entropy session knows about its peer: the peer's causal context, its clock, and
 * whether the counters that it reports are plausible.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import type { DotsByActor, CausalContextSnapshot } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'
import type { Change } from '../map/change.ts'
import type { Dot, Item } from '../map/item.ts'
import type { MassDeletionVerdict } from './apply-key-state.ts'
import type { PullInitiator } from './pull/pull-initiator.ts'
import type { SessionHost } from './session-host.ts'

export class PeerView {
  readonly #host: SessionHost
  /** The finished pulls of this session. They show which dots the peer has seen. */
  readonly #pulls: PullInitiator[] = []
  /** The peer's highest counter for each actor in which the two contexts differ. */
  readonly #maxCounters = new Map<ActorId, number>()
  /** Whether the peer reports an implausibly high counter for some actor (R15 far-range). */
  #hasImplausibleContext = false
  /**
   * A snapshot of the local context, taken when the digests showed that both contexts are equal.
   */
  equalContext: CausalContextSnapshot | undefined
  /** The peer's wall clock minus local monotonic time, so that local clock jumps do not matter. */
  clockOffsetMs = 0

  constructor(host: SessionHost) {
    this.#host = host
  }

  recordSeenCounters(actor: ActorId, seen: Intervals): void {
    this.#maxCounters.set(actor, intervals.maxCounter(seen))
  }

  recordFinishedPull(pull: PullInitiator): void {
    this.#pulls.push(pull)
  }

  /** The local dots that the peer lacks, according to this session's pulls. */
  dotsPeerLacks(): DotsByActor {
    return new Map(this.#pulls.flatMap((pull) => [...pull.dotsPeerLacks()]))
  }

  /**
   * Whether the peer has seen a dot, according to the context that it sent in this session's pulls.
   * Undefined if no pull has finished.
   */
  hasSeen(dot: Dot): boolean | undefined {
    if (this.#pulls.length === 0) return undefined
    return this.#pulls.some((pull) => pull.responderCovers(dot))
  }

  /**
   * Whether the peer had already seen a dot when this session fetched the peer's context. Only that
   * context was checked for implausibly high counters, so the removal of a newer dot must wait for
   * the next session (R15 far-range).
   */
  wasDotInFetchedContext(dot: Dot): boolean {
    return this.hasSeen(dot) ?? this.equalContext?.covers(dot.actor, dot.counter) ?? true
  }

  /**
   * Whether the peer's highest counter for an actor is plausible. A corrupt, very high counter
   * covers dots that the actor has yet to write, so those writes would look removed
   * (R15 far-range). The dot ranges in a chunk may all be far lower, so they do not reveal the
   * corruption.
   */
  isMaxCounterPlausible(change: Change, actor: ActorId): boolean {
    const to = this.#maxCounters.get(actor) ?? 0
    if (to === 0) return true
    const isPlausible =
      this.#host.filterImplausibleRange({ actor, from: to, to }, change.maxSeenCounter(actor)) !==
      undefined
    if (!isPlausible) this.#hasImplausibleContext = true
    return isPlausible
  }

  /**
   * Decides whether to remove items that the peer has seen but no longer stores. If the peer's
   * context has an implausibly high counter, nothing is removed: that context may be corrupt, and
   * may falsely cover the writes that replaced the items.
   */
  checkMassDeletionGuard(
    items: readonly Item[],
    isFirstHand: (item: Item) => boolean,
  ): MassDeletionVerdict {
    return this.#hasImplausibleContext
      ? 'ask'
      : this.#host.judgeUnprovenRemovals(items, isFirstHand)
  }

  /** Whether an item has expired by the peer's clock. */
  hasExpired({ expiry }: Item): boolean {
    return expiry !== 0 && expiry <= this.#host.mono() + this.clockOffsetMs
  }
}
