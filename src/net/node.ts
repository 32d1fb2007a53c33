/** The libp2p node: every setting that differs from the defaults of libp2p, with the reason. */
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import { identify, identifyPush } from '@libp2p/identify'
import type { Identify, IdentifyPush } from '@libp2p/identify'
import { ping } from '@libp2p/ping'
import type { Ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { createLibp2p } from 'libp2p'
import type { Libp2p } from 'libp2p'
import type { ConnectionEncrypter, ConnectionGater, PrivateKey } from '@libp2p/interface'
import { gossipService } from './gossip/gossip.ts'
import type { GossipService, GossipTuning } from './gossip/gossip.ts'
import { webSockets } from './websocket/transport.ts'
import type { WebSocketTls } from './websocket/settings.ts'
import { ACCEPT_BACKLOG } from './libp2p/probes.ts'
import { letEncryptersTakeOverConnections } from './libp2p/hand-over.ts'
import { identifyPeers } from './libp2p/identify.ts'
import { withStableListenPorts } from './libp2p/patches/last-ports.ts'
import type { LastPorts } from './libp2p/patches/last-ports.ts'
import { createMuxer } from './libp2p/patches/muxer.ts'
import { advertisedAddresses, rawTransport } from './libp2p/raw-transport.ts'
import type { RawTransport } from './libp2p/raw-transport.ts'

export type Node = Libp2p<{
  identify: Identify
  identifyPush: IdentifyPush
  ping: Ping
  pubsub: GossipService
  rawTransport: RawTransport
}>

export interface NodeTuning extends GossipTuning {
  /** How long an address may take to answer at all. */
  connectTimeoutMs: number
  /**
   * How long a dial may take in total, and for each address with its handshake, on both sides. A peer that has answered is
   * there, but may be busy, as when a whole fleet starts on few CPUs. If its handshake timed out then, the work
   * would be lost and begin again with the next dial, until nothing else is done.
   */
  dialTimeoutMs: number
  addressDialTimeoutMs: number
}

/** Connections that are in their handshake. In a fleet that restarts, all dial at once. */
const PENDING_CONNECTIONS_MAX = 128
/** New connections per second from one address. A whole fleet may use the same address. */
const CONNECTIONS_PER_SECOND_MAX = 100
const PARALLEL_DIALS_MAX = 32

export interface Gate {
  /** Something connected, and nothing is known about it yet. */
  onInboundConnection(): void
  allows(peer: string): boolean
  mayDial(peer: string): boolean
  /** A peer with the secret was refused. */
  recordRejectedPeer(peer: string): void
}

/** libp2p asks the gater when the handshake has proved which peer it is, before a muxer or a stream exists. */
function createConnectionGater(gate: Gate): ConnectionGater {
  const denies = (peer: { toString(): string }): boolean => {
    const allowed = gate.allows(peer.toString())
    if (!allowed) gate.recordRejectedPeer(peer.toString())
    return !allowed
  }
  return {
    denyInboundConnection: () => {
      gate.onInboundConnection()
      return false
    },
    denyOutboundConnection: (peer) => !gate.mayDial(peer.toString()),
    denyInboundEncryptedConnection: denies,
    denyOutboundEncryptedConnection: denies,
  }
}

/** Options that reach `net.connect` unchanged. The type in libp2p names only some of them. */
function socketOptions({ connectTimeoutMs }: NodeTuning): { noDelay: boolean; timeout: number } {
  return { noDelay: true, timeout: connectTimeoutMs }
}

export async function createNode(options: {
  privateKey: PrivateKey
  listen: string[]
  announce: string[]
  topic: string
  encrypters: ((components: NoiseComponents) => ConnectionEncrypter)[]
  /** Which peers with the secret may connect; all if absent. */
  gate?: Gate
  /** Connections that an encrypter may take away from libp2p. */
  leafSocketsMax?: number
  ports?: LastPorts
  tls?: WebSocketTls | undefined
  tuning: NodeTuning
}): Promise<Node> {
  const { listen, announce, ports, tls, leafSocketsMax = 0, tuning } = options
  const sockets = tcp({
    backlog: ACCEPT_BACKLOG,
    // `keep-alive.ts` decides about silent connections. This timer would blame the peer for a pause of this process.
    inboundSocketInactivityTimeout: 0,
    outboundSocketInactivityTimeout: 0,
    dialOpts: socketOptions(tuning),
  })
  const overHttp = await webSockets(
    { readCa: tls?.readCa, connectTimeoutMs: tuning.connectTimeoutMs },
    {
      addresses: listen,
      createServer: tls?.createServer,
      requestTimeoutMs: tuning.addressDialTimeoutMs,
      socketsMax: tuning.connectionsMax + PENDING_CONNECTIONS_MAX + leafSocketsMax,
    },
  )
  const node: Node = await createLibp2p({
    start: false,
    privateKey: options.privateKey,
    addresses: {
      listen,
      announce,
      // libp2p does not announce a public address or name until a third party has confirmed it, and there is none.
      announceFilter: (confirmed) => (announce.length > 0 ? confirmed : advertisedAddresses(node)),
    },
    transports: [
      letEncryptersTakeOverConnections(sockets),
      letEncryptersTakeOverConnections(overHttp),
    ].map((make) => (ports === undefined ? make : withStableListenPorts(make, ports))),
    connectionEncrypters: options.encrypters,
    ...(options.gate === undefined ? {} : { connectionGater: createConnectionGater(options.gate) }),
    streamMuxers: [createMuxer()],
    connectionManager: {
      maxConnections: tuning.connectionsMax,
      maxIncomingPendingConnections: PENDING_CONNECTIONS_MAX,
      inboundConnectionThreshold: CONNECTIONS_PER_SECOND_MAX,
      maxParallelDials: PARALLEL_DIALS_MAX,
      dialTimeout: tuning.dialTimeoutMs,
      addressDialTimeout: tuning.addressDialTimeoutMs,
      inboundUpgradeTimeout: tuning.addressDialTimeoutMs,
      // The dialler repeats failed dials.
      reconnectRetries: 0,
    },
    // `keep-alive.ts` watches the connections.
    connectionMonitor: { enabled: false },
    // By default addresses expire, also those of connected peers. This store has connected peers only; see Libp2pTransport.
    peerStore: { maxAddressAge: Infinity, maxPeerAge: Infinity },
    services: {
      identify: identify({ runOnConnectionOpen: false }),
      // Only a new roster is pushed. Addresses travel by peer exchange.
      identifyPush: identifyPush({ runOnSelfUpdate: false, debounce: 0 }),
      ping: ping(),
      pubsub: gossipService(options.topic, tuning),
      rawTransport,
    },
  })
  identifyPeers(node)
  return node
}

/** Removes peers that are gone. The store of libp2p would keep every peer forever. */
export async function sweepPeerStore(node: Node): Promise<void> {
  for (const { id } of await node.peerStore.all()) {
    if (node.getConnections(id).length === 0) await node.peerStore.delete(id)
  }
}
