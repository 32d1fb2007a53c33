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
  /**
   * Add this offset to the local monotonic time to get the peer's wall-clock time. Jumps of the
   * local wall clock do not affect the result.
   */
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
   * Whether a dot was in the peer's causal context when this session compared the contexts. If not,
   * the caller must leave the dot's removal to the next session. A corrupt context can make live
   * items look removed, and only the compared context was checked for corruption (R15 far-range).
   */
  wasDotInFetchedContext(dot: Dot): boolean {
    return this.hasSeen(dot) ?? this.equalContext?.covers(dot.actor, dot.counter) ?? true
  }

  /**
   * Checks the peer's causal context for corruption: is its highest counter for `actor` plausible?
   * With a counter that is far too high, the actor's future writes would count as already seen, and
   * so as removed (R15 far-range).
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
   * Decides whether to remove items that the peer has seen but no longer stores.
   *
   * If the peer's context looks corrupt, nothing is removed. Such a peer may have mistaken an
   * overwrite for a write that it had already seen, and dropped both the old and the new value.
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
