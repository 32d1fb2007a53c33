/**
 * Bounded staleness: how old the data of this replica may be. For each linked peer, this is the latest moment at which this
 * replica is known to have had everything that the peer had. A comparison without a difference shows it for the moment when it
 * began, and so does a proof. If that is too long ago, the peers are asked now. Ages are counted back from the question. So an
 * age of 0 means: everything that was there when the question was asked.
 */
import type { PeerFreshness } from '../answers.ts'
import type { CoreEffect } from '../events.ts'
import type { Peer } from '../peers/peer.ts'
import type { Proofs } from '../peers/proofs.ts'
import type { Now } from '../now.ts'

/** Clients that wait at a time. Further ones are answered at once with what is known. */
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

  /** The machine was asleep, or its clock was set: nobody knows now how long ago anything was shown. */
  timeMoved(): void {
    for (const peer of this.#host.peers.values()) {
      peer.provenAt = undefined
      if (peer.session !== undefined) peer.session.isOutdated = true
    }
  }

  /** Answers after `withinMs` at the latest, and at once if every peer is known to be at most `staleMs` ahead. */
  ask(id: number, staleMs: number, withinMs: number): void {
    const { mono } = this.#host.now()
    const stale = this.#stale(staleMs, mono)
    if (stale.length === 0 || this.#waiting >= WAITS_MAX) return this.#answer(id, mono)
    const question: Question = { open: stale.length }
    this.#waiting++
    const by = mono + withinMs
    for (const peer of stale) {
      this.#host.proofs.want(peer, by, () => {
        if (--question.open > 0) return
        this.#waiting--
        this.#answer(id, mono)
      })
    }
  }

  #stale(staleMs: number, mono: number): Peer[] {
    return [...this.#host.peers.values()].filter(
      ({ provenAt }) => provenAt === undefined || mono - provenAt > staleMs,
    )
  }

  #answer(id: number, askedAt: number): void {
    const peers = [...this.#host.peers.values()].map(({ id: peer, provenAt }): PeerFreshness => {
      return provenAt === undefined ? { peer } : { peer, ageMs: Math.max(0, askedAt - provenAt) }
    })
    this.#host.emit({ type: 'freshness', id, peers })
  }
}
