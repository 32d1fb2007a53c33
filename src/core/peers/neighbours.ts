/**
 * Tracks the links of this daemon's neighbours, to avoid redundant forwarding of gossip.
 *
 * The author of a payload sends it to all of its own neighbours, so a receiver need not forward it
 * to a neighbour that it shares with the author. In a full mesh each payload then crosses each link
 * once, not once per pair of neighbours. If a stale report causes a payload to be missed,
 * anti-entropy fetches it.
 *
 * A suspect link is not reported, so the other neighbours route around it before it is declared
 * dead.
 *
 * Leaves are excluded: they forward nothing, and their member sends them every payload (N2).
 */
import { fromBinary, toBinary } from '../dots/bytes.ts'
import type { Peer } from './peer.ts'

export const NONCE_BYTES = 8
/** Debounces announcements, because links change in bursts. */
const ANNOUNCE_DELAY_MS = 200
/** The limit of neighbours in one message; more than any daemon has. */
const NEIGHBOURS_MAX = 4096

export class NeighbourTracker {
  readonly #peers: ReadonlyMap<string, Peer>
  /** Monotonic time when the links are announced to the neighbours. */
  announceAt = Infinity

  constructor(peers: ReadonlyMap<string, Peer>) {
    this.#peers = peers
  }

  changed(mono: number): void {
    this.announceAt = Math.min(this.announceAt, mono + ANNOUNCE_DELAY_MS)
  }

  /**
   * Builds the announcement of the current links, and clears the timer until the next `changed`.
   */
  take(): { nonces: Uint8Array<ArrayBuffer> } {
    this.announceAt = Infinity
    const nonces = [...this.#peers.values()]
      .map(({ hello, isSuspect, isLeaf }) => (isSuspect || isLeaf ? '' : (hello?.nonce ?? '')))
      .join('')
    return { nonces: fromBinary(nonces) }
  }

  /** Records a peer's announcement. Returns false if it is malformed. */
  reported(peer: Peer, nonces: Uint8Array): boolean {
    if (peer.isLeaf) return true
    if (nonces.length % NONCE_BYTES !== 0 || nonces.length > NEIGHBOURS_MAX * NONCE_BYTES) {
      return false
    }
    const text = toBinary(nonces)
    const neighbours = new Set<string>()
    for (let at = 0; at < text.length; at += NONCE_BYTES) {
      neighbours.add(text.slice(at, at + NONCE_BYTES))
    }
    peer.neighbours = neighbours
    return true
  }

  /** Whether a payload of this author may be new for one of our neighbours. */
  needsForwarding(author: string): boolean {
    const publisher = this.#peers.get(author)
    if (publisher === undefined) return true
    for (const peer of this.#peers.values()) {
      if (peer === publisher || peer.isLeaf) continue
      if (peer.hello === undefined || !publisher.neighbours.has(peer.hello.nonce)) return true
    }
    return false
  }
}
