/**
 * Whether this replica is catching up: a peer has reported dots that have not arrived here yet, or has not reported yet. If
 * a dot is dead here only because a peer said so, its replacement may be among the missing ones (R5). A peer that has left
 * in the meantime still had them. If they do not arrive for long, they are no longer waited for (R16). What was in flight
 * when the replica was last stopped is not stored. So after a start it could be anything, for as long as it would have been
 * waited for.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Context } from '../dots/context.ts'
import { PERSISTENT_MS } from './peer.ts'
import type { Peer } from './peer.ts'

/** How many peers that left are remembered. After that the oldest are forgotten. */
const LEFT_MAX = 64

export class CatchUp {
  readonly #peers: ReadonlyMap<string, Peer>
  /** Monotonic time when this run began, if it began with dots that it knew only by hearsay; absent otherwise. */
  readonly #beganAt: number | undefined
  readonly #left = new Set<Peer>()

  /** @param beganAt monotonic time of the start, if the run begins with dots that are dead by hearsay */
  constructor(peers: ReadonlyMap<string, Peer>, beganAt: number | undefined) {
    this.#peers = peers
    this.#beganAt = beganAt
  }

  left(peer: Peer, context: Context): void {
    if (!peer.hasMore(context)) return
    // A leaf can come and go at will, and each of its reports takes memory (N4).
    for (const one of this.#left) if (peer.isLeaf && one.id === peer.id) this.#left.delete(one)
    this.#left.add(peer)
    const [oldest] = this.#left
    if (this.#left.size > LEFT_MAX) this.#left.delete(oldest!)
  }

  /** Whether the replacement of a dot that is dead by hearsay may be missing here. */
  mayLackSuccessors(context: Context, mono: number): boolean {
    const hasJustBegun = this.#beganAt !== undefined && mono - this.#beganAt <= PERSISTENT_MS
    return hasJustBegun || this.isUnderWay(context, mono)
  }

  /** @param mono monotonic milliseconds */
  isUnderWay(context: Context, mono: number): boolean {
    for (const peer of this.#left) {
      if (peer.isAhead(context, mono)) return true
      this.#left.delete(peer)
    }
    return [...this.#peers.values()].some((peer) => peer.isAhead(context, mono))
  }
}
