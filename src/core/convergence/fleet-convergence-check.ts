/**
 * The fleet-wide convergence check: the check of `peer-convergence-check.ts`, extended to daemons
 * without a direct link. It has two phases, each a run of the echo algorithm (`echo.ts`):
 *
 * 1. *Gather.* The request floods all links, which builds a spanning tree. Each daemon catches up
 *    with its children, fsyncs their changes, and reports `gathered` to its parent. In the end the
 *    root has every change that any daemon had when the request reached it.
 * 2. *Spread.* Changes flow back down the tree. Each daemon catches up with its parent, and only
 *    then asks its children to catch up. It reports `done`, with a list of the daemons in its
 *    subtree, and of those that lag (the laggards).
 *
 * Any doubt marks a daemon as a laggard, and fails the check: a missing report, a failed catch-up
 * check, a link that was lost meanwhile, a new link to a daemon that the check has missed, or a
 * store that has lost records. Clients share checks (`shared-fleet-checks.ts`).
 *
 * On the wire, one check is called a tour, and the field `tour` is its id. `tourAsk` starts the
 * first phase, and `tourSpread` the second. `tourReport` carries the reports up the tree.
 *
 * The number of concurrent checks is limited, and so is the number of daemons that a report lists.
 * Each level of the tree gets a fraction of its parent's timeout.
 */
import { evictOldest } from '../base/evict-oldest.ts'
import { syncBarrier } from '../commits/work.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { FleetConvergenceResult, Laggard, SyncState } from '../contract/query-results.ts'
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkBodies } from '../wire/link.ts'
import type { CatchUpChecks } from './catch-up-checks.ts'
import { EchoWave, ECHO_ID_BYTES, ECHOES_MAX } from './echo.ts'
import { TIMEOUT_MS_MAX } from './peer-convergence-check.ts'

const LISTED_MEMBERS_MAX = 1024
const LAGGARDS_MAX = 128
const TEXT_MAX = 256
/** How many ids of checks are remembered, so that a late duplicate request restarts none. */
const JOINED_IDS_MAX = 1024
/** The fraction of the timeout for the first phase, in which the root collects all changes. */
const GATHER_FRACTION = 0.5
/** A child in the spanning tree gets this fraction of its parent's remaining time as a timeout. */
const LEVEL_FRACTION = 0.85

/**
 * The kinds of response to a request that travels down the spanning tree:
 * - `already`: the responder got the request from another daemon first, so it is not a child.
 * - `gathered`: the responder has all changes of its subtree.
 * - `done`: the responder's subtree has finished the check, and the response carries the result.
 */
const REPORT_TYPE = { already: 1, gathered: 2, done: 3 } as const

export type FleetCheckOutcome = Omit<FleetConvergenceResult, 'asOf' | 'durationMs'>

interface RunningCheck {
  id: string
  /** The peer from which the request arrived first; absent on the daemon that started the check. */
  parent: Peer | undefined
  /** Takes the outcome; present only on the daemon that started the check. */
  done: ((outcome: FleetCheckOutcome) => void) | undefined
  /** Monotonic time by which this daemon must have collected the changes of its subtree. */
  gatherDeadlineAt: number
  /** Monotonic time when the whole check times out. */
  deadlineAt: number
  /** The first phase, in which changes flow up the spanning tree. Absent until it begins. */
  gather?: EchoWave
  /** The second phase, in which changes flow down the spanning tree. Absent until it begins. */
  spread?: EchoWave
  /** Asks the peers that were linked meanwhile whether they take part. Absent until the end. */
  newLinks?: EchoWave
  /**
   * Whether the parent in the spanning tree has asked this daemon to catch up with the parent's
   * changes. That request starts the second phase (`spread`) here.
   */
  isCatchUpRequested: boolean
  /** The peers that were linked when the request arrived. */
  linkedAtStart: Set<Peer>
  /** The peers that are asked as soon as they have sent their hello. */
  awaitingHello: Set<Peer>
  /** The children in the spanning tree that have finished the first phase, and await the second. */
  children: Set<Peer>
  /** The number of daemons in this daemon's subtree, including itself. */
  count: number
  members: string[]
  laggards: Laggard[]
}

export class FleetConvergenceCheck {
  readonly #engine: EngineContext
  readonly #catchUpChecks: CatchUpChecks
  /** The unfinished checks in which this daemon takes part, by request id. */
  readonly #checks = new Map<string, RunningCheck>()
  readonly #joinedIds = new Set<string>()

  constructor(engine: EngineContext, catchUpChecks: CatchUpChecks) {
    this.#engine = engine
    this.#catchUpChecks = catchUpChecks
  }

  startCheck(withinMs: number, done: (outcome: FleetCheckOutcome) => void): void {
    const id = this.#engine.newRequestId(ECHO_ID_BYTES)
    const within = Math.min(Math.max(withinMs, 0), TIMEOUT_MS_MAX)
    const check = this.#createCheck(
      { id, parent: undefined, done },
      within * GATHER_FRACTION,
      within,
    )
    if (this.#checks.size < ECHOES_MAX) return this.#startGatheringPeerChanges(check)
    this.#addLaggard(check, { ...this.#engine.self, why: 'busy' })
    this.#finishCheck(check)
  }

  // Messages from peers.

  /** Joins a check that another daemon has started. Returns false if the message is malformed. */
  onRequest(peer: Peer, wire: LinkBodies['tourAsk']): boolean {
    if (wire.tour.length !== ECHO_ID_BYTES) return false
    const id = toBinaryString(wire.tour)
    if (this.#checks.has(id) || this.#joinedIds.has(id))
      this.#reportToParent(peer, id, REPORT_TYPE.already)
    // If too many checks are running, drop the request. The missing report then fails the check.
    else if (this.#checks.size < ECHOES_MAX) {
      const withinMs = Math.min(wire.withinMs, TIMEOUT_MS_MAX)
      const gatherMs = Math.min(wire.gatherMs, withinMs)
      this.#startGatheringPeerChanges(
        this.#createCheck({ id, parent: peer, done: undefined }, gatherMs, withinMs),
      )
    }
    return true
  }

  onSubtreeReport(peer: Peer, wire: LinkBodies['tourReport']): void {
    const check = this.#checks.get(toBinaryString(wire.tour))
    if (check === undefined) return
    const { gather, spread, newLinks } = check
    if (newLinks?.isAwaiting(peer) === true) {
      if (wire.step !== REPORT_TYPE.already) this.#markLinkedMeanwhile(check)
      newLinks.onPeerResponse(peer)
    } else if (wire.step === REPORT_TYPE.already) gather?.onPeerResponse(peer)
    else if (wire.step === REPORT_TYPE.gathered) {
      gather?.onPeerResponse(peer, (done) => {
        check.children.add(peer)
        this.#catchUpWithPeer(check, peer, check.gatherDeadlineAt, done)
      })
    } else if (wire.step === REPORT_TYPE.done) {
      spread?.onPeerResponse(peer, (done) => {
        this.#mergeSubtreeResult(check, wire)
        done()
      })
    }
  }

  /**
   * Handles the second phase of the check, in which changes spread down the spanning tree. This
   * daemon catches up with its parent, and then asks its children to catch up with this daemon.
   */
  onCatchUpRequestFromParent(peer: Peer, wire: LinkBodies['tourSpread']): void {
    const check = this.#checks.get(toBinaryString(wire.tour))
    if (check?.parent !== peer || check.gather?.isFinished !== true) return
    if (check.isCatchUpRequested) return
    check.isCatchUpRequested = true
    const { mono } = this.#engine.now()
    check.deadlineAt = Math.min(check.deadlineAt, mono + wire.withinMs)
    this.#catchUpWithPeer(check, peer, mono + (check.deadlineAt - mono) * LEVEL_FRACTION, () =>
      this.#afterFsync(check, () => this.#askChildrenToCatchUp(check)),
    )
  }

  onPeerHello(peer: Peer): void {
    for (const check of this.#checks.values())
      if (check.awaitingHello.delete(peer)) this.#askToJoin(check, peer)
  }

  onLinkDown(peer: Peer): void {
    for (const check of this.#checks.values()) {
      if (check.parent === peer) this.#checks.delete(check.id)
      else if (check.children.delete(peer)) this.#markUnresponsive(check, peer, 'link-lost')
      else (check.newLinks ?? check.spread ?? check.gather)?.onLinkDown(peer)
    }
  }

  onTick(): void {
    const { mono } = this.#engine.now()
    for (const check of this.#checks.values()) {
      check.gather?.onTick(mono)
      check.spread?.onTick(mono)
      check.newLinks?.onTick(mono)
      if (mono < check.deadlineAt || !this.#checks.delete(check.id)) continue
      if (check.done === undefined) continue
      this.#addLaggard(check, { ...this.#engine.self, why: 'late' })
      this.#finishCheck(check)
    }
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const { gather, newLinks, deadlineAt } of this.#checks.values()) {
      deadline = Math.min(deadline, deadlineAt, (newLinks ?? gather)?.nextWakeupAt() ?? Infinity)
    }
    return deadline
  }

  // Starting a check, running its two phases, and finishing it.

  #createCheck(
    origin: Pick<RunningCheck, 'id' | 'parent' | 'done'>,
    gatherMs: number,
    withinMs: number,
  ): RunningCheck {
    const { mono } = this.#engine.now()
    return {
      ...origin,
      gatherDeadlineAt: mono + gatherMs,
      deadlineAt: mono + withinMs,
      isCatchUpRequested: false,
      linkedAtStart: new Set(this.#engine.peers.values()),
      awaitingHello: new Set(),
      children: new Set(),
      count: 1,
      members: [this.#engine.self.peer],
      laggards: [],
    }
  }

  #startGatheringPeerChanges(check: RunningCheck): void {
    const { id, parent, gatherDeadlineAt } = check
    this.#checks.set(id, check)
    this.#joinedIds.add(id)
    evictOldest(this.#joinedIds, JOINED_IDS_MAX)
    check.gather = new EchoWave(gatherDeadlineAt, {
      sendRequest: (peer) => this.#askToJoin(check, peer),
      abandon: (peer, why) => this.#markUnresponsive(check, peer, why),
      onFinished: () =>
        this.#afterFsync(check, () => {
          if (parent === undefined) this.#askChildrenToCatchUp(check)
          else this.#reportToParent(parent, id, REPORT_TYPE.gathered)
        }),
    })
    check.gather.floodRequest([...check.linkedAtStart].filter((peer) => peer !== parent))
  }

  #askToJoin({ id, gatherDeadlineAt, deadlineAt, awaitingHello }: RunningCheck, peer: Peer): void {
    if (peer.hello === undefined) return void awaitingHello.add(peer)
    this.#engine.send(peer, 'tourAsk', {
      tour: fromBinaryString(id),
      gatherMs: this.#childTimeoutMs(gatherDeadlineAt),
      withinMs: this.#childTimeoutMs(deadlineAt),
    })
  }

  #askChildrenToCatchUp(check: RunningCheck): void {
    const { id, deadlineAt, children } = check
    const withinMs = this.#childTimeoutMs(deadlineAt)
    check.children = new Set()
    check.spread = new EchoWave(deadlineAt, {
      sendRequest: (peer) =>
        this.#engine.send(peer, 'tourSpread', { tour: fromBinaryString(id), withinMs }),
      abandon: (peer, why) => this.#markUnresponsive(check, peer, why),
      onFinished: () => this.#verifyNewLinks(check),
    })
    check.spread.floodRequest(children)
  }

  /**
   * A link that was opened during the check may lead to a daemon that the flood has missed. It is
   * harmless if that daemon has already joined through another link, and is judged there. One that
   * joins only now fails the check here, so it does not matter what it tells others afterwards.
   */
  #verifyNewLinks(check: RunningCheck): void {
    const dueAt = this.#engine.now().mono + this.#childTimeoutMs(check.deadlineAt)
    check.newLinks = new EchoWave(dueAt, {
      sendRequest: (peer) => this.#askToJoin(check, peer),
      abandon: () => this.#markLinkedMeanwhile(check),
      onFinished: () => this.#finishCheck(check),
    })
    const peers = [...this.#engine.peers.values()]
    check.newLinks.floodRequest(peers.filter((peer) => !check.linkedAtStart.has(peer)))
  }

  #finishCheck(check: RunningCheck): void {
    if (this.#engine.loss.isRecovering)
      this.#addLaggard(check, { ...this.#engine.self, why: 'loss' })
    const { id, parent, done, count, members, laggards } = check
    this.#checks.delete(id)
    if (parent !== undefined) this.#reportToParent(parent, id, REPORT_TYPE.done, check)
    else done?.({ converged: laggards.length === 0, count, members, laggards })
  }

  /**
   * Runs anti-entropy until this replica has all of the peer's changes. If that fails, this daemon
   * is reported as lagging.
   */
  #catchUpWithPeer(check: RunningCheck, peer: Peer, deadlineAt: number, done: () => void): void {
    this.#catchUpChecks.requestCheck(peer, deadlineAt, (outcome) => {
      if (outcome !== 'has-all')
        this.#addLaggard(check, this.#describeOwnLagBehindPeer(peer, outcome))
      done()
    })
  }

  /** Calls `next` once the replica's state is fsynced, unless the check has ended by then. */
  #afterFsync(check: RunningCheck, next: () => void): void {
    const done = (committed: boolean): void => {
      if (!committed) this.#addLaggard(check, { ...this.#engine.self, why: 'store-failed' })
      if (this.#checks.get(check.id) === check) next()
    }
    this.#engine.submit(syncBarrier(done))
  }

  #reportToParent(parent: Peer, id: string, step: number, result?: RunningCheck): void {
    if (this.#engine.peers.get(parent.id) !== parent) return
    this.#engine.send(parent, 'tourReport', {
      tour: fromBinaryString(id),
      step,
      count: result?.count ?? 0,
      members: result?.members ?? [],
      laggards: encodeLaggards(result?.laggards ?? []),
    })
  }

  /**
   * The timeout for a child: a fraction of the time that is left. The rest is a margin in which the
   * child's response can arrive.
   */
  #childTimeoutMs(deadlineAt: number): number {
    return Math.ceil(Math.max(deadlineAt - this.#engine.now().mono, 0) * LEVEL_FRACTION)
  }

  // Building the result: which daemons are in this daemon's subtree, and which of them lag.

  #mergeSubtreeResult(check: RunningCheck, wire: LinkBodies['tourReport']): void {
    const { count, members, laggards } = decodeFindings(wire)
    check.count += count
    check.members.push(...members.slice(0, LISTED_MEMBERS_MAX - check.members.length))
    for (const laggard of laggards) this.#addLaggard(check, laggard)
  }

  #markLinkedMeanwhile(check: RunningCheck): void {
    this.#addLaggard(check, { ...this.#engine.self, why: 'linked-meanwhile' })
  }

  #markUnresponsive(check: RunningCheck, { id, hello }: Peer, why: SyncState): void {
    this.#addLaggard(check, { peer: id, name: hello?.name ?? '', why })
  }

  #addLaggard({ laggards }: RunningCheck, laggard: Laggard): void {
    // Deduplicate: every neighbour of an unresponsive daemon reports it.
    const isKnown = laggards.some(({ peer, why }) => peer === laggard.peer && why === laggard.why)
    if (!isKnown && laggards.length < LAGGARDS_MAX) laggards.push(laggard)
  }

  /**
   * Builds the report entry for this daemon when it lags, including how far it is behind `peer`.
   */
  #describeOwnLagBehindPeer(peer: Peer, why: SyncState): Laggard {
    const { context } = this.#engine.replica
    const lacking = peer.dotsBehind(context)
    const since = peer.lagStartTime(context)
    return {
      ...this.#engine.self,
      why,
      ...(lacking === undefined ? {} : { lacking }),
      ...(since === undefined ? {} : { missingMs: Math.round(this.#engine.now().mono - since) }),
    }
  }
}

type WireFindings = Pick<LinkBodies['tourReport'], 'count' | 'members' | 'laggards'>

export function encodeLaggards(laggards: readonly Laggard[]): WireFindings['laggards'] {
  return laggards.map(({ missingMs = 0, ...rest }) => ({ missingMs, ...rest }))
}

/** Bounds what a peer reports about a part of the fleet, or all of it. */
export function decodeFindings(wire: WireFindings): Omit<FleetCheckOutcome, 'converged'> {
  return {
    count: Math.max(wire.count, 1),
    members: wire.members.filter(({ length }) => length <= TEXT_MAX).slice(0, LISTED_MEMBERS_MAX),
    laggards: wire.laggards
      .slice(0, LAGGARDS_MAX)
      .map(({ peer, name, why, lacking, missingMs }) => ({
        peer: peer.slice(0, TEXT_MAX),
        name: name.slice(0, TEXT_MAX),
        why: why.slice(0, TEXT_MAX) as SyncState,
        ...(lacking === undefined ? {} : { lacking, missingMs }),
      })),
  }
}
