/**
 * Tracks recovery after the store has lost records (R8 loss-detection).
 *
 * The replica keeps the intact items, and its causal context shrinks to their dots. So peers cannot
 * mistake a lost item for a deleted item, and they send the lost items again. Meanwhile the replica
 * does not count as fully synced.
 *
 * Recovery ends when this replica has caught up with every connected peer at least once. If no peer
 * is configured, recovery ends at once. Changes that no peer ever had are lost for good.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { CausalContext } from '../dots/context.ts'
import type { Replica } from '../map/replica.ts'

interface SourcePeer {
  /** Whether this replica has caught up with this peer at least once since they connected. */
  hasLocalReplicaEverCaughtUp(context: CausalContext): boolean
}

export class DataLossTracker {
  readonly #replica: Replica
  readonly #peers: ReadonlyMap<string, SourcePeer>
  readonly #hasPeers: () => boolean
  /** Wall-clock time at which the store was found to have lost records; 0 if not recovering. */
  #detectedAt: number

  constructor(
    detectedAt: number,
    options: { replica: Replica; peers: ReadonlyMap<string, SourcePeer>; hasPeers: () => boolean },
  ) {
    this.#detectedAt = detectedAt
    this.#replica = options.replica
    this.#peers = options.peers
    this.#hasPeers = options.hasPeers
  }

  get detectedAt(): number {
    return this.#detectedAt
  }

  get isRecovering(): boolean {
    return this.#detectedAt > 0
  }

  /** Ends recovery if peers have resent the store's lost records. True only on that transition. */
  endRecoveryIfDone(): boolean {
    if (this.#detectedAt === 0 || !this.#isRecoveryDone()) return false
    this.#detectedAt = 0
    return true
  }

  #isRecoveryDone(): boolean {
    if (!this.#hasPeers() && this.#peers.size === 0) return true
    const peers = [...this.#peers.values()]
    return (
      peers.length > 0 &&
      peers.every((peer) => peer.hasLocalReplicaEverCaughtUp(this.#replica.context))
    )
  }
}
