/**
 * Tracks whether this replica is catching up: some peer has dots that are missing here, or has not
 * yet said which dots it has.
 *
 * While catching up, a replica can learn that a value is gone before it receives the value that
 * overwrote it. Passing on that removal alone would leave the key empty (R5 atomic-replacement).
 *
 * If the peer disconnects, the new value is still missing. So the replica counts as catching up
 * until a timeout (R16 fault-containment). A restart forgets which dots were missing, so the same
 * timeout applies after startup.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { evictOldest } from '../evict-oldest.ts'
import type { CausalContext } from '../dots/context.ts'
import { PERSISTENT_DIFFERENCE_MS } from './peer.ts'
import type { Peer } from './peer.ts'

/** The limit of remembered disconnected peers. The oldest are evicted first. */
const DISCONNECTED_MAX = 64

export class CatchUpTracker {
  readonly #peers: ReadonlyMap<string, Peer>
  /**
   * Monotonic time when this daemon started. Set only if the store had removals known only from a
   * peer's report. The values that replaced the removed items may still be missing, and a restart
   * forgets which dots were missing. So these removals are hidden from peers for a while.
   */
  readonly #restartedAt: number | undefined
  readonly #disconnected = new Set<Peer>()

  constructor(peers: ReadonlyMap<string, Peer>, restartedAt: number | undefined) {
    this.#peers = peers
    this.#restartedAt = restartedAt
  }

  onPeerDisconnected(peer: Peer, context: CausalContext): void {
    if (!peer.mayHaveUnpulledDots(context)) return
    // Each remembered `Peer` holds the set of dots that it reported. Leaf daemons are untrusted, so
    // keep only one `Peer` per leaf. Otherwise a leaf could fill this daemon's memory by
    // reconnecting (N4 map-isolation).
    for (const one of this.#disconnected)
      if (peer.isLeaf && one.id === peer.id) this.#disconnected.delete(one)
    this.#disconnected.add(peer)
    evictOldest(this.#disconnected, DISCONNECTED_MAX)
  }

  /**
   * Whether this replica might have removed a key's old value without having received the new value
   * yet. That can happen while changes from peers are outstanding. It is also assumed just after a
   * restart, which forgets what was outstanding.
   */
  mightHaveHalfReceivedOverwrites(context: CausalContext, mono: number): boolean {
    const hasJustRestarted =
      this.#restartedAt !== undefined && mono - this.#restartedAt <= PERSISTENT_DIFFERENCE_MS
    return hasJustRestarted || this.isCatchingUp(context, mono)
  }

  /** @param mono monotonic milliseconds */
  isCatchingUp(context: CausalContext, mono: number): boolean {
    for (const peer of this.#disconnected) {
      if (peer.shouldWaitForMissingDots(context, mono)) return true
      this.#disconnected.delete(peer)
    }
    return [...this.#peers.values()].some((peer) => peer.shouldWaitForMissingDots(context, mono))
  }
}
