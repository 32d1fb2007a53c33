/**
 * The network of a leaf: one link, to a member (L4 single-uplink). It listens nowhere, and has no
 * muxer, so no stream of libp2p can exist.
 *
 * `policy/leaf-targets.ts` says when it searches for a member. It keeps its link meanwhile, and gives it up only for a healthy or
 * less impaired member. So it does not flap when all are impaired.
 */
import { randomBytes } from 'node:crypto'
import type { Connection, ConnectionEncrypter, MessageStream, PrivateKey } from '@libp2p/interface'
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { tcp } from '@libp2p/tcp'
import { createLibp2p } from 'libp2p'
import type { Libp2p } from 'libp2p'
import type { RequestMemoryBudget } from '../../core/memory/request-memory.ts'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import { addressWithoutPeerId, isDialable, parseAddress } from '../address/addresses.ts'
import { ChannelLink } from '../channels/channel-link.ts'
import { Channels } from '../channels/channels.ts'
import { impairmentSeverity, OF_REFUSED_VERSION, RUN_ID_BYTES } from '../channels/messages.ts'
import type { MemberImpairment } from '../channels/messages.ts'
import { timeoutSignal } from '../deadlines.ts'
import { classifyDialError, mismatchedPeerIdsOf } from '../connect/connect-errors.ts'
import { dialAny } from '../connect/happy-eyeballs.ts'
import { KnownNames } from '../connect/known-names.ts'
import { Dialler, REAL_ENVIRONMENT, REPLACED } from '../dial/dialler.ts'
import type { DialControl, WatchedLink } from '../dial/dialler.ts'
import { socketOf } from '../libp2p/patches/sockets.ts'
import { LeafTargets } from '../policy/leaf-targets.ts'
import { shuffled } from '../policy/neighbourhood.ts'
import { BLIP_MS, LINK_STABLE_MS } from '../policy/targets.ts'
import { CHECKS_PER_SILENCE } from '../failure-detection/keep-alive.ts'
import { rawTransport } from '../libp2p/raw-transport.ts'
import type { RawTransport } from '../libp2p/raw-transport.ts'
import type { Grants, MapNetwork } from '../map-network.ts'
import type { LeafRosterPort } from '../roster-port.ts'
import { createTransportCounters } from '../transport.ts'
import type { PeerId, Transport, TransportCounters } from '../transport.ts'
import { TUNING_DEFAULTS } from '../tuning.ts'
import type { Libp2pTransportTuning } from '../tuning.ts'
import { webSockets } from '../websocket/transport.ts'
import type { WebSocketTls } from '../websocket/settings.ts'
import { createLeafEncrypter } from './handshake.ts'

/** Members, and other addresses, that one search tries. A roster may have thousands. */
const CANDIDATES_MAX = 4

export interface LeafNetworkOptions {
  privateKey: PrivateKey
  fingerprintKey: Uint8Array
  roster: LeafRosterPort
  grants: Grants
  /** Addresses that are tried besides those of the tickets and of the roster. */
  bootstrap?: string[]
  /** The file for the IP addresses of names. Without it they are forgotten at the end. */
  namesFile?: string
  /** For `wss` addresses. */
  tls?: WebSocketTls
  log: Log
  /** Bounds the parts of interrupted messages that are kept. */
  memory?: RequestMemoryBudget
  tuning?: Partial<Libp2pTransportTuning>
}

export interface LeafLinkStatus {
  /** `connectedAt`: wall clock, milliseconds. */
  member?: { peer: PeerId; address: string; connectedAt: number; impairment?: MemberImpairment }
  /** Why there is no member; absent before the first attempt has ended. */
  failure?: string
  /** Whether a member has said that this leaf was removed from the fleet. */
  wasRemoved: boolean
}

export interface LeafHandlers {
  /** The health of this leaf, for the member of each new link. */
  report(): Uint8Array
  /** A member says that an older process has this identity (L11 younger-leaf-stops). */
  duplicateIdentity(member: PeerId): void
}

export interface LeafNetwork extends MapNetwork {
  readonly self: PeerId
  /** Begins to dial, and does not wait for a link. */
  start(handlers?: LeafHandlers): Promise<void>
  /** Sends the report again. False if the link has no room for it now. */
  sendHealthReport(): boolean
  status(): LeafLinkStatus
  /** The messages of all maps and of the roster together, and the failed dials. */
  counters(): TransportCounters
  /** Closes the transports of all maps, too. */
  close(): Promise<void>
}

/** Throws BAD_ADDRESS. */
export function createLeafNetwork(options: LeafNetworkOptions): LeafNetwork {
  return new Libp2pLeafNetwork(options)
}

interface Uplink {
  link: ChannelLink
  /** All but its progress. */
  watched: Omit<WatchedLink, 'progress'>
  impairment: MemberImpairment | undefined
  /** Monotonic. */
  upAt: number
}

/** An error whose message is the whole reason, for people. */
class DialError extends Error {}

class Libp2pLeafNetwork implements LeafNetwork {
  readonly self: PeerId
  readonly #options: LeafNetworkOptions
  readonly #tuning: Libp2pTransportTuning
  readonly #channels: Channels
  readonly #counters = createTransportCounters()
  readonly #closing = new AbortController()
  /** The encrypted stream of each connection, by the object that its handshake made for the peer id. */
  readonly #streams = new WeakMap<object, MessageStream>()
  readonly #run = { id: randomBytes(RUN_ID_BYTES), startedAt: performance.now() }
  #handlers: LeafHandlers | undefined
  #node: Libp2p<{ rawTransport: RawTransport }> | undefined
  #current: Uplink | undefined
  #failure: string | undefined
  /** Monotonic. It warns once for each time without a member. */
  #warnsFrom = -Infinity
  /** Why each candidate of the current search has failed. */
  readonly #failures = new Map<string, string>()
  readonly #names: KnownNames
  readonly #targets: LeafTargets
  readonly #dialler: Dialler
  /** The dial in progress, or the last one. */
  #dialling: Promise<unknown> | undefined
  #checkTimer: NodeJS.Timeout | undefined

  constructor(options: LeafNetworkOptions) {
    for (const address of options.bootstrap ?? []) parseAddress(address)
    this.self = peerIdFromPrivateKey(options.privateKey).toString()
    this.#options = options
    this.#tuning = { ...TUNING_DEFAULTS, ...options.tuning }
    this.#channels = new Channels({
      self: this.self,
      isLeaf: true,
      grants: options.grants,
      addresses: () => [],
      connect: (address) => {
        const message = `cannot connect to ${address}: a leaf chooses its member by itself. To give it another address, start it with --bootstrap.`
        return Promise.reject(new HearsayError('CONNECT_FAILED', message))
      },
      // The member has checked the author, by a roster that may be newer.
      mayWrite: () => true,
      wrote: () => this.#dialler.onWrite(),
      reopenMs: this.#tuning.reopenMs,
      memory: options.memory,
      log: options.log,
    })
    this.#names = new KnownNames(options.namesFile, options.log)
    this.#targets = new LeafTargets({
      ...REAL_ENVIRONMENT,
      candidates: () => this.#candidateAddresses(),
      uplink: () => this.#current && { isImpaired: this.#current.impairment !== undefined },
      uplinkAddresses: () => (this.#current ? this.#addressesOfUplink(this.#current) : []),
      searchFailed: () => this.#reportFailedSearch(),
      changed: () => this.#dialler.onTargetsChanged(),
      tuning: this.#tuning,
    })
    this.#dialler = new Dialler(this.#targets, this.#tuning, {
      dial: (addresses, control) => (this.#dialling = this.#dialAndAdopt(addresses, control)),
      names: this.#names,
      links: () => {
        const uplink = this.#current
        return uplink ? [{ ...uplink.watched, progress: uplink.link.sampleProgress() }] : []
      },
    })
  }

  async start(handlers?: LeafHandlers): Promise<void> {
    this.#handlers = handlers
    const { privateKey, tls } = this.#options
    const { connectTimeoutMs, pingAfterMs } = this.#tuning
    const dialOpts = { noDelay: true, timeout: connectTimeoutMs }
    await this.#names.load()
    const node = await createLibp2p({
      privateKey,
      transports: [
        tcp({ dialOpts, outboundSocketInactivityTimeout: 0 }),
        await webSockets({ readCa: tls?.readCa, connectTimeoutMs }),
      ],
      connectionEncrypters: [(components: NoiseComponents) => this.#createEncrypter(components)],
      connectionMonitor: { enabled: false },
      services: { rawTransport },
    })
    if (this.#closing.signal.aborted) return node.stop()
    this.#node = node
    const stepMs = pingAfterMs / CHECKS_PER_SILENCE
    this.#checkTimer = setInterval(() => this.#checkUplink(stepMs), stepMs)
    this.#dialler.start()
  }

  transportOf(map: string): Transport {
    return this.#channels.transportOf(map)
  }

  applyRosterPermissions(): void {
    const link = this.#current?.link
    if (link && !this.#options.roster.isMember(link.peer)) link.end('it is no longer a member')
    this.#channels.applyRosterPermissions()
  }

  status(): LeafLinkStatus {
    const { wasRemovedFromFleet: wasRemoved } = this.#options.roster
    if (this.#current === undefined) {
      return { wasRemoved, ...(this.#failure !== undefined && { failure: this.#failure }) }
    }
    const { link, impairment } = this.#current
    const { peer, address, connectedAt } = link.neighbour
    return { wasRemoved, member: { peer, address, connectedAt, ...(impairment && { impairment }) } }
  }

  sendHealthReport(): boolean {
    const report = this.#handlers?.report()
    return report === undefined || this.#current?.link.sendLeafReport(report) !== false
  }

  counters(): TransportCounters {
    return { ...this.#counters }
  }

  async close(): Promise<void> {
    this.#closing.abort(new Error('this daemon is stopping'))
    this.#dialler.stop()
    clearInterval(this.#checkTimer)
    await this.#channels.close()
    this.#current?.link.end('closing')
    await this.#dialling?.catch(() => undefined)
    await this.#node?.stop()
    await this.#names.close()
  }

  #checkUplink(stepMs: number): void {
    const uplink = this.#current
    if (uplink?.link.isVersionRefused === true && uplink.impairment !== OF_REFUSED_VERSION) {
      uplink.impairment = OF_REFUSED_VERSION
      this.#targets.onUplinkChanged(isStable(uplink))
    }
    uplink?.link.checkLiveness(stepMs)
  }

  #createEncrypter(components: NoiseComponents): ConnectionEncrypter {
    const encrypter = createLeafEncrypter(this.#options.fingerprintKey, components)
    return {
      ...encrypter,
      secureOutbound: async (connection, options) => {
        const secured = await encrypter.secureOutbound(connection, options)
        this.#streams.set(secured.remotePeer, secured.connection)
        return secured
      },
    }
  }

  async #dialAndAdopt(addresses: string[], control: DialControl): Promise<PeerId> {
    const found = await this.#connectToAnyMember(addresses, control).catch((error: unknown) => {
      if (control.cancelled.aborted) throw error
      this.#counters.dialsFailed++
      this.#failures.set(addressWithoutPeerId(addresses[0]!), describeDialError(error))
      throw error
    })
    const current = this.#current
    // A member gives up the old link of a leaf when it accepts a new one.
    const hasNoOther = current === undefined || current.link.peer === found.link.peer
    const isBetter =
      hasNoOther ||
      this.#targets.isCutOff ||
      found.impairment === undefined ||
      impairmentSeverity(found.impairment) < impairmentSeverity(current.impairment)
    const isWanted = hasNoOther || this.#targets.isSearching
    if (!isBetter || !isWanted || !found.link.isUp || this.#closing.signal.aborted) {
      found.link.end('it is no better')
      throw new DialError('it is no better.')
    }
    this.#switchUplink(found)
    return found.link.peer
  }

  #reportFailedSearch(): void {
    const failures = Array.from(this.#failures, ([address, reason]) => `${address}: ${reason}`)
    this.#failures.clear()
    if (this.#current !== undefined) return
    const failure = failures.sort().join(' ') || 'no address of a member is known.'
    const warns = performance.now() >= this.#warnsFrom
    this.#options.log[warns ? 'warn' : 'debug']({ failure }, 'no member is reached')
    if (warns) this.#warnsFrom = Infinity
    this.#failure = failure
  }

  /** The addresses of some members in random order, and then addresses at which any member may answer. */
  #candidateAddresses(): string[][] {
    const { roster, bootstrap = [] } = this.#options
    const members = this.#addressesOfMembers((peer) => peer !== this.#current?.link.peer)
    const working = this.#targets.isCutOff ? undefined : this.#current
    // Only an address that the member has published surely leads back to it. Another may be that of a load balancer.
    const own = this.#addressesOfMembers((peer) => peer === working?.link.peer)
      .flat()
      .map(addressWithoutPeerId)
    const others = [...new Set([...bootstrap, ...roster.addressesFromJoinTickets()])].filter(
      (address) => isDialable(address) && !own.includes(addressWithoutPeerId(address)),
    )
    return [members, others.map((address) => [address])].flatMap((all) =>
      shuffled(all, Math.random).slice(0, CANDIDATES_MAX),
    )
  }

  #addressesOfMembers(isWanted: (peer: PeerId) => boolean): string[][] {
    return this.#options.roster
      .memberAddresses()
      .filter(({ peer }) => isWanted(peer))
      .map(({ peer, addresses }) => addresses.map((one) => `${one}/p2p/${peer}`).filter(isDialable))
      .filter(({ length }) => length > 0)
  }

  /**
   * An unlisted peer at the address of a member may have replaced that member while this leaf was off. It is dialled by
   * its own id, and the exchange of rosters then shows whether a signed record admits it.
   */
  async #connectToAnyMember(addresses: string[], control: DialControl): Promise<Uplink> {
    try {
      return await this.#connect(addresses, control)
    } catch (error) {
      const peer = mismatchedPeerIdsOf(error).find((one) => !this.#options.roster.isMember(one))
      if (peer === undefined) throw error
      const renamed = addresses.map((one) => `${addressWithoutPeerId(one)}/p2p/${peer}`)
      return this.#connect(renamed, control)
    }
  }

  /** Resolves when the member has sent its status. The link has no channel until it is adopted. */
  async #connect(addresses: string[], control: DialControl): Promise<Uplink> {
    const { roster } = this.#options
    const { signal, clear } = timeoutSignal(
      this.#tuning.dialTimeoutMs,
      this.#closing.signal,
      control.cancelled,
    )
    try {
      const { dial } = this.#node!.services.rawTransport
      const { connection } = await dialAny(
        dial,
        addresses,
        signal,
        this.#names.resolve,
        control.progress,
      )
      const stream = this.#streams.get(connection.remotePeer)!
      const peer = connection.remotePeer.toString()
      signal.addEventListener('abort', () => stream.abort(signal.reason as Error))
      try {
        signal.throwIfAborted()
        // The member would take a second link for a sign that the first is lost.
        if (peer === this.#current?.link.peer && !control.isReplaceable(peer))
          throw new DialError('it is linked already.')
        const accepts = (): boolean => roster.isMember(peer)
        if (!(await roster.exchangeInHandshake(stream, peer, accepts, signal))) {
          throw new DialError(
            'it is no member of this fleet, or was restored from before a change of the admin key.',
          )
        }
        return await this.#openUplink(connection, stream)
      } catch (error) {
        stream.abort(error as Error)
        throw error
      }
    } finally {
      clear()
    }
  }

  #openUplink(connection: Connection, stream: MessageStream): Promise<Uplink> {
    const peer = connection.remotePeer.toString()
    const address = String(connection.remoteAddr)
    return new Promise((resolve, reject) => {
      const roster = this.#options.roster.answerUpstreamLink(peer, {
        stream,
        send: (bytes) => link.sendRoster(bytes),
        end: (reason) => link.end(reason),
      })
      const link: ChannelLink = new ChannelLink(this.#channels, {
        peer,
        address,
        direction: 'outbound',
        stream,
        leads: false,
        isPeerLeaf: false,
        tuning: this.#tuning,
        counters: this.#counters,
        roster: (bytes) => roster.receive(bytes),
        status: ({ impairment, isDuplicate }) => {
          if (isDuplicate === true) {
            // A member that does not know of the original would take the writes of this copy.
            this.#closing.abort(new Error('this daemon is a copy'))
            this.#dialler.stop()
            link.end('another process has the identity of this leaf')
            return this.#handlers?.duplicateIdentity(peer)
          }
          uplink.impairment = impairment
          if (this.#current === uplink) this.#targets.onUplinkChanged(isStable(uplink))
          resolve(uplink)
        },
        down: (reason, isViolation) => {
          this.#channels.remove(link)
          roster.close()
          if (isViolation) this.#counters.protocolViolations++
          if (this.#current === uplink) this.#onUplinkLost(uplink, reason)
          reject(new DialError(REFUSED))
        },
      })
      const watched = {
        peer,
        address: addressWithoutPeerId(address),
        isOutbound: true,
        socket: socketOf(connection),
        ping: () => link.sendPing(),
      }
      const uplink: Uplink = { link, watched, impairment: undefined, upAt: performance.now() }
      link.sendLeafProcessInfo({
        id: this.#run.id,
        upMs: Math.round(uplink.upAt - this.#run.startedAt),
      })
    })
  }

  #switchUplink(found: Uplink): void {
    const isSameMember = this.#current?.link.peer === found.link.peer
    this.#current?.link.end(isSameMember ? REPLACED : 'this leaf moves to another member')
    this.#current = found
    this.#failures.clear()
    const { peer, address } = found.link.neighbour
    this.#options.log.info({ peer, address }, 'member connected')
    this.sendHealthReport()
    this.#channels.add(found.link)
  }

  #onUplinkLost(uplink: Uplink, reason: string): void {
    this.#current = undefined
    this.#warnsFrom = performance.now() + (isStable(uplink) ? BLIP_MS : 0)
    this.#failures.clear()
    this.#failure = `the link to its member has ended: ${reason}`
    this.#options.log.info({ peer: uplink.link.peer, reason }, 'member disconnected')
    this.#targets.onUplinkChanged(isStable(uplink), this.#addressesOfUplink(uplink))
  }

  #addressesOfUplink({ watched: { peer, address } }: Uplink): string[] {
    const others = this.#addressesOfMembers((one) => one === peer).flat()
    return [...new Set([`${address}/p2p/${peer}`, ...others])]
  }
}

function isStable({ upAt }: Uplink): boolean {
  return performance.now() - upAt >= LINK_STABLE_MS
}

const REFUSED =
  'it closed the connection. It may have as many leaves as its connections.leaves allows, or an allow list without this leaf.'

function describeDialError(error: unknown): string {
  if (error instanceof DialError) return error.message
  const { kind, reason } = classifyDialError(error)
  return kind === 'network-key'
    ? 'it accepts no leaves of this fleet: it belongs to another one, has no roster, or runs an older version.'
    : reason
}
