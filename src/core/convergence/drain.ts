/**
 * Drain: before a daemon stops, another one must have stored what only this one has. Its disk may go with it.
 *
 * The daemon says `stopping`, and asks its running peers to prove that they have everything (`convergeAsk`, which every
 * release answers). If all its peers are stopping too, it asks each of them instead.
 *
 * One yes keeps the data. But it may come from the spoke that wrote it, which is partitioned once its hub has stopped. So
 * the daemon also waits for running peers that are no neighbours of one that said yes, while their links work. It does not wait
 * for a leaf, which moves on to another member.
 *
 * A peer says `stopping` on the same lane as its answers. So a yes either comes after that message and does not count as one
 * of a running peer, or comes before it, and then the peer's own drain covers this daemon's writes.
 *
 * A daemon stays until its stopping peers have drained, because it may be their only way to a running one. What they
 * bring meanwhile is forwarded.
 */
import type { DrainResult, Side } from '../answers.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkBodies } from '../wire/link.ts'
import { sideOf } from './converge.ts'
import type { ConvergeHost } from './converge.ts'

/** The wait before a peer that lacks something is asked again. */
const ASK_AGAIN_MS = 250
/** A peer that had everything at the last comparison need not answer. It gets this long to say that it stops, too. */
const SILENT_PEER_MS = 500
/** Share of the remaining time that a peer gets. Its no must arrive before the limit, to say how much it lacks. */
const ANSWER_TIME_SHARE = 0.9
/** The ids of questions count down from here, and those of `converge.ts` count up from 0. */
const FIRST_ID = 0xffff_ffff

export interface DrainHost extends ConvergeHost {
  /** Whether this replica has never been complete, and has no writes of its own. */
  isNew(): boolean
}

interface Ask {
  id: number
  /** How many dots this replica had when it asked. */
  dots: number
  /** Monotonic time of the next question; infinite while one is open, and after a yes. */
  againAt: number
  answer: Side | undefined
}

interface Run {
  id: number
  /** This daemon leaves the fleet. Only an answer shows that a peer has heard that. */
  leaves: boolean
  /** Monotonic times: from when a silent peer that agreed counts as a yes, and when the drain ends. */
  silentAt: number
  by: number
  asks: Map<Peer, Ask>
  /** Who has confirmed, and how many dots this replica had then. */
  stored: { outcome: 'stored' | 'exchanged'; peers: string[]; dots: number } | undefined
  /** Whether this daemon has announced that it has drained. */
  isDrained: boolean
}

export class Drain {
  readonly #host: DrainHost
  #run: Run | undefined
  /** Dots that a member was seen to have in this run. */
  #sharedDots = 0
  /** This replica began empty, and every peer that it has had still runs and is linked. */
  #hasAllSources: boolean
  #nextId = FIRST_ID

  constructor(host: DrainHost) {
    this.#host = host
    this.#hasAllSources = host.replica.context.dots === 0
  }

  /** The shell accepts no more writes, and has had the answers to all earlier ones. */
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
    for (const peer of this.#host.peers.values()) this.#announce(peer)
    this.advance()
  }

  /** A peer has just said hello. */
  linked(peer: Peer): void {
    this.#announce(peer)
    this.advance()
  }

  linkLost(peer: Peer): void {
    this.#noteShared(peer)
    this.#hasAllSources &&= peer.hello === undefined
    this.#run?.asks.delete(peer)
    this.advance()
  }

  onStopping(peer: Peer, { drained, leaves }: LinkBodies['stopping']): void {
    this.#hasAllSources = false
    peer.leaves = leaves
    const isNews = drained && peer.stopping !== 'drained'
    peer.stopping = drained ? 'drained' : 'draining'
    const run = this.#run
    if (run !== undefined && isNews && this.#running().length > 0) {
      // The peer may rely on this daemon for what it has brought since the last question.
      const { dots } = this.#host.replica.context
      for (const [other, ask] of run.asks) if (ask.dots !== dots) run.asks.delete(other)
      if (run.stored?.dots !== dots) run.stored = undefined
    }
    this.advance()
  }

  onAnswer(peer: Peer, wire: LinkBodies['convergeAnswer']): void {
    const ask = this.#run?.asks.get(peer)
    if (ask?.id !== wire.id) return
    ask.answer = sideOf(wire)
    if (!wire.proven) ask.againAt = this.#host.now().mono + ASK_AGAIN_MS
    this.advance()
  }

  deadline(): number {
    const run = this.#run
    if (run === undefined) return Infinity
    const asks = run.stored === undefined ? this.#receivers().map((peer) => run.asks.get(peer)) : []
    return Math.min(run.by, run.silentAt, ...asks.map((ask) => ask?.againAt ?? Infinity))
  }

  advance(): void {
    const run = this.#run
    if (run === undefined) return
    const { mono } = this.#host.now()
    if (mono >= run.silentAt) run.silentAt = Infinity
    run.stored ??= this.#stored(run, mono >= run.by)
    const peers = [...this.#host.peers.values()]
    const isDone = run.stored !== undefined
    if (isDone && !run.isDrained) {
      run.isDrained = true
      for (const peer of peers) this.#announce(peer)
    }
    const isNeeded = peers.some(({ stopping }) => stopping === 'draining')
    if (peers.length === 0 || mono >= run.by || (isDone && !isNeeded)) return this.#end(run)
    if (isDone) return
    for (const peer of this.#receivers()) {
      if (mono >= (run.asks.get(peer)?.againAt ?? mono)) this.#ask(run, peer)
    }
  }

  #running(): Peer[] {
    return [...this.#host.peers.values()].filter(({ stopping }) => stopping === undefined)
  }

  /** The peers that should get the data. */
  #receivers(): Peer[] {
    const running = this.#running()
    const peers = running.length > 0 ? running : [...this.#host.peers.values()]
    return peers.filter(({ hello }) => hello !== undefined)
  }

  /** Whether this replica is still copying the map, and has only what its peers have. A proof would take as long as the copy. */
  #isPartialCopy(): boolean {
    return this.#hasAllSources && this.#host.isNew()
  }

  #stored(run: Run, isLate: boolean): Run['stored'] {
    const { dots } = this.#host.replica.context
    const isCopy = this.#isPartialCopy()
    const hasAll = (peer: Peer): boolean => {
      const answer = run.asks.get(peer)?.answer
      if (answer !== undefined && (isCopy || answer.standing === 'has-all')) return true
      return !run.leaves && run.silentAt === Infinity && (isCopy || agreedDots(peer) === dots)
    }
    const running = this.#running()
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

  #ask(run: Run, peer: Peer): void {
    const id = this.#nextId--
    const { dots } = this.#host.replica.context
    run.asks.set(peer, { id, dots, againAt: Infinity, answer: run.asks.get(peer)?.answer })
    const leftMs = this.#isPartialCopy() ? 0 : run.by - this.#host.now().mono
    const withinMs = Math.ceil(leftMs * ANSWER_TIME_SHARE)
    this.#host.send(peer, 'convergeAsk', { id, withinMs })
  }

  #announce(peer: Peer): void {
    if (this.#run === undefined || peer.hello === undefined) return
    this.#host.send(peer, 'stopping', { drained: this.#run.isDrained, leaves: this.#run.leaves })
  }

  #noteShared(peer: Peer): void {
    if (!peer.leaves) this.#sharedDots = Math.max(this.#sharedDots, agreedDots(peer))
  }

  #end(run: Run): void {
    this.#run = undefined
    this.#host.emit({ type: 'drained', id: run.id, result: this.#result(run) })
  }

  #result({ stored, asks }: Run): DrainResult {
    const { dots } = this.#host.replica.context
    if (stored !== undefined)
      return { outcome: stored.outcome, peers: stored.peers, unconfirmed: 0 }
    const peers = [...this.#host.peers.values()]
    for (const peer of peers) this.#noteShared(peer)
    const lacking = [...asks.values()].flatMap(({ answer }) => answer?.lacking ?? [])
    return {
      outcome: peers.length === 0 ? 'no-peer' : 'timeout',
      peers: peers.map(({ id }) => id),
      unconfirmed: lacking.length > 0 ? Math.min(...lacking) : dots - this.#sharedDots,
    }
  }
}

/** How many dots both had at their last comparison, if they agreed. */
function agreedDots({ lastDigest, dots }: Peer): number {
  return lastDigest?.agreed === true ? (dots?.seen ?? 0) : 0
}
