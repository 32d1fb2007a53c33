/** Connects the parts of a transport with each other. Then lets them listen. */
import { peerIdFromString } from '@libp2p/peer-id'
import type { Connection, Stream } from '@libp2p/interface'
import { AddressBook } from './address/address-book.ts'
import { CHANNELS_PROTOCOL, MemberStreams } from './channels/member-streams.ts'
import { KnownNames } from './connect/known-names.ts'
import { Bootstrap } from './dial/bootstrap.ts'
import { Dialler, REAL_ENVIRONMENT } from './dial/dialler.ts'
import { watchMemberLinks } from './watched-links.ts'
import { MemberTargets } from './policy/member-targets.ts'
import type { MemberTargetsDeps } from './policy/member-targets.ts'
import { fallbackAddresses } from './dial/fallback.ts'
import type { FallbackHost } from './dial/fallback.ts'
import { createMdnsDiscovery } from './discovery/mdns.ts'
import type { Discovery } from './discovery/mdns.ts'
import { Gossip } from './gossip/gossip.ts'
import { KeepAlive } from './failure-detection/keep-alive.ts'
import { LEAF_HANDSHAKES_MAX } from './leaf-links/leaf-server.ts'
import { LINK_PROTOCOL, LINK_STREAMS_MAX } from './link/link.ts'
import { LinkEventHandler } from './link-event-handler.ts'
import { Links } from './link/links.ts'
import { drainLink } from './surplus-links.ts'
import { createNode } from './node.ts'
import type { Node } from './node.ts'
import { GossipPayloadChannel } from './gossip/payloads.ts'
import { PEERS_PROTOCOL, PeerExchange } from './discovery/peer-exchange.ts'
import type { Running, TransportHost } from './running.ts'
import { ExchangeSchedule } from './discovery/exchange-schedule.ts'
import type { PeerId, TransportHandlers } from './transport.ts'

/** Makes the parts of a transport. They do not listen or dial yet. */
export async function assembleTransport(
  host: TransportHost,
  handlers: TransportHandlers,
): Promise<Running> {
  const { self, options, tuning, counters, gate, own, log } = host
  const book = await AddressBook.open(options.addressBookFile, log)
  const names = new KnownNames(options.namesFile, log)
  await names.load()
  const { privateKey, listen, announce = [], topic, tls } = options
  const { connectionEncrypters: encrypters } = gate
  const addresses = { listen, announce, ports: book, tls }
  const leafSocketsMax = tuning.leavesMax + LEAF_HANDSHAKES_MAX
  const admission = { encrypters, gate, leafSocketsMax }
  const node = await createNode({ ...addresses, ...admission, privateKey, topic, tuning })
  const gossip = new Gossip(node.services.pubsub, topic, counters, (peer, payload) =>
    links.maySendGossipNowElseQueue(peer, payload),
  )
  const payloads = new GossipPayloadChannel({
    gossip,
    counters,
    allows: (peer) => gate.allows(peer),
    guard: (name, call) => host.guard(name, call),
    heard: (peer) => links.recordPeerActivity(peer),
    published: () => {
      links.pingAfterPublish()
      dialler.onWrite()
    },
    log,
  })
  const changes = new LinkEventHandler(host, handlers)
  const links: Links = new Links({
    self,
    connections: (peer) => node.getConnections(peerIdFromString(peer)),
    tuning,
    counters,
    events: changes,
    partials: host.channels.partials,
    log,
  })
  node.addEventListener('connection:open', ({ detail }) => changes.onConnectionOpened(detail))
  node.addEventListener('connection:close', ({ detail }) => links.onConnectionClosed(detail))
  node.addEventListener('peer:identify', ({ detail }) => changes.onIdentified(detail))
  const linkedPeers = (): PeerId[] => [...links.entries()].map(([peer]) => peer)
  const { members, needsAllBootstrap = () => false } = options
  const bootstrap = new Bootstrap(options.bootstrap, {
    listed: (endpoints) => targets.setBootstrap(endpoints),
    isOwn: (address) => own.isOwnAddress(address),
    isUrgent: needsAllBootstrap,
    tuning,
    log,
  })
  const targets: MemberTargets = new MemberTargets(bootstrap.addresses(), {
    ...REAL_ENVIRONMENT,
    self,
    changed: () => dialler.onTargetsChanged(),
    linked: () => new Set(linkedPeers()),
    allows: (peer) => gate.mayDial(peer),
    isOwn: (address) => own.isOwnAddress(address),
    isGone: (peer) => members?.isPermanentlyGone(peer) === true,
    isReachable: members && ((peer) => members.isReachable(peer)),
    needsAllBootstrap,
    roster: options.roster,
    fallback: createFallbackAddressProvider(host, node, book),
    book,
    tuning,
    log,
  })
  const dialler: Dialler = new Dialler(targets, tuning, {
    dial: (to, control) => host.dial(to, control),
    links: watchMemberLinks(links, book, host.channels),
    names,
    networkChanged: () => bootstrap.onNetworkChanged(),
  })
  const exchange = new PeerExchange({
    self,
    neighbours: linkedPeers,
    connectionTo: (peer) => links.connectionTo(peer),
    book,
    accepts: () => gate.acceptedSecretIds(),
    allows: (peer) => gate.allows(peer),
    learned: (peers) => targets.onAddressesLearned(peers),
    leaving: (peer) => drainLink(host, peer),
  })
  const exchangeSchedule = new ExchangeSchedule({
    exchange: tuning.exchangePeers ? exchange : undefined,
    log,
  })
  const silent = (forMs: number): Connection[] =>
    links.silentConnections(node.getConnections(), forMs)
  const keepAlive = new KeepAlive(silent, tuning.pingAfterMs, (stepMs) => {
    links.checkLiveness(stepMs)
    host.leaves?.sendStatusAndCheckLiveness(stepMs)
    host.channels.pruneSeenCache()
  })
  const overLinks = {
    links,
    memberStreams: new MemberStreams(host),
    exchange,
    exchangeSchedule,
    keepAlive,
  }
  const lan = createLanDiscovery(host, node, targets)
  return {
    node,
    book,
    names,
    gossip,
    payloads,
    targets,
    dialler,
    bootstrap,
    ...overLinks,
    discovery: lan,
    handlers,
  }
}

function createFallbackAddressProvider(
  host: TransportHost,
  node: Node,
  book: AddressBook,
): MemberTargetsDeps['fallback'] {
  const { self, gate, own } = host
  const { roster, members } = host.options
  if (roster === undefined) return undefined
  const isDialled = (peer: PeerId): boolean =>
    gate.mayDial(peer) && members?.isPermanentlyGone(peer) !== true
  const sources: FallbackHost = {
    self,
    roster,
    book,
    addresses: () => node.getMultiaddrs().map(String),
    isDialled,
    isAccountedFor: (peer) => !isDialled(peer) || members?.isReachable(peer) === true,
    isOwn: (address) => own.isOwnAddress(address),
  }
  return (isAlone) => fallbackAddresses(sources, isAlone)
}

/** The search of the local network, if there is one. */
function createLanDiscovery(
  host: TransportHost,
  node: Node,
  targets: MemberTargets,
): Discovery | undefined {
  const { self, options, tuning, gate, log } = host
  if (options.discovery === undefined) return undefined
  const found = (peer: PeerId, addresses: string[]): void => {
    if (peer !== self && gate.mayDial(peer)) targets.onPeerDiscovered(peer, addresses)
  }
  return createMdnsDiscovery(node, options.discovery, tuning.discoveryIntervalMs, found, log)
}

export async function listen(
  { tuning, options }: TransportHost,
  { node, links, memberStreams, exchange }: Running,
): Promise<void> {
  await node.handle(
    LINK_PROTOCOL,
    (stream, connection) => links.onStreamOpened(stream, connection),
    {
      maxInboundStreams: LINK_STREAMS_MAX,
      maxOutboundStreams: LINK_STREAMS_MAX,
    },
  )
  await node.handle(
    CHANNELS_PROTOCOL,
    (stream, connection) => memberStreams.onStreamOpened(stream, connection),
    { maxInboundStreams: LINK_STREAMS_MAX, maxOutboundStreams: LINK_STREAMS_MAX },
  )
  if (tuning.exchangePeers) {
    const receive = (stream: Stream, { remotePeer }: Connection): Promise<void> =>
      exchange.receive(stream, remotePeer.toString())
    await node.handle(PEERS_PROTOCOL, receive, { maxInboundStreams: LINK_STREAMS_MAX })
  }
  await options.roster?.attach(node)
  await node.start()
}
