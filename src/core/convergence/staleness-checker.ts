/**
 * Bounded staleness: tells a client how far this replica may be behind each linked peer.
 *
 * An anti-entropy session can prove, by equal digests or by a complete repair, that this replica
 * has every change that the peer had when the session began. The *age* for a peer is the time from
 * the start of the latest such session to the client's request. If the age exceeds the client's
 * bound, a new session is requested.
 *
 * An age of 0 means that this replica has every change that the peer had at the time of the
 * request.
 */
import type { Now } from '../base/now.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { PeerFreshness } from '../contract/query-results.ts'
import type { Peer } from '../peers/peer.ts'
import type { CatchUpChecks } from './catch-up-checks.ts'

/**
 * The maximum number of clients that may wait for this replica to catch up. Further clients get the
 * current staleness at once.
 */
const WAITING_CLIENTS_MAX = 4096

export class StalenessChecker {
  readonly #engine: EngineContext
  readonly #catchUpChecks: CatchUpChecks
  #waitingClientCount = 0

  constructor(engine: EngineContext, catchUpChecks: CatchUpChecks) {
    this.#engine = engine
    this.#catchUpChecks = catchUpChecks
  }

  /**
   * Forgets when this replica was last in sync with each peer. Called after a suspend or a clock
   * step, which look alike: monotonic time stops during a suspend, so ages would be too small.
   */
  invalidateSyncConfirmations(): void {
    for (const peer of this.#engine.peers.values()) {
      peer.caughtUpAt = undefined
      if (peer.session !== undefined) peer.session.mayBeStale = true
    }
  }

  /**
   * Reports to a client how long ago this replica was last in sync with each peer. If that is more
   * than `staleMs` ago for some peers, first tries to catch up with them, for at most `withinMs`.
   */
  checkStaleness(id: number, staleMs: number, withinMs: number): void {
    const now = this.#engine.now()
    if (this.#waitingClientCount >= WAITING_CLIENTS_MAX) return this.#emitStalenessResult(id, now)
    const deadlineAt = now.mono + withinMs
    const asked = new Set<Peer>()
    // Repeats for the peers that were linked meanwhile, so that a new link does not fail the read.
    const catchUp = (): void => {
      const stale = this.#stalePeers(staleMs, now).filter((peer) => !asked.has(peer))
      if (stale.length === 0 || (asked.size > 0 && this.#engine.now().mono >= deadlineAt)) {
        this.#waitingClientCount--
        return this.#emitStalenessResult(id, now)
      }
      let pendingCount = stale.length
      for (const peer of stale) {
        asked.add(peer)
        this.#catchUpChecks.requestCheck(peer, deadlineAt, () => {
          if (--pendingCount === 0) catchUp()
        })
      }
    }
    this.#waitingClientCount++
    catchUp()
  }

  #stalePeers(staleMs: number, requestedAt: Now): Peer[] {
    return [...this.#engine.peers.values()].filter(
      ({ caughtUpAt: provenAt }) =>
        provenAt === undefined || ageMs(provenAt, requestedAt) > staleMs,
    )
  }

  #emitStalenessResult(id: number, requestedAt: Now): void {
    const peers = [...this.#engine.peers.values()].map(
      ({ id: peer, caughtUpAt: provenAt }): PeerFreshness => {
        return provenAt === undefined ? { peer } : { peer, ageMs: ageMs(provenAt, requestedAt) }
      },
    )
    this.#engine.emit({ type: 'freshness', id, peers })
  }
}

/** The wall clock counts too, because monotonic time leaves out a suspend, which can be too short to be detected. */
function ageMs(provenAt: Now, requestedAt: Now): number {
  const elapsedMs = requestedAt.mono - provenAt.mono
  return elapsedMs <= 0 ? 0 : Math.max(elapsedMs, requestedAt.wall - provenAt.wall)
}
