/**
 * The state after records of the store were lost (R8).
 *
 * The replica then has the intact items, and only their dots as its context. So it calls nothing "removed", and is not
 * complete. This state lasts until each connected peer has sent everything that it had at the first comparison. If no peer
 * is configured, it ends at once. What no peer ever had is lost: `dotsLost` and the log report it.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Context } from '../dots/context.ts'
import type { Replica } from '../map/replica.ts'

interface SourcePeer {
  /** Whether everything that the peer had at some comparison has arrived. */
  hasGivenAll(context: Context): boolean
}

export class LossTracker {
  readonly #replica: Replica
  readonly #peers: ReadonlyMap<string, SourcePeer>
  readonly #hasPeers: () => boolean
  /** Wall clock, milliseconds, when the loss was found; 0 if there is none to repair. */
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

  get since(): number {
    return this.#since
  }

  /** True at the moment when the state ends. */
  endIfRepaired(): boolean {
    if (this.#since === 0 || !this.#isRepaired()) return false
    this.#since = 0
    return true
  }

  #isRepaired(): boolean {
    if (!this.#hasPeers() && this.#peers.size === 0) return true
    const peers = [...this.#peers.values()]
    return peers.length > 0 && peers.every((peer) => peer.hasGivenAll(this.#replica.context))
  }
}
