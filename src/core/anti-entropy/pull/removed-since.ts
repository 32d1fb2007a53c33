/**
 * Dots whose items were removed here since the first request of an asker's session.
 *
 * The replacement of such an item may not be in what the session sends: it came after `ctx0`, or after the buckets were
 * compared, and into one that was equal then. So none of these dots is called dead. Otherwise the asker would know that the
 * item is gone, but not what replaced it, and would make others remove it without a replacement (R5). The next pull reports
 * them.
 *
 * A message that is built after the opening can show the effect of later writes. So it names the actors that have advanced (O6).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { GrowingDots } from '../../dots/growing-set.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Dot } from '../../map/item.ts'
import { encodeMarks } from '../../order/watermarks.ts'
import type { Watermarks } from '../../order/watermarks.ts'
import type { Exposure } from '../../wire/messages.ts'

export class RemovedSince {
  readonly session: number
  /** Whether it began at the opening of a pull that sent the watermarks. */
  readonly isOrdered: boolean
  readonly #dots = new GrowingDots()
  readonly #advanced = new Set<ActorId>()

  constructor(session: number, isOrdered = false) {
    this.session = session
    this.isOrdered = isOrdered
  }

  /** A commit has removed these items, and has touched the watermarks of these actors. */
  add(items: Iterable<Dot>, advanced: Iterable<ActorId> = []): void {
    for (const { actor, counter } of items) this.#dots.addRange(actor, counter, counter)
    if (this.isOrdered) for (const actor of advanced) this.#advanced.add(actor)
  }

  has({ actor, counter }: Dot): boolean {
    return this.#dots.covers(actor, counter)
  }

  /** The watermarks that have changed since the last call, for the next message of the session. */
  takeExposure(watermarks: Watermarks): { exposure?: Exposure } {
    if (!this.isOrdered) return {}
    const marks = new Map(Array.from(this.#advanced, (actor) => [actor, watermarks.of(actor)]))
    this.#advanced.clear()
    return { exposure: { marks: encodeMarks(marks) } }
  }

  /** The dots `from`..`to` that were not removed. */
  missingOf(actor: ActorId, from: number, to: number): Intervals {
    return this.#dots.missingOf(actor, [from, to])
  }
}
