/**
 * Bounded staleness. For each linked peer, this replica knows the latest time at which it had all
 * of that peer's changes. That is the start of the latest anti-entropy session that confirmed it,
 * by equal digests or by a complete repair. If that time is too old, a new session is requested.
 *
 * Ages are measured back from the client's request. So an age of 0 means that the replica has every
 * change that the peer had when the request was made.
 */
import type { PeerFreshness } from '../query-results.ts'
import type { CoreEffect } from '../events.ts'
import type { Peer } from '../peers/peer.ts'
import type { CatchUpChecks } from '../peers/catch-up-checks.ts'
import type { Now } from '../now.ts'

/**
 * The maximum number of clients that may wait for this replica to catch up. Further clients get the
 * current staleness at once.
 */
const WAITING_CLIENTS_MAX = 4096

export interface StalenessCheckerHost {
  peers: ReadonlyMap<string, Peer>
  catchUpChecks: CatchUpChecks
  now(): Now
  emit(effect: CoreEffect): void
}

interface PendingCheck {
  pendingPeerCount: number
}

export class StalenessChecker {
  readonly #host: StalenessCheckerHost
  #waitingClientCount = 0

  constructor(host: StalenessCheckerHost) {
    this.#host = host
  }

  /**
   * Forgets when this replica was last in sync with each peer, because those times are wrong after
   * a system suspend or a clock step.
   */
  invalidateSyncConfirmations(): void {
    for (const peer of this.#host.peers.values()) {
      peer.caughtUpAt = undefined
      if (peer.session !== undefined) peer.session.mayBeStale = true
    }
  }

  /**
   * Responds at once if the staleness relative to every peer is at most `staleMs`. Otherwise syncs
   * with the peers that exceed it, and responds within `withinMs`.
   */
  checkStaleness(id: number, staleMs: number, withinMs: number): void {
    const { mono } = this.#host.now()
    const stale = this.#stalePeers(staleMs, mono)
    if (stale.length === 0 || this.#waitingClientCount >= WAITING_CLIENTS_MAX)
      return this.#emitStalenessResult(id, mono)
    const check: PendingCheck = { pendingPeerCount: stale.length }
    this.#waitingClientCount++
    const deadlineAt = mono + withinMs
    for (const peer of stale) {
      this.#host.catchUpChecks.requestCheck(peer, deadlineAt, () => {
        if (--check.pendingPeerCount > 0) return
        this.#waitingClientCount--
        this.#emitStalenessResult(id, mono)
      })
    }
  }

  #stalePeers(staleMs: number, mono: number): Peer[] {
    return [...this.#host.peers.values()].filter(
      ({ caughtUpAt: provenAt }) => provenAt === undefined || mono - provenAt > staleMs,
    )
  }

  #emitStalenessResult(id: number, requestedAt: number): void {
    const peers = [...this.#host.peers.values()].map(
      ({ id: peer, caughtUpAt: provenAt }): PeerFreshness => {
        return provenAt === undefined
          ? { peer }
          : { peer, ageMs: Math.max(0, requestedAt - provenAt) }
      },
    )
    this.#host.emit({ type: 'freshness', id, peers })
  }
}
