/**
 * The links to peers. Handles link events, the hello handshake, and anti-entropy messages as both
 * initiator and responder. The engine's other components get link events and their own messages
 * through hooks (`life-cycle.ts`).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { MapRole } from '../../api/maps.ts'
import { PullScheduler } from '../anti-entropy/pull/pull-scheduler.ts'
import { TokenBucket } from '../anti-entropy/pull/token-bucket.ts'
import { Responder } from '../anti-entropy/responder.ts'
import type { Now } from '../base/now.ts'
import type { SessionWaits } from '../convergence/session-waits.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { ComponentLifeCycle, Component } from '../context/life-cycle.ts'
import { comparisonIntervalMs } from '../contract/pacing.ts'
import type { NeighbourTracker } from '../gossip/neighbours.ts'
import type { RecentDots } from '../gossip/recent-dots.ts'
import type { Change } from '../map/change.ts'
import type { Delta } from '../map/delta.ts'
import { isSameActorAndEarlier } from '../items/item.ts'
import type { Dot } from '../items/item.ts'
import { CatchUpTracker } from '../peers/catch-up.ts'
import { countLostDots } from '../peers/gaps.ts'
import { isNeighbourPullingSameDots } from '../peers/parallel-pulls.ts'
import { HELLO_TIMEOUT_MS, Peer, REFUSED_RETRY_MS } from '../peers/peer.ts'
import type { DivergenceDetector } from '../readers/divergence.ts'
import { ReaderLinks } from '../readers/reader-links.ts'
import type { ResponderDependencies } from '../readers/reader-links.ts'
import type { Completeness } from '../self/completeness.ts'
import type { MapIdentity } from '../self/map-identity.ts'
import { LeafMessageGuard } from '../trust/leaf-guard.ts'
import type { PeerReportGuard } from '../trust/peer-report-guard.ts'
import { decodeLinkMessage, isForInitiator } from '../wire/link.ts'
import type { LinkBodies, LinkMessage } from '../wire/link.ts'
import type { LocalWrites } from '../writes/local-writes.ts'
import { HelloHandshake } from './handshake.ts'
import type { AntiEntropySchedule } from './schedule.ts'
import type { RepairSessions } from './repair-sessions.ts'

/**
 * The status "fully synced" expires after this many anti-entropy intervals, unless an exchange with
 * a fully synced peer renews it.
 */
const SYNC_VALID_INTERVALS = 3

interface Dependencies {
  lifeCycle: ComponentLifeCycle
  writes: LocalWrites
  trust: PeerReportGuard
  /** Absent unless this replica is a read-only leaf. */
  reader: { divergence: DivergenceDetector } | undefined
  schedule: AntiEntropySchedule
  sessions: RepairSessions
  neighbours: NeighbourTracker
  recentDots: RecentDots
  sessionWaits: Pick<SessionWaits, 'onAsk'>
  /**
   * A random id that keeps this map from syncing with an unrelated cluster's map. Undefined if the
   * cluster has a network key, because the map id is then derived from that key, and already
   * unique.
   */
  identity: MapIdentity | undefined
}

export class PeerLinks implements Component {
  readonly peers: Map<string, Peer>
  readonly readers: ReaderLinks
  readonly handshake: HelloHandshake
  readonly pulls: PullScheduler
  readonly leafGuard: LeafMessageGuard
  /** The shortest interval between digest exchanges that a linked member requested in its hello. */
  #requestedIntervalMs = 0
  readonly #engine: EngineContext
  readonly #deps: Dependencies
  readonly #catchUp: CatchUpTracker

  constructor(engine: EngineContext, deps: Dependencies) {
    const { repair } = engine.options.settings
    const { mono } = engine.now()
    this.#engine = engine
    this.#deps = deps
    this.peers = engine.peers
    this.leafGuard = new LeafMessageGuard(engine)
    this.#catchUp = new CatchUpTracker(this.peers)
    this.handshake = new HelloHandshake(engine, deps.identity, {
      disconnect: (peer, reason, retryMs) => this.#disconnect(peer, reason, retryMs),
      closeForViolation: (peer, what) => this.#closeForViolation(peer, what),
    })
    const responders = (): Responder[] => [...this.peers.values()].map(({ responder }) => responder)
    this.pulls = new PullScheduler(
      new TokenBucket(repair, mono),
      repair.sessionsMax,
      responders,
      () => this.readers.activeResponders(),
    )
    this.readers = new ReaderLinks(engine, {
      responderDependencies: this.#responderDependencies(),
      buildHello: () => this.handshake.buildHello(),
      buildDigest: (clock) => deps.sessions.buildDigest(clock),
      sessionWaits: deps.sessionWaits,
    })
  }

  /**
   * Whether gossip may be sent. False without any link. Also false if this replica has tentatively
   * removed items as expired, and some peer's clock is unknown or says that they are still live.
   * Gossip could make that peer delete them (E19 tentative-removal).
   */
  get mayGossip(): boolean {
    if (this.peers.size + this.readers.linkCount === 0) return false
    if (this.#engine.replica.tentative.entries.size === 0) return true
    return ![...this.peers.values()].some((peer) =>
      this.#deps.sessions.tentativeRemovals.mustWithholdRemovals(peer),
    )
  }

  // Link events.

  addLink(peerId: string, dialled: boolean, role: MapRole = 'member'): void {
    this.removeLink(peerId)
    if (role === 'reader') return this.readers.addLink(peerId)
    this.readers.removeLink(peerId)
    const { mono } = this.#engine.now()
    const peer = new Peer(peerId, this.#createResponder(peerId), {
      linkedAt: mono,
      nextDigestAt: this.#deps.schedule.firstDigestExchangeAt(peerId),
      helloDeadlineAt: mono + HELLO_TIMEOUT_MS,
    })
    peer.dialled = dialled
    peer.isLeaf = role === 'writer'
    this.peers.set(peerId, peer)
    this.#deps.lifeCycle.onLinkUp(peer)
    this.handshake.sendHello(peer)
  }

  /** Sends the map's new identity to the peers that do not know it yet. */
  announceMapIdentity(): void {
    for (const peer of this.peers.values()) this.handshake.announceMapIdentity(peer)
  }

  /** Releases all state of a closed link. `silentMs`: how long the peer had been silent. */
  removeLink(peerId: string, silentMs = 0): void {
    this.#engine.sender.discardBuffered(peerId)
    const peer = this.peers.get(peerId)
    if (peer === undefined) return
    this.peers.delete(peerId)
    this.handshake.resolveHelloWaiters(peer, false)
    this.#catchUp.onPeerDisconnected(peer, this.#engine.replica.context)
    if (peer.hello !== undefined) this.#engine.completeness.onPeerLost(this.#engine.now().wall)
    peer.session?.breakOff('the link was lost', this.#engine.now())
    this.#deps.lifeCycle.onLinkDown(peer, silentMs)
    this.#updateRequestedInterval()
    this.#engine.clock.removePeer(peerId)
    this.#engine.fleetTime.removePeer(peerId)
  }

  /** Restarts a peer's idle timeouts when a fragment of a large message has been delivered. */
  onTransferProgress(peerId: string): void {
    const peer = this.peers.get(peerId)
    peer?.restartTimeouts(this.#engine.now().mono)
    peer?.recordPullProgress(this.#engine.now().mono)
    peer?.session?.onFragmentReceived()
  }

  onOutboundGossipDropped(peerId: string): void {
    const peer = this.peers.get(peerId)
    if (peer !== undefined) this.#deps.schedule.onOutboundGossipDropped(peer)
  }

  setLinkSuspect(peerId: string, isSuspect: boolean): void {
    const peer = this.peers.get(peerId)
    if (peer === undefined) return
    peer.isSuspect = isSuspect
    this.#deps.neighbours.scheduleAnnouncement()
  }

  receiveMessage(peerId: string, bytes: Uint8Array): void {
    if (this.#engine.sender.isSendBufferFull(peerId))
      return this.#disconnect({ id: peerId }, 'the disk does not answer')
    const peer = this.peers.get(peerId)
    if (peer === undefined) return
    peer.unansweredSince = undefined
    const violation = peer.isLeaf ? this.leafGuard.findSizeViolation(peer, bytes.length) : undefined
    if (violation !== undefined) return this.#closeForViolation(peer, violation)
    const message = decodeLinkMessage(bytes)
    if (message === 'malformed')
      return this.#closeForViolation(peer, 'a message that cannot be decoded')
    if (message === 'unknown') return this.#engine.count('messagesUnknown', 1)
    if (!peer.isLeaf) return this.#dispatchMessage(peer, message, bytes)
    const handle = (): void => this.#dispatchMessage(peer, message, bytes)
    if (!this.leafGuard.handleIfWithinLimits(peer, message, bytes.length, handle))
      this.#closeForViolation(peer, `an oversized ${message.type}`)
  }

  #dispatchMessage(peer: Peer, message: LinkMessage, bytes: Uint8Array): void {
    if (message.type === 'hello') return this.#onHello(peer, message.body)
    if (message.type === 'refused') return this.handshake.onRefused(peer, message.body)
    if (peer.hello === undefined)
      return this.#closeForViolation(peer, `${message.type} before hello`)
    const outcome = this.#deps.lifeCycle.onMessage(peer, message)
    if (outcome === 'malformed') return this.#closeForViolation(peer, `a malformed ${message.type}`)
    if (outcome === 'done') return
    if (message.type === 'digestAsk') {
      if (this.#deps.sessions.handleDigestRequest(peer, message.body)) return
      return this.#closeForViolation(peer, 'a malformed digest')
    }
    if (isForInitiator(message)) {
      const { session } = message.body
      peer.recordPullProgress(this.#engine.now().mono)
      if (peer.session?.id === session)
        peer.session.handleMessage(message, bytes.length, this.#engine.now())
      return
    }
    peer.responder.handleMessage(message)
  }

  /**
   * Inspects received gossip before it is applied. Records each actor's highest counter, detects
   * another process that writes under this daemon's actor id, and schedules a pull for items that
   * were too large to be sent inline.
   */
  recordGossipedDots(author: string, deltas: readonly Delta[]): void {
    const writer = this.#deps.writes.writerState
    const isOfAnotherProcess = ({ actor, counter }: Dot): boolean =>
      actor === writer?.actor && counter > writer.head
    for (const [index, { dot, supersedes, announcedBytes }] of deltas.entries()) {
      if (!isSameActorAndEarlier(dot, deltas[index + 1]?.dot))
        this.#deps.trust.raiseKnownMaxCounter(dot)
      if (isOfAnotherProcess(dot) || supersedes.some(isOfAnotherProcess)) {
        this.#deps.writes.retireActor('another process wrote under it')
      }
      if (announcedBytes > 0 && !this.#engine.replica.context.covers(dot.actor, dot.counter)) {
        this.#deps.schedule.pullAnnouncedItem(author)
      }
    }
  }

  onTick(now: Now): void {
    const { sessionTimeout } = this.#engine.options.settings.repair
    for (const peer of this.peers.values()) {
      if (peer.hello === undefined) {
        if (now.mono >= peer.helloDeadlineAt) this.#closeForViolation(peer, 'no hello')
        continue
      }
      if (now.mono >= peer.responder.expiresAt) peer.responder.dropTimedOutPull()
      if (peer.session !== undefined) {
        const isStuck = now.mono - peer.session.lastActivityAt >= sessionTimeout
        if (isStuck) peer.session.breakOff('no progress', now)
      } else if (now.mono >= peer.nextDigestAt) {
        this.#deps.sessions.startDigestExchange(peer)
      }
    }
  }

  onCommitted(change: Change): void {
    for (const { responder } of this.peers.values()) responder.onCommitted(change)
  }

  /**
   * Restarts every timeout that waits for a peer. Called after this process has stalled, when the
   * messages that peers sent meanwhile are still unread.
   */
  restartTimeouts(): void {
    const { mono } = this.#engine.now()
    for (const peer of this.peers.values()) {
      peer.helloDeadlineAt = mono + HELLO_TIMEOUT_MS
      peer.restartTimeouts(mono)
    }
    this.readers.restartTimeouts()
    this.#deps.sessions.recordProcessStall()
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const peer of this.peers.values()) {
      if (peer.hello === undefined) {
        deadline = Math.min(deadline, peer.helloDeadlineAt)
        continue
      }
      const { sessionTimeout } = this.#engine.options.settings.repair
      const at =
        peer.session === undefined
          ? peer.nextDigestAt
          : peer.session.lastActivityAt + sessionTimeout
      deadline = Math.min(deadline, at, peer.responder.expiresAt)
    }
    return deadline
  }

  completeness(now: Now): Completeness {
    const { clock, completeness, options, policy, replica } = this.#engine
    const { reader } = this.#deps
    const { syncedAsOf: asOf } = completeness
    if (asOf > 0 && replica.memory.isSkippingItems) return { state: 'complete-as-of', asOf }
    // "Fully synced" must last until a digest exchange with some member renews it. If every linked
    // member is metered and has asked for a longer interval than the configured one, even the most
    // frequent exchanges are `#requestedIntervalMs` apart.
    const confirmedMs =
      SYNC_VALID_INTERVALS * Math.max(comparisonIntervalMs(options), this.#requestedIntervalMs)
    // A writing leaf compares digests rarely, so `confirmedMs` is several minutes. Do not wait that
    // long: report the replica as stale as soon as the leaf loses its only link.
    const isCutOff = policy.isWritingLeaf && this.peers.size === 0
    const isInvalidated =
      clock.wasMachineSuspended(now) || isCutOff || reader?.divergence.isDiverged === true
    return completeness.state(now.mono, isInvalidated ? -Infinity : confirmedMs)
  }

  /** The number of dots that are missing here, and that no linked peer can supply. */
  dotsLost(): number {
    const reports = Array.from(this.peers.values(), ({ unfillableGaps }) => unfillableGaps)
    return countLostDots(this.#engine.replica.context, reports)
  }

  /**
   * Whether this replica has received the dots of every linked peer. A peer that has not listed its
   * dots yet counts as ahead, until a timeout.
   */
  isCaughtUpWithAllPeers(): boolean {
    const { mono } = this.#engine.now()
    const { context } = this.#engine.replica
    return [...this.peers.values()].every((peer) => !peer.shouldWaitForMissingDots(context, mono))
  }

  /**
   * Whether this replica has caught up with a peer, and no member that has finished its initial sync
   * is ahead. A founder must sync from such a member like any other daemon.
   */
  hasCaughtUpAsFounder(): boolean {
    const { context } = this.#engine.replica
    const peers = [...this.peers.values()]
    return (
      peers.some((peer) => peer.hasLocalReplicaEverCaughtUp(context)) &&
      !peers.some((peer) => peer.complete && !peer.isLeaf && peer.mayHaveUnpulledDots(context))
    )
  }

  /** Whether peers have reported changes that have not arrived here yet. */
  isCatchingUp(): boolean {
    return this.#catchUp.isCatchingUp(this.#engine.replica.context, this.#engine.now().mono)
  }

  #onHello(peer: Peer, hello: LinkBodies['hello']): void {
    if (!this.handshake.onHello(peer, hello)) return
    this.#engine.completeness.onPeerSeen()
    this.#deps.lifeCycle.onPeerHello(peer)
    this.#updateRequestedInterval()
    const now = this.#engine.now()
    const isDue = now.mono >= peer.nextDigestAt || peer.queuedChecks.length > 0
    if (isDue && peer.session === undefined) this.#deps.sessions.startDigestExchange(peer)
  }

  #peersAfterHandshake(): Peer[] {
    return [...this.peers.values()].filter(({ hello }) => hello !== undefined)
  }

  #updateRequestedInterval(): void {
    const intervals = this.#peersAfterHandshake().flatMap(({ isLeaf, requestedIntervalMs }) =>
      isLeaf ? [] : [requestedIntervalMs],
    )
    this.#requestedIntervalMs = intervals.length === 0 ? 0 : Math.min(...intervals)
  }

  #closeForViolation(peer: Peer, what: string): void {
    this.#engine.count('protocolViolations', 1)
    this.#disconnect(peer, `PROTOCOL_VIOLATION: ${what}`)
  }

  #disconnect(peer: { id: string }, reason: string, retryMs = REFUSED_RETRY_MS): void {
    this.removeLink(peer.id)
    this.#engine.emit({ type: 'disconnect', peer: peer.id, reason, retryMs })
  }

  #createResponder(id: string): Responder {
    const peerOf = (): Peer | undefined => this.peers.get(id)
    return new Responder({
      ...this.#responderDependencies(),
      send: (type, body) => {
        const peer = peerOf()
        return peer === undefined ? 0 : this.#engine.send(peer, type, body)
      },
      mayPull: () => this.pulls.mayStartPull(this.#engine.now().mono),
      withholdsRemovals: () => {
        const peer = peerOf()
        return (
          peer !== undefined && this.#deps.sessions.tentativeRemovals.mustWithholdRemovals(peer)
        )
      },
      isBeingSentToNeighbour: (transfer) => {
        const peer = peerOf()
        return peer !== undefined && isNeighbourPullingSameDots(peer, this.peers.values(), transfer)
      },
      violation: (what) => {
        const peer = peerOf()
        if (peer !== undefined) this.#closeForViolation(peer, `a malformed ${what}`)
      },
    })
  }

  /** The dependencies that the responders for peers and for read-only leaves have in common. */
  #responderDependencies(): ResponderDependencies {
    return {
      replica: this.#engine.replica,
      peerHash: this.#engine.peerHash,
      sizes: this.#engine.options.sizes,
      windowBytes: this.#engine.options.settings.repair.windowBytes,
      timeoutMs: this.#engine.options.settings.repair.sessionTimeout,
      mono: () => this.#engine.now().mono,
      recentDots: () => this.#deps.recentDots.getRecentByActor(this.#engine.now().mono),
      isMetered: this.#engine.options.metered === true,
      isFullySynced: () => this.#engine.completeness.hasFinishedInitialSync,
      onPullOpened: (responder) => this.pulls.onPullOpened(responder, this.#engine.now().mono),
    }
  }
}
