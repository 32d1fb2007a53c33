/**
 * Avoids redundant forwarding of gossip. Each daemon announces its list of neighbours (directly
 * linked daemons) to all of those neighbours.
 *
 * The author of a payload sends it to all of its own neighbours. So a receiver need not forward the
 * payload to a daemon on the author's list. In a full mesh, nothing is forwarded at all. If an
 * outdated list causes a payload to be missed, anti-entropy fetches it.
 *
 * If the failure detector suspects a link, that neighbour is left off the list. Gossip is then
 * routed around the link before the link is declared dead.
 *
 * Leaf daemons are excluded: they forward nothing, and their upstream sends them every payload
 * (N2 map-channels).
 */
import type { Now } from '../base/now.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { DispatchOutcome, Component } from '../context/life-cycle.ts'
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkMessage } from '../wire/link.ts'

export const NONCE_BYTES = 8
/** Debounces announcements, because links change in bursts. */
const ANNOUNCE_DELAY_MS = 200
/** The limit of neighbours in one message; more than any daemon has. */
const NEIGHBOURS_MAX = 4096

export class NeighbourTracker implements Component {
  readonly #engine: EngineContext
  /** When to send the neighbour list next, in monotonic time. Infinity if no send is pending. */
  #announceAt = Infinity

  constructor(engine: EngineContext) {
    this.#engine = engine
  }

  /** Schedules sending this daemon's current list of neighbours to each of those neighbours. */
  scheduleAnnouncement(): void {
    this.#announceAt = Math.min(this.#announceAt, this.#engine.now().mono + ANNOUNCE_DELAY_MS)
  }

  onPeerHello(): void {
    this.scheduleAnnouncement()
  }

  onLinkDown(): void {
    this.scheduleAnnouncement()
  }

  nextWakeupAt(): number {
    return this.#announceAt
  }

  onTick({ mono }: Now): void {
    if (mono < this.#announceAt) return
    this.#announceAt = Infinity
    if (!this.#engine.policy.forwardsGossip) return
    const members = [...this.#engine.peers.values()].filter(
      ({ hello, isLeaf }) => hello !== undefined && !isLeaf,
    )
    const text = members.map(({ hello, isSuspect }) => (isSuspect ? '' : hello!.nonce)).join('')
    const nonces = fromBinaryString(text)
    for (const peer of members) this.#engine.send(peer, 'neighbours', { nonces })
  }

  /** Records a peer's announcement. */
  onMessage(peer: Peer, { type, body }: LinkMessage): DispatchOutcome {
    if (type !== 'neighbours') return 'unknown'
    if (peer.isLeaf) return 'done'
    const { nonces } = body
    if (nonces.length % NONCE_BYTES !== 0 || nonces.length > NEIGHBOURS_MAX * NONCE_BYTES) {
      return 'malformed'
    }
    const text = toBinaryString(nonces)
    const neighbours = new Set<string>()
    for (let at = 0; at < text.length; at += NONCE_BYTES) {
      neighbours.add(text.slice(at, at + NONCE_BYTES))
    }
    peer.neighbourNonces = neighbours
    return 'done'
  }

  /**
   * Whether to forward gossip from `author`, because some neighbour may not receive it directly.
   */
  needsForwarding(author: string): boolean {
    if (!this.#engine.policy.forwardsGossip) return false
    const publisher = this.#engine.peers.get(author)
    if (publisher === undefined) return true
    for (const peer of this.#engine.peers.values()) {
      if (peer === publisher || peer.isLeaf) continue
      if (peer.hello === undefined || !publisher.neighbourNonces.has(peer.hello.nonce)) return true
    }
    return false
  }
}
