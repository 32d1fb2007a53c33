/**
 * The transport port: what the core needs from a network.
 *
 * A *link* to a peer is up when messages can pass both ways, and down when they cannot. There is at most one link per peer.
 * Messages on a link arrive whole, and in order within a lane, until the link goes down; messages in flight are then
 * lost. Gossip may lose messages: each subscriber gets a payload once, never, or sometimes several times. The author does
 * not get its own.
 *
 * Handlers are called synchronously, one at a time, never during a call of this port, and never after `close` was called.
 * Messages of a peer come only between its `linkUp` and its `linkDown`.
 *
 * Every implementation passes `test/integration/contract/transport.ts`.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { MapRole } from '../api/maps.ts'
import type { PeerId } from '../api/membership.ts'
import type { TransportCounters } from '../api/status.ts'

export type { PeerId, TransportCounters }

/**
 * Small messages that must not wait use `control`, and the parts of pulls use `bulk`. Messages keep their order within a
 * lane, but not between the lanes.
 */
export type Lane = 'control' | 'bulk'

/** Largest message on a link, bytes: one item with the largest value and key, its envelope, and the dots of its siblings. */
export const MESSAGE_BYTES_MAX = 17 * 1024 * 1024

/** Largest gossip payload, bytes. Above about 64 KiB gossipsub's recovery of lost messages stops working. */
export const GOSSIP_BYTES_MAX = 64 * 1024

/**
 * Largest number of bytes that wait for one peer. A message that does not fit is dropped and counted, and anti-entropy
 * recovers its content.
 */
export const SEND_QUEUE_BYTES_MAX = 40 * 1024 * 1024

/**
 * How a gossip payload travels on to other members:
 *
 * - `relayTo`: one copy to each of these neighbours. With `isRedundant`, also as by `forward`.
 * - `forward`: with the redundancy of the transport. That is gossipsub's mesh and its recovery, or every channel of a named map.
 * - `ignore`: not at all, because no neighbour needs it.
 * - `reject`: not even to leaves, because it is malformed (R16 fault-containment).
 */
export type GossipVerdict = Relay | 'forward' | 'ignore' | 'reject'

export interface Relay {
  relayTo: readonly PeerId[]
  isRedundant?: boolean
}

export function usesRedundancy(verdict: GossipVerdict): boolean {
  return typeof verdict === 'string' ? verdict === 'forward' : verdict.isRedundant === true
}

export interface TransportHandlers {
  /** `role`: what the peer is to this map. If absent, a member. */
  linkUp(peer: PeerId, address: string, role?: MapRole): void
  /** `silentMs`: the link has ended because nothing came for this long. */
  linkDown(peer: PeerId, reason: string, silentMs?: number): void
  message(peer: PeerId, bytes: Uint8Array): void
  /** A large message from or to the peer is in flight, and a further part has arrived. */
  progress?(peer: PeerId): void
  /** Gossip for the peer was dropped because its link is behind. The link has room now. */
  gossipSkipped?(peer: PeerId): void
  /** What is sent to the peer may not arrive, or arrives again. The link stays up, unless it is being drained. */
  suspect?(peer: PeerId, isSuspect: boolean): void
  /** `from` is the connected peer that sent it here: the author itself, or another one. */
  gossip(author: PeerId, bytes: Uint8Array, from: PeerId): GossipVerdict
  /** A gossip payload with pub/sub messages, which are no part of the map (`Transport.publishPubsub`). */
  pubsub?(author: PeerId, bytes: Uint8Array, from: PeerId): GossipVerdict
  /**
   * Another process runs with the identity of this peer, on a copied data directory. Called on both sides whenever they
   * meet. Exactly one of them gets `startedLater`.
   */
  duplicateIdentity?(address: string, startedLater: boolean): void
}

export interface Neighbour {
  peer: PeerId
  /** Multiaddr of the other end of the connection. */
  address: string
  direction: 'inbound' | 'outbound'
  /** Wall clock, milliseconds. */
  connectedAt: number
  /** Whether gossip streams are open both ways. */
  gossip: boolean
  /** What a leaf is to the map; absent for a member. */
  role?: MapRole
}

export function assertSendable({ byteLength }: Uint8Array): void {
  if (byteLength <= MESSAGE_BYTES_MAX) return
  throw new TypeError(`a message of ${byteLength} bytes is above ${MESSAGE_BYTES_MAX}`)
}

export function createTransportCounters(): TransportCounters {
  return {
    messagesSent: 0,
    messagesReceived: 0,
    bytesSent: 0,
    bytesReceived: 0,
    messagesDropped: 0,
    gossipPublished: 0,
    gossipReceived: 0,
    gossipDuplicates: 0,
    gossipRejected: 0,
    gossipSkipped: 0,
    gossipBytesPublished: 0,
    gossipBytesReceived: 0,
    gossipStreamsReopened: 0,
    dialsFailed: 0,
    connectionsInbound: 0,
    handshakesInbound: 0,
    peersTurnedAway: 0,
    gossipTurnedAway: 0,
    linksGivenUp: 0,
    protocolViolations: 0,
  }
}

export interface Transport {
  readonly self: PeerId
  /** Multiaddrs, with peer id, at which others can dial this peer. Known after `start`. */
  addresses(): string[]
  /** Begins to listen and to dial. Throws LISTEN_FAILED. */
  start(handlers: TransportHandlers): Promise<void>
  /**
   * Queues a message. False if there is no link or no room: then the message is dropped and counted. From this call on the
   * bytes belong to the transport, and must not change. A message above MESSAGE_BYTES_MAX is a TypeError.
   */
  send(peer: PeerId, lane: Lane, bytes: Uint8Array): boolean
  /**
   * Sends to every subscriber, without a guarantee. Never throws, never waits. A payload above GOSSIP_BYTES_MAX is dropped
   * and counted.
   */
  publish(bytes: Uint8Array): void
  /** As `publish`, for Pub/Sub messages. They pass only between members. */
  publishPubsub?(bytes: Uint8Array): void
  /** Dials, and waits for the link. Remembers the address. Throws BAD_ADDRESS, or CONNECT_FAILED with the probable cause. */
  connect(address: string): Promise<PeerId>
  /** Ends the link, and does not dial this peer for `retryAfterMs`. */
  disconnect(peer: PeerId, reason: string, retryAfterMs: number): void
  neighbours(): Neighbour[]
  counters(): TransportCounters
  /** Ends every link without calling `linkDown`, and releases everything that the transport has. */
  close(): Promise<void>
}
