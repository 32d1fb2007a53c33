/**
 * Tracks recovery after the store has lost records (R8 loss-detection).
 *
 * The replica then holds the intact items, and its causal context has only their dots. So it
 * reports nothing as removed, and is not complete. Recovery ends when each connected peer has sent
 * everything that it had at the first comparison, or at once if no peer is configured. Changes that
 * no peer ever had are lost; `dotsLost` and the log report them.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Context } from '../dots/context.ts'
import type { Replica } from '../map/replica.ts'

interface SourcePeer {
  /** Whether this replica has received all dots that the peer had at some comparison. */
  wasFullyPulled(context: Context): boolean
}

export class LossTracker {
  readonly #replica: Replica
  readonly #peers: ReadonlyMap<string, SourcePeer>
  readonly #hasPeers: () => boolean
  /** When the loss was detected, in wall-clock milliseconds; 0 if there is none to repair. */
  #since: number

  constructor(
    since: number,
    options: { replica: Replica; peers: ReadonlyMap<string, SourcePeer>; hasPeers: () => boolean },
  ) {
    this.#since = since
    this.#replica = options.replica
    this.#peers = options.peers
    this.#hasPeers = options.hasPeers
  }

  get detectedAt(): number {
    return this.#since
  }

  /** Ends recovery if the loss is repaired. Returns true only on that transition. */
  endIfRepaired(): boolean {
    if (this.#since === 0 || !this.#isRepaired()) return false
    this.#since = 0
    return true
  }

  #isRepaired(): boolean {
    if (!this.#hasPeers() && this.#peers.size === 0) return true
    const peers = [...this.#peers.values()]
    return peers.length > 0 && peers.every((peer) => peer.wasFullyPulled(this.#replica.context))
  }
}
