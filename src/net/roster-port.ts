/** What the transport needs of the roster (`roster/protocol/network.ts`). Until it is in force, nothing changes on the wire. */
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import type { IdentifyPush } from '@libp2p/identify'
import type { ConnectionEncrypter, Libp2p, MessageStream } from '@libp2p/interface'
import type { PeerId } from './transport.ts'

export type RosterNode = Libp2p<{ identifyPush: IdentifyPush }>

export interface RosterPort {
  readonly hasRoster: boolean
  admits(peer: PeerId): boolean
  isRemoved(peer: PeerId): boolean
  /** The addresses in the tickets that this daemon was given. They name no peer. */
  addressesFromJoinTickets(): readonly string[]
  /** The addresses in the latest receipt of each member. They are not validated. */
  memberAddresses(): { peer: PeerId; addresses: readonly string[] }[]
  /** Exchanges rosters on a connection that has no muxer yet. Throws if the peer refuses this daemon. */
  exchangeInHandshake(stream: MessageStream, peer: PeerId, signal?: AbortSignal): Promise<void>
  /** Answers daemons that have a ticket instead of a secret. */
  createJoinEncrypter(components: NoiseComponents): ConnectionEncrypter
  /** Called before the node starts. */
  attach(node: RosterNode): Promise<void>
}

/** What the links between leaves and members need of the roster, at both ends (`roster/protocol/leaf-roster-sync.ts`). */
export interface LeafRosterPort extends Pick<
  RosterPort,
  'addressesFromJoinTickets' | 'memberAddresses'
> {
  /** Whether a member has said, since the start, that this daemon was removed. */
  readonly wasRemovedFromFleet: boolean
  isMember(peer: PeerId): boolean
  /** Exchanges rosters before the link begins. Then asks `accepts`, and returns its answer. Throws if the peer refuses this daemon. */
  exchangeInHandshake(
    stream: MessageStream,
    peer: PeerId,
    accepts: () => boolean,
    signal: AbortSignal,
  ): Promise<boolean>
  /** On a member: keeps the roster of a leaf up to date. */
  serveLeafLink(leaf: PeerId, link: RosterLink): RosterReceiver
  /** On a leaf: answers its member. */
  answerUpstreamLink(member: PeerId, link: RosterLink): RosterReceiver
}

/** A link, as far as it carries the roster. */
export interface RosterLink {
  /** The stream of its handshake. */
  stream: MessageStream
  send(bytes: Uint8Array): void
  end(reason: string): void
}

export interface RosterReceiver {
  /** Throws PROTOCOL_VIOLATION. */
  receive(bytes: Uint8Array): void
  /** The link has ended. */
  close(): void
}
