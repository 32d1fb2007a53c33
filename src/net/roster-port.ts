/** What the transport needs of the roster (`roster/network.ts`). Until it is in force, nothing changes on the wire. */
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import type { ConnectionEncrypter, Libp2p, MessageStream } from '@libp2p/interface'
import type { PeerId } from './transport.ts'

export interface RosterPort {
  readonly isInForce: boolean
  admits(peer: PeerId): boolean
  isRemoved(peer: PeerId): boolean
  /** Of the tickets that this daemon was given, without a peer id. */
  ticketAddresses(): readonly string[]
  /** By the latest receipt of each member. They are not checked. */
  memberAddresses(): { peer: PeerId; addresses: readonly string[] }[]
  /** Exchanges rosters on a connection that has no muxer yet. Throws if the peer refuses this daemon. */
  meet(stream: MessageStream, peer: PeerId, signal?: AbortSignal): Promise<void>
  /** Answers daemons that have a ticket instead of a secret. */
  joins(components: NoiseComponents): ConnectionEncrypter
  /** Called before the node starts. */
  attach(node: Libp2p): Promise<void>
}
