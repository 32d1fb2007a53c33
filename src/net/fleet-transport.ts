/** The settings of a transport over libp2p, and what it offers in addition to the port that the core needs. */
import type { PrivateKey } from '@libp2p/interface'
import type { RequestMemoryBudget } from '../core/memory/request-memory.ts'
import type { AdmissionSecret } from './admission/admission.ts'
import type { BookEntry } from './address/address-book.ts'
import type { Endpoint } from './dial/bootstrap.ts'
import type { Failure } from './dial/dial-failures.ts'
import type { LeavesOptions } from './leaf-links/leaf-server.ts'
import type { Log } from '../log.ts'
import type { MapNetwork } from './map-network.ts'
import type { MemberView } from './member-view.ts'
import type { RosterPort } from './roster-port.ts'
import type { Neighbour, PeerId, Transport } from './transport.ts'
import type { Libp2pTransportTuning } from './tuning.ts'
import type { WebSocketTls } from './websocket/settings.ts'

export interface Libp2pTransportOptions {
  privateKey: PrivateKey
  /** The start nonce of this process (`start-nonce.ts`). */
  nonce?: Uint8Array
  /** Multiaddrs to listen on. Without any, the peer can only dial. */
  listen: string[]
  /** Multiaddrs that are advertised instead of the listen addresses. */
  announce?: string[]
  /** Addresses that are tried for as long as the transport runs. A peer id at the end is optional. Without one, a name stands for a peer at each of its addresses. */
  bootstrap: string[]
  /** For `wss` addresses. */
  tls?: WebSocketTls
  /** Name of the service for searching the local network. If absent, it is not searched. */
  discovery?: string
  /** The gossip topic. */
  topic: string
  /** The secrets of the fleet. The first is offered first when dialling, and all are accepted. */
  admission: AdmissionSecret[]
  log: Log
  /** Which of the peers with a secret may connect. Asked at every connection and for every gossip payload. */
  allows?: (peer: PeerId) => boolean
  roster?: RosterPort
  /** Leaves are accepted only with this, and only while the roster is in force. */
  leaves?: LeavesOptions
  /** Absent if the daemon keeps no member list. */
  members?: MemberView
  /** Whether the daemon needs an answer from every bootstrap address now, even if there are enough links. */
  needsAllBootstrap?: () => boolean
  /** The file for known peers. Without it they are forgotten at the end. */
  addressBookFile?: string
  /** The same for the IP addresses of names. */
  namesFile?: string
  /** Bounds the parts of interrupted messages that are kept. */
  memory?: RequestMemoryBudget
  tuning?: Partial<Libp2pTransportTuning>
}

/**
 * The network of a member, whose peers and address book can be changed while it runs. It is also the transport of `default`, and
 * differs from `transportOf('default')` only in that `neighbours` lists no readers. `close` closes the transports of all maps.
 */
export interface FleetTransport extends Transport, MapNetwork {
  /** The connected leaves, with or without channels. */
  connectedLeaves(): Neighbour[]
  /** Broadcasts pub/sub messages to all daemons. As `publish`: without a guarantee, and never above GOSSIP_BYTES_MAX. */
  publishPubsub(bytes: Uint8Array): void
  /** Accepts exactly these secrets from now on. Closes connections that were made with another one, and returns their peers. */
  replaceSecrets(secrets: AdmissionSecret[]): PeerId[]
  /** The labels of the secrets in their order. */
  acceptedSecretIds(): string[]
  /** The labels that a linked peer accepts, by its latest report; absent without a report. */
  secretIdsAcceptedBy(peer: PeerId): string[] | undefined
  /** Asks `allows` and the roster again about all connected peers. Returns those whose connections were closed. */
  disconnectDisallowedPeers(): PeerId[]
  /** The address book. */
  addressBookEntries(): BookEntry[]
  /** Ends the link with a peer and removes it from the address book. False if it was unknown. */
  forget(peer: PeerId): boolean
  /** Why peers and configured addresses are not linked: the last failure of each. */
  dialFailures(): Failure[]
  /** What the configured addresses stand for now, and who has answered there. */
  bootstrapEndpoints(): Endpoint[]
  /** Whether the address, or the peer that it names, was dialled since the start, with any result, or connected by itself. */
  wasTried(address: string): boolean
}
