/**
 * The leaves that are connected to a member. libp2p never has their connections (`libp2p/hand-over.ts`). So there is no gossipsub,
 * peer exchange or Pub/Sub for them, and they count towards no limit of the members (L2).
 */
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import type { ConnectionEncrypter, MessageStream } from '@libp2p/interface'
import type { Log } from '../../log.ts'
import { ChannelLink } from '../channels/channel-link.ts'
import type { Channels } from '../channels/channels.ts'
import { timeoutSignal } from '../deadlines.ts'
import type { LeavesOptions } from '../fleet-transport.ts'
import { handOver } from '../libp2p/hand-over.ts'
import { refuseEmptyPackets } from '../libp2p/patches/empty-packets.ts'
import { zeroCounters } from '../transport.ts'
import type { Neighbour, PeerId, TransportCounters } from '../transport.ts'
import type { Libp2pTransportTuning } from '../tuning.ts'
import { leafEncrypter } from './handshake.ts'

/** Handshakes of leaves at one time. They have this limit to themselves, so a member gets in while a thousand leaves return. */
export const LEAF_HANDSHAKES_MAX = 128

export interface LeavesHost {
  channels: Channels
  /** The allow list. */
  allows(peer: PeerId): boolean
  tuning: Libp2pTransportTuning
  counters: TransportCounters
  log: Log
}

export class Leaves {
  readonly #host: LeavesHost
  readonly #options: LeavesOptions
  readonly #links = new Map<PeerId, ChannelLink>()
  readonly #handshakes = new Set<MessageStream>()
  /** Each map counts its own messages, so nobody reads these. */
  readonly #linkCounters = zeroCounters()
  /** What the leaves were told last. */
  #isCutOff = false
  #hasLoggedFull = false
  #isClosed = false

  constructor(host: LeavesHost, options: LeavesOptions) {
    this.#host = host
    this.#options = options
  }

  encrypter(components: NoiseComponents): ConnectionEncrypter {
    const encrypter = leafEncrypter(this.#options.fingerprintKey, components)
    return {
      protocol: encrypter.protocol,
      secureInbound: (connection) => {
        if (this.#handshakes.size >= LEAF_HANDSHAKES_MAX || this.#isClosed) {
          return Promise.reject(new Error('no leaf is accepted now'))
        }
        void this.#admit(connection, encrypter)
        return Promise.reject(handOver(connection))
      },
      // A member offers this last, to a peer that has none of its secrets.
      secureOutbound: () => Promise.reject(new Error('could not negotiate /noise')),
    }
  }

  has(peer: PeerId): boolean {
    return this.#links.has(peer)
  }

  neighbours(): Neighbour[] {
    return [...this.#links.values()].map((link) => link.neighbour)
  }

  /** Ends the connections of those that are no longer allowed, and returns them. */
  recheck(): PeerId[] {
    const ended = [...this.#links.values()].filter(({ peer }) => !this.#isAllowed(peer))
    for (const link of ended) link.end('it is no longer admitted')
    return ended.map(({ peer }) => peer)
  }

  /** Called every `stepMs`. */
  check(stepMs: number): void {
    for (const link of this.#links.values()) link.checkLiveness(stepMs)
    if (this.#links.size > 0) this.#updateStatus()
  }

  close(): void {
    this.#isClosed = true
    for (const connection of this.#handshakes) connection.abort(new Error('closing'))
    for (const link of this.#links.values()) link.end('closing')
  }

  async #admit(connection: MessageStream, encrypter: ConnectionEncrypter): Promise<void> {
    const { tuning, counters, log } = this.#host
    const address = 'remoteAddr' in connection ? String(connection.remoteAddr) : 'unknown'
    const { signal, clear } = timeoutSignal(tuning.addressDialTimeoutMs)
    this.#handshakes.add(connection)
    try {
      const secured = await encrypter.secureInbound(connection, { signal })
      refuseEmptyPackets(secured.connection)
      const peer = secured.remotePeer.toString()
      counters.handshakesInbound++
      const { roster } = this.#options
      const accepts = (): boolean => this.#accepts(peer)
      const isAccepted = await roster.exchangeInHandshake(secured.connection, peer, accepts, signal)
      if (!isAccepted || this.#isClosed || !accepts()) {
        throw new Error(`${peer} is refused`)
      }
      this.#link(peer, address, secured.connection)
    } catch (error) {
      log.debug({ address, err: error }, 'leaf not admitted')
      connection.abort(error as Error)
    } finally {
      clear()
      this.#handshakes.delete(connection)
    }
  }

  #isAllowed(peer: PeerId): boolean {
    return this.#options.grants.isLeaf(peer) && this.#host.allows(peer)
  }

  /** Counts a refusal. */
  #accepts(peer: PeerId): boolean {
    const { tuning, counters, log } = this.#host
    const hasRoom = this.#links.has(peer) || this.#links.size < tuning.leavesMax
    if (hasRoom && this.#isAllowed(peer)) return true
    counters.peersTurnedAway++
    if (!hasRoom && !this.#hasLoggedFull) {
      this.#hasLoggedFull = true
      log.warn({ max: tuning.leavesMax }, 'leaves are refused: raise connections.leaves')
    }
    return false
  }

  #link(peer: PeerId, address: string, stream: MessageStream): void {
    const { channels, tuning, counters, log } = this.#host
    this.#links.get(peer)?.end('the leaf connected again')
    this.#updateStatus()
    const roster = this.#options.roster.lead(peer, {
      stream,
      send: (bytes) => link.sendRoster(bytes),
      end: (reason) => link.end(reason),
    })
    const link: ChannelLink = new ChannelLink(channels, {
      peer,
      address,
      direction: 'inbound',
      stream,
      leads: true,
      isPeerLeaf: true,
      tuning,
      counters: this.#linkCounters,
      roster: (bytes) => roster.receive(bytes),
      down: (reason, isViolation) => {
        this.#links.delete(peer)
        channels.remove(link)
        roster.close()
        if (isViolation) counters.protocolViolations++
        // A leaf can repeat that at will, so it is no warning.
        log.debug({ peer, reason }, 'leaf disconnected')
      },
    })
    this.#links.set(peer, link)
    log.debug({ peer, address }, 'leaf connected')
    link.sendStatus(this.#isCutOff)
    channels.add(link)
  }

  #updateStatus(): void {
    const isCutOff = this.#options.isCutOff?.() ?? false
    if (isCutOff === this.#isCutOff) return
    this.#isCutOff = isCutOff
    for (const link of this.#links.values()) link.sendStatus(isCutOff)
  }
}
