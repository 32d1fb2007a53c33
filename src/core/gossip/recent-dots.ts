/**
 * Dots that have just arrived by a local write or by gossip. Peers that lack them will probably get
 * them by gossip, so pulls omit them. Otherwise every comparison during writes would send the
 * newest writes twice.
 */
import type { ActorId } from '../dots/bytes.ts'
import type { Intervals } from '../dots/intervals.ts'
import type { Dot } from '../map/item.ts'
import { groupRangesByActor } from '../dots/codec.ts'
import type { DotRange } from '../dots/codec.ts'

/**
 * The limit of tracked ranges of dots; the oldest are evicted. A pull may then resend a few dots,
 * which is harmless.
 */
const RUNS_MAX = 16_384

interface Run extends DotRange {
  at: number
}

export class RecentDots {
  readonly #windowMs: number
  #runs: Run[] = []

  /** @param windowMs how long a dot counts as recent */
  constructor(forMs: number) {
    this.#windowMs = forMs
  }

  add(dots: readonly Dot[], mono: number): void {
    // Prune on insert too: otherwise old entries would stay until the next pull.
    if ((this.#runs[0]?.at ?? mono) < mono - 2 * this.#windowMs) this.#prune(mono)
    for (const { actor, counter } of dots) {
      const last = this.#runs.at(-1)
      if (last?.actor === actor && last.to + 1 === counter && last.at === mono) last.to = counter
      else this.#runs.push({ actor, from: counter, to: counter, at: mono })
    }
    if (this.#runs.length > RUNS_MAX) this.#runs.splice(0, RUNS_MAX / 2)
  }

  at(mono: number): Map<ActorId, Intervals> {
    this.#prune(mono)
    return groupRangesByActor(this.#runs)
  }

  #prune(mono: number): void {
    const oldest = mono - this.#windowMs
    const firstRecent = this.#runs.findIndex((run) => run.at > oldest)
    if (firstRecent === -1) this.#runs = []
    else this.#runs.splice(0, firstRecent)
  }
}
