/**
 * What an anti-entropy session knows about its peer: the peer's causal context, its clock, and
 * whether the counters that it reports are plausible.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import type { ContextPart, ContextSnapshot } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'
import type { Change } from '../map/change.ts'
import type { Dot, Item } from '../map/item.ts'
import type { UnprovenRemovalVerdict } from './apply-key-state.ts'
import type { PullInitiator } from './pull/pull-ask.ts'
import type { SessionHost } from './session-host.ts'

export class PeerView {
  readonly #host: SessionHost
  /** The finished pulls of this session. They show which dots the peer has seen. */
  readonly #pulls: PullInitiator[] = []
  /** The peer's highest counter for each actor in which the two contexts differ. */
  readonly #heads = new Map<ActorId, number>()
  /** Whether the peer reports an implausibly high counter for some actor (R15 far-range). */
  #hasImplausibleContext = false
  /**
   * A snapshot of the local context, taken when the digests showed that both contexts are equal.
   */
  equalContext: ContextSnapshot | undefined
  /** The peer's wall clock minus local monotonic time, so that local clock jumps do not matter. */
  clockAhead = 0

  constructor(host: SessionHost) {
    this.#host = host
  }

  noteContext(actor: ActorId, seen: Intervals): void {
    this.#heads.set(actor, intervals.head(seen))
  }

  notePull(pull: PullInitiator): void {
    this.#pulls.push(pull)
  }

  /** The local dots that the peer lacks, according to this session's pulls. */
  dotsPeerLacks(): ContextPart {
    return new Map(this.#pulls.flatMap((pull) => [...pull.dotsPeerLacks()]))
  }

  /** Whether a pull showed that the peer's context has a dot; undefined if there was no pull. */
  hasSeen(dot: Dot): boolean | undefined {
    if (this.#pulls.length === 0) return undefined
    return this.#pulls.some((pull) => pull.responderCovers(dot))
  }

  /**
   * Whether a dot was in the peer's context when this session read that context. The removal of a
   * newer dot is left to the next session, because only the counters read then were checked for
   * plausibility (R15 far-range).
   */
  hadSeenAtSnapshot(dot: Dot): boolean {
    return this.hasSeen(dot) ?? this.equalContext?.covers(dot.actor, dot.counter) ?? true
  }

  /**
   * Whether the peer's highest counter for an actor is plausible. With too high a counter, the peer
   * may treat the actor's future writes as removed (R15 far-range). The counter comes from the
   * peer's whole context, because one range of a pull may end far below it.
   */
  isHeadPlausible(change: Change, actor: ActorId): boolean {
    const to = this.#heads.get(actor) ?? 0
    if (to === 0) return true
    const isPlausible =
      this.#host.believed({ actor, from: to, to }, change.head(actor)) !== undefined
    if (!isPlausible) this.#hasImplausibleContext = true
    return isPlausible
  }

  /**
   * Decides whether to apply removals that only the peer's context implies. If that context has an
   * implausibly high counter, none is applied: the superseding writes may be among the bogus dots.
   */
  judgeUnprovenRemovals(
    items: readonly Item[],
    vouched: (item: Item) => boolean,
  ): UnprovenRemovalVerdict {
    return this.#hasImplausibleContext ? 'ask' : this.#host.judgeUnprovenRemovals(items, vouched)
  }

  hasExpired({ expiry }: Item): boolean {
    return expiry !== 0 && expiry <= this.#host.mono() + this.clockAhead
  }
}
