/**
 * The fleet-wide convergence check: the check of `peer-convergence-check.ts`, extended to daemons
 * without a direct link. It has two phases, each a run of the echo algorithm (`echo.ts`):
 *
 * 1. *Gather*, over all links. Each daemon catches up with its children, makes their changes
 *    durable, and reports `gathered`. In the end the root has every change that any daemon had when
 *    the request reached it.
 * 2. *Spread*, over the spanning tree of the first phase. Each child catches up with its parent,
 *    and only then asks its own children. It reports `done`, with the members and the laggards of
 *    its subtree.
 *
 * Any doubt marks a daemon as a laggard, and fails the check: a missing report, a failed catch-up
 * check, a link that was lost or opened meanwhile, or a store that has lost records.
 *
 * Messages: `tourAsk` and `tourSpread` go down the tree, `tourReport` goes up. Their field `tour`
 * is the request id.
 *
 * Limits: concurrent requests, names per report, and a timeout. Each level of the tree gets a
 * fraction of its parent's timeout.
 */
import type { FleetConvergence, Laggard, SyncState } from '../answers.ts'
import { fromBinary, toBinary } from '../dots/bytes.ts'
import { WITHIN_MS_MAX } from './converge.ts'
import type { ConvergeHost } from './converge.ts'
import { Echo, ECHO_ID_BYTES, ECHOES_MAX } from './echo.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkBodies } from '../wire/link.ts'
import { syncBarrier } from '../work.ts'

const LISTED_MEMBERS_MAX = 1024
const LAGGARDS_MAX = 128
const TEXT_MAX = 256
/** The fraction of the timeout for the first phase, in which the root collects all changes. */
const GATHER_FRACTION = 0.5
/** The fraction of its remaining time that a daemon grants its children in the spanning tree. */
const LEVEL_FRACTION = 0.85

/**
 * What a `tourReport` tells the daemon that sent the request:
 * - `already`: the sender got the request from another daemon first, so it is not a child.
 * - `gathered`: the sender has all changes of its subtree.
 * - `done`: the sender's subtree has finished, and the report carries its result.
 */
const STEP = { already: 1, gathered: 2, done: 3 } as const

export interface FleetConvergenceCheckHost extends ConvergeHost {
  self: { peer: string; name: string }
  randomBytes(count: number): Uint8Array
}

interface Question {
  id: string
  /** The peer from which the request arrived first; absent on the daemon that started the check. */
  parent: Peer | undefined
  /** The client's request; present only on the daemon that started the check. */
  client: { id: number; asOf: number; startedAt: number } | undefined
  /** Monotonic time by which this daemon must have collected the changes of its subtree. */
  gatherBy: number
  /** Monotonic time when the whole check times out. */
  by: number
  /** The first phase, in which changes flow up the spanning tree. Absent until it begins. */
  gather?: Echo
  /** The second phase, in which changes flow down the spanning tree. Absent until it begins. */
  spread?: Echo
  /** Whether this daemon's parent in the spanning tree has asked it to start the second phase. */
  isSpreadAsked: boolean
  /** The peers that were linked when the request arrived. */
  linked: Set<Peer>
  /** The children in the spanning tree that have finished the first phase, and await the second. */
  children: Set<Peer>
  /** The result for this daemon's subtree. */
  count: number
  members: string[]
  laggards: Laggard[]
}

export class FleetConvergenceCheck {
  readonly #host: FleetConvergenceCheckHost
  /**
   * The checks in which this daemon takes part, by request id. A check that another daemon started
   * stays until its deadline, so that a late duplicate request does not restart it.
   */
  readonly #questions = new Map<string, Question>()

  constructor(host: FleetConvergenceCheckHost) {
    this.#host = host
  }

  startCheck(clientId: number, withinMs: number): void {
    const { mono, wall } = this.#host.now()
    const id = toBinary(this.#host.randomBytes(ECHO_ID_BYTES))
    const client = { id: clientId, asOf: wall, startedAt: mono }
    const within = Math.min(Math.max(withinMs, 0), WITHIN_MS_MAX)
    const question = this.#createQuery(
      { id, parent: undefined, client },
      within * GATHER_FRACTION,
      within,
    )
    if (this.#makeRoomForCheck()) return this.#startGatherPhase(question)
    this.#addLaggard(question, { ...this.#host.self, why: 'busy' })
    this.#end(question)
  }

  // Messages from peers.

  /** Joins a check that another daemon has started. Returns false if the message is malformed. */
  onRequest(peer: Peer, wire: LinkBodies['tourAsk']): boolean {
    if (wire.tour.length !== ECHO_ID_BYTES) return false
    const id = toBinary(wire.tour)
    if (this.#questions.has(id)) this.#reportToParent(peer, id, STEP.already)
    // If too many checks are running, drop the request. The missing report then fails the check.
    else if (this.#makeRoomForCheck()) {
      const withinMs = Math.min(wire.withinMs, WITHIN_MS_MAX)
      const gatherMs = Math.min(wire.gatherMs, withinMs)
      this.#startGatherPhase(
        this.#createQuery({ id, parent: peer, client: undefined }, gatherMs, withinMs),
      )
    }
    return true
  }

  onReport(peer: Peer, wire: LinkBodies['tourReport']): void {
    const question = this.#questions.get(toBinary(wire.tour))
    if (question === undefined) return
    const { gather, spread } = question
    if (wire.step === STEP.already) gather?.onReport(peer)
    else if (wire.step === STEP.gathered) {
      gather?.onReport(peer, (done) => {
        question.children.add(peer)
        this.#confirmCaughtUpWithPeer(question, peer, question.gatherBy, done)
      })
    } else if (wire.step === STEP.done) {
      spread?.onReport(peer, (done) => {
        this.#addResult(question, wire)
        done()
      })
    }
  }

  /** Catches up with the parent in the spanning tree, and then asks the children to do the same. */
  onSpreadRequest(peer: Peer, wire: LinkBodies['tourSpread']): void {
    const question = this.#questions.get(toBinary(wire.tour))
    if (question?.parent !== peer || question.gather?.isFinished !== true) return
    if (question.isSpreadAsked) return
    question.isSpreadAsked = true
    const { mono } = this.#host.now()
    question.by = Math.min(question.by, mono + wire.withinMs)
    this.#confirmCaughtUpWithPeer(
      question,
      peer,
      mono + (question.by - mono) * LEVEL_FRACTION,
      () => this.#afterSyncedCommit(question, () => this.#startSpreadPhase(question)),
    )
  }

  onLinkDown(peer: Peer): void {
    for (const question of this.#questions.values()) {
      if (question.parent === peer) this.#questions.delete(question.id)
      else if (question.children.delete(peer)) this.#markUnresponsive(question, peer, 'link-lost')
      else (question.spread ?? question.gather)?.onLinkDown(peer)
    }
  }

  onTick(): void {
    const { mono } = this.#host.now()
    for (const question of this.#questions.values()) {
      question.gather?.onTick(mono)
      question.spread?.onTick(mono)
      if (mono < question.by || !this.#questions.delete(question.id)) continue
      if (question.client === undefined) continue
      this.#addLaggard(question, { ...this.#host.self, why: 'late' })
      this.#end(question)
    }
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const { gather, by } of this.#questions.values()) {
      deadline = Math.min(deadline, by, gather?.nextWakeupAt() ?? Infinity)
    }
    return deadline
  }

  // Starting a check, running its two phases, and finishing it.

  /**
   * Returns whether there is room for another check, after evicting the oldest finished one if
   * needed. Eviction matters because each read with a fleet-wide staleness bound may start a check.
   */
  #makeRoomForCheck(): boolean {
    if (this.#questions.size < ECHOES_MAX) return true
    const answered = [...this.#questions.values()].find(({ spread }) => spread?.isFinished)
    return answered !== undefined && this.#questions.delete(answered.id)
  }

  #createQuery(
    origin: Pick<Question, 'id' | 'parent' | 'client'>,
    gatherMs: number,
    withinMs: number,
  ): Question {
    const { mono } = this.#host.now()
    return {
      ...origin,
      gatherBy: mono + gatherMs,
      by: mono + withinMs,
      isSpreadAsked: false,
      linked: new Set(this.#host.peers.values()),
      children: new Set(),
      count: 1,
      members: [this.#host.self.peer],
      laggards: [],
    }
  }

  #startGatherPhase(question: Question): void {
    const { id, parent, gatherBy, by } = question
    const times = { gatherMs: this.#childTimeoutMs(gatherBy), withinMs: this.#childTimeoutMs(by) }
    this.#questions.set(id, question)
    question.gather = new Echo(gatherBy, {
      // A peer that has not sent its hello gets no request, so it times out and fails the check.
      ask: (peer) => {
        if (peer.hello !== undefined)
          this.#host.send(peer, 'tourAsk', { tour: fromBinary(id), ...times })
      },
      abandon: (peer, why) => this.#markUnresponsive(question, peer, why),
      finish: () =>
        this.#afterSyncedCommit(question, () => {
          if (parent === undefined) this.#startSpreadPhase(question)
          else this.#reportToParent(parent, id, STEP.gathered)
        }),
    })
    question.gather.start([...question.linked].filter((peer) => peer !== parent))
  }

  #startSpreadPhase(question: Question): void {
    const { id, by, children } = question
    const withinMs = this.#childTimeoutMs(by)
    question.children = new Set()
    question.spread = new Echo(by, {
      ask: (peer) => this.#host.send(peer, 'tourSpread', { tour: fromBinary(id), withinMs }),
      abandon: (peer, why) => this.#markUnresponsive(question, peer, why),
      finish: () => this.#end(question),
    })
    question.spread.start(children)
  }

  #end(question: Question): void {
    const { self, peers } = this.#host
    const hasNewLink = [...peers.values()].some((peer) => !question.linked.has(peer))
    if (hasNewLink) this.#addLaggard(question, { ...self, why: 'linked-meanwhile' })
    if (this.#host.hasLoss()) this.#addLaggard(question, { ...self, why: 'loss' })
    const { id, parent, client, count, members, laggards } = question
    if (parent !== undefined) return this.#reportToParent(parent, id, STEP.done, question)
    this.#questions.delete(id)
    if (client === undefined) return
    const result: FleetConvergence = {
      converged: laggards.length === 0,
      asOf: client.asOf,
      durationMs: Math.round(this.#host.now().mono - client.startedAt),
      count,
      members,
      laggards,
    }
    this.#host.emit({ type: 'fleetConvergence', id: client.id, result })
  }

  /**
   * Runs anti-entropy until this replica has all of the peer's changes. If that fails, this daemon
   * is reported as lagging.
   */
  #confirmCaughtUpWithPeer(question: Question, peer: Peer, by: number, done: () => void): void {
    this.#host.proofs.requestSyncCheck(peer, by, (outcome) => {
      if (outcome !== 'has-all') this.#addLaggard(question, this.#selfAsLaggard(peer, outcome))
      done()
    })
  }

  /** Calls `next` after a synced commit, unless the check has ended by then. */
  #afterSyncedCommit(question: Question, next: () => void): void {
    const done = (committed: boolean): void => {
      if (!committed) this.#addLaggard(question, { ...this.#host.self, why: 'store-failed' })
      if (this.#questions.get(question.id) === question) next()
    }
    this.#host.submit(syncBarrier(done))
  }

  #reportToParent(parent: Peer, id: string, step: number, result?: Question): void {
    if (this.#host.peers.get(parent.id) !== parent) return
    const laggards = result?.laggards.map(({ missingMs = 0, ...rest }) => ({ missingMs, ...rest }))
    this.#host.send(parent, 'tourReport', {
      tour: fromBinary(id),
      step,
      count: result?.count ?? 0,
      members: result?.members ?? [],
      laggards: laggards ?? [],
    })
  }

  /**
   * The timeout for a child: a fraction of the time that is left. The rest is a margin in which the
   * child's response can arrive.
   */
  #childTimeoutMs(by: number): number {
    return Math.ceil(Math.max(by - this.#host.now().mono, 0) * LEVEL_FRACTION)
  }

  // Collecting the members and the lagging daemons of this daemon's subtree.

  #addResult(question: Question, wire: LinkBodies['tourReport']): void {
    question.count += Math.max(wire.count, 1)
    const members = wire.members.filter((member) => member.length <= TEXT_MAX)
    question.members.push(...members.slice(0, LISTED_MEMBERS_MAX - question.members.length))
    for (const { peer, name, why, lacking, missingMs } of wire.laggards) {
      this.#addLaggard(question, {
        peer: peer.slice(0, TEXT_MAX),
        name: name.slice(0, TEXT_MAX),
        why: why.slice(0, TEXT_MAX) as SyncState,
        ...(lacking === undefined ? {} : { lacking, missingMs }),
      })
    }
  }

  #markUnresponsive(question: Question, { id, hello }: Peer, why: SyncState): void {
    this.#addLaggard(question, { peer: id, name: hello?.name ?? '', why })
  }

  #addLaggard({ laggards }: Question, laggard: Laggard): void {
    // Deduplicate: every neighbour of an unresponsive daemon reports it.
    const isKnown = laggards.some(({ peer, why }) => peer === laggard.peer && why === laggard.why)
    if (!isKnown && laggards.length < LAGGARDS_MAX) laggards.push(laggard)
  }

  /**
   * Builds the report entry for this daemon when it lags, including how far it is behind `peer`.
   */
  #selfAsLaggard(peer: Peer, why: SyncState): Laggard {
    const { context } = this.#host.replica
    const lacking = peer.dotsBehind(context)
    const since = peer.behindSince(context)
    return {
      ...this.#host.self,
      why,
      ...(lacking === undefined ? {} : { lacking }),
      ...(since === undefined ? {} : { missingMs: Math.round(this.#host.now().mono - since) }),
    }
  }
}
