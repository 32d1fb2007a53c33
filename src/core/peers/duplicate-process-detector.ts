/**
 * Detects two processes with the same peer id (from a copied data directory) by the nonce that each
 * generates at startup.
 *
 * A restarted daemon never reuses a nonce. So if an old nonce reappears after a newer nonce, two
 * processes are running at once, and one must exit.
 *
 * The process with the greater nonce exits. That is the younger process, because a nonce begins
 * with the start time (`net/admission/start-nonce.ts`). Every daemon that sees both processes must
 * reject the same one, or both would exit. So the rule ignores the order of connections, and
 * `net/link/duplicate-identity.ts` applies it too.
 */
import { evictOldest } from '../base/evict-oldest.ts'
import { toBinaryString } from '../dots/bytes.ts'

/**
 * Bounds the memory of the nonce history: how many peers are remembered, and how many nonces for
 * each peer. The oldest are evicted first. Real fleets stay far below these limits.
 */
const PEERS_MAX = 4096
const NONCES_MAX = 16

interface NonceHistory {
  /** The peer's nonces, in the order in which they were first seen. */
  seen: string[]
  refused: Set<string>
}

export class DuplicateProcessDetector {
  readonly #byPeer = new Map<string, NonceHistory>()

  /**
   * Records the startup nonce from a peer's hello. Returns false if the sender is a duplicate
   * process that must exit.
   */
  tryAdmitProcess(peerId: string, nonceBytes: Uint8Array): boolean {
    const nonce = toBinaryString(nonceBytes)
    const history = this.#getOrCreate(peerId)
    const index = history.seen.indexOf(nonce)
    if (index === -1) {
      history.seen.push(nonce)
      if (history.seen.length > NONCES_MAX) history.refused.delete(history.seen.shift()!)
    } else {
      for (const other of history.seen.slice(index + 1)) {
        history.refused.add(other < nonce ? nonce : other)
      }
    }
    return !history.refused.has(nonce)
  }

  #getOrCreate(peerId: string): NonceHistory {
    const history = this.#byPeer.get(peerId) ?? { seen: [], refused: new Set() }
    this.#byPeer.delete(peerId)
    this.#byPeer.set(peerId, history)
    evictOldest(this.#byPeer, PEERS_MAX)
    return history
  }
}
