/**
 * Garbage collection is *forced* when it deletes expired keys without asking a member that was
 * removed or forgotten, which can lose a TTL extension. This high-water mark is the latest write timestamp of any value that
 * may have been deleted in this way. Daemons use it to detect such losses
 * (E17 lost-extension-alarm).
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

  /**
   * Values written up to this wall-clock time may have been garbage collected without every
   * member's consent. 0 if that has never happened.
   */
  get coversWritesUpToMs(): number {
    return this.#history.forcedAt
  }

  /**
   * Raises the mark to `ms`. This warns peers that GC may delete values written up to `ms` without
   * asking every member, even if a member has extended their TTL.
   */
  raiseTo(ms: number): void {
    this.raiseAndBroadcast(Math.min(Math.max(1, Math.floor(ms)), Number.MAX_SAFE_INTEGER))
  }

  raiseAndBroadcast(timestampMs: number, from?: Peer): void {
    if (timestampMs <= this.coversWritesUpToMs) return
    this.#history.forcedAt = timestampMs
    this.#engine.persistMeta()
    for (const peer of this.#engine.peers.values()) if (peer !== from) this.sendTo(peer)
  }

  sendTo(peer: Peer): void {
    if (this.coversWritesUpToMs === 0 || peer.hello === undefined) return
    this.#engine.send(peer, 'roundHistory', { forcedAt: this.coversWritesUpToMs })
  }
}
