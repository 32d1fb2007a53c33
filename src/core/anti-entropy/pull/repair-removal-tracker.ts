/**
 * Tracks the items that the responder removes while it serves an anti-entropy session.
 *
 * A pull delivers only the writes that the responder had when the pull began. If an item is
 * overwritten after that, the initiator must not learn of the removal, because it would not get the
 * new value (R5 atomic-replacement). So the responder reports these removals only in the next pull.
 *
 * The tracker also collects the actors whose watermarks advance during the session. A later message
 * may reflect part of their new writes. Without the new watermarks, the initiator would wrongly
 * report that it has applied all writes in order (O6 exact-watermarks).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import type { CausalContextSnapshot } from '../../dots/context.ts'
import { MutableDotSet } from '../../dots/mutable-sets.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Dot } from '../../items/item.ts'
import { encodeWatermarks } from '../../map/watermarks/watermarks.ts'
import type { WriteOrderWatermarks } from '../../map/watermarks/watermarks.ts'
import type { Exposure } from '../../wire/messages.ts'

export class RepairRemovalTracker {
  readonly session: number
  /** Whether the session's pull preserves write order, so that its messages carry watermarks. */
  readonly isOrdered: boolean
  /**
   * The context from which all parts of a pull in several parts are served. A later part must not
   * report a dot as dead whose replacement belongs to an earlier part (R3 removals-last).
   */
  contextOfParts: CausalContextSnapshot | undefined
  readonly #removedDots = new MutableDotSet()
  readonly #advancedActors = new Set<ActorId>()
  /** The actors whose dots or watermarks have changed since the session began. */
  readonly changedActors = new Set<ActorId>()

  constructor(session: number, isOrdered = false) {
    this.session = session
    this.isOrdered = isOrdered
  }

  /** Records the items that a commit removed, and the actors whose watermarks it changed. */
  recordCommit(removedDots: Iterable<Dot>, advancedActors: Iterable<ActorId> = []): void {
    for (const { actor, counter } of removedDots)
      this.#removedDots.addRange(actor, counter, counter)
    for (const actor of advancedActors) {
      this.changedActors.add(actor)
      if (this.isOrdered) this.#advancedActors.add(actor)
    }
  }

  wasRemoved({ actor, counter }: Dot): boolean {
    return this.#removedDots.covers(actor, counter)
  }

  /**
   * Builds the `exposure` field of the session's next message: the watermarks that have advanced
   * since the last call. The file header says why the initiator needs them.
   */
  takeExposedWatermarkChanges(watermarks: WriteOrderWatermarks): { exposure?: Exposure } {
    if (!this.isOrdered) return {}
    const marks = new Map(
      Array.from(this.#advancedActors, (actor) => [actor, watermarks.forActor(actor)]),
    )
    this.#advancedActors.clear()
    return { exposure: { marks: encodeWatermarks(marks) } }
  }

  /** The dots `from`..`to` that were not removed. */
  dotsNotRemoved(actor: ActorId, from: number, to: number): Intervals {
    return this.#removedDots.countersNotInSet(actor, [from, to])
  }
}
