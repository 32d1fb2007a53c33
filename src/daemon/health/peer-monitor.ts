/**
 * Measures for how long the state of each peer has lasted. One comparison tells how much is missing now. Only time tells
 * whether this is the usual short delay or a problem.
 */
import type { PeerStatus } from '../../api/daemon.ts'

interface Seen {
  /** The connection to which these times belong. */
  connectedAt: number
  /** When the connection was first seen. */
  since: number
  behindSince: number | undefined
  /** Smallest number of missing changes since then, and when it last became smaller. */
  leastBehind: number
  progressAt: number
  differsSince: number | undefined
}

export type PeerTimes = Pick<PeerStatus, 'linkedMs' | 'behindMs' | 'stuckMs' | 'differsMs'>

export class PeerMonitor {
  readonly #seen = new Map<string, Seen>()
  #dots = -1
  #changedAt = 0

  /** Milliseconds since the map last changed, at the latest reading. */
  quietMs(mono: number): number {
    return Math.max(0, Math.round(mono - this.#changedAt))
  }

  /** Reads the state of all peers once. `dots` is the number of changes seen here. */
  observe(peers: readonly PeerStatus[], dots: number, mono: number): void {
    if (dots !== this.#dots) {
      this.#dots = dots
      this.#changedAt = mono
    }
    const linked = new Set(peers.map(({ peer }) => peer))
    for (const peer of this.#seen.keys()) if (!linked.has(peer)) this.#seen.delete(peer)
    for (const peer of peers) this.#note(peer, mono)
  }

  times(peer: PeerStatus, mono: number): PeerTimes {
    const seen = this.#seen.get(peer.peer)
    if (seen === undefined) return {}
    const { since, behindSince, progressAt, differsSince } = seen
    return {
      linkedMs: Math.round(mono - since),
      ...(behindSince === undefined
        ? {}
        : { behindMs: Math.round(mono - behindSince), stuckMs: Math.round(mono - progressAt) }),
      ...(differsSince === undefined ? {} : { differsMs: Math.round(mono - differsSince) }),
    }
  }

  #note(peer: PeerStatus, mono: number): void {
    let seen = this.#seen.get(peer.peer)
    if (seen === undefined || seen.connectedAt !== peer.connectedAt) {
      seen = {
        connectedAt: peer.connectedAt,
        since: mono,
        behindSince: undefined,
        leastBehind: 0,
        progressAt: mono,
        differsSince: undefined,
      }
      this.#seen.set(peer.peer, seen)
    }
    const behind = peer.dotsBehind ?? 0
    if (behind === 0) seen.behindSince = undefined
    else if (seen.behindSince === undefined || behind < seen.leastBehind) {
      seen.behindSince ??= mono
      seen.leastBehind = behind
      seen.progressAt = mono
    }
    if (peer.lastDigest?.agreed === false) seen.differsSince ??= mono
    else seen.differsSince = undefined
  }
}
