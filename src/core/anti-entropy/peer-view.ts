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
import type { Dot, Item } from '../items/item.ts'
import { PLAUSIBLE_JUMP_MAX } from '../dots/dot.ts'
import type { PullInitiator } from './pull/pull-initiator.ts'
import type { RepairHost } from './repair-host.ts'

/** Every release keeps an expired item for longer than this, whatever its settings. */
const RETENTION_MS_MIN = 60_000

export class PeerView {
  /** Whether the peer has tried and failed to prove a far counter (R15 far-range). */
  isContextCorrupt = false
  readonly #host: RepairHost
  /** The finished pulls of this session. They show which dots the peer has seen. */
  readonly #pulls: PullInitiator[] = []
  /** The peer's highest counter for each actor in which the two contexts differ, unless it is proven. */
  readonly #maxCounters = new Map<ActorId, number>()
  /** Those of these actors whose counter is not yet known to be plausible (R15 far-range). */
  readonly #uncheckedActors = new Set<ActorId>()
  /**
   * A snapshot of the local context, taken when the digests showed that both contexts are equal.
   */
  equalContext: CausalContextSnapshot | undefined
  /**
   * Add this offset to the local monotonic time to get the peer's wall-clock time. Jumps of the
   * local wall clock do not affect the result.
   */
  clockOffsetMs = 0

  constructor(host: RepairHost) {
    this.#host = host
  }

  /** @param isProven whether the peer has checked these dots, so that any counter is plausible */
  recordSeenCounters(actor: ActorId, seen: Intervals, isProven = false): void {
    if (isProven) this.#maxCounters.delete(actor)
    else this.#maxCounters.set(actor, intervals.maxCounter(seen))
    this.#uncheckedActors.add(actor)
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
   * the caller must keep the dot's item until the next session, even if the peer reports it
   * removed. The peer's context has grown since, and the new part is unchecked for corruption
   * (R15 far-range).
   */
  wasDotInFetchedContext(dot: Dot): boolean {
    return this.hasSeen(dot) ?? this.equalContext?.covers(dot.actor, dot.counter) ?? true
  }

  /**
   * Whether the peer's highest counter for `actor` is plausible (R15 far-range). A corrupt context
   * may cover dots that the actor has not used yet. If this replica merged it, the actor's next
   * writes would be dropped here as seen and already removed.
   */
  isMaxCounterPlausible(change: Change, actor: ActorId): boolean {
    const to = this.#maxCounters.get(actor) ?? 0
    if (to === 0) return true
    const range = { actor, from: to, to }
    return this.#host.filterImplausibleRange(range, change.maxSeenCounter(actor)) !== undefined
  }

  /**
   * Whether that holds for every actor. A context that wrongly covers an overwrite has removed the
   * old value without storing the new one, whichever actors made the two.
   */
  isContextPlausible(change: Change): boolean {
    for (const actor of this.#uncheckedActors) {
      if (!this.isMaxCounterPlausible(change, actor)) return false
      this.#uncheckedActors.delete(actor)
    }
    return true
  }

  /**
   * Whether the peer's highest counter for `actor` is plausible by the local counters alone. That
   * raises no doubt, and starts no timeout.
   */
  isMaxCounterNear(change: Change, actor: ActorId): boolean {
    return (this.#maxCounters.get(actor) ?? 0) <= change.maxSeenCounter(actor) + PLAUSIBLE_JUMP_MAX
  }

  /** The peer's wall-clock time. */
  get clock(): number {
    return Math.floor(this.#host.mono() + this.clockOffsetMs)
  }

  /** Whether an item expired so long ago by the peer's clock that it may be purged there (R12 deferred-purge). */
  mayHavePurged({ expiry }: Item): boolean {
    return expiry !== 0 && expiry + Math.min(this.#host.skewMs, RETENTION_MS_MIN) <= this.clock
  }
}
