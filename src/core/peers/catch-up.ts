/**
 * Tracks whether this replica is catching up: some peer has dots that are missing here, or has not
 * yet said which dots it has.
 *
 * An overwrite can arrive in two halves: first the removal of the old value, then the new value. A
 * replica that is catching up must not pass on such a removal (R5 atomic-replacement).
 *
 * A disconnect does not deliver the missing half, so catching up continues until a timeout
 * (R16 fault-containment). A restart forgets which dots were missing, so the same timeout applies
 * after startup.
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
   * Monotonic time when this daemon started. Set only if the store had removals that were learnt
   * from a peer. Such a removal may be half of an overwrite, so it is hidden from peers for a while
   * after the start.
   */
  readonly #restartedAt: number | undefined
  readonly #disconnected = new Set<Peer>()

  constructor(peers: ReadonlyMap<string, Peer>, restartedAt: number | undefined) {
    this.#peers = peers
    this.#restartedAt = restartedAt
  }

  onPeerDisconnected(peer: Peer, context: CausalContext): void {
    if (!peer.mayHaveUnpulledDots(context)) return
    // Remember only the latest disconnect of an untrusted leaf daemon. Otherwise the leaf could
    // fill this daemon's memory with sets of missing dots by reconnecting (N4 map-isolation).
    for (const one of this.#disconnected)
      if (peer.isLeaf && one.id === peer.id) this.#disconnected.delete(one)
    this.#disconnected.add(peer)
    evictOldest(this.#disconnected, DISCONNECTED_MAX)
  }

  /**
   * Whether an overwrite may have arrived only in part: the old value is known to be removed, but
   * the new value is still missing here.
   */
  mayHaveIncompleteOverwrites(context: CausalContext, mono: number): boolean {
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
