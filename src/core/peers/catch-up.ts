/**
 * Tracks whether this replica is catching up: some peer has dots that are missing here, or has not
 * yet said which dots it has. A peer's missing dots count even after it disconnects, until the wait
 * for them times out (R16 fault-containment).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { evictOldest } from '../base/evict-oldest.ts'
import type { CausalContext } from '../dots/context.ts'
import type { Peer } from './peer.ts'

/** The limit of remembered disconnected peers. The oldest are evicted first. */
const DISCONNECTED_MAX = 64

export class CatchUpTracker {
  readonly #peers: ReadonlyMap<string, Peer>
  readonly #disconnected = new Map<string, Peer>()

  constructor(peers: ReadonlyMap<string, Peer>) {
    this.#peers = peers
  }

  onPeerDisconnected(peer: Peer, context: CausalContext): void {
    if (!peer.mayHaveUnpulledDots(context)) return
    this.#disconnected.set(peer.id, peer)
    evictOldest(this.#disconnected, DISCONNECTED_MAX)
  }

  /** @param mono monotonic milliseconds */
  isCatchingUp(context: CausalContext, mono: number): boolean {
    for (const [id, peer] of this.#disconnected) {
      // What the peer reports on a new link replaces what it has left open on the old one.
      const hasReportedAgain = this.#peers.get(id)?.dotsBehind(context) !== undefined
      if (!hasReportedAgain && peer.shouldWaitForMissingDots(context, mono)) return true
      this.#disconnected.delete(id)
    }
    return [...this.#peers.values()].some((peer) => peer.shouldWaitForMissingDots(context, mono))
  }
}
