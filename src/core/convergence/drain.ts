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
import type { DrainResult, Side } from '../answers.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkBodies } from '../wire/link.ts'
import { decodeSyncStatus } from './converge.ts'
import type { ConvergeHost } from './converge.ts'

/** The retry delay for a peer that has not confirmed. */
const RETRY_MS = 250
/**
 * If a peer's last digest showed that it has all local changes, the drain relies on that digest
 * after this delay, without a response. The delay lets the peer announce that it is stopping too.
 */
const SILENT_PEER_MS = 500
/**
 * The fraction of the drain's remaining time that a peer gets to catch up. A peer that fails must
 * still be able to respond in time, because its response says how many changes it lacks.
 */
const ANSWER_TIME_SHARE = 0.9
/**
 * Request ids count down from here, to avoid those of convergence checks, which count up from 0.
 */
const FIRST_ID = 0xffff_ffff

export interface DrainHost extends ConvergeHost {
  /** Whether this replica has never finished its initial sync, and has no writes of its own. */
  isNew(): boolean
}

/** A request that a peer confirm that it has all changes of this replica. */
interface Ask {
  id: number
  /** This replica's dot count when the request was sent. */
  dots: number
  /** Monotonic time of the next retry; Infinity while a request is pending, or once confirmed. */
  retryAt: number
  answer: Side | undefined
}

interface Run {
  id: number
  /**
   * Whether this daemon is leaving the fleet for good. If so, equal digests are not enough to
   * finish the drain: only a peer's response shows that it has heard of the departure.
   */
  leaves: boolean
  /**
   * Monotonic time after which a peer whose last digest matched is assumed to have all local
   * changes, even without a response. Infinity once that time has passed.
   */
  silentAt: number
  /** The deadline of the drain, in monotonic time. */
  by: number
  asks: Map<Peer, Ask>
  /**
   * The peers that have confirmed that they have all local changes, and the dot count that their
   * confirmations cover. Undefined until enough peers have confirmed.
   */
  stored: { outcome: 'stored' | 'exchanged'; peers: string[]; dots: number } | undefined
  /** Whether this daemon has told its peers that its changes are safely handed over. */
  isDrained: boolean
}

export class Drain {
  readonly #host: DrainHost
  #run: Run | undefined
  /**
   * A lower bound on how many local dots are also on a peer that stays in the fleet. It is the
   * highest dot count at which this replica's digest has matched such a peer's.
   */
  #sharedDots = 0
  /**
   * Whether every peer from which this replica may have copied data is still linked and running.
   * False if the replica already had data at startup.
   */
  #hasAllSources: boolean
  #nextId = FIRST_ID

  constructor(host: DrainHost) {
    this.#host = host
    this.#hasAllSources = host.replica.context.dots === 0
  }

  /** Starts the drain. The caller must have stopped accepting writes, and finished pending ones. */
  begin(id: number, withinMs: number, leaves: boolean): void {
    const { mono } = this.#host.now()
    this.#run = {
      id,
      leaves,
      silentAt: mono + Math.min(SILENT_PEER_MS, withinMs),
      by: mono + withinMs,
      asks: new Map(),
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
    this.#hasAllSources &&= peer.hello === undefined
    this.#run?.asks.delete(peer)
    this.afterEvents()
  }

  onStopping(peer: Peer, { drained, leaves }: LinkBodies['stopping']): void {
    this.#hasAllSources = false
    peer.leaves = leaves
    const isNews = drained && peer.stopping !== 'drained'
    peer.stopping = drained ? 'drained' : 'draining'
    const run = this.#run
    if (run !== undefined && isNews && this.#runningPeers().length > 0) {
      // The stopping peer may rely on this daemon to pass its changes on to a running peer. So
      // confirmations that predate the latest local changes no longer count.
      const { dots } = this.#host.replica.context
      for (const [other, ask] of run.asks) if (ask.dots !== dots) run.asks.delete(other)
      if (run.stored?.dots !== dots) run.stored = undefined
    }
    this.afterEvents()
  }

  onResponse(peer: Peer, wire: LinkBodies['convergeAnswer']): void {
    const ask = this.#run?.asks.get(peer)
    if (ask?.id !== wire.id) return
    ask.answer = decodeSyncStatus(wire)
    if (!wire.proven) ask.retryAt = this.#host.now().mono + RETRY_MS
    this.afterEvents()
  }

  nextWakeupAt(): number {
    const run = this.#run
    if (run === undefined) return Infinity
    const asks =
      run.stored === undefined ? this.#drainTargets().map((peer) => run.asks.get(peer)) : []
    return Math.min(run.by, run.silentAt, ...asks.map((ask) => ask?.retryAt ?? Infinity))
  }

  afterEvents(): void {
    const run = this.#run
    if (run === undefined) return
    const { mono } = this.#host.now()
    if (mono >= run.silentAt) run.silentAt = Infinity
    run.stored ??= this.#evaluateHandoff(run, mono >= run.by)
    const peers = [...this.#host.peers.values()]
    const isDone = run.stored !== undefined
    if (isDone && !run.isDrained) {
      run.isDrained = true
      for (const peer of peers) this.#sendStopping(peer)
    }
    const isNeeded = peers.some(({ stopping }) => stopping === 'draining')
    if (peers.length === 0 || mono >= run.by || (isDone && !isNeeded)) return this.#end(run)
    if (isDone) return
    for (const peer of this.#drainTargets()) {
      if (mono >= (run.asks.get(peer)?.retryAt ?? mono)) this.#requestConfirmation(run, peer)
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
   * Whether this replica is still in its initial sync, and has only data copied from peers that are
   * still running. The drain then skips the peers' catch-up, which would take as long as that sync.
   */
  #isInInitialSyncWithNoUniqueData(): boolean {
    return this.#hasAllSources && this.#host.isNew()
  }

  #evaluateHandoff(run: Run, isLate: boolean): Run['stored'] {
    const { dots } = this.#host.replica.context
    const isCopy = this.#isInInitialSyncWithNoUniqueData()
    const hasAll = (peer: Peer): boolean => {
      const answer = run.asks.get(peer)?.answer
      if (answer !== undefined && (isCopy || answer.standing === 'has-all')) return true
      return (
        !run.leaves &&
        run.silentAt === Infinity &&
        (isCopy || dotCountIfDigestsMatched(peer) === dots)
      )
    }
    const running = this.#runningPeers()
    const holders = running.filter(hasAll)
    const [one] = holders
    if (one !== undefined) {
      const dependsOnThis = (peer: Peer): boolean =>
        peer.hello !== undefined &&
        !peer.isSuspect &&
        !peer.isLeaf &&
        !holders.some((holder) => holder === peer || holder.neighbours.has(peer.hello!.nonce))
      if (!isLate && running.some(dependsOnThis)) return undefined
      const asked = holders.map((holder) => run.asks.get(holder)?.dots ?? dots)
      return { outcome: 'stored', peers: holders.map(({ id }) => id), dots: Math.min(...asked) }
    }
    const peers = [...this.#host.peers.values()]
    if (running.length > 0 || peers.length === 0 || !peers.every(hasAll)) return undefined
    return { outcome: 'exchanged', peers: peers.map(({ id }) => id), dots }
  }

  #requestConfirmation(run: Run, peer: Peer): void {
    const id = this.#nextId--
    const { dots } = this.#host.replica.context
    run.asks.set(peer, { id, dots, retryAt: Infinity, answer: run.asks.get(peer)?.answer })
    const leftMs = this.#isInInitialSyncWithNoUniqueData() ? 0 : run.by - this.#host.now().mono
    const withinMs = Math.ceil(leftMs * ANSWER_TIME_SHARE)
    this.#host.send(peer, 'convergeAsk', { id, withinMs })
  }

  #sendStopping(peer: Peer): void {
    if (this.#run === undefined || peer.hello === undefined) return
    this.#host.send(peer, 'stopping', { drained: this.#run.isDrained, leaves: this.#run.leaves })
  }

  #recordReplicatedDotCount(peer: Peer): void {
    if (!peer.leaves) this.#sharedDots = Math.max(this.#sharedDots, dotCountIfDigestsMatched(peer))
  }

  #end(run: Run): void {
    this.#run = undefined
    this.#host.emit({ type: 'drained', id: run.id, result: this.#buildResult(run) })
  }

  #buildResult({ stored, asks }: Run): DrainResult {
    const { dots } = this.#host.replica.context
    if (stored !== undefined)
      return { outcome: stored.outcome, peers: stored.peers, unconfirmed: 0 }
    const peers = [...this.#host.peers.values()]
    for (const peer of peers) this.#recordReplicatedDotCount(peer)
    const lacking = [...asks.values()].flatMap(({ answer }) => answer?.lacking ?? [])
    return {
      outcome: peers.length === 0 ? 'no-peer' : 'timeout',
      peers: peers.map(({ id }) => id),
      unconfirmed: lacking.length > 0 ? Math.min(...lacking) : dots - this.#sharedDots,
    }
  }
}

/**
 * How many of this replica's dots the last digest comparison showed the peer to have: all dots at
 * that time if the digests were equal, otherwise 0.
 */
function dotCountIfDigestsMatched({ lastDigest, dots }: Peer): number {
  return lastDigest?.agreed === true ? (dots?.seen ?? 0) : 0
}
