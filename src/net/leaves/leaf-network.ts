/**
 * The network of a leaf: one link, to a member (L4 single-uplink). It listens nowhere, and has no
 * muxer, so no stream of libp2p can exist.
 *
 * It looks for a member when it has none, when its member is impaired, and once a day. It keeps its link while it looks, and gives
 * it up only for a healthy or less impaired member. So it does not flap when all are impaired.
 */
import { randomBytes } from 'node:crypto'
import type { ConnectionEncrypter, MessageStream, PrivateKey } from '@libp2p/interface'
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { tcp } from '@libp2p/tcp'
import { createLibp2p } from 'libp2p'
import type { Libp2p } from 'libp2p'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import { isDialable, parseAddress } from '../address/addresses.ts'
import { ChannelLink } from '../channels/channel-link.ts'
import { Channels } from '../channels/channels.ts'
import { impairmentSeverity, RUN_ID_BYTES } from '../channels/messages.ts'
import type { MemberImpairment } from '../channels/messages.ts'
import { timeoutSignal } from '../deadlines.ts'
import { classifyDialError } from '../connect/connect-errors.ts'
import { dialAny } from '../connect/happy-eyeballs.ts'
import { shuffled } from '../policy/neighbourhood.ts'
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
/** If a link lasted this long, the next backoff begins from the shortest wait. */
const LINK_STABLE_MS = 10_000

export interface LeafNetworkOptions {
  privateKey: PrivateKey
  fingerprintKey: Uint8Array
  roster: LeafRosterPort
  grants: Grants
  /** Addresses that are tried besides those of the tickets and of the roster. */
  bootstrap?: string[]
  /** For `wss` addresses. */
  tls?: WebSocketTls
  log: Log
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
  /** Once for each time without a member. */
  #hasWarned = false
  /** Searches since a link was last stable. */
  #attempts = 0
  #search: Promise<void> | undefined
  #searchTimer: NodeJS.Timeout | undefined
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
      reopenMs: this.#tuning.reopenMs,
      log: options.log,
    })
  }

  async start(handlers?: LeafHandlers): Promise<void> {
    this.#handlers = handlers
    const { privateKey, tls } = this.#options
    const { connectTimeoutMs, pingAfterMs } = this.#tuning
    const dialOpts = { noDelay: true, timeout: connectTimeoutMs }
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
    this.#checkTimer = setInterval(() => this.#current?.link.checkLiveness(stepMs), stepMs)
    this.#startUpstreamSearch()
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
    clearTimeout(this.#searchTimer)
    clearInterval(this.#checkTimer)
    await this.#channels.close()
    this.#current?.link.end('closing')
    await this.#search
    await this.#node?.stop()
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

  /** Sets the time of the next search. The jitter spreads the leaves of a member that has restarted. */
  #scheduleUpstreamSearch(): void {
    clearTimeout(this.#searchTimer)
    if (this.#search !== undefined || this.#closing.signal.aborted) return
    const { dialBackoffMinMs, dialBackoffMaxMs, moveAfterMs } = this.#tuning
    const longestMs =
      this.#current !== undefined && this.#current.impairment === undefined
        ? moveAfterMs
        : Math.min(dialBackoffMinMs * 2 ** ++this.#attempts, dialBackoffMaxMs)
    this.#searchTimer = setTimeout(
      () => this.#startUpstreamSearch(),
      longestMs * (1 - Math.random() / 2),
    )
  }

  #startUpstreamSearch(): void {
    this.#search = this.#findUpstreamMember().finally(() => {
      this.#search = undefined
      this.#scheduleUpstreamSearch()
    })
  }

  async #findUpstreamMember(): Promise<void> {
    const failures = new Set<string>()
    for (const addresses of this.#candidateAddresses()) {
      if (this.#closing.signal.aborted) return
      try {
        const found = await this.#connect(addresses)
        const current = this.#current
        const isBetter =
          current === undefined ||
          found.impairment === undefined ||
          impairmentSeverity(found.impairment) < impairmentSeverity(current.impairment)
        if (isBetter && found.link.isUp && !this.#closing.signal.aborted)
          return this.#switchUplink(found)
        found.link.end('it is no better')
      } catch (error) {
        this.#counters.dialsFailed++
        failures.add(`${String(parseAddress(addresses[0]!).endpoint)}: ${describeDialError(error)}`)
      }
    }
    if (this.#current !== undefined || this.#closing.signal.aborted) return
    const failure = [...failures].sort().join(' ') || 'no address of a member is known.'
    this.#options.log[this.#hasWarned ? 'debug' : 'warn']({ failure }, 'no member is reached')
    this.#hasWarned = true
    this.#failure = failure
  }

  /** The addresses of some members in random order, and then addresses at which any member may answer. */
  #candidateAddresses(): string[][] {
    const { roster, bootstrap = [] } = this.#options
    const members = roster
      .memberAddresses()
      .filter(({ peer }) => peer !== this.#current?.link.peer)
      .map(({ peer, addresses }) => addresses.map((one) => `${one}/p2p/${peer}`).filter(isDialable))
      .filter(({ length }) => length > 0)
    const others = [...new Set([...bootstrap, ...roster.addressesFromJoinTickets()])].filter(
      isDialable,
    )
    return [members, others.map((address) => [address])].flatMap((all) =>
      shuffled(all, Math.random).slice(0, CANDIDATES_MAX),
    )
  }

  /** Resolves when the member has sent its status. The link has no channel until it is adopted. */
  async #connect(addresses: string[]): Promise<Uplink> {
    const { roster } = this.#options
    const { signal, clear } = timeoutSignal(this.#tuning.dialTimeoutMs, this.#closing.signal)
    try {
      const { dial } = this.#node!.services.rawTransport
      const { connection } = await dialAny(dial, addresses, signal)
      const stream = this.#streams.get(connection.remotePeer)!
      const peer = connection.remotePeer.toString()
      signal.addEventListener('abort', () => stream.abort(signal.reason as Error))
      try {
        signal.throwIfAborted()
        // The member would take a second link for a sign that the first is lost.
        if (peer === this.#current?.link.peer) throw new DialError('it is linked already.')
        const accepts = (): boolean => roster.isMember(peer)
        if (!(await roster.exchangeInHandshake(stream, peer, accepts, signal))) {
          throw new DialError(
            'it is no member of this fleet, or was restored from before a change of the admin key.',
          )
        }
        return await this.#openUplink(peer, String(connection.remoteAddr), stream)
      } catch (error) {
        stream.abort(error as Error)
        throw error
      }
    } finally {
      clear()
    }
  }

  #openUplink(peer: PeerId, address: string, stream: MessageStream): Promise<Uplink> {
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
            link.end('another process has the identity of this leaf')
            return this.#handlers?.duplicateIdentity(peer)
          }
          uplink.impairment = impairment
          if (this.#current === uplink) this.#onUplinkChanged(uplink)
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
      const uplink: Uplink = { link, impairment: undefined, upAt: performance.now() }
      link.sendLeafProcessInfo({
        id: this.#run.id,
        upMs: Math.round(uplink.upAt - this.#run.startedAt),
      })
    })
  }

  #switchUplink(found: Uplink): void {
    this.#current?.link.end('this leaf moves to another member')
    this.#current = found
    this.#hasWarned = false
    const { peer, address } = found.link.neighbour
    this.#options.log.info({ peer, address }, 'member connected')
    this.sendHealthReport()
    this.#channels.add(found.link)
  }

  #onUplinkLost(uplink: Uplink, reason: string): void {
    this.#current = undefined
    this.#failure = `the link to its member has ended: ${reason}`
    this.#options.log.info({ peer: uplink.link.peer, reason }, 'member disconnected')
    this.#onUplinkChanged(uplink)
  }

  #onUplinkChanged({ upAt }: Uplink): void {
    if (performance.now() - upAt >= LINK_STABLE_MS) this.#attempts = 0
    this.#scheduleUpstreamSearch()
  }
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
