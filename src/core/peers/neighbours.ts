/**
 * Which daemons are linked with each other, as reported by this daemon's neighbours.
 *
 * The author of a payload sends it to all of its own neighbours. So a receiver need not forward it to a neighbour that is
 * also the author's. In a fleet where all are linked, each payload then crosses each link once, not once for each pair of
 * neighbours. If the information is outdated and a payload is missed, anti-entropy fetches it.
 *
 * A suspect link is not reported. So the other neighbours forward around it before it is known to be dead.
 *
 * Leaves are left out: they forward nothing, and their member passes every payload to them (N2).
 */
import { fromBinary, toBinary } from '../dots/bytes.ts'
import type { Peer } from './peer.ts'

export const NONCE_BYTES = 8
/** Links change in bursts. One message reports a whole burst. */
const ANNOUNCE_DELAY_MS = 200
/** Neighbours in one message: more than any daemon has. */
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

  /** The announcement of the links as they are now. No further one is due until `changed`. */
  take(): { nonces: Uint8Array<ArrayBuffer> } {
    this.announceAt = Infinity
    const nonces = [...this.#peers.values()]
      .map(({ hello, isSuspect, isLeaf }) => (isSuspect || isLeaf ? '' : (hello?.nonce ?? '')))
      .join('')
    return { nonces: fromBinary(nonces) }
  }

  /** Takes the announcement of a peer. False if it is malformed. */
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
