/**
 * Measures for how long the state of each peer has lasted. One comparison tells how much is missing now. Only time tells
 * whether this is the usual short delay or a problem.
 */
import type { PeerStatus } from '../../api/daemon.ts'
import { ChangeCountHistory } from './change-count-history.ts'

/**
 * A connection has stalled if changes wait, and nothing moves for this long. With the default settings a pull shows its first
 * changes sooner (`order.wait`), and the failure detector takes longer.
 */
const STALLED_MS = 20_000
/** A stall counts for the next connection if that comes within this time. It covers the backoff of a metered device. */
const STALL_KEPT_MS = 20 * 60_000

interface PeerHistory {
  /** The peer at the latest sample. All times here belong to that connection. */
  peer: PeerStatus
  /** When the connection was first seen. */
  since: number
  behindSince: number | undefined
  /** When the missing changes last became fewer. */
  progressAt: number
  differsSince: number | undefined
  /** How far this daemon was ahead at the last comparison. */
  ahead: Pick<PeerStatus, 'aheadMs' | 'aheadStuckMs'>
  /** The last comparison at which the peer lacked nothing, or had more than before. */
  peerProgressAt: number
  isStalled: boolean
  /** Connections in a row before this one that have ended stalled. */
  stalledBefore: number
}

export type PeerStateDurations = Pick<
  PeerStatus,
  'linkedMs' | 'behindMs' | 'stuckMs' | 'differsMs' | 'aheadMs' | 'aheadStuckMs' | 'stalledLinks'
>

export class PeerMonitor {
  readonly #histories = new Map<string, PeerHistory>()
  /** For each peer whose last connection has ended stalled: how many did so in a row, and when. */
  readonly #stalls = new Map<string, { links: number; endedAt: number }>()
  readonly #changeCounts = new ChangeCountHistory()

  /** Milliseconds since the map last changed, at the latest reading. */
  msSinceMapChanged(mono: number): number {
    return Math.max(0, Math.round(mono - this.#changeCounts.lastChangeAt))
  }

  /** Reads the state of all peers once. `dots` is the number of changes seen here. */
  observe(peers: readonly PeerStatus[], dots: number, mono: number): void {
    this.#changeCounts.recordSample(dots, mono)
    const linked = new Map(peers.map(({ peer, connectedAt }) => [peer, connectedAt]))
    for (const [id, { peer, isStalled, stalledBefore }] of this.#histories) {
      if (linked.get(id) === peer.connectedAt) continue
      this.#histories.delete(id)
      if (isStalled) this.#stalls.set(id, { links: stalledBefore + 1, endedAt: mono })
    }
    for (const [id, { endedAt }] of this.#stalls) {
      if (mono - endedAt > STALL_KEPT_MS) this.#stalls.delete(id)
    }
    for (const peer of peers) this.#update(peer, mono)
  }

  peerStateDurations({ peer }: Pick<PeerStatus, 'peer'>, mono: number): PeerStateDurations {
    const history = this.#histories.get(peer)
    if (history === undefined) return {}
    const { since, behindSince, progressAt, differsSince } = history
    const stalledLinks = history.stalledBefore + Number(history.isStalled)
    return {
      linkedMs: Math.round(mono - since),
      ...(behindSince === undefined
        ? {}
        : { behindMs: Math.round(mono - behindSince), stuckMs: Math.round(mono - progressAt) }),
      ...(differsSince === undefined ? {} : { differsMs: Math.round(mono - differsSince) }),
      ...history.ahead,
      ...(stalledLinks === 0 ? {} : { stalledLinks }),
    }
  }

  #update(peer: PeerStatus, mono: number): void {
    const known = this.#histories.get(peer.peer)
    const history = known ?? this.#createHistory(peer, mono)
    const before = history.peer
    history.peer = peer
    const { dotsBehind = 0, dotsAhead = 0, dotsSeen = 0, unansweredMs = 0, lastDigest } = peer
    const hasReceived = dotsBehind < (before.dotsBehind ?? 0)
    if (hasReceived || history.behindSince === undefined) history.progressAt = mono
    history.behindSince = dotsBehind === 0 ? undefined : (history.behindSince ?? mono)
    history.differsSince = lastDigest?.agreed === false ? (history.differsSince ?? mono) : undefined

    if (dotsAhead === 0 || dotsSeen > (before.dotsSeen ?? 0)) history.peerProgressAt = mono
    // Between comparisons nothing is known of the peer, so these times do not run on.
    if (dotsAhead === 0) history.ahead = {}
    else if (known === undefined || lastDigest?.at !== before.lastDigest?.at) {
      history.ahead = {
        aheadMs: Math.round(this.#changeCounts.replicationLagMs(dotsSeen, mono)),
        aheadStuckMs: Math.round(mono - history.peerProgressAt),
      }
    }

    if (hasReceived || dotsAhead < (before.dotsAhead ?? 0) || lastDigest?.agreed === true) {
      history.isStalled = false
      history.stalledBefore = 0
    } else if (
      Math.max(mono - history.progressAt, dotsAhead > 0 ? unansweredMs : 0) >= STALLED_MS
    ) {
      history.isStalled = true
    }
  }

  #createHistory(peer: PeerStatus, mono: number): PeerHistory {
    const history: PeerHistory = {
      peer,
      since: mono,
      behindSince: undefined,
      progressAt: mono,
      differsSince: undefined,
      ahead: {},
      peerProgressAt: mono,
      isStalled: false,
      stalledBefore: this.#stalls.get(peer.peer)?.links ?? 0,
    }
    this.#stalls.delete(peer.peer)
    this.#histories.set(peer.peer, history)
    return history
  }
}
