/**
 * The peer as a session sees it: its context, its clock, and how much of what it reports is believed.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import type { ContextSnapshot } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'
import type { Change } from '../map/change.ts'
import type { Dot, Item } from '../map/item.ts'
import type { BareVerdict } from './apply-key-state.ts'
import type { PullAsk } from './pull/pull-ask.ts'
import type { SessionHost } from './session-host.ts'

export class PeerView {
  readonly #host: SessionHost
  /** The finished pulls of this session. They show which dots the peer has seen. */
  readonly #pulls: PullAsk[] = []
  /** The greatest counters that the peer reports of actors in which the two differ. */
  readonly #heads = new Map<ActorId, number>()
  /** The peer reports more of some actor than is believed (R15). */
  #doubted = false
  /** This replica's context when the peer's was found to be the same. */
  equalContext: ContextSnapshot | undefined
  /** The peer's wall clock minus this replica's monotonic time, which does not jump meanwhile. */
  clockAhead = 0

  constructor(host: SessionHost) {
    this.#host = host
  }

  reports(actor: ActorId, seen: Intervals): void {
    this.#heads.set(actor, intervals.head(seen))
  }

  pulled(pull: PullAsk): void {
    this.#pulls.push(pull)
  }

  /** Whether a pull showed that the peer's context has a dot; undefined if there was no pull. */
  hasSeen(dot: Dot): boolean | undefined {
    if (this.#pulls.length === 0) return undefined
    return this.#pulls.some((pull) => pull.covers(dot))
  }

  /**
   * Whether the peer's context had a dot when this session learned of it. If the peer calls a dot removed that was not in
   * it then, the next session decides: nobody has checked what the context reports since (R15).
   */
  hadSeen(dot: Dot): boolean {
    return this.hasSeen(dot) ?? this.equalContext?.covers(dot.actor, dot.counter) ?? true
  }

  /**
   * A peer that reports more of an actor than is believed may take the actor's next writes for removed (R15). The whole
   * report counts: one of its ranges may be the gap before something that arrived meanwhile.
   */
  believes(change: Change, actor: ActorId): boolean {
    const to = this.#heads.get(actor) ?? 0
    if (to === 0) return true
    const believes = this.#host.believed({ actor, from: to, to }, change.head(actor)) !== undefined
    if (!believes) this.#doubted = true
    return believes
  }

  /** The replacement of these may belong to an actor of which the peer reports more than is believed. */
  mayGo(items: readonly Item[], vouched: (item: Item) => boolean): BareVerdict {
    return this.#doubted ? 'ask' : this.#host.mayGo(items, vouched)
  }

  hasExpired({ expiry }: Item): boolean {
    return expiry !== 0 && expiry <= this.#host.mono() + this.clockAhead
  }
}
