/**
 * Garbage collection is *forced* when it goes on without a member that was removed or forgotten, which
 * can lose a TTL extension. This high-water mark is the latest timestamp of any value that may have
 * been deleted in this way, by which daemons detect such losses (E17 lost-extension-alarm).
 *
 * The mark merges by maximum. It is sent whenever it rises and after each hello, so on every link
 * it precedes the removals that it explains.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { EngineContext } from '../../context/engine-context.ts'
import type { GcHistory } from '../../map/records/record-layout.ts'
import type { Peer } from '../../peers/peer.ts'

export class ForcedGcHighWaterMark {
  readonly #engine: EngineContext
  readonly #history: GcHistory

  constructor(engine: EngineContext, history: GcHistory) {
    this.#engine = engine
    this.#history = history
  }

  raiseTo(ms: number, from?: Peer): void {
    const timestampMs = Math.min(Math.floor(ms), Number.MAX_SAFE_INTEGER)
    if (timestampMs <= this.#history.forcedAt) return
    this.#history.forcedAt = timestampMs
    this.#engine.persistMeta()
    for (const peer of this.#engine.peers.values()) if (peer !== from) this.sendTo(peer)
  }

  sendTo(peer: Peer): void {
    if (this.#history.forcedAt === 0 || peer.hello === undefined) return
    this.#engine.send(peer, 'roundHistory', { forcedAt: this.#history.forcedAt })
  }
}
