/**
 * Tracks whether this replica is catching up: a peer has reported dots that have not arrived yet,
 * or has not reported yet.
 *
 * If a removal is hearsay (known only from a peer's report), the replacement value may be among the
 * missing dots (R5 atomic-replacement). So dots count as missing even after their peer has
 * disconnected, until a timeout (R16 fault-containment). The set of missing dots is not persisted,
 * so for one timeout after a restart, any dot is assumed to be missing.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { evictOldest } from '../evict-oldest.ts'
import type { Context } from '../dots/context.ts'
import { PERSISTENT_MS } from './peer.ts'
import type { Peer } from './peer.ts'

/** The limit of remembered disconnected peers. The oldest are evicted first. */
const DISCONNECTED_MAX = 64

export class CatchUp {
  readonly #peers: ReadonlyMap<string, Peer>
  /**
   * Monotonic start time of this run, if the replica started with removals that it knew only
   * second-hand, from a peer.
   */
  readonly #beganAt: number | undefined
  readonly #disconnected = new Set<Peer>()

  /** @param beganAt monotonic start time, if the replica starts with second-hand removals */
  constructor(peers: ReadonlyMap<string, Peer>, beganAt: number | undefined) {
    this.#peers = peers
    this.#beganAt = beganAt
  }

  onPeerLeft(peer: Peer, context: Context): void {
    if (!peer.hasMore(context)) return
    // Keep only one entry per leaf: a leaf can reconnect at will, and each entry holds its missing
    // dots in memory (N4 map-isolation).
    for (const one of this.#disconnected)
      if (peer.isLeaf && one.id === peer.id) this.#disconnected.delete(one)
    this.#disconnected.add(peer)
    evictOldest(this.#disconnected, DISCONNECTED_MAX)
  }

  /** Whether this replica may have learnt of a value's removal, but not yet of its replacement. */
  mayLackSupersedingWrites(context: Context, mono: number): boolean {
    const hasJustBegun = this.#beganAt !== undefined && mono - this.#beganAt <= PERSISTENT_MS
    return hasJustBegun || this.isInProgress(context, mono)
  }

  /** @param mono monotonic milliseconds */
  isInProgress(context: Context, mono: number): boolean {
    for (const peer of this.#disconnected) {
      if (peer.isAhead(context, mono)) return true
      this.#disconnected.delete(peer)
    }
    return [...this.#peers.values()].some((peer) => peer.isAhead(context, mono))
  }
}
