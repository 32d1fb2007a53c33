/**
 * The transport over libp2p: TCP or WebSockets, Noise with the fleet's admission secrets, yamux, gossipsub.
 *
 * Its parts are floors; imports point down this table (`test/unit/build/layers.test.ts`).
 *
 * | where                   | what                                                         |
 * |-------------------------|--------------------------------------------------------------|
 * | `assemble.ts`           | how the parts are connected                                  |
 * | `upkeep.ts`             | periodic maintenance                                         |
 * | `link-event-handler.ts` | what the parts do when a link changes                        |
 * | `leaf-links/`           | the connection of a leaf, at both ends                       |
 * | `channels/`             | the links and the gossip of named maps, and of readers       |
 * | `dial/`                 | carries out the policy, and remembers why dials failed       |
 * | `discovery/`            | how peers are found                                          |
 * | `node.ts`               | the settings of libp2p                                       |
 * | `admission/`            | who may connect                                              |
 * | `gossip/`               | broadcasts                                                   |
 * | `websocket/`            | connections through proxies and web servers                  |
 * | `link/`                 | messages between two peers                                   |
 * | `connect/`              | names, Happy Eyeballs, and the errors of a connect           |
 * | `failure-detection/`    | pings, and suspect and dead links                            |
 * | `libp2p/`               | the streams of libp2p, and its patches                       |
 * | `policy/`               | when to probe, dial, replace and prune; it has no I/O        |
 * | `address/`              | addresses, and the address book                              |
 *
 * A link is up some milliseconds after its connection. Gossip works 50 to 150 ms later; what is published before that does
 * not reach the peer.
 */
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { DEFAULT_MAP } from '../api/maps.ts'
import type { AdmissionSecret, HandshakeListener } from './admission/admission.ts'
import type { BookEntry } from './address/address-book.ts'
import { parseAddress } from './address/addresses.ts'
import { assembleTransport, listen } from './assemble.ts'
import { Channels } from './channels/channels.ts'
import type { MapTransport } from './channels/map-transport.ts'
import type { Endpoint } from './dial/bootstrap.ts'
import { connectFailedError, listenFailedError } from './connect/connect-errors.ts'
import { DialFailures } from './dial/dial-failures.ts'
import type { Failure } from './dial/dial-failures.ts'
import type { DialControl } from './dial/dialler.ts'
import { dialLink } from './dial/dial-link.ts'
import type { FleetTransport, Libp2pTransportOptions } from './fleet-transport.ts'
import { FleetGate } from './admission/gate.ts'
import { callCatchingErrors } from './guard.ts'
import { LeafServer } from './leaf-links/leaf-server.ts'
import { SelfConnectionDetector } from './admission/self-connection-detector.ts'
import type { Running, TransportHost } from './running.ts'
import { createStartNonce } from './admission/start-nonce.ts'
import { assertSendable, createTransportCounters } from './transport.ts'
import { TUNING_DEFAULTS } from './tuning.ts'
import { TransportMaintenance } from './upkeep.ts'
import type {
  Lane,
  Neighbour,
  PeerId,
  Transport,
  TransportCounters,
  TransportHandlers,
} from './transport.ts'

/** Throws BAD_ADDRESS. */
export function createLibp2pTransport(options: Libp2pTransportOptions): FleetTransport {
  return new Libp2pTransport(options)
}

const stoppingError = (): Error => new Error('this daemon is stopping')

class Libp2pTransport implements FleetTransport {
  readonly self: PeerId
  readonly #host: TransportHost
  /** The channels of `default`, which lead only to readers. */
  readonly #readers: MapTransport
  #running: Running | undefined
  #upkeep: TransportMaintenance | undefined
  #started = false
  /** Ends dials in progress. */
  readonly #closing = new AbortController()

  constructor(options: Libp2pTransportOptions) {
    for (const address of [...options.listen, ...(options.announce ?? []), ...options.bootstrap]) {
      parseAddress(address)
    }
    this.self = peerIdFromPrivateKey(options.privateKey).toString()
    const nonce = Buffer.from(options.nonce ?? createStartNonce())
    const counters = createTransportCounters()
    const { log, leaves } = options
    const tuning = { ...TUNING_DEFAULTS, ...options.tuning }
    const isKnown = (peer: PeerId): boolean => this.#running?.book.get(peer) !== undefined
    const allows = (peer: PeerId): boolean => options.allows?.(peer) ?? true
    const channels = new Channels({
      self: this.self,
      isLeaf: false,
      grants: leaves?.grants,
      sizeOf: leaves?.sizeOf,
      addresses: () => this.addresses(),
      connect: (address) => this.connect(address),
      mayWrite: (author, map) =>
        leaves?.grants.accessOf(author, map) === 'write' || this.#host.gate.allows(author),
      started: () => this.#running?.memberStreams.openMissingStreams(),
      wrote: () => this.#running?.dialler.onWrite(),
      reopenMs: tuning.reopenMs,
      memory: options.memory,
      log,
    })
    this.#host = {
      self: this.self,
      options,
      tuning,
      counters,
      dialFailures: new DialFailures(options.bootstrap, isKnown),
      own: new SelfConnectionDetector({
        nonce: nonce.toString('hex'),
        log,
        duplicate: (address, startedLater) => this.#onDuplicateIdentity(address, startedLater),
      }),
      gate: new FleetGate(options, {
        self: this.self,
        nonce,
        connections: () => this.#running?.node.getConnections() ?? [],
        handshake: (handshake) => this.#onHandshake(handshake),
        leafEncrypter: leaves && ((components) => this.#host.leaves!.createEncrypter(components)),
        detectHandshakeStall: (peer, step) => this.#detectHandshakeStall(peer, step),
        counters,
        log,
      }),
      channels,
      leaves: leaves && new LeafServer({ channels, allows, tuning, counters, log }, leaves),
      log,
      running: () => this.#running,
      dial: (addresses, control) => this.#dial(addresses, control),
      guard: (name, call) => callCatchingErrors(log, name, call),
    }
    this.#readers = channels.transportOf(DEFAULT_MAP, counters)
  }

  addresses(): string[] {
    return this.#running?.node.getMultiaddrs().map(String) ?? []
  }

  async start(handlers: TransportHandlers): Promise<void> {
    if (this.#started) throw new TypeError('a transport is started once')
    this.#started = true
    const running = await assembleTransport(this.#host, handlers)
    this.#running = running
    try {
      await listen(this.#host, running)
    } catch (error) {
      await this.close()
      throw listenFailedError(this.#host.options.listen, error)
    }
    void this.#readers.start(handlers)
    running.payloads.subscribe({
      ...handlers,
      gossip: (author, bytes, from) => {
        const verdict = handlers.gossip(author, bytes, from)
        if (verdict !== 'reject') this.#readers.broadcast(author, bytes)
        return verdict
      },
    })
    this.#upkeep = new TransportMaintenance(this.#host, running)
    running.dialler.start()
    running.bootstrap.start()
    await running.discovery?.start()
  }

  send(peer: PeerId, lane: Lane, bytes: Uint8Array): boolean {
    if (this.#isLeaf(peer)) return this.#readers.send(peer, lane, bytes)
    assertSendable(bytes)
    const taken = this.#running?.links.send(peer, lane, bytes) ?? false
    if (!taken) this.#host.counters.messagesDropped++
    return taken
  }

  publish(bytes: Uint8Array): void {
    if (this.#running === undefined) this.#host.counters.messagesDropped++
    else this.#running.payloads.publish(bytes)
    this.#readers.broadcast(this.self, bytes)
  }

  publishPubsub(bytes: Uint8Array): void {
    this.#running?.payloads.publishPubsub(bytes)
  }

  async connect(text: string): Promise<PeerId> {
    const { peer } = parseAddress(text)
    const running = this.#running
    if (running === undefined) throw connectFailedError(text, stoppingError())
    if (peer !== undefined) {
      running.targets.resume(peer)
      if (running.links.isUp(peer)) return peer
    }
    try {
      return await this.#dial([text])
    } catch (error) {
      throw connectFailedError(text, error)
    }
  }

  disconnect(peer: PeerId, reason: string, retryAfterMs: number): void {
    if (this.#isLeaf(peer)) return this.#readers.disconnect(peer, reason, retryAfterMs)
    this.#host.dialFailures.recordRefusal(peer, reason)
    this.#running?.targets.pause(peer, retryAfterMs)
    this.#running?.links.disconnect(peer, reason)
  }

  neighbours(): Neighbour[] {
    const running = this.#running
    if (running === undefined) return []
    return [...running.links.entries()].map(([peer, { connection, connectedAt }]) => ({
      peer,
      address: String(connection.remoteAddr),
      direction: connection.direction,
      connectedAt,
      gossip: running.gossip.isOpen(peer),
    }))
  }

  connectedLeaves(): Neighbour[] {
    return this.#host.leaves?.connectedLeaves() ?? []
  }

  transportOf(map: string): Transport {
    if (map !== DEFAULT_MAP) return this.#host.channels.transportOf(map)
    return {
      self: this.self,
      addresses: () => this.addresses(),
      start: (handlers) => this.start(handlers),
      send: (peer, lane, bytes) => this.send(peer, lane, bytes),
      publish: (bytes) => this.publish(bytes),
      publishPubsub: (bytes) => this.publishPubsub(bytes),
      connect: (address) => this.connect(address),
      disconnect: (peer, reason, retryAfterMs) => this.disconnect(peer, reason, retryAfterMs),
      neighbours: () => [...this.neighbours(), ...this.#readers.neighbours()],
      counters: () => this.counters(),
      close: () => this.close(),
    }
  }

  applyRosterPermissions(): void {
    this.#enforceLeafPermissions()
  }

  replaceSecrets(secrets: AdmissionSecret[]): PeerId[] {
    const ended = this.#host.gate.replaceSecrets(secrets)
    this.#running?.exchangeSchedule.broadcastPeerList()
    this.#running?.targets.resetBackoff()
    return ended
  }

  acceptedSecretIds(): string[] {
    return this.#host.gate.acceptedSecretIds()
  }

  secretIdsAcceptedBy(peer: PeerId): string[] | undefined {
    return this.#running?.exchange.secretIdsAcceptedBy(peer)
  }

  disconnectDisallowedPeers(): PeerId[] {
    const ended = [
      ...this.#host.gate.disconnectDisallowedPeers(),
      ...this.#enforceLeafPermissions(),
    ]
    this.#running?.targets.resetBackoff()
    return ended
  }

  addressBookEntries(): BookEntry[] {
    return [...(this.#running?.book.entries() ?? [])]
  }

  forget(peer: PeerId): boolean {
    const running = this.#running
    if (running === undefined) return false
    const linked = running.links.isUp(peer)
    const known = running.book.forget(peer)
    this.#host.dialFailures.forget(peer)
    if (linked) running.links.disconnect(peer, 'an operator forgot it')
    return linked || known
  }

  bootstrapEndpoints(): Endpoint[] {
    return this.#running?.bootstrap.endpoints() ?? []
  }

  dialFailures(): Failure[] {
    const { dialFailures, own } = this.#host
    const ofAddresses = dialFailures
      .failures()
      .filter(({ address = '' }) => !own.isOwnAddress(address))
    return [...ofAddresses, ...(this.#running?.bootstrap.dnsNameFailures() ?? [])]
  }

  wasTried(address: string): boolean {
    const { dialFailures } = this.#host
    const endpoints = this.#running?.bootstrap.addressesOf(address)
    return (
      dialFailures.wasTried(address) ||
      endpoints?.every((one) => dialFailures.wasTried(one)) === true
    )
  }

  counters(): TransportCounters {
    return { ...this.#host.counters }
  }

  async close(): Promise<void> {
    const running = this.#running
    this.#started = true
    this.#running = undefined
    const mapsClosed = this.#host.channels.close()
    if (running === undefined) return mapsClosed
    this.#host.leaves?.close()
    running.memberStreams.close()
    this.#upkeep?.stop()
    running.exchangeSchedule.stop()
    running.keepAlive.stop()
    running.bootstrap.stop()
    running.dialler.stop()
    this.#closing.abort(stoppingError())
    await running.discovery?.stop()
    running.links.close()
    await running.node.stop()
    await running.book.close()
    await running.names.close()
  }

  /** Also a leaf that has just been removed, or has just lost its connection. */
  #isLeaf(peer: PeerId): boolean {
    const { leaves, options } = this.#host
    return leaves?.has(peer) === true || options.leaves?.grants.isLeaf(peer) === true
  }

  #enforceLeafPermissions(): PeerId[] {
    const ended = this.#host.leaves?.disconnectDisallowedLeaves() ?? []
    this.#host.channels.applyRosterPermissions()
    this.#running?.memberStreams.openMissingStreams()
    return ended
  }

  async #dial(addresses: string[], control?: DialControl): Promise<PeerId> {
    try {
      if (this.#running === undefined) throw new Error('the transport is closed')
      const reached = await dialLink(
        {
          ...this.#running,
          detectHandshakeStall: (peer, step) => this.#detectHandshakeStall(peer, step),
        },
        addresses,
        this.#host.tuning.dialTimeoutMs,
        this.#closing.signal,
        control,
      )
      this.#host.dialFailures.recordSuccess(addresses, reached)
      this.#running?.bootstrap.recordSuccess(addresses[0] ?? '', reached)
      return reached
    } catch (error) {
      if (control?.cancelled.aborted === true) throw error
      this.#host.counters.dialsFailed++
      this.#host.dialFailures.recordFailure(addresses, error)
      this.#running?.bootstrap.recordFailure(addresses[0] ?? '', error)
      throw error
    }
  }

  #detectHandshakeStall(peer: PeerId, handshakeStep: Promise<void>): Promise<void> {
    const { dialFailures, tuning } = this.#host
    // The deadline of the other side began earlier, with the connection.
    return dialFailures.detectHandshakeStall(peer, handshakeStep, tuning.addressDialTimeoutMs / 2)
  }

  #onDuplicateIdentity(address: string, startedLater: boolean): void {
    const handlers = this.#running?.handlers
    this.#host.guard('duplicateIdentity', () =>
      handlers?.duplicateIdentity?.(address, startedLater),
    )
  }

  #onHandshake(handshake: Parameters<HandshakeListener>[0]): void {
    const { peer, address, nonce } = handshake
    if (handshake.direction === 'inbound') this.#host.counters.handshakesInbound++
    if (nonce === undefined) return
    if (peer === this.self) this.#host.own.onHandshake(handshake, nonce)
    else this.#running?.links.onHandshakeDone(peer, address, nonce)
  }
}
