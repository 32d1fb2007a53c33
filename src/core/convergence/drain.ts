/**
 * Drain: a stopping daemon hands its changes over to a peer, in case it never restarts or loses its
 * disk.
 *
 * The daemon announces `stopping`. It then asks its running peers to confirm that they have all its
 * changes (`convergeAsk`, which every release supports). If no peer is running, it asks the peers
 * that are stopping too.
 *
 * One confirmation makes the data safe. But the daemon may be the only path between its peers, like
 * a hub between spokes. So it also waits for each responsive running peer that has no link to a
 * confirming peer. It does not wait for a leaf, which fails over to another member.
 *
 * Two daemons A and B may stop at about the same time:
 * - If B announces `stopping` before it confirms A's changes, A no longer counts B as running.
 * - If B confirms first, B had A's changes before its own drain began, so that drain hands them on.
 *   Links are ordered, so A can tell the two cases apart.
 * - A stays up until B has drained, and forwards B's changes. A may be B's only path to a running
 *   daemon.
 */
import type { EngineContext } from '../context/engine-context.ts'
import type { DrainResult, SyncStatus } from '../contract/query-results.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkBodies } from '../wire/link.ts'
import type { LocalWrites } from '../writes/local-writes.ts'
import { decodeSyncStatus } from './peer-convergence-check.ts'

/** How long to wait before asking a peer again to confirm that it has all local changes. */
const RETRY_MS = 250
/**
 * If a peer does not respond, its last digest can prove that it has all local changes. But the
 * changes are not safe with a peer that is also stopping. So digests count only after this delay,
 * which gives such a peer time to announce `stopping`.
 */
const SILENT_PEER_MS = 500
/**
 * The fraction of the drain's remaining time that a peer gets to catch up. If the peer needs
 * longer, the rest leaves time for its response, which says how many dots it still lacks.
 */
const PEER_TIMEOUT_FRACTION = 0.9
/**
 * Request ids count down from here, to avoid those of convergence checks, which count up from 0.
 */
const FIRST_ID = 0xffff_ffff

/** A request that a peer confirm that it has all changes of this replica. */
interface DrainRequest {
  id: number
  /** This replica's dot count when the request was sent. */
  dots: number
  /** Monotonic time of the next retry; Infinity while a request is pending, or once confirmed. */
  retryAt: number
  response: SyncStatus | undefined
}

interface DrainState {
  id: number
  /**
   * Whether this daemon is leaving the fleet for good. If so, an equal digest is not enough, and
   * the drain waits for the peer's response. Only a response proves that the peer knows of the
   * departure.
   */
  isLeavingFleet: boolean
  /**
   * Monotonic time from which a peer's matching digest counts as a confirmation, even without a
   * response. Infinity means that this time has already passed.
   */
  trustDigestsAt: number
  /** The deadline of the drain, in monotonic time. */
  deadlineAt: number
  requests: Map<Peer, DrainRequest>
  /**
   * The peers that have confirmed that they have all local changes, and the dot count that their
   * confirmations cover. Undefined until enough peers have confirmed.
   */
  stored: { outcome: 'stored' | 'exchanged'; peers: string[]; dots: number } | undefined
  /** Whether this daemon has told its peers that its changes are safely handed over. */
  isDrained: boolean
}

export class ShutdownDrain {
  readonly #engine: EngineContext
  readonly #writes: LocalWrites
  #state: DrainState | undefined
  /**
   * A lower bound on how many local dots are also on some peer, from matching digests. Peers that
   * are leaving the fleet for good do not count.
   */
  #replicatedDotCount = 0
  /**
   * Whether every peer that may have sent data to this replica is still linked and running. Data
   * loaded from disk has unknown sources, so a replica that starts with data sets this to false.
   */
  #areAllSourcesLinked: boolean
  #nextId = FIRST_ID

  constructor(engine: EngineContext, writes: LocalWrites) {
    this.#engine = engine
    this.#writes = writes
    this.#areAllSourcesLinked = engine.replica.context.dots === 0
  }

  /** Starts the drain. The caller must have stopped accepting writes, and finished pending ones. */
  startDrain(id: number, withinMs: number, isLeavingFleet: boolean): void {
    const { mono } = this.#engine.now()
    this.#state = {
      id,
      isLeavingFleet,
      trustDigestsAt: mono + Math.min(SILENT_PEER_MS, withinMs),
      deadlineAt: mono + withinMs,
      requests: new Map(),
      stored: undefined,
      isDrained: false,
    }
    for (const peer of this.#engine.peers.values()) this.#sendStopping(peer)
    this.afterEvents()
  }

  onPeerHello(peer: Peer): void {
    this.#sendStopping(peer)
    this.afterEvents()
  }

  onLinkDown(peer: Peer): void {
    this.#recordReplicatedDotCount(peer)
    this.#areAllSourcesLinked &&= peer.hello === undefined
    this.#state?.requests.delete(peer)
    this.afterEvents()
  }

  onStopping(peer: Peer, { drained, leaves }: LinkBodies['stopping']): void {
    this.#areAllSourcesLinked = false
    peer.isLeavingFleet = leaves
    const isNews = drained && peer.stopping !== 'drained'
    peer.stopping = drained ? 'drained' : 'draining'
    const drain = this.#state
    if (drain !== undefined && isNews && this.#runningPeers().length > 0) {
      // The peer has just finished its own drain, perhaps by handing its changes to this daemon,
      // which must pass them on. Requests and confirmations from before those changes arrived do
      // not cover them, so forget those and ask the running peers again.
      const { dots } = this.#engine.replica.context
      for (const [other, request] of drain.requests)
        if (request.dots !== dots) drain.requests.delete(other)
      if (drain.stored?.dots !== dots) drain.stored = undefined
    }
    this.afterEvents()
  }

  onResponse(peer: Peer, wire: LinkBodies['convergeAnswer']): void {
    const request = this.#state?.requests.get(peer)
    if (request?.id !== wire.id) return
    request.response = decodeSyncStatus(wire)
    if (!wire.proven) request.retryAt = this.#engine.now().mono + RETRY_MS
    this.afterEvents()
  }

  nextWakeupAt(): number {
    const drain = this.#state
    if (drain === undefined) return Infinity
    const requests =
      drain.stored === undefined ? this.#drainTargets().map((peer) => drain.requests.get(peer)) : []
    return Math.min(
      drain.deadlineAt,
      drain.trustDigestsAt,
      ...requests.map((request) => request?.retryAt ?? Infinity),
    )
  }

  afterEvents(): void {
    const drain = this.#state
    if (drain === undefined) return
    const { mono } = this.#engine.now()
    if (mono >= drain.trustDigestsAt) drain.trustDigestsAt = Infinity
    drain.stored ??= this.#checkEnoughPeersHaveData(drain, mono >= drain.deadlineAt)
    const peers = [...this.#engine.peers.values()]
    const isDone = drain.stored !== undefined
    if (isDone && !drain.isDrained) {
      drain.isDrained = true
      for (const peer of peers) this.#sendStopping(peer)
    }
    const isNeeded = peers.some(({ stopping }) => stopping === 'draining')
    if (peers.length === 0 || mono >= drain.deadlineAt || (isDone && !isNeeded))
      return this.#finishDrain(drain)
    if (isDone) return
    for (const peer of this.#drainTargets()) {
      if (mono >= (drain.requests.get(peer)?.retryAt ?? mono))
        this.#requestConfirmation(drain, peer)
    }
  }

  #runningPeers(): Peer[] {
    return [...this.#engine.peers.values()].filter(({ stopping }) => stopping === undefined)
  }

  /** The peers to drain to: the running ones, or all if none is running. */
  #drainTargets(): Peer[] {
    const running = this.#runningPeers()
    const peers = running.length > 0 ? running : [...this.#engine.peers.values()]
    return peers.filter(({ hello }) => hello !== undefined)
  }

  /**
   * Whether this replica has nothing to hand over: it is in its initial sync, has written nothing,
   * and every peer that sent it data is still running. It then need not wait for peers to catch up.
   */
  #hasOnlyCopiesFromPeers(): boolean {
    const isNew = !this.#engine.completeness.hasFinishedInitialSync && !this.#writes.mayHaveWritten
    return this.#areAllSourcesLinked && isNew
  }

  #checkEnoughPeersHaveData(drain: DrainState, isLate: boolean): DrainState['stored'] {
    const { dots } = this.#engine.replica.context
    const isCopy = this.#hasOnlyCopiesFromPeers()
    const hasAll = (peer: Peer): boolean => {
      const response = drain.requests.get(peer)?.response
      if (response !== undefined && (isCopy || response.standing === 'has-all')) return true
      return (
        !drain.isLeavingFleet &&
        drain.trustDigestsAt === Infinity &&
        (isCopy || countDotsKnownOnPeer(peer) === dots)
      )
    }
    const running = this.#runningPeers()
    const confirmedPeers = running.filter(hasAll)
    const [firstConfirmed] = confirmedPeers
    if (firstConfirmed !== undefined) {
      const dependsOnThis = (peer: Peer): boolean =>
        peer.hello !== undefined &&
        !peer.isSuspect &&
        !peer.isLeaf &&
        !confirmedPeers.some(
          (confirmed) => confirmed === peer || confirmed.neighbourNonces.has(peer.hello!.nonce),
        )
      if (!isLate && running.some(dependsOnThis)) return undefined
      const dotCounts = confirmedPeers.map(
        (confirmed) => drain.requests.get(confirmed)?.dots ?? dots,
      )
      return {
        outcome: 'stored',
        peers: confirmedPeers.map(({ id }) => id),
        dots: Math.min(...dotCounts),
      }
    }
    const peers = [...this.#engine.peers.values()]
    if (running.length > 0 || peers.length === 0 || !peers.every(hasAll)) return undefined
    return { outcome: 'exchanged', peers: peers.map(({ id }) => id), dots }
  }

  #requestConfirmation(drain: DrainState, peer: Peer): void {
    const id = this.#nextId--
    const { dots } = this.#engine.replica.context
    drain.requests.set(peer, {
      id,
      dots,
      retryAt: Infinity,
      response: drain.requests.get(peer)?.response,
    })
    const leftMs = this.#hasOnlyCopiesFromPeers() ? 0 : drain.deadlineAt - this.#engine.now().mono
    const withinMs = Math.ceil(leftMs * PEER_TIMEOUT_FRACTION)
    this.#engine.send(peer, 'convergeAsk', { id, withinMs })
  }

  #sendStopping(peer: Peer): void {
    if (this.#state === undefined || peer.hello === undefined) return
    this.#engine.send(peer, 'stopping', {
      drained: this.#state.isDrained,
      leaves: this.#state.isLeavingFleet,
    })
  }

  #recordReplicatedDotCount(peer: Peer): void {
    if (!peer.isLeavingFleet)
      this.#replicatedDotCount = Math.max(this.#replicatedDotCount, countDotsKnownOnPeer(peer))
  }

  #finishDrain(drain: DrainState): void {
    this.#state = undefined
    this.#engine.emit({ type: 'drained', id: drain.id, result: this.#buildResult(drain) })
  }

  #buildResult({ stored, requests }: DrainState): DrainResult {
    const { dots } = this.#engine.replica.context
    if (stored !== undefined)
      return { outcome: stored.outcome, peers: stored.peers, unconfirmed: 0 }
    const peers = [...this.#engine.peers.values()]
    for (const peer of peers) this.#recordReplicatedDotCount(peer)
    const lacking = [...requests.values()].flatMap(({ response }) => response?.lacking ?? [])
    return {
      outcome: peers.length === 0 ? 'no-peer' : 'timeout',
      peers: peers.map(({ id }) => id),
      unconfirmed: lacking.length > 0 ? Math.min(...lacking) : dots - this.#replicatedDotCount,
    }
  }
}

/**
 * Returns how many dots the peer is known to share with this replica. If their last digests
 * matched, that is every dot that the peer had then. Otherwise nothing is known, so the result is
 * 0.
 */
function countDotsKnownOnPeer({ lastDigest, dots }: Peer): number {
  return lastDigest?.agreed === true ? (dots?.seen ?? 0) : 0
}
