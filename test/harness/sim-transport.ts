/**
 * The network of simulated fleets as a transport: for daemons in one process, and so that the contract of transports
 * checks it. Time comes from the caller. The address of peer `x` is `/memory/x`.
 */
import { HearsayError } from '../../src/errors.ts'
import type { CoreEvent } from '../../src/core/contract/events.ts'
import {
  GOSSIP_BYTES_MAX,
  MESSAGE_BYTES_MAX,
  createTransportCounters,
} from '../../src/net/transport.ts'
import type {
  GossipVerdict,
  Lane,
  Neighbour,
  PeerId,
  Transport,
  TransportCounters,
  TransportHandlers,
} from '../../src/net/transport.ts'
import { SimGossip } from './sim-gossip.ts'
import type { GossipFaults, GossipHost, Payload } from './sim-gossip.ts'
import { SimNetwork } from './sim-network.ts'
import type { LinkFaults, NetworkHost, Station } from './sim-network.ts'

const ADDRESS_PREFIX = '/memory/'
const REDIAL_MS = 500

const CALM: LinkFaults & GossipFaults = {
  linkDelay: [1, 3],
  linkReset: 0,
  bandwidth: 100_000_000,
  gossipDelay: [1, 3],
  gossipLoss: 0,
  gossipDuplicate: 0,
}

export interface TransportNetworkOptions {
  seed: number
  /** Runs a task after `delayMs` of the caller's time. Tasks of the same moment run in the order of the calls. */
  schedule(delayMs: number, task: () => void): void
  now(): number
}

/** It outlives its transports, as a machine outlives processes. */
class Machine implements Station {
  readonly index: number
  readonly id: string
  run = 0
  transport: SimTransport | undefined
  /** Peers that it dials by itself, because it was told to or has met them. */
  readonly known = new Set<Machine>()

  constructor(index: number, id: string) {
    this.index = index
    this.id = id
  }

  get isOn(): boolean {
    return this.transport !== undefined
  }

  get awake(): boolean {
    return this.isOn
  }

  hears(): boolean {
    return true
  }
}

export class TransportNetwork implements NetworkHost<Machine>, GossipHost<Machine> {
  readonly seed: number
  readonly nodes: Machine[] = []
  readonly faults = { ...CALM }
  readonly links: SimNetwork<Machine>
  readonly gossip: SimGossip<Machine>
  readonly #options: TransportNetworkOptions

  constructor(options: TransportNetworkOptions) {
    this.#options = options
    this.seed = options.seed
    this.links = new SimNetwork(this, (a, b) => a.known.has(b) || b.known.has(a))
    this.gossip = new SimGossip(this, this.links)
  }

  /** A peer of this network. After it was closed, a new one may have the same id. */
  transport(peer: PeerId, { bootstrap = [] }: { bootstrap?: string[] } = {}): Transport {
    const dials = bootstrap.map((address) => this.machine(peerOf(address)))
    return new SimTransport(this, this.machine(peer), dials)
  }

  machine(id: string): Machine {
    const known = this.nodes.find((machine) => machine.id === id)
    if (known !== undefined) return known
    const machine = new Machine(this.nodes.length, id)
    this.nodes.push(machine)
    return machine
  }

  // What the simulated network and its gossip need.

  get time(): number {
    return this.#options.now()
  }

  schedule(delay: number, run: () => void): void {
    this.#options.schedule(delay, run)
  }

  dispatch(machine: Machine, event: CoreEvent): void {
    machine.transport?.take(event)
  }

  note(): void {}

  take(machine: Machine, { author, bytes }: Payload<Machine>, from: Machine): GossipVerdict {
    return machine.transport?.takeGossip(author.id, bytes, from.id) ?? 'ignore'
  }

  copied(machine: Machine): void {
    machine.transport?.copied()
  }
}

/** In real time, for tests of daemons. */
export function liveNetwork(): TransportNetwork {
  return new TransportNetwork({
    seed: 1,
    schedule: (delayMs, task) => void setTimeout(task, delayMs),
    now: () => performance.now(),
  })
}

type Up = Pick<Neighbour, 'direction' | 'connectedAt'>

class SimTransport implements Transport {
  readonly self: PeerId
  readonly #network: TransportNetwork
  readonly #machine: Machine
  readonly #bootstrap: readonly Machine[]
  readonly #counters = createTransportCounters()
  readonly #up = new Map<PeerId, Up>()
  /** Why this side ended a link. */
  readonly #reasons = new Map<PeerId, string>()
  #handlers: TransportHandlers | undefined

  constructor(network: TransportNetwork, machine: Machine, bootstrap: readonly Machine[]) {
    this.#network = network
    this.#machine = machine
    this.#bootstrap = bootstrap
    this.self = machine.id
  }

  addresses(): string[] {
    return this.#handlers === undefined ? [] : [ADDRESS_PREFIX + this.self]
  }

  start(handlers: TransportHandlers): Promise<void> {
    const { links, gossip } = this.#network
    this.#handlers = handlers
    this.#machine.transport = this
    this.#machine.run++
    gossip.started(this.#machine)
    links.started(this.#machine)
    for (const machine of this.#bootstrap) {
      this.#machine.known.add(machine)
      this.#keepDialling(machine, 0)
    }
    return Promise.resolve()
  }

  #keepDialling(machine: Machine, delayMs: number): void {
    this.#network.schedule(delayMs, () => {
      if (this.#handlers === undefined || this.#network.links.linked(this.#machine, machine)) return
      if (machine.awake) return this.#network.links.connect(this.#machine, machine)
      this.#counters.dialsFailed++
      this.#keepDialling(machine, REDIAL_MS)
    })
  }

  send(peer: PeerId, lane: Lane, bytes: Uint8Array): boolean {
    if (bytes.byteLength > MESSAGE_BYTES_MAX) {
      throw new TypeError(`a message of ${bytes.byteLength} bytes is above ${MESSAGE_BYTES_MAX}`)
    }
    const to = this.#network.machine(peer)
    const taken =
      this.#handlers !== undefined &&
      this.#network.links.linked(this.#machine, to) &&
      this.#network.links.send(this.#machine, to, lane, bytes)
    if (taken) {
      this.#counters.messagesSent++
      this.#counters.bytesSent += bytes.byteLength
    } else this.#counters.messagesDropped++
    return taken
  }

  publish(bytes: Uint8Array): void {
    if (this.#handlers === undefined || bytes.byteLength > GOSSIP_BYTES_MAX) {
      this.#counters.messagesDropped++
      return
    }
    this.#counters.gossipPublished++
    this.#counters.gossipBytesPublished += bytes.byteLength
    this.#network.gossip.publish(this.#machine, bytes.slice())
  }

  async connect(address: string): Promise<PeerId> {
    const peer = peerOf(address)
    const machine = this.#network.machine(peer)
    const { links } = this.#network
    const refuse = (reason: string): never => {
      this.#counters.dialsFailed++
      throw new HearsayError('CONNECT_FAILED', `cannot connect to ${address}: ${reason}`)
    }
    if (this.#handlers === undefined) refuse('this daemon is stopping')
    if (machine === this.#machine) refuse('it is this daemon itself')
    // Handlers must not be called during this call.
    await new Promise<void>((resolve) => this.#network.schedule(1, resolve))
    if (this.#network.links.linked(this.#machine, machine)) return peer
    if (!machine.awake) refuse('nothing listens there')
    this.#machine.known.add(machine)
    links.release(this.#machine, machine)
    links.connect(this.#machine, machine)
    return peer
  }

  disconnect(peer: PeerId, reason: string, retryAfterMs: number): void {
    this.#reasons.set(peer, reason)
    this.#network.links.hangUp(this.#machine, this.#network.machine(peer), retryAfterMs)
  }

  neighbours(): Neighbour[] {
    return [...this.#up]
      .filter(([peer]) => this.#network.links.linked(this.#machine, this.#network.machine(peer)))
      .map(([peer, up]) => ({ peer, address: ADDRESS_PREFIX + peer, ...up, gossip: true }))
  }

  counters(): TransportCounters {
    return { ...this.#counters }
  }

  close(): Promise<void> {
    if (this.#handlers === undefined) return Promise.resolve()
    this.#handlers = undefined
    this.#up.clear()
    this.#machine.transport = undefined
    this.#network.links.crashed(this.#machine)
    return Promise.resolve()
  }

  // What the network calls.

  take(event: CoreEvent): void {
    if (event.type === 'linkUp') this.#linkUp(event.peer, event.dialled === true)
    else if (event.type === 'linkDown') this.#linkDown(event.peer)
    else if (event.type === 'message') {
      this.#counters.messagesReceived++
      this.#counters.bytesReceived += event.bytes.byteLength
      this.#handlers?.message(event.peer, event.bytes)
    }
  }

  #linkUp(peer: PeerId, dialled: boolean): void {
    // The end of the earlier link may not have been noticed yet.
    this.#linkDown(peer)
    this.#machine.known.add(this.#network.machine(peer))
    const direction = dialled ? 'outbound' : 'inbound'
    this.#up.set(peer, { direction, connectedAt: this.#network.time })
    this.#handlers?.linkUp(peer, ADDRESS_PREFIX + peer)
  }

  #linkDown(peer: PeerId): void {
    if (!this.#up.delete(peer)) return
    this.#handlers?.linkDown(peer, this.#reasons.get(peer) ?? 'the link was lost')
    this.#reasons.delete(peer)
  }

  takeGossip(author: PeerId, bytes: Uint8Array, from: PeerId): GossipVerdict {
    this.#counters.gossipReceived++
    this.#counters.gossipBytesReceived += bytes.byteLength
    const verdict = this.#handlers?.gossip(author, bytes.slice(), from) ?? 'ignore'
    if (verdict === 'reject') this.#counters.gossipRejected++
    return verdict
  }

  copied(): void {
    this.#counters.gossipDuplicates++
  }
}

function peerOf(address: string): PeerId {
  const peer = address.startsWith(ADDRESS_PREFIX) ? address.slice(ADDRESS_PREFIX.length) : ''
  if (/^[^/\s]+$/.test(peer)) return peer
  throw new HearsayError(
    'BAD_ADDRESS',
    `cannot use the address ${JSON.stringify(address)}: it looks like ${ADDRESS_PREFIX}PEER here`,
  )
}
