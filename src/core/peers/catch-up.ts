/**
 * Tracks whether this replica is catching up: some peer has dots that are missing here, or has not
 * yet said which dots it has.
 *
 * While catching up, a replica can learn that a value is gone before it receives the value that
 * overwrote it. It hides such removals, or peers would lose the key (R5 atomic-replacement).
 *
 * A peer's missing dots count even after it disconnects, until the wait for them times out
 * (R16 fault-containment). A restart forgets which dots were missing, and so does a full replica
 * that gets room for its skipped items. The removals also stay hidden for that long afterwards,
 * or until its writes are in order again.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Replica } from '../map/replica.ts'
import { evictOldest } from '../base/evict-oldest.ts'
import type { CausalContext } from '../dots/context.ts'
import { PERSISTENT_DIFFERENCE_MS } from './peer.ts'
import type { Peer } from './peer.ts'

/** The limit of remembered disconnected peers. The oldest are evicted first. */
const DISCONNECTED_MAX = 64

export class CatchUpTracker {
  readonly #peers: ReadonlyMap<string, Peer>
  /**
   * Monotonic time when this replica last forgot which dots were missing. A start counts only if
   * the store had second-hand removals: only those can have arrived without their replacement.
   */
  #forgotAt: number
  #wasSkippingItems = false
  readonly #disconnected = new Set<Peer>()

  constructor(peers: ReadonlyMap<string, Peer>, restartedAt: number | undefined) {
    this.#peers = peers
    this.#forgotAt = restartedAt ?? -Infinity
  }

  /** Called after every batch of events. A replica that is in order has only whole writes. */
  update({ memory, watermarks }: Replica, mono: number): void {
    if (this.#wasSkippingItems && !memory.isSkippingItems) this.#forgotAt = mono
    if (watermarks.isOrderGuaranteed) this.#forgotAt = -Infinity
    this.#wasSkippingItems = memory.isSkippingItems
  }

  onPeerDisconnected(peer: Peer, context: CausalContext): void {
    if (!peer.mayHaveUnpulledDots(context)) return
    // Each connection has its own `Peer`, which holds the dots that the peer listed. Keep only the
    // latest per leaf, or an untrusted leaf could multiply that memory by reconnecting
    // (N4 map-isolation).
    for (const one of this.#disconnected)
      if (peer.isLeaf && one.id === peer.id) this.#disconnected.delete(one)
    this.#disconnected.add(peer)
    evictOldest(this.#disconnected, DISCONNECTED_MAX)
  }

  /**
   * Whether this replica might have removed a key's old value without having received the new value
   * yet. That can happen while changes from peers are outstanding or skipped. It is also assumed
   * just after it has forgotten what was outstanding.
   */
  mightHaveHalfReceivedOverwrites(context: CausalContext, mono: number): boolean {
    const hasJustForgotten = mono - this.#forgotAt <= PERSISTENT_DIFFERENCE_MS
    return this.#wasSkippingItems || hasJustForgotten || this.isCatchingUp(context, mono)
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
