/**
 * Dots that have just arrived by a local write or by gossip. Peers that lack them will probably get
 * them by gossip, so pulls omit them. Otherwise every comparison during writes would send the
 * newest writes twice.
 */
import type { ActorId } from '../dots/bytes.ts'
import type { Intervals } from '../dots/intervals.ts'
import type { Dot } from '../items/item.ts'
import { groupRangesByActor } from '../dots/codec.ts'
import type { DotRange } from '../dots/codec.ts'

/**
 * The limit of tracked ranges of dots; the oldest are evicted. A pull may then resend a few dots,
 * which is harmless.
 */
const RANGES_MAX = 16_384

interface TimedDotRange extends DotRange {
  addedAt: number
}

export class RecentDots {
  readonly #windowMs: number
  #ranges: TimedDotRange[] = []

  /** @param windowMs how long a dot counts as recent */
  constructor(windowMs: number) {
    this.#windowMs = windowMs
  }

  add(dots: readonly Dot[], mono: number): void {
    // Prune on insert too: otherwise old entries would stay until the next pull.
    if ((this.#ranges[0]?.addedAt ?? mono) < mono - 2 * this.#windowMs) this.#prune(mono)
    for (const { actor, counter } of dots) {
      const last = this.#ranges.at(-1)
      if (last?.actor === actor && last.to + 1 === counter && last.addedAt === mono)
        last.to = counter
      else this.#ranges.push({ actor, from: counter, to: counter, addedAt: mono })
    }
    if (this.#ranges.length > RANGES_MAX) this.#ranges.splice(0, RANGES_MAX / 2)
  }

  getRecentByActor(mono: number): Map<ActorId, Intervals> {
    this.#prune(mono)
    return groupRangesByActor(this.#ranges)
  }

  #prune(mono: number): void {
    const oldest = mono - this.#windowMs
    const firstRecent = this.#ranges.findIndex((range) => range.addedAt > oldest)
    if (firstRecent === -1) this.#ranges = []
    else this.#ranges.splice(0, firstRecent)
  }
}
