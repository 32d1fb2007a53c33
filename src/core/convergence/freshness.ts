/**
 * Bounded staleness. For each linked peer, this replica knows the latest time at which it had all
 * of that peer's changes. That is the start of the latest anti-entropy session that confirmed it,
 * by equal digests or by a complete repair. If that time is too old, a new session is requested.
 *
 * Ages are measured back from the client's request. So an age of 0 means that the replica has every
 * change that the peer had when the request was made.
 */
import type { PeerFreshness } from '../answers.ts'
import type { CoreEffect } from '../events.ts'
import type { Peer } from '../peers/peer.ts'
import type { Proofs } from '../peers/proofs.ts'
import type { Now } from '../now.ts'

/**
 * The maximum number of clients that may wait for this replica to catch up. Further clients get the
 * current staleness at once.
 */
const WAITS_MAX = 4096

export interface FreshnessHost {
  peers: ReadonlyMap<string, Peer>
  proofs: Proofs
  now(): Now
  emit(effect: CoreEffect): void
}

interface Question {
  open: number
}

export class Freshness {
  readonly #host: FreshnessHost
  #waiting = 0

  constructor(host: FreshnessHost) {
    this.#host = host
  }

  /**
   * Forgets when this replica was last in sync with each peer, because those times are wrong after
   * a system suspend or a clock step.
   */
  invalidateSyncConfirmations(): void {
    for (const peer of this.#host.peers.values()) {
      peer.provenAt = undefined
      if (peer.session !== undefined) peer.session.isOutdated = true
    }
  }

  /**
   * Responds at once if the staleness relative to every peer is at most `staleMs`. Otherwise syncs
   * with the peers that exceed it, and responds within `withinMs`.
   */
  checkStaleness(id: number, staleMs: number, withinMs: number): void {
    const { mono } = this.#host.now()
    const stale = this.#stalePeers(staleMs, mono)
    if (stale.length === 0 || this.#waiting >= WAITS_MAX) return this.#respond(id, mono)
    const question: Question = { open: stale.length }
    this.#waiting++
    const by = mono + withinMs
    for (const peer of stale) {
      this.#host.proofs.requestSyncCheck(peer, by, () => {
        if (--question.open > 0) return
        this.#waiting--
        this.#respond(id, mono)
      })
    }
  }

  #stalePeers(staleMs: number, mono: number): Peer[] {
    return [...this.#host.peers.values()].filter(
      ({ provenAt }) => provenAt === undefined || mono - provenAt > staleMs,
    )
  }

  #respond(id: number, askedAt: number): void {
    const peers = [...this.#host.peers.values()].map(({ id: peer, provenAt }): PeerFreshness => {
      return provenAt === undefined ? { peer } : { peer, ageMs: Math.max(0, askedAt - provenAt) }
    })
    this.#host.emit({ type: 'freshness', id, peers })
  }
}
