/**
 * The watchdog for the streams of gossipsub.
 *
 * gossipsub opens one stream to each neighbour when it meets it, and never again while the connection lasts. If anything
 * closes that stream (a reset, an oversized burst, the end of one of two connections to the same peer), the two never
 * exchange gossip again, although they still seem connected. If a stream closes while it is being opened, gossipsub even
 * continues to believe that it is open. So this watchdog checks the streams. It opens its own missing stream again. If the
 * peer's stream is missing, it resets the rest of it, so that the peer's watchdog notices, too. If that does not help, only
 * a new connection does.
 */
import type { Connection, PeerId, Stream } from '@libp2p/interface'

/** Private members of gossipsub; `gossipsub.ts` checks that they exist. */
export interface GossipSubStreams {
  streamsOutbound: Map<string, { rawStream: Stream }>
  streamsInbound: Map<string, { rawStream: Stream }>
  peers: Map<string, PeerId>
  connect(peer: string): Promise<void>
}

export interface StreamRepairResult {
  /** How many of this daemon's streams were opened again. */
  reopened: number
  /** Peers whose streams stay closed, so that only a new connection helps. */
  peersToReconnect: string[]
}

/** After this many checks in a row without a stream, only a new connection can help. The peer needs two to notice. */
const WATCHDOG_STRIKES_MAX = 3
const GOSSIP_PROTOCOL_PREFIX = '/meshsub/'

export class GossipStreams {
  readonly #gossipsub: GossipSubStreams
  /** Peers without all streams, with the number of checks in a row. */
  readonly #strikes = new Map<string, number>()

  constructor(gossipsub: GossipSubStreams) {
    this.#gossipsub = gossipsub
  }

  /** Whether the streams to and from a peer are open. */
  isOpen(peer: string): boolean {
    const { peers, streamsOutbound, streamsInbound } = this.#gossipsub
    return (
      peers.has(peer) &&
      streamsOutbound.get(peer)?.rawStream.status === 'open' &&
      streamsInbound.get(peer)?.rawStream.status === 'open'
    )
  }

  /** Opens this daemon's stream to a connected peer if it is missing. Returns whether that was necessary. */
  reopen(peer: string): boolean {
    const { peers, streamsOutbound } = this.#gossipsub
    const stream = streamsOutbound.get(peer)?.rawStream
    if (peers.has(peer) && stream?.status === 'open') return false
    streamsOutbound.delete(peer)
    // Runs gossipsub's own hook for a new neighbour on the existing connection. If that is gone, the next connection opens
    // the stream by itself.
    this.#gossipsub.connect(peer).catch(() => {})
    return true
  }

  /** Resets the stream that the peer may still take for open. */
  #resetStaleStreams(peer: string, connections: readonly Connection[]): void {
    if (this.#gossipsub.streamsInbound.get(peer)?.rawStream.status === 'open') return
    for (const stream of connections.flatMap((connection) => connection.streams)) {
      const isGossip = stream.protocol.startsWith(GOSSIP_PROTOCOL_PREFIX)
      if (isGossip && stream.direction === 'inbound') {
        stream.abort(new Error('gossipsub does not use this stream any more'))
      }
    }
  }

  /**
   * Checks the peers that have been linked for a while, with their connections. Repairs what it can.
   */
  repairClosedStreams(linked: ReadonlyMap<string, readonly Connection[]>): StreamRepairResult {
    let reopened = 0
    const peersToReconnect: string[] = []
    for (const peer of this.#strikes.keys()) if (!linked.has(peer)) this.#strikes.delete(peer)
    for (const [peer, connections] of linked) {
      if (this.isOpen(peer)) {
        this.#strikes.delete(peer)
        continue
      }
      const strikes = (this.#strikes.get(peer) ?? 0) + 1
      this.#strikes.set(peer, strikes)
      if (strikes > WATCHDOG_STRIKES_MAX) {
        this.#strikes.delete(peer)
        peersToReconnect.push(peer)
        continue
      }
      this.#resetStaleStreams(peer, connections)
      if (this.reopen(peer)) reopened++
    }
    return { reopened, peersToReconnect }
  }
}
