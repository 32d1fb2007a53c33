/**
 * The peer as a session sees it: its context, its clock, and how much of what it reports is believed.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import type { ContextPart, ContextSnapshot } from '../dots/context.ts'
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
  /** Whether the peer reports an implausibly high counter for some actor (R15). */
  #hasImplausibleContext = false
  /** This replica's context when the peer's was found to be the same. */
  equalContext: ContextSnapshot | undefined
  /** The peer's wall clock minus this replica's monotonic time, which does not jump meanwhile. */
  clockAhead = 0

  constructor(host: SessionHost) {
    this.#host = host
  }

  noteContext(actor: ActorId, seen: Intervals): void {
    this.#heads.set(actor, intervals.head(seen))
  }

  notePull(pull: PullAsk): void {
    this.#pulls.push(pull)
  }

  /** The dots of this replica that the pulls showed the peer to lack. */
  ahead(): ContextPart {
    return new Map(this.#pulls.flatMap((pull) => [...pull.ahead()]))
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
   * Whether the peer's greatest counter for an actor is plausible. If not, it may take the actor's next writes for removed (R15).
   * The whole report counts: one of its ranges may be the gap before something that arrived meanwhile.
   */
  isPlausible(change: Change, actor: ActorId): boolean {
    const to = this.#heads.get(actor) ?? 0
    if (to === 0) return true
    const isPlausible =
      this.#host.believed({ actor, from: to, to }, change.head(actor)) !== undefined
    if (!isPlausible) this.#hasImplausibleContext = true
    return isPlausible
  }

  /** Decides on removals without proof. An implausible context allows none: their replacements may belong to its false part. */
  mayGo(items: readonly Item[], vouched: (item: Item) => boolean): BareVerdict {
    return this.#hasImplausibleContext ? 'ask' : this.#host.mayGo(items, vouched)
  }

  hasExpired({ expiry }: Item): boolean {
    return expiry !== 0 && expiry <= this.#host.mono() + this.clockAhead
  }
}
