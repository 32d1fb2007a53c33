/**
 * The watchdog for the streams of gossipsub.
 *
 * gossipsub opens one stream to each neighbour when it meets it, and never again while the connection lasts. If anything
 * closes that stream (a reset, an oversized burst, the end of one of two connections to the same peer), the two never
 * exchange gossip again, although they still seem connected. If a stream closes while it is being opened, gossipsub even
 * continues to believe that it is open. So this watchdog checks the streams. It opens its own missing stream again. If the
 * peer's stream is missing, it resets the rest of it, so that the peer's watchdog notices, too. If that does not help, only
 * a new connection does.
 *
 * A stream that is late is not broken, and a new connection makes a busy fleet busier. So the watchdog does not count a check
 * while this daemon is slow itself or still opens its stream, and it waits longer for the peer's stream than for its own.
 * gossipsub opens its streams one after the other, so that one slow peer delays all. Here they are opened concurrently.
 */
import type { Connection, PeerId, Stream } from '@libp2p/interface'

/** Private members of gossipsub; `gossipsub.ts` checks that they exist. */
export interface GossipSubStreams {
  streamsOutbound: Map<string, { rawStream: Stream }>
  streamsInbound: Map<string, { rawStream: Stream }>
  peers: Map<string, PeerId>
  connect(peer: string): Promise<void>
  /** Never rejects. */
  createOutboundStream(peer: PeerId, connection: Connection): Promise<void>
}

export interface StreamRepairResult {
  /** How many of this daemon's streams were opened again. */
  reopened: number
  /** Peers whose streams stay closed, so that only a new connection helps. */
  peersToReconnect: string[]
}

/** After this many checks in a row without this daemon's stream, only a new connection can help. */
const WATCHDOG_STRIKES_MAX = 3
/** The same for the peer's stream. The peer may be busy. */
const INBOUND_STRIKES_MAX = 15
const GOSSIP_PROTOCOL_PREFIX = '/meshsub/'

export class GossipStreams {
  readonly #gossipsub: GossipSubStreams
  /** Peers without all streams, with the number of checks in a row. */
  readonly #strikes = new Map<string, number>()
  /** The latest attempt to open a stream to each peer, until it has ended. */
  readonly #opening = new Map<string, Promise<void>>()

  constructor(gossipsub: GossipSubStreams) {
    this.#gossipsub = gossipsub
    const open = gossipsub.createOutboundStream.bind(gossipsub)
    gossipsub.createOutboundStream = (peerId, connection) => {
      const peer = String(peerId)
      // The attempts for one peer still take turns, or it would get two streams.
      const attempt: Promise<void> = (this.#opening.get(peer) ?? Promise.resolve())
        .then(() => open(peerId, connection))
        .finally(() => this.#opening.get(peer) === attempt && this.#opening.delete(peer))
      this.#opening.set(peer, attempt)
      return Promise.resolve()
    }
  }

  /** Whether the streams to and from a peer are open. */
  isOpen(peer: string): boolean {
    const inbound = this.#gossipsub.streamsInbound.get(peer)
    return this.#isOutboundOpen(peer) && inbound?.rawStream.status === 'open'
  }

  #isOutboundOpen(peer: string): boolean {
    const { peers, streamsOutbound } = this.#gossipsub
    return peers.has(peer) && streamsOutbound.get(peer)?.rawStream.status === 'open'
  }

  /** Opens this daemon's stream to a connected peer if it is missing. Returns whether that was necessary. */
  reopen(peer: string): boolean {
    if (this.#isOutboundOpen(peer)) return false
    this.#gossipsub.streamsOutbound.delete(peer)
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
   * @param isLate whether this daemon was too busy to begin the check on time
   */
  repairClosedStreams(
    linked: ReadonlyMap<string, readonly Connection[]>,
    isLate = false,
  ): StreamRepairResult {
    let reopened = 0
    const peersToReconnect: string[] = []
    for (const peer of this.#strikes.keys()) if (!linked.has(peer)) this.#strikes.delete(peer)
    for (const [peer, connections] of linked) {
      if (this.isOpen(peer)) {
        this.#strikes.delete(peer)
        continue
      }
      if (this.#opening.has(peer)) continue
      const strikes = (this.#strikes.get(peer) ?? 0) + (isLate ? 0 : 1)
      this.#strikes.set(peer, strikes)
      if (strikes > (this.#isOutboundOpen(peer) ? INBOUND_STRIKES_MAX : WATCHDOG_STRIKES_MAX)) {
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
