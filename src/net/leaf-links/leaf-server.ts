/**
 * The leaves that are connected to a member. libp2p never has their connections (`libp2p/hand-over.ts`). So there is no gossipsub,
 * peer exchange or Pub/Sub for them, and they count towards no limit of the members
 * (L2 no-secret-for-leaves).
 */
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import type { ConnectionEncrypter, MessageStream } from '@libp2p/interface'
import type { Log } from '../../log.ts'
import type { Channels } from '../channels/channels.ts'
import { OF_REFUSED_VERSION } from '../channels/messages.ts'
import type { MemberImpairment } from '../channels/messages.ts'
import { setPauseAwareTimeout, timeoutSignal } from '../deadlines.ts'
import { markTakenOverAndCreateError } from '../libp2p/hand-over.ts'
import { refuseEmptyPackets } from '../libp2p/patches/empty-packets.ts'
import type { LeafObserver } from '../leaf-observer.ts'
import type { Grants } from '../map-network.ts'
import type { LeafRosterPort } from '../roster-port.ts'
import type { Neighbour, PeerId, TransportCounters } from '../transport.ts'
import type { Libp2pTransportTuning } from '../tuning.ts'
import { createLeafEncrypter } from './handshake.ts'
import { LeafConnection } from './leaf-connection.ts'
import type { LeafConnectionHost } from './leaf-connection.ts'

/**
 * Handshakes of leaves at one time. They have this limit to themselves, so a member gets in while a thousand leaves return.
 * Further leaves wait in the order of their arrival.
 */
export const LEAF_HANDSHAKES_MAX = 128
/** What a leaf may send while it waits. The first message of Noise has 34 bytes. */
const WAITING_BYTES_MAX = 1024

/** What a member needs to serve leaves. */
export interface LeavesOptions {
  fingerprintKey: Uint8Array
  roster: LeafRosterPort
  grants: Grants
  /** Bytes that a named map may hold. They bound the messages of its writers. */
  sizeOf?: (map: string) => number
  /**
   * Why a leaf should prefer another member (L4 single-uplink). The result serves all leaves of one
   * moment.
   */
  impairments?: () => (leaf: PeerId) => MemberImpairment | undefined
  observer?: LeafObserver
  /** Whether the roster lists a leaf. Members then exchange reports, also without a named map. */
  hasLeaves?: () => boolean
}

export interface LeafServerHost {
  channels: Channels
  /** The allow list. */
  allows(peer: PeerId): boolean
  tuning: Libp2pTransportTuning
  counters: TransportCounters
  log: Log
}

export class LeafServer {
  readonly #host: LeafServerHost
  readonly #options: LeavesOptions
  readonly #connectionHost: LeafConnectionHost
  readonly #connections = new Map<PeerId, LeafConnection>()
  readonly #handshakes = new Set<MessageStream>()
  /** With the function that begins the handshake. */
  readonly #waiting = new Map<MessageStream, () => void>()
  #hasLoggedFull = false
  #isClosed = false

  constructor(host: LeafServerHost, options: LeavesOptions) {
    this.#host = host
    this.#options = options
    const { channels, tuning, counters, log } = host
    const down: LeafConnectionHost['down'] = (connection, reason, isViolation) => {
      const { peer } = connection.link
      if (this.#connections.get(peer) === connection) this.#connections.delete(peer)
      if (isViolation) counters.protocolViolations++
      // A leaf can repeat that at will, so it is no warning.
      log.debug({ peer, reason }, 'leaf disconnected')
    }
    const { roster, observer } = options
    this.#connectionHost = { channels, tuning, roster, observer, down }
  }

  createEncrypter(components: NoiseComponents): ConnectionEncrypter {
    const encrypter = createLeafEncrypter(this.#options.fingerprintKey, components)
    return {
      protocol: encrypter.protocol,
      secureInbound: (connection) => {
        if (this.#waiting.size >= this.#host.tuning.leavesMax || this.#isClosed) {
          return Promise.reject(new Error('no leaf is accepted now'))
        }
        if (this.#handshakes.size < LEAF_HANDSHAKES_MAX) void this.#admit(connection, encrypter)
        else this.#enqueue(connection, encrypter)
        return Promise.reject(markTakenOverAndCreateError(connection))
      },
      // A member offers this last, to a peer that has none of its secrets.
      secureOutbound: () => Promise.reject(new Error('could not negotiate /noise')),
    }
  }

  has(peer: PeerId): boolean {
    return this.#connections.has(peer)
  }

  connectedLeaves(): Neighbour[] {
    return Array.from(this.#connections.values(), ({ neighbour }) => neighbour)
  }

  /** Ends the connections of those that are no longer allowed, and returns them. */
  disconnectDisallowedLeaves(): PeerId[] {
    const links = Array.from(this.#connections.values(), ({ link }) => link)
    const ended = links.filter(({ peer }) => !this.#isAllowed(peer))
    for (const link of ended) link.end('it is no longer admitted')
    return ended.map(({ peer }) => peer)
  }

  /** Called every `stepMs`. */
  sendStatusAndCheckLiveness(stepMs: number): void {
    if (this.#connections.size === 0) return
    const impairmentOf = this.#options.impairments?.()
    for (const [peer, connection] of this.#connections) {
      const { isVersionRefused } = connection.link
      connection.reportMemberHealthProblem(
        isVersionRefused ? OF_REFUSED_VERSION : impairmentOf?.(peer),
      )
      connection.link.checkLiveness(stepMs)
    }
  }

  close(): void {
    this.#isClosed = true
    for (const connection of [...this.#waiting.keys(), ...this.#handshakes])
      connection.abort(new Error('closing'))
    for (const { link } of this.#connections.values()) link.end('closing')
  }

  /** The leaf gives up after the same time. */
  #enqueue(connection: MessageStream, encrypter: ConnectionEncrypter): void {
    const giveUp = (): void => connection.abort(new Error('no leaf is accepted now'))
    const cancel = setPauseAwareTimeout(this.#host.tuning.dialTimeoutMs, giveUp)
    const leave = (): void => {
      cancel()
      this.#waiting.delete(connection)
    }
    const { maxReadBufferLength } = connection
    connection.maxReadBufferLength = WAITING_BYTES_MAX
    connection.addEventListener('close', leave, { once: true })
    this.#waiting.set(connection, () => {
      leave()
      connection.maxReadBufferLength = maxReadBufferLength
      void this.#admit(connection, encrypter)
    })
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
      const { roster, impairments } = this.#options
      const incumbent = this.#connections.get(peer)
      const isContested = incumbent?.ping()
      const accepts = (): boolean => this.#checkAdmission(peer)
      const isAccepted = await roster.exchangeInHandshake(secured.connection, peer, accepts, signal)
      if (!isAccepted) throw new Error(`${peer} is refused`)
      const newcomer = new LeafConnection(this.#connectionHost, peer, address, secured.connection)
      if (incumbent !== undefined)
        await this.#evictDuplicateProcess(incumbent, newcomer, isContested)
      if (!newcomer.link.isUp || this.#isClosed || !accepts()) throw new Error(`${peer} is refused`)
      this.#connections.get(peer)?.link.end('the leaf connected again')
      this.#connections.set(peer, newcomer)
      log.debug({ peer, address }, 'leaf connected')
      newcomer.startServingLeaf(impairments?.()(peer))
    } catch (error) {
      log.debug({ address, err: error }, 'leaf not admitted')
      connection.abort(error as Error)
    } finally {
      clear()
      this.#handshakes.delete(connection)
      const [beginNext] = this.#waiting.values()
      beginNext?.()
    }
  }

  #isAllowed(peer: PeerId): boolean {
    return this.#options.grants.isLeaf(peer) && this.#host.allows(peer)
  }

  /** Counts a refusal. */
  #checkAdmission(peer: PeerId): boolean {
    const { tuning, counters, log } = this.#host
    const hasRoom = this.#connections.has(peer) || this.#connections.size < tuning.leavesMax
    if (hasRoom && this.#isAllowed(peer)) return true
    counters.peersTurnedAway++
    if (!hasRoom && !this.#hasLoggedFull) {
      this.#hasLoggedFull = true
      log.warn({ max: tuning.leavesMax }, 'leaves are refused: raise connections.leaves')
    }
    return false
  }

  /**
   * If the incumbent answers a ping and is another process, two have one identity. The younger one must stop; in doubt, the
   * newcomer (L11 younger-leaf-stops). A process that has only replaced its link does not wait for that ping.
   */
  async #evictDuplicateProcess(
    incumbent: LeafConnection,
    newcomer: LeafConnection,
    isContested: Promise<boolean> | undefined,
  ): Promise<void> {
    await newcomer.awaitProcessInfo()
    const [held, offered] = [incumbent.run, newcomer.run]
    const isSameProcess = held !== undefined && held.id === offered?.id
    if (isSameProcess || !(await isContested) || !incumbent.link.isUp || !newcomer.link.isUp) return
    const copy = held && offered && offered.startedAt < held.startedAt ? incumbent : newcomer
    this.#options.observer?.onDuplicateLeaf(copy.link.peer, copy.neighbour.address)
    await copy.evictAsDuplicate()
  }
}
