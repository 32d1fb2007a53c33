/**
 * What peer exchange tells about daemons up to 0.2.0, which keep no member list. A fleet without them needs nothing of this.
 *
 * Such a daemon names its neighbours in each message. The member list takes these as running, and writes their records.
 *
 * It learns who is missing only from the fields `lost` and `lostElsewhere`. These name the peers whose links with the sender
 * were lost, and those that its neighbours have lost. A second-hand report is not forwarded again: two peers could otherwise
 * keep repeating to each other what was true once. Two steps reach everybody also in a fleet of hundreds.
 */
import { isPeerId } from '../address/addresses.ts'
import type { PeerNameAndRelease, ReportedLiveness } from '../member-view.ts'
import type { PeerId } from '../transport.ts'

/** Lost peers in one field of a message: the latest. */
export const LOST_MAX = 32

/** The latest message of a linked peer. */
export interface Report {
  peers: readonly { peer: PeerId; name?: string | undefined; release?: string | undefined }[]
  lost?: PeerId[] | undefined
  lostElsewhere?: PeerId[] | undefined
  /** Whether `peers` has only new addresses. If not, it names the neighbours of the sender. */
  isDelta: boolean
  /** Monotonic time of its arrival. */
  at: number
}

export interface LegacyPeerLivenessHost {
  self: PeerId
  reports(): Report[]
  isInBook(peer: PeerId): boolean
  /** Whether the member list has a path to the peer. */
  isReachable(peer: PeerId): boolean
}

export class LegacyPeerLiveness {
  readonly #host: LegacyPeerLivenessHost
  /** When each peer's link with this daemon was lost; monotonic. */
  readonly #lostAt = new Map<PeerId, number>()

  constructor(host: LegacyPeerLivenessHost) {
    this.#host = host
  }

  /** A link has ended, and neither side has ended it on purpose. */
  recordLinkLoss(peer: PeerId): void {
    this.#lostAt.set(peer, performance.now())
  }

  forgetLinkLoss(peer: PeerId): void {
    this.#lostAt.delete(peer)
  }

  livenessReportedByPeers(): ReportedLiveness {
    const lost = this.#host
      .reports()
      .flatMap((report) => [...(report.lost ?? []), ...(report.lostElsewhere ?? [])])
    return { running: this.#peersReportedAlive(), lost: new Set(lost) }
  }

  /** The fields of the next message. */
  unreachablePeersToAdvertise(neighbours: readonly PeerId[]): {
    lost: PeerId[]
    lostElsewhere: PeerId[]
  } {
    for (const peer of this.#lostAt.keys()) {
      if (!this.#host.isInBook(peer)) this.#lostAt.delete(peer)
    }
    const running = this.#peersReportedAlive()
    const here = [...this.#lostAt].filter(([peer, at]) => (running.get(peer)?.at ?? 0) < at)
    const elsewhere = new Set(this.#host.reports().flatMap(({ lost = [] }) => lost))
    for (const peer of [...neighbours, ...running.keys(), ...this.#lostAt.keys()]) {
      elsewhere.delete(peer)
    }
    const unreachable = (peers: PeerId[]): PeerId[] =>
      peers.filter((peer) => !this.#host.isReachable(peer)).slice(-LOST_MAX)
    return {
      lost: unreachable(here.map(([peer]) => peer)),
      lostElsewhere: unreachable([...elsewhere]),
    }
  }

  /** The neighbours of legacy neighbours, each with the time of the latest report that names it. */
  #peersReportedAlive(): Map<PeerId, PeerNameAndRelease & { at: number }> {
    const running = new Map<PeerId, PeerNameAndRelease & { at: number }>()
    for (const { peers, at, isDelta } of this.#host.reports()) {
      if (isDelta) continue
      for (const { peer, name, release } of peers) {
        if (peer === this.#host.self || !isPeerId(peer)) continue
        const known = running.get(peer)
        running.set(peer, {
          ...known,
          ...(name === undefined ? {} : { name }),
          ...(release === undefined ? {} : { release }),
          at: Math.max(at, known?.at ?? 0),
        })
      }
    }
    return running
  }
}
