/**
 * Drain: before a daemon stops, another daemon must have stored the changes that only this one has,
 * because its disk may be discarded.
 *
 * The daemon sends `stopping`, and asks its running peers to confirm that they have all its changes
 * (`convergeAsk`, which every release supports). If all its peers are stopping too, it asks those
 * stopping peers instead.
 *
 * One confirmation preserves the data, but the confirming peer may reach the others only through
 * this daemon, as a spoke does through its hub. So the daemon also waits for each responsive
 * running peer that has no link to a confirming peer. It does not wait for a leaf, which fails over
 * to another member.
 *
 * A peer's `stopping` and its confirmation arrive in the order in which it sent them. If `stopping`
 * comes first, the peer no longer counts as running. If the confirmation comes first, the peer's
 * own drain covers this daemon's writes.
 *
 * A daemon stays up until its stopping peers have drained, because it may be their only path to a
 * running daemon. It forwards the changes that they send meanwhile.
 */
import type { DrainResult, SyncStatus } from '../query-results.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkBodies } from '../wire/link.ts'
import { decodeSyncStatus } from './peer-convergence-check.ts'
import type { ConvergenceHost } from './peer-convergence-check.ts'

/** How long to wait before asking a peer again to confirm that it has all local changes. */
const RETRY_MS = 250
/**
 * How long a stopping daemon waits before it accepts a peer's matching digest as a confirmation.
 * The peer may be stopping too, and could then lose the data. The wait gives the peer time to say
 * so.
 */
const SILENT_PEER_MS = 500
/**
 * The fraction of the remaining shutdown time that a peer gets to catch up. If the peer cannot
 * catch up, it needs the rest of the time to report how many changes it lacks.
 */
const PEER_TIMEOUT_FRACTION = 0.9
/**
 * Request ids count down from here, to avoid those of convergence checks, which count up from 0.
 */
const FIRST_ID = 0xffff_ffff

export interface ShutdownDrainHost extends ConvergenceHost {
  /** Whether this replica has never finished its initial sync, and has no writes of its own. */
  isNew(): boolean
}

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
   * Whether this daemon is leaving the fleet for good. If so, it waits for a response even from a
   * peer with an equal digest. Only a response proves that the peer knows that this daemon leaves.
   */
  isLeavingFleet: boolean
  /**
   * Monotonic time after which a peer whose last digest matched is assumed to have all local
   * changes, even without a response. Infinity once that time has passed.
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
  readonly #host: ShutdownDrainHost
  #state: DrainState | undefined
  /**
   * A lower bound on how many of the dots seen here have reached a peer that stays in the fleet.
   * Matching digests raise the bound.
   */
  #replicatedDotCount = 0
  /**
   * Whether every peer that may have sent data to this replica is still linked and running. Data
   * loaded from disk has unknown sources, so a replica that starts with data sets this to false.
   */
  #areAllSourcesLinked: boolean
  #nextId = FIRST_ID

  constructor(host: ShutdownDrainHost) {
    this.#host = host
    this.#areAllSourcesLinked = host.replica.context.dots === 0
  }

  /** Starts the drain. The caller must have stopped accepting writes, and finished pending ones. */
  startDrain(id: number, withinMs: number, isLeavingFleet: boolean): void {
    const { mono } = this.#host.now()
    this.#state = {
      id,
      isLeavingFleet,
      trustDigestsAt: mono + Math.min(SILENT_PEER_MS, withinMs),
      deadlineAt: mono + withinMs,
      requests: new Map(),
      stored: undefined,
      isDrained: false,
    }
    for (const peer of this.#host.peers.values()) this.#sendStopping(peer)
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
      // The stopping peer may have just handed its changes to this daemon, which must pass them on.
      // So discard the confirmations that do not cover everything that this replica now has.
      const { dots } = this.#host.replica.context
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
    if (!wire.proven) request.retryAt = this.#host.now().mono + RETRY_MS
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
    const { mono } = this.#host.now()
    if (mono >= drain.trustDigestsAt) drain.trustDigestsAt = Infinity
    drain.stored ??= this.#evaluateHandoff(drain, mono >= drain.deadlineAt)
    const peers = [...this.#host.peers.values()]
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
    return [...this.#host.peers.values()].filter(({ stopping }) => stopping === undefined)
  }

  /** The peers to drain to: the running ones, or all if none is running. */
  #drainTargets(): Peer[] {
    const running = this.#runningPeers()
    const peers = running.length > 0 ? running : [...this.#host.peers.values()]
    return peers.filter(({ hello }) => hello !== undefined)
  }

  /**
   * Whether this replica is in its initial sync, and has only copies of data from running peers.
   * Such a replica has nothing to hand over, so it need not wait for peers before it stops.
   */
  #isInInitialSyncWithNoUniqueData(): boolean {
    return this.#areAllSourcesLinked && this.#host.isNew()
  }

  #evaluateHandoff(drain: DrainState, isLate: boolean): DrainState['stored'] {
    const { dots } = this.#host.replica.context
    const isCopy = this.#isInInitialSyncWithNoUniqueData()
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
    const peers = [...this.#host.peers.values()]
    if (running.length > 0 || peers.length === 0 || !peers.every(hasAll)) return undefined
    return { outcome: 'exchanged', peers: peers.map(({ id }) => id), dots }
  }

  #requestConfirmation(drain: DrainState, peer: Peer): void {
    const id = this.#nextId--
    const { dots } = this.#host.replica.context
    drain.requests.set(peer, {
      id,
      dots,
      retryAt: Infinity,
      response: drain.requests.get(peer)?.response,
    })
    const leftMs = this.#isInInitialSyncWithNoUniqueData()
      ? 0
      : drain.deadlineAt - this.#host.now().mono
    const withinMs = Math.ceil(leftMs * PEER_TIMEOUT_FRACTION)
    this.#host.send(peer, 'convergeAsk', { id, withinMs })
  }

  #sendStopping(peer: Peer): void {
    if (this.#state === undefined || peer.hello === undefined) return
    this.#host.send(peer, 'stopping', {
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
    this.#host.emit({ type: 'drained', id: drain.id, result: this.#buildResult(drain) })
  }

  #buildResult({ stored, requests }: DrainState): DrainResult {
    const { dots } = this.#host.replica.context
    if (stored !== undefined)
      return { outcome: stored.outcome, peers: stored.peers, unconfirmed: 0 }
    const peers = [...this.#host.peers.values()]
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
 * Returns a lower bound on the dots that the peer shares with this replica. If the last digests
 * matched, the bound is their dot count. Otherwise it is 0.
 */
function countDotsKnownOnPeer({ lastDigest, dots }: Peer): number {
  return lastDigest?.agreed === true ? (dots?.seen ?? 0) : 0
}
