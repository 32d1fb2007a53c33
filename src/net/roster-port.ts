/** What the transport needs of the roster (`roster/network.ts`). Until it is in force, nothing changes on the wire. */
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import type { ConnectionEncrypter, Libp2p, MessageStream } from '@libp2p/interface'
import type { PeerId } from './transport.ts'

export interface RosterPort {
  readonly isInForce: boolean
  admits(peer: PeerId): boolean
  isRemoved(peer: PeerId): boolean
  /** The addresses in the tickets that this daemon was given. They name no peer. */
  ticketAddresses(): readonly string[]
  /** The addresses in the latest receipt of each member. They are not validated. */
  memberAddresses(): { peer: PeerId; addresses: readonly string[] }[]
  /** Exchanges rosters on a connection that has no muxer yet. Throws if the peer refuses this daemon. */
  exchangeInHandshake(stream: MessageStream, peer: PeerId, signal?: AbortSignal): Promise<void>
  /** Answers daemons that have a ticket instead of a secret. */
  joinEncrypter(components: NoiseComponents): ConnectionEncrypter
  /** Called before the node starts. */
  attach(node: Libp2p): Promise<void>
}
