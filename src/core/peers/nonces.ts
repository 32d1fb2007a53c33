/**
 * Two processes with the same peer id (on a copied data directory) are told apart by their nonces. Each process generates
 * one at its start.
 *
 * A daemon that restarts has a new nonce, and never uses an old one again. So if an old nonce is seen again after another
 * one, both processes ran at the same time, and one of them must exit. All peers must choose the same one, in whatever order
 * they meet them, and so must the transport, which compares the same nonces. Otherwise both would exit. So it is the one
 * with the greater nonce. A nonce begins with the time of the start (`net/admission/start-nonce.ts`), so this is the process that was
 * started later.
 */
import { toBinary } from '../dots/bytes.ts'

/** How many peers and nonces are remembered. A fleet is far smaller. The oldest are forgotten first. */
const PEERS_MAX = 4096
const NONCES_MAX = 16

interface Known {
  /** In the order in which they were first seen. */
  seen: string[]
  refused: Set<string>
}

export class Nonces {
  readonly #byPeer = new Map<string, Known>()

  /**
   * Whether the process that says hello with this nonce may stay.
   * @param isOrdered false for version 0.1.0, whose nonces are only random: of its processes, the one that was seen later
   * must exit
   */
  admit(peer: string, bytes: Uint8Array, isOrdered: boolean): boolean {
    const nonce = toBinary(bytes)
    const known = this.#knownOf(peer)
    const at = known.seen.indexOf(nonce)
    if (at === -1) {
      known.seen.push(nonce)
      if (known.seen.length > NONCES_MAX) known.refused.delete(known.seen.shift()!)
    } else {
      for (const other of known.seen.slice(at + 1)) {
        known.refused.add(isOrdered && other < nonce ? nonce : other)
      }
    }
    return !known.refused.has(nonce)
  }

  #knownOf(peer: string): Known {
    const known = this.#byPeer.get(peer) ?? { seen: [], refused: new Set() }
    this.#byPeer.delete(peer)
    this.#byPeer.set(peer, known)
    const oldest = this.#byPeer.keys().next()
    if (this.#byPeer.size > PEERS_MAX) this.#byPeer.delete(oldest.value ?? '')
    return known
  }
}
