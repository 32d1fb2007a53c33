/** Members and leaves on loopback, with real rosters and the real network, but without engines. */
import type { MessageStream } from '@libp2p/interface'
import { tcp } from '@libp2p/tcp'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import type { MapAccess, MapRole } from '../../../src/api/maps.ts'
import { addressWithoutPeerId } from '../../../src/net/address/addresses.ts'
import { decodeChannelMessage, encodeChannelMessage } from '../../../src/net/channels/messages.ts'
import type { ChannelMessage, MemberImpairment } from '../../../src/net/channels/messages.ts'
import type { FleetTransport, Libp2pTransportOptions } from '../../../src/net/fleet-transport.ts'
import { createLeafEncrypter, leafHandshakeOf } from '../../../src/net/leaf-links/handshake.ts'
import { createLeafNetwork } from '../../../src/net/leaf-links/leaf-network.ts'
import type { LeafNetwork, LeafNetworkOptions } from '../../../src/net/leaf-links/leaf-network.ts'
import { createLibp2pTransport } from '../../../src/net/libp2p-transport.ts'
import { Link } from '../../../src/net/link/link.ts'
import type { Grants, MapNetwork } from '../../../src/net/map-network.ts'
import { createTransportCounters } from '../../../src/net/transport.ts'
import type { GossipVerdict, PeerId, Transport } from '../../../src/net/transport.ts'
import { TUNING_DEFAULTS } from '../../../src/net/tuning.ts'
import { RosterNetwork } from '../../../src/roster/protocol/network.ts'
import { sign } from '../../../src/roster/records/signed.ts'
import type { Signed } from '../../../src/roster/records/signed.ts'
import { notingLog, SECRET, TEST_TUNING } from '../../integration/contract/libp2p-world.ts'
import type { LogLine } from '../../integration/contract/libp2p-world.ts'
import { Machine } from '../roster/machines.ts'
import { until } from '../../harness/waits.ts'

const FINGERPRINT_KEY = new Uint8Array(32).fill(3)
export const LEAF_PROTOCOL = leafHandshakeOf(FINGERPRINT_KEY).protocol

/** A started map, and what its handlers received. */
export class Noted {
  readonly transport: Transport
  readonly links = new Map<PeerId, MapRole>()
  ups = 0
  readonly messages: Buffer[] = []
  /** `AUTHOR: PAYLOAD`. */
  readonly gossip: string[] = []
  readonly skipped: PeerId[] = []
  verdict: GossipVerdict = 'forward'

  constructor(transport: Transport) {
    this.transport = transport
  }

  static async start(network: MapNetwork, map: string): Promise<Noted> {
    const noted = new Noted(network.transportOf(map))
    await noted.transport.start({
      linkUp: (peer, _address, role = 'member') => {
        noted.ups++
        noted.links.set(peer, role)
      },
      linkDown: (peer) => noted.links.delete(peer),
      message: (_peer, bytes) => noted.messages.push(Buffer.from(bytes)),
      gossipSkipped: (peer) => noted.skipped.push(peer),
      gossip: (author, bytes) => {
        noted.gossip.push(`${author}: ${Buffer.from(bytes).toString('latin1', 0, 20)}`)
        return noted.verdict
      },
      pubsub: () => 'forward',
    })
    return noted
  }

  linksTo(...peers: { peer: PeerId }[]): Promise<unknown> {
    return until(
      'the channels',
      () => this.links.size === peers.length && peers.every(({ peer }) => this.links.has(peer)),
    )
  }
}

interface Daemon<Network> {
  peer: PeerId
  machine: Machine
  network: Network
  log: LogLine[]
}
export type Member = Daemon<FleetTransport> & {
  main: Noted
  address: string
  impairment?: MemberImpairment | undefined
  /** The record with its address. */
  receipt?: Signed
}
export type Leaf = Daemon<LeafNetwork>

/** A listed leaf that sends what a test tells it. */
export interface Rogue {
  peer: PeerId
  stream: MessageStream
  link: Link<MessageStream>
  received: ChannelMessage[]
  send(message: ChannelMessage): void
  /** Accepts the offer of a map, and returns its channel. */
  open(map: string): Promise<number>
}

export class LeafFleet {
  admin!: Machine
  /** By `LEAF MAP`. All daemons see a change at once. */
  readonly #access = new Map<string, MapAccess>()
  readonly #networks: MapNetwork[] = []
  readonly #ends: (() => unknown)[] = []

  static use(): () => LeafFleet {
    let fleet: LeafFleet
    beforeEach(async () => {
      fleet = new LeafFleet()
      fleet.admin = await Machine.found()
    })
    afterEach(() => Promise.all(fleet.#ends.map((end) => Promise.resolve(end()))))
    return () => fleet
  }

  grant({ peer }: { peer: PeerId }, map: string, access: MapAccess | undefined): void {
    if (access === undefined) this.#access.delete(`${peer} ${map}`)
    else this.#access.set(`${peer} ${map}`, access)
    for (const network of this.#networks) network.applyRosterPermissions()
  }

  async member(machine = this.admin, more: Partial<Libp2pTransportOptions> = {}): Promise<Member> {
    const { roster, grants, log, lines } = this.#partsOf(machine, [])
    const network: FleetTransport = createLibp2pTransport({
      privateKey: machine.identity,
      listen: ['/ip4/127.0.0.1/tcp/0'],
      bootstrap: [],
      topic: 'test',
      admission: [SECRET],
      roster,
      leaves: {
        fingerprintKey: FINGERPRINT_KEY,
        roster: roster.leaves,
        grants,
        sizeOf: () => 1024 * 1024,
        impairments: () => () => member.impairment,
      },
      log,
      ...more,
      tuning: { ...TEST_TUNING, ...more.tuning },
    })
    this.#run(machine, roster, network)
    const main = await Noted.start(network, 'default')
    const address = network.addresses()[0]!
    const { peer, identity } = machine
    const member: Member = { peer, machine, network, log: lines, main, address }
    const version = (machine.roster.removalReceiptOf(peer)?.version ?? 0) + 1
    const receipt = {
      peer,
      removals: 0,
      latest: [],
      addresses: [addressWithoutPeerId(address)],
      version,
    }
    const signed = await sign(identity, 'receipt', receipt)
    member.receipt = signed
    await machine.roster.mergeRemovalReceipt(signed)
    return member
  }

  listLeaf(maps: Record<string, MapAccess> = {}): Promise<Machine> {
    return this.admin.add(`leaf${this.admin.roster.size}`, { leaf: true }).then((machine) => {
      for (const [map, access] of Object.entries(maps)) this.grant(machine, map, access)
      return machine
    })
  }

  async leaf(...given: Parameters<LeafFleet['unstartedLeaf']>): Promise<Leaf> {
    const leaf = this.unstartedLeaf(...given)
    await leaf.network.start()
    return leaf
  }

  unstartedLeaf(
    machine: Machine,
    tickets: string[] = [],
    more: Partial<LeafNetworkOptions> = {},
  ): Leaf {
    const { roster, grants, log, lines } = this.#partsOf(machine, tickets.map(addressWithoutPeerId))
    const network = createLeafNetwork({
      privateKey: machine.identity,
      fingerprintKey: FINGERPRINT_KEY,
      roster: roster.leaves,
      grants,
      log,
      ...more,
      tuning: { ...TEST_TUNING, dialBackoffMinMs: 10, dialBackoffMaxMs: 100, ...more.tuning },
    })
    this.#run(machine, roster, network)
    return { peer: machine.peer, machine, network, log: lines }
  }

  async rogue(machine: Machine, member: Member): Promise<Rogue> {
    let stream!: MessageStream
    const node = await createLibp2p({
      privateKey: machine.identity,
      transports: [tcp()],
      connectionEncrypters: [
        (components: Parameters<typeof createLeafEncrypter>[1]) => {
          const encrypter = createLeafEncrypter(FINGERPRINT_KEY, components)
          const secureOutbound: typeof encrypter.secureOutbound = async (...given) => {
            const secured = await encrypter.secureOutbound(...given)
            stream = secured.connection
            return secured
          }
          return { ...encrypter, secureOutbound }
        },
      ],
      connectionMonitor: { enabled: false },
    })
    this.#ends.push(() => {
      stream.abort(new Error('the test is over'))
      return node.stop()
    })
    await node.dial(multiaddr(member.address))
    const { leaves } = this.#partsOf(machine, []).roster
    await leaves.exchangeInHandshake(stream, member.peer, () => true, AbortSignal.timeout(30_000))
    const received: ChannelMessage[] = []
    const link = new Link(stream, TUNING_DEFAULTS, createTransportCounters(), {
      up: () => undefined,
      message: (bytes) => received.push(decodeChannelMessage(bytes)!),
      down: () => undefined,
    })
    link.openOnDuplexStream(stream)
    await until('the status', () => received.length > 0)
    const send: Rogue['send'] = (message) => link.send('control', encodeChannelMessage(message))
    const open = async (map: string): Promise<number> => {
      const offer = () => received.findLast((one) => one.kind === 'offer' && one.map === map)
      await until('an offer', () => offer() !== undefined)
      const { channel } = offer()!
      send({ kind: 'accept', channel })
      return channel
    }
    return { peer: machine.peer, stream, link, received, send, open }
  }

  #partsOf(machine: Machine, tickets: string[]) {
    const lines: LogLine[] = []
    const log = notingLog(lines)
    let wasRemoved = false
    const roster = new RosterNetwork({
      wasRemoved: () => wasRemoved,
      onRemoved: () => void (wasRemoved = true),
      self: machine.peer,
      roster: () => machine.roster,
      adopt: (successor) => void (machine.state.roster = successor),
      lostChanges: () => undefined,
      onReport: () => undefined,
      onStranger: () => undefined,
      addressesFromJoinTickets: () => tickets,
      inviter: { secretOf: () => undefined, redeem: () => Promise.reject(new Error('no ticket')) },
      log,
    })
    const grants: Grants = {
      isLeaf: (peer) => machine.roster.membershipOf(peer) === 'leaf',
      accessOf: (leaf, map) => this.#access.get(`${leaf} ${map}`),
      mapsOf: (leaf) =>
        [...this.#access.keys()].flatMap((key) => (key.startsWith(leaf) ? key.split(' ')[1]! : [])),
    }
    return { roster, grants, log, lines }
  }

  #run(machine: Machine, roster: RosterNetwork, network: FleetTransport | LeafNetwork): void {
    this.#networks.push(network)
    machine.roster.onChange = () => {
      network.applyRosterPermissions()
      roster.broadcastUpdates()
    }
    this.#ends.push(() => {
      roster.stop()
      return network.close()
    })
  }
}
