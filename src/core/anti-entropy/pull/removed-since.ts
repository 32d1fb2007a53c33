/**
 * Tracks the dots whose items the responder has removed since the first request of a session.
 *
 * The session might not deliver the write that superseded such an item. That write may be newer
 * than the pull's context snapshot, or belong to a bucket of actors that was already found equal.
 * So these dots are not reported as removed until the next pull. Otherwise the initiator would
 * learn of the removal without its replacement, and would propagate it that way
 * (R5 atomic-replacement).
 *
 * A message built after `pullOpen` can expose the effects of later writes, so it lists the actors
 * whose watermarks have advanced (O6 exact-watermarks).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { MutableDotSet } from '../../dots/growing-set.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Dot } from '../../map/item.ts'
import { encodeWatermarks } from '../../order/watermarks.ts'
import type { Watermarks } from '../../order/watermarks.ts'
import type { Exposure } from '../../wire/messages.ts'

export class RemovedSince {
  readonly session: number
  /** Whether the session's pull preserves write order, so that its messages carry watermarks. */
  readonly isOrdered: boolean
  readonly #dots = new MutableDotSet()
  readonly #advanced = new Set<ActorId>()

  constructor(session: number, isOrdered = false) {
    this.session = session
    this.isOrdered = isOrdered
  }

  /** Records the items that a commit removed, and the actors whose watermarks it changed. */
  add(items: Iterable<Dot>, advanced: Iterable<ActorId> = []): void {
    for (const { actor, counter } of items) this.#dots.addRange(actor, counter, counter)
    if (this.isOrdered) for (const actor of advanced) this.#advanced.add(actor)
  }

  has({ actor, counter }: Dot): boolean {
    return this.#dots.covers(actor, counter)
  }

  /** The watermarks that have changed since the last call, for the next message of the session. */
  takeChangedWatermarks(watermarks: Watermarks): { exposure?: Exposure } {
    if (!this.isOrdered) return {}
    const marks = new Map(Array.from(this.#advanced, (actor) => [actor, watermarks.of(actor)]))
    this.#advanced.clear()
    return { exposure: { marks: encodeWatermarks(marks) } }
  }

  /** The dots `from`..`to` that were not removed. */
  dotsNotRemoved(actor: ActorId, from: number, to: number): Intervals {
    return this.#dots.missingOf(actor, [from, to])
  }
}
