/**
 * All links: which connection carries the link to each peer, and what happens when a link is lost.
 *
 * Of two peers, the one with the smaller id *leads*. It opens its stream first, on a connection of its choice, and the
 * other answers on the same connection. So both use the same connection without having to agree on it. The leader also
 * opens a lost link again, with backoff. After both have dialled each other, only the leader closes the surplus connection.
 * A connection that comes much later takes the place of the old one, which may be half-open after an outage.
 * If the leader opens nothing within the setup time, the follower closes the connection.
 * `duplicate-identity.ts`: what happens when another process with the same peer id connects.
 */
import type { Connection, Stream } from '@libp2p/interface'
import { DuplicateIdentity } from './duplicate-identity.ts'
import { PING_PROTOCOL } from '../failure-detection/keep-alive.ts'
import { Link, LINK_PROTOCOL, MEMBER_LIMITS } from './link.ts'
import type { LinkEvents, LinkTuning } from './link.ts'
import type { PartialMessages } from './partial-messages.ts'
import { Resumption } from './resumption.ts'
import type { Log } from '../../log.ts'
import { setPauseAwareTimeout } from '../deadlines.ts'
import { answerTimeoutMs } from '../policy/link-watch.ts'
import { LINK_STABLE_MS } from '../policy/targets.ts'
import type { Lane, PeerId, TransportCounters } from '../transport.ts'
import type { GossipPayload } from './gossip-window.ts'

export interface LinksTuning extends LinkTuning {
  /** How long two connections to one peer may exist at the same time, so that streams that are being opened on them get ready. */
  settleMs: number
  /** First wait before a lost link is opened again on the same connection; doubles each time. */
  reopenMs: number
}

/** After this many failures in a row to open a link, the connection itself is closed. */
const REOPEN_ATTEMPTS_MAX = 5
/** Two connections that began within this time come from two peers that dialled each other at the same moment. */
const SIMULTANEOUS_DIAL_MS = 5_000
/** How long a peer may take to read the reason why its link ends. */
const LEAVE_MS = 5_000
/**
 * Streams that stay open until then. If a ping failed, whoever sent it would take the connection for dead and close it. A stream without
 * a protocol is still being opened, and may become a ping.
 */
const KEPT_PROTOCOLS = new Set([LINK_PROTOCOL, PING_PROTOCOL, ''])

export interface LinksEvents {
  onLinkUp(peer: PeerId, connection: Connection): void
  /** `stable`: it lasted longer than LINK_STABLE_MS. `silentMs`: see `Link`. */
  onLinkDown(peer: PeerId, reason: string, stable: boolean, silentMs: number): void
  onMessageReceived(peer: PeerId, bytes: Uint8Array): void
  progress?(peer: PeerId): void
  gossipSkipped?(peer: PeerId): void
  suspect?(peer: PeerId, isSuspect: boolean): void
  /** One of several connections to a peer was closed. */
  onConnectionsChanged(peer: PeerId): void
}

interface PeerState {
  link: Link | undefined
  failures: number
  /** Ends the wait: the leader's, before it opens the link again, or the follower's, for the leader. */
  cancelWait: () => void
  settleTimer: NodeJS.Timeout | undefined
  waiters: Set<Waiter>
}

interface Waiter {
  resolve(): void
  reject(error: Error): void
}

export class Links {
  readonly #self: PeerId
  readonly #connections: (peer: PeerId) => Connection[]
  readonly #tuning: LinksTuning
  readonly #counters: TransportCounters
  readonly #events: LinksEvents
  readonly #log: Log
  readonly #partials: PartialMessages | undefined
  readonly #peers = new Map<PeerId, PeerState>()
  /** Connections that stay open only until the peer has read the last messages. */
  readonly #leaving = new WeakSet<Connection>()
  readonly #duplicates: DuplicateIdentity
  /** Monotonic times. A connection itself knows only the wall clock, which may be set in between. */
  readonly #openedAt = new WeakMap<Connection, number>()
  #closed = false

  constructor(options: {
    self: PeerId
    /** The connections to a peer, in any state. */
    connections: (peer: PeerId) => Connection[]
    tuning: LinksTuning
    counters: TransportCounters
    events: LinksEvents
    partials?: PartialMessages
    log: Log
  }) {
    this.#partials = options.partials
    this.#self = options.self
    this.#connections = options.connections
    this.#tuning = options.tuning
    this.#counters = options.counters
    this.#events = options.events
    this.#log = options.log
    this.#duplicates = new DuplicateIdentity({
      open: (peer) => this.#openConnectionsOf(peer),
      take: (peer, connection) => this.#ensureLinkOverConnection(peer, connection),
      streamOpened: (stream, connection) => this.onStreamOpened(stream, connection),
      send: (peer, bytes) => this.send(peer, 'control', bytes),
      leave: (peer, connections, reason) => this.#closeGracefully(peer, connections, reason),
      isClosed: () => this.#closed,
      linkOn: (connection, events) => new Link(connection, this.#tuning, this.#counters, events),
      log: this.#log,
    })
  }

  /** Links that are up, by peer. */
  *entries(): Generator<[PeerId, Link]> {
    for (const [peer, { link }] of this.#peers) if (link?.state === 'up') yield [peer, link]
  }

  /** The link to a peer, if it is up. */
  linkTo(peer: PeerId): Link | undefined {
    const link = this.#peers.get(peer)?.link
    return link?.state === 'up' ? link : undefined
  }

  isUp(peer: PeerId): boolean {
    return this.linkTo(peer) !== undefined
  }

  /** The connection that carries the link to a peer, if the link is up. */
  connectionTo(peer: PeerId): Connection | undefined {
    return this.linkTo(peer)?.connection
  }

  /** Of the given connections, those on which nothing has arrived for this long, and that no link watches by itself. */
  silentConnections(connections: readonly Connection[], forMs: number): Connection[] {
    const since = performance.now() - forMs
    return connections.filter((connection) => {
      const link = this.#peers.get(connection.remotePeer.toString())?.link
      return link?.connection !== connection || (link.state !== 'up' && link.lastReceivedAt < since)
    })
  }

  /** Gossip has arrived from the peer. */
  recordPeerActivity(peer: PeerId): void {
    this.#peers.get(peer)?.link?.recordPeerActivity()
  }

  /** Whether a gossip payload may be sent to a peer now (`GossipWindow`). */
  maySendGossipNowElseQueue(peer: PeerId, payload: GossipPayload): boolean {
    return this.#peers.get(peer)?.link?.maySendGossipNowElseQueue(payload) ?? true
  }

  checkLiveness(stepMs: number): void {
    for (const [, link] of this.entries()) link.checkLiveness(stepMs)
  }

  /** Checks all links after gossip was published, so that it can be routed around a broken one. With a single link there is no other route. */
  pingAfterPublish(): void {
    if (this.#peers.size > 1) for (const [, link] of this.entries()) link.pingAfterPublish()
  }

  send(peer: PeerId, lane: Lane, bytes: Uint8Array): boolean {
    return this.#peers.get(peer)?.link?.send(lane, bytes) ?? false
  }

  /** Settles when the link to a connected peer is up, or cannot be opened. */
  whenUp(peer: PeerId): Promise<void> {
    const state = this.#peers.get(peer)
    if (state?.link?.state === 'up') return Promise.resolve()
    if (state === undefined) return Promise.reject(new Error('the connection closed'))
    return new Promise((resolve, reject) => {
      const waiter: Waiter = {
        resolve: () => {
          cancel()
          resolve()
        },
        reject: (error) => {
          cancel()
          reject(error)
        },
      }
      const cancel = setPauseAwareTimeout(this.#tuning.linkSetupMs, () => {
        state.waiters.delete(waiter)
        reject(new Error(`no link within ${this.#tuning.linkSetupMs / 1000} seconds`))
      })
      state.waiters.add(waiter)
    })
  }

  /** A handshake succeeded, and its connection will open now. `nonce` is the start nonce of the process at the other end. */
  onHandshakeDone(peer: PeerId, address: string, nonce: string): void {
    this.#duplicates.onHandshakeDone(peer, address, nonce)
  }

  onConnectionOpened(connection: Connection): void {
    if (this.#closed) return
    this.#openedAt.set(connection, performance.now())
    this.#duplicates.onConnectionOpened(connection)
  }

  #ensureLinkOverConnection(peer: PeerId, connection: Connection): void {
    const state = this.#stateOf(peer)
    if (state.link === undefined) {
      if (this.#shouldInitiateLinkTo(peer)) this.#createLink(peer, state, connection).open()
      else this.#disconnectIfNoLinkOpens(peer, state)
    }
    if (this.#shouldInitiateLinkTo(peer) && this.#openConnectionsOf(peer).length > 1) {
      state.settleTimer ??= setTimeout(() => {
        state.settleTimer = undefined
        this.#closeSurplusConnections(peer, state)
      }, this.#tuning.settleMs)
      void this.#yieldIfSilent(state, connection)
    }
  }

  /** Moves the link to the connection of a peer that has reconnected, as soon as the old one has failed a ping. */
  async #yieldIfSilent(state: PeerState, connection: Connection): Promise<void> {
    const { link } = state
    if (link?.state !== 'up' || !this.#isRedial(connection, link.connection)) return
    const { roundTripMs, unansweredSince = Infinity } = link.sampleProgress()
    const timeoutMs = answerTimeoutMs(roundTripMs)
    const isOverdue = performance.now() - unansweredSince > timeoutMs
    if (!isOverdue && (await link.ping(timeoutMs))) return
    // The peer may have reset the old connection meanwhile. The new one then need not wait for the backoff.
    if ((state.link ?? link) === link)
      this.replace(link.connection, connection, 'the peer reconnected')
  }

  /** Ends a connection in favour of a newer one with the same peer, if that is still open. */
  replace(older: Connection, newer: Connection, reason: string): void {
    const peer = older.remotePeer.toString()
    const state = this.#peers.get(peer)
    if (state === undefined || newer.status !== 'open' || this.#leaving.has(newer)) return
    if (state.link?.connection === older) state.link.end(reason)
    older.abort(new Error(reason))
    if (state.link === undefined && this.#isOpen(newer) && this.#shouldInitiateLinkTo(peer))
      this.#createLink(peer, state, newer).open()
  }

  /**
   * A linked peer dials again only if both dialled at the same moment. If it dials much later, it has lost the old
   * connection, even if that still looks open here.
   */
  #isReconnection(newer: Connection, older: Connection): boolean {
    return this.#msBetween(older, newer) > SIMULTANEOUS_DIAL_MS
  }

  /** Two connections that the peer has dialled are no simultaneous dial, however young the first is. */
  #isRedial(newer: Connection, older: Connection): boolean {
    const areInbound = newer.direction === 'inbound' && older.direction === 'inbound'
    return (
      this.#msBetween(older, newer) > (areInbound ? this.#tuning.settleMs : SIMULTANEOUS_DIAL_MS)
    )
  }

  #msBetween(older: Connection, newer: Connection): number {
    return (this.#openedAt.get(newer) ?? 0) - (this.#openedAt.get(older) ?? 0)
  }

  onConnectionClosed(connection: Connection): void {
    const peer = connection.remotePeer.toString()
    const state = this.#peers.get(peer)
    if (state === undefined || this.#closed) return
    if (state.link?.connection === connection) state.link.end('the connection closed')
    if (this.#openConnectionsOf(peer).length > 0) {
      this.#events.onConnectionsChanged(peer)
      return
    }
    // The quarantine of a restarted peer's connection ends with the last connection to its old process.
    const isAwaited = (one: Connection): boolean =>
      one.status === 'open' && this.#duplicates.isQuarantined(one)
    if (!this.#connections(peer).some(isAwaited))
      this.#removePeer(peer, state, 'the connection closed')
  }

  onStreamOpened(stream: Stream, connection: Connection): void {
    if (this.#duplicates.holdStreamIfQuarantined(stream, connection)) return undefined
    if (this.#closed || !this.#isOpen(connection)) {
      return stream.abort(new Error('the connection is closing'))
    }
    const peer = connection.remotePeer.toString()
    const state = this.#stateOf(peer)
    if (this.#shouldInitiateLinkTo(peer)) {
      const { link } = state
      if (link?.connection === connection && !link.hasInboundStream) link.accept(stream)
      else stream.abort(new Error('not the stream that was waited for'))
    } else {
      const old = state.link?.connection
      state.link?.end('the peer connected again')
      // The leader has given it up. If it stayed open here, gossip would go on using it.
      if (old !== undefined && this.#isRedial(connection, old))
        old.abort(new Error('the peer connected again'))
      const link = this.#createLink(peer, state, connection)
      link.accept(stream)
      link.open()
    }
  }

  /**
   * Ends the link and every connection to a peer. The peer still reads the messages that were sent in this turn, such as
   * the reason.
   */
  disconnect(peer: PeerId, reason: string): void {
    // A connection that is quarantined belongs to another process.
    const connections = this.#connections(peer).filter(
      (one) => !this.#duplicates.isQuarantined(one),
    )
    this.#closeGracefully(peer, connections, reason)
  }

  #closeGracefully(peer: PeerId, connections: readonly Connection[], reason: string): void {
    const link = this.#peers.get(peer)?.link
    const error = new Error(reason)
    if (
      link === undefined ||
      !link.hasQueuedMessageThisTick ||
      !connections.includes(link.connection)
    ) {
      if (link !== undefined && connections.includes(link.connection)) link.end(reason)
      for (const connection of connections) connection.abort(error)
      return
    }
    const { connection } = link
    this.#leaving.add(connection)
    // There is no link to the peer any more, so its gossip must end, too. An aborted stream leaves the list of its connection
    // at once, so all are chosen first.
    const ending = connection.streams.filter(({ protocol }) => !KEPT_PROTOCOLS.has(protocol))
    for (const stream of ending) stream.abort(error)
    link.closeGracefully(reason, LEAVE_MS, () => connection.abort(error))
    for (const other of connections) if (other !== connection) other.abort(error)
  }

  /** Closes every connection to a peer at once. */
  abortConnections(peer: PeerId, reason: string): void {
    for (const connection of this.#connections(peer)) connection.abort(new Error(reason))
  }

  /** Ends everything without calling handlers. */
  close(): void {
    this.#closed = true
    for (const [peer, state] of this.#peers) {
      state.link?.end('closing')
      this.#removePeer(peer, state, 'the transport is closing')
    }
  }

  #shouldInitiateLinkTo(peer: PeerId): boolean {
    return this.#self < peer
  }

  #openConnectionsOf(peer: PeerId): Connection[] {
    return this.#connections(peer).filter((connection) => this.#isOpen(connection))
  }

  #isOpen(connection: Connection): boolean {
    const isLeft = this.#leaving.has(connection) || this.#duplicates.isQuarantined(connection)
    return connection.status === 'open' && !isLeft
  }

  #stateOf(peer: PeerId): PeerState {
    let state = this.#peers.get(peer)
    if (state === undefined) {
      state = {
        link: undefined,
        failures: 0,
        cancelWait: () => {},
        settleTimer: undefined,
        waiters: new Set(),
      }
      this.#peers.set(peer, state)
    }
    return state
  }

  #removePeer(peer: PeerId, state: PeerState, reason: string): void {
    state.cancelWait()
    clearTimeout(state.settleTimer)
    this.#peers.delete(peer)
    for (const waiter of state.waiters) waiter.reject(new Error(reason))
  }

  #createLink(peer: PeerId, state: PeerState, connection: Connection): Link {
    state.cancelWait()
    const events: LinkEvents = {
      up: () => {
        this.#events.onLinkUp(peer, connection)
        for (const waiter of state.waiters) waiter.resolve()
        state.waiters.clear()
      },
      message: (bytes) => this.#events.onMessageReceived(peer, bytes),
      progress: () => this.#events.progress?.(peer),
      gossipSkipped: () => this.#events.gossipSkipped?.(peer),
      suspect: (isSuspect) => this.#events.suspect?.(peer, isSuspect),
      down: (reason, violation) => this.#onLinkLost(peer, state, link, reason, violation),
    }
    const resumption = this.#partials && new Resumption(this.#partials, peer)
    const link: Link = new Link(
      connection,
      this.#tuning,
      this.#counters,
      events,
      MEMBER_LIMITS,
      resumption,
    )
    state.link = link
    return link
  }

  #onLinkLost(
    peer: PeerId,
    state: PeerState,
    link: Link,
    reason: string,
    violation: boolean,
  ): void {
    if (state.link !== link) return
    state.link = undefined
    const wasUp = link.establishedAt > 0
    const stable = wasUp && performance.now() - link.establishedAt >= LINK_STABLE_MS
    state.failures = stable ? 0 : state.failures + 1
    if (violation) {
      this.#counters.protocolViolations++
      this.#log.warn({ peer, address: String(link.connection.remoteAddr), reason }, 'bad frame')
    }
    if (this.#closed) return
    if (wasUp) this.#events.onLinkDown(peer, reason, stable, link.silentMs)
    else this.#log.debug({ peer, reason }, 'link not opened')
    if (this.#shouldInitiateLinkTo(peer)) this.#reopenLater(peer, state)
    else this.#disconnectIfNoLinkOpens(peer, state)
    // A link that is left ends its connection itself, when the peer has read why. This comes last: the state of a peer
    // without a connection is forgotten at once, with what it waits for.
    if (violation || (state.failures > REOPEN_ATTEMPTS_MAX && link.state !== 'leaving')) {
      link.connection.abort(new Error(reason))
    }
  }

  #reopenLater(peer: PeerId, state: PeerState): void {
    const delayMs =
      this.#tuning.reopenMs * 2 ** Math.max(0, state.failures - 1) * (0.5 + Math.random())
    state.cancelWait()
    const timer = setTimeout(() => {
      const connection = this.#openConnectionsOf(peer).at(-1)
      if (state.link === undefined && connection !== undefined) {
        this.#createLink(peer, state, connection).open()
      }
    }, delayMs)
    state.cancelWait = () => clearTimeout(timer)
  }

  #disconnectIfNoLinkOpens(peer: PeerId, state: PeerState): void {
    state.cancelWait()
    // Longer than the leader's last backoff.
    const delayMs = this.#tuning.linkSetupMs + this.#tuning.reopenMs * 2 ** REOPEN_ATTEMPTS_MAX
    state.cancelWait = setPauseAwareTimeout(delayMs, () => {
      if (state.link === undefined) this.abortConnections(peer, 'the peer opened no link')
    })
  }

  /** Closes one of several connections to a peer. Only the leader does this, so that the two sides never close both. */
  #closeSurplusConnections(peer: PeerId, state: PeerState): void {
    const openedAt = (connection: Connection): number => this.#openedAt.get(connection) ?? 0
    const connections = this.#openConnectionsOf(peer).sort((a, b) => openedAt(a) - openedAt(b))
    const newest = connections.at(-1)
    if (newest === undefined || connections.length < 2) return
    const carrier = state.link?.connection
    let keep = newest
    if (carrier !== undefined && carrier.status === 'open') {
      if (this.#isReconnection(newest, carrier)) state.link?.end('the peer reconnected')
      else keep = carrier
    }
    for (const connection of connections) {
      if (connection === keep) continue
      this.#log.debug({ peer, address: String(connection.remoteAddr) }, 'surplus connection closed')
      connection.close().catch((error: unknown) => {
        connection.abort(error instanceof Error ? error : new Error(String(error)))
      })
    }
  }
}
