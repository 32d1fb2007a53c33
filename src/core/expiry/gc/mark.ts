/**
 * The high-water mark: values up to this timestamp may have been deleted without the confirmation
 * of some member (E17 lost-extension-alarm).
 *
 * The mark merges by maximum. It is sent whenever it rises and after each hello, so on every link
 * it precedes the removals that it explains.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { RoundHistory } from '../../map/records/record-layout.ts'
import type { Replica } from '../../map/replica.ts'
import type { Peer } from '../../peers/peer.ts'
import type { Generation } from '../generation-index.ts'
import type { RoundsHost } from './round.ts'

interface MarkHost extends Pick<RoundsHost, 'peers' | 'send'> {
  replica: Replica
  /** Requests a commit, which persists the `RoundHistory`. */
  store(): void
}

export class HighWaterMark {
  readonly #host: MarkHost
  readonly #history: RoundHistory

  constructor(host: MarkHost, history: RoundHistory) {
    this.#host = host
    this.#history = history
  }

  /** The high-water mark, in wall-clock milliseconds; 0 if it was never raised. */
  get ms(): number {
    return this.#history.forcedAt
  }

  /**
   * Raises the high-water mark to `ms`, and always by at least 1: release 0.3.0 looks for lost TTL
   * extensions only when the mark rises.
   */
  raise(ms: number): void {
    this.merge(Math.min(Math.max(this.ms + 1, Math.floor(ms)), Number.MAX_SAFE_INTEGER))
  }

  /**
   * Raises the mark to the latest timestamp of these generations. Must be called before they are
   * deleted without the confirmation of some member.
   */
  raiseToCover(generations: readonly Generation[]): void {
    let latest = -1
    const index = this.#host.replica.generations
    for (const one of generations)
      if (one.values > 0) latest = Math.max(latest, index.writtenAt(one))
    if (latest >= 0) this.raise(latest)
  }

  merge(ms: number, from?: Peer): void {
    if (ms <= this.ms) return
    this.#history.forcedAt = ms
    this.#host.store()
    for (const peer of this.#host.peers.values()) if (peer !== from) this.sendTo(peer)
  }

  sendTo(peer: Peer): void {
    if (this.ms === 0 || peer.hello === undefined || peer.formatMax === 1) return
    // Always send `quorumNumber`: without it, release 0.3.0 does not forward the high-water mark.
    this.#host.send(peer, 'roundHistory', { quorumNumber: 1, forcedAt: this.ms })
  }
}
