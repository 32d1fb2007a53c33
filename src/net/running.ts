/** What the parts of a transport share: what exists always, and what exists only while it runs. */
import type { AddressBook } from './address/address-book.ts'
import type { Bootstrap } from './dial/bootstrap.ts'
import type { Channels } from './channels/channels.ts'
import type { MemberStreams } from './channels/member-streams.ts'
import type { KnownNames } from './connect/known-names.ts'
import type { DialFailures } from './dial/dial-failures.ts'
import type { DialControl, Dialler } from './dial/dialler.ts'
import type { Discovery } from './discovery/mdns.ts'
import type { Libp2pTransportOptions } from './fleet-transport.ts'
import type { FleetGate } from './admission/gate.ts'
import type { Gossip } from './gossip/gossip.ts'
import type { KeepAlive } from './failure-detection/keep-alive.ts'
import type { LeafServer } from './leaf-links/leaf-server.ts'
import type { Links } from './link/links.ts'
import type { Log } from '../log.ts'
import type { Node } from './node.ts'
import type { SelfConnectionDetector } from './admission/self-connection-detector.ts'
import type { GossipPayloadChannel } from './gossip/payloads.ts'
import type { PeerExchange } from './discovery/peer-exchange.ts'
import type { ExchangeSchedule } from './discovery/exchange-schedule.ts'
import type { MemberTargets } from './policy/member-targets.ts'
import type { PeerId, TransportCounters, TransportHandlers } from './transport.ts'
import type { Libp2pTransportTuning } from './tuning.ts'

export interface Running {
  node: Node
  links: Links
  memberStreams: MemberStreams
  gossip: Gossip
  payloads: GossipPayloadChannel
  targets: MemberTargets
  dialler: Dialler
  bootstrap: Bootstrap
  book: AddressBook
  names: KnownNames
  exchange: PeerExchange
  exchangeSchedule: ExchangeSchedule
  discovery: Discovery | undefined
  handlers: TransportHandlers
  keepAlive: KeepAlive
}

export interface TransportHost {
  self: PeerId
  options: Libp2pTransportOptions
  tuning: Libp2pTransportTuning
  counters: TransportCounters
  gate: FleetGate
  own: SelfConnectionDetector
  channels: Channels
  leaves: LeafServer | undefined
  dialFailures: DialFailures
  log: Log
  /** Undefined until the parts are connected, and from the moment of `close`. Then no handler is called. */
  running(): Running | undefined
  /** Dials and waits for the link. */
  dial(addresses: string[], control?: DialControl): Promise<PeerId>
  /** Calls a handler; undefined where it throws. */
  guard<T>(name: string, call: () => T): T | undefined
}
