/**
 * Doubt about dots that no daemon is known to have made (R15).
 *
 * A range of dead dots comes without contents. If one flipped bit made a peer report dots far beyond those that their actor
 * has written, a daemon that believed it would take the actor's next writes for removed. So a range that goes *far* beyond
 * every known head of its actor is left out. It is believed when another peer reports as much, or when some time has
 * passed; then with an alarm. It is left out as a whole: if the report is false, the actor will write in that range, and
 * what it wrote in the meantime is not dead. An item is never delayed, because its contents prove its dot. If a second peer
 * got the range from the first, it believed it only after another witness, or after the same time and alarm.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import type { Context } from '../dots/context.ts'
import type { DotRange } from '../dots/codec.ts'

/** An actor rarely makes this many mutations in a row that leave nothing behind. A flip of a high bit is not rare. */
export const FAR_DOTS = 2 ** 20
/** How long a far range waits for a witness: long enough to ask every peer. */
export const FAR_HOLD_MS = 10 * 60_000
/**
 * Actors with reported heads that have not been seen yet. Above this number the oldest are forgotten, and their ranges only
 * wait longer.
 */
const HEADS_MAX = 4096
const CLAIMS_MAX = 1024

interface Claim {
  peer: string
  /** Monotonic milliseconds. */
  since: number
  /** The greatest reported counter. */
  to: number
}

export interface Belief {
  /** The part of the range to accept; absent if none. */
  range: DotRange | undefined
  /** The range is accepted only because of the time that has passed. */
  overdue: boolean
}

export class FarRanges {
  readonly #heads = new Map<ActorId, number>()
  readonly #claims = new Map<ActorId, Claim>()

  /** The daemon of the actor, or a mutation that came with its contents, has shown a counter. */
  observeHead(actor: ActorId, head: number): void {
    const before = this.#heads.get(actor) ?? 0
    if (before >= head) return
    this.#heads.delete(actor)
    this.#heads.set(actor, head)
    forgetOldest(this.#heads, HEADS_MAX)
  }

  /** Actors of which a peer reports more than is believed. */
  doubted(context: Context): number {
    let actors = 0
    for (const [actor, { to }] of this.#claims) if (!context.covers(actor, to)) actors++
    return actors
  }

  /**
   * How much of a range to believe.
   * @param seen the greatest counter that this replica has of the actor, including what came with the range
   */
  judge(range: DotRange, seen: number, peer: string, mono: number): Belief {
    const { actor, to } = range
    const known = Math.max(seen, this.#heads.get(actor) ?? 0)
    if (to <= known + FAR_DOTS) return { range, overdue: false }
    const claim = this.#claims.get(actor)
    if (claim === undefined || to > claim.to + FAR_DOTS) {
      this.#claims.set(actor, { peer, since: mono, to })
      forgetOldest(this.#claims, CLAIMS_MAX)
    } else if (claim.peer !== peer) return { range, overdue: false }
    else if (mono - claim.since >= FAR_HOLD_MS) return { range, overdue: true }
    else claim.to = Math.max(claim.to, to)
    return { range: undefined, overdue: false }
  }
}

function forgetOldest<V>(map: Map<ActorId, V>, max: number): void {
  for (const oldest of map.keys()) {
    if (map.size <= max) return
    map.delete(oldest)
  }
}
