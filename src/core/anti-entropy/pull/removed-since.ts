/**
 * Dots whose items were removed here since the first request of an asker's session.
 *
 * The replacement of such an item may not be in what the session sends: it came after `ctx0`, or after the buckets were
 * compared, and into one that was equal then. So none of these dots is called dead. Otherwise the asker would know that the
 * item is gone, but not what replaced it, and would make others remove it without a replacement (R5). The next pull reports
 * them.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { GrowingDots } from '../../dots/growing-set.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Item } from '../../map/item.ts'

export class RemovedSince {
  readonly session: number
  readonly #dots = new GrowingDots()

  constructor(session: number) {
    this.session = session
  }

  add(items: Iterable<Item>): void {
    for (const { actor, counter } of items) this.#dots.addRange(actor, counter, counter)
  }

  /** The dots `from`..`to` that are not among them. */
  missingOf(actor: ActorId, from: number, to: number): Intervals {
    return this.#dots.missingOf(actor, [from, to])
  }
}
