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
 * check, a link that was lost or opened meanwhile, or a store that has lost records.
 *
 * On the wire, one check is called a tour, and the field `tour` is its id. `tourAsk` starts the
 * first phase, and `tourSpread` the second. `tourReport` carries the reports up the tree.
 *
 * The number of concurrent checks is limited, and so is the number of daemons that a report lists.
 * Each level of the tree gets a fraction of its parent's timeout.
 */
import type { FleetConvergenceResult, Laggard, SyncState } from '../query-results.ts'
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import { TIMEOUT_MS_MAX } from './peer-convergence-check.ts'
import type { ConvergenceHost } from './peer-convergence-check.ts'
import { EchoWave, ECHO_ID_BYTES, ECHOES_MAX } from './echo.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkBodies } from '../wire/link.ts'
import { syncBarrier } from '../work.ts'

const LISTED_MEMBERS_MAX = 1024
const LAGGARDS_MAX = 128
const TEXT_MAX = 256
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

export interface FleetConvergenceCheckHost extends ConvergenceHost {
  self: { peer: string; name: string }
  randomBytes(count: number): Uint8Array
}

interface RunningCheck {
  id: string
  /** The peer from which the request arrived first; absent on the daemon that started the check. */
  parent: Peer | undefined
  /** The client's request; present only on the daemon that started the check. */
  client: { id: number; asOf: number; startedAt: number } | undefined
  /** Monotonic time by which this daemon must have collected the changes of its subtree. */
  gatherDeadlineAt: number
  /** Monotonic time when the whole check times out. */
  deadlineAt: number
  /** The first phase, in which changes flow up the spanning tree. Absent until it begins. */
  gather?: EchoWave
  /** The second phase, in which changes flow down the spanning tree. Absent until it begins. */
  spread?: EchoWave
  /**
   * Whether the parent in the spanning tree has asked this daemon to catch up with the parent's
   * changes. That request starts the second phase (`spread`) here.
   */
  isCatchUpRequested: boolean
  /** The peers that were linked when the request arrived. */
  linkedAtStart: Set<Peer>
  /** The children in the spanning tree that have finished the first phase, and await the second. */
  children: Set<Peer>
  /** The number of daemons in this daemon's subtree, including itself. */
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
  readonly #checks = new Map<string, RunningCheck>()

  constructor(host: FleetConvergenceCheckHost) {
    this.#host = host
  }

  startCheck(clientId: number, withinMs: number): void {
    const { mono, wall } = this.#host.now()
    const id = toBinaryString(this.#host.randomBytes(ECHO_ID_BYTES))
    const client = { id: clientId, asOf: wall, startedAt: mono }
    const within = Math.min(Math.max(withinMs, 0), TIMEOUT_MS_MAX)
    const check = this.#createCheck(
      { id, parent: undefined, client },
      within * GATHER_FRACTION,
      within,
    )
    if (this.#makeRoomForCheck()) return this.#startGatheringPeerChanges(check)
    this.#addLaggard(check, { ...this.#host.self, why: 'busy' })
    this.#finishCheck(check)
  }

  // Messages from peers.

  /** Joins a check that another daemon has started. Returns false if the message is malformed. */
  onRequest(peer: Peer, wire: LinkBodies['tourAsk']): boolean {
    if (wire.tour.length !== ECHO_ID_BYTES) return false
    const id = toBinaryString(wire.tour)
    if (this.#checks.has(id)) this.#reportToParent(peer, id, REPORT_TYPE.already)
    // If too many checks are running, drop the request. The missing report then fails the check.
    else if (this.#makeRoomForCheck()) {
      const withinMs = Math.min(wire.withinMs, TIMEOUT_MS_MAX)
      const gatherMs = Math.min(wire.gatherMs, withinMs)
      this.#startGatheringPeerChanges(
        this.#createCheck({ id, parent: peer, client: undefined }, gatherMs, withinMs),
      )
    }
    return true
  }

  onSubtreeReport(peer: Peer, wire: LinkBodies['tourReport']): void {
    const check = this.#checks.get(toBinaryString(wire.tour))
    if (check === undefined) return
    const { gather, spread } = check
    if (wire.step === REPORT_TYPE.already) gather?.onPeerResponse(peer)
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
    const { mono } = this.#host.now()
    check.deadlineAt = Math.min(check.deadlineAt, mono + wire.withinMs)
    this.#catchUpWithPeer(check, peer, mono + (check.deadlineAt - mono) * LEVEL_FRACTION, () =>
      this.#afterFsync(check, () => this.#askChildrenToCatchUp(check)),
    )
  }

  onLinkDown(peer: Peer): void {
    for (const check of this.#checks.values()) {
      if (check.parent === peer) this.#checks.delete(check.id)
      else if (check.children.delete(peer)) this.#markUnresponsive(check, peer, 'link-lost')
      else (check.spread ?? check.gather)?.onLinkDown(peer)
    }
  }

  onTick(): void {
    const { mono } = this.#host.now()
    for (const check of this.#checks.values()) {
      check.gather?.onTick(mono)
      check.spread?.onTick(mono)
      if (mono < check.deadlineAt || !this.#checks.delete(check.id)) continue
      if (check.client === undefined) continue
      this.#addLaggard(check, { ...this.#host.self, why: 'late' })
      this.#finishCheck(check)
    }
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const { gather, deadlineAt } of this.#checks.values()) {
      deadline = Math.min(deadline, deadlineAt, gather?.nextWakeupAt() ?? Infinity)
    }
    return deadline
  }

  // Starting a check, running its two phases, and finishing it.

  /**
   * Returns whether there is room for another check. If the table is full, first evicts the oldest
   * finished check. Finished checks otherwise stay until their deadline, so frequent client
   * requests would fill the table.
   */
  #makeRoomForCheck(): boolean {
    if (this.#checks.size < ECHOES_MAX) return true
    const answered = [...this.#checks.values()].find(({ spread }) => spread?.isFinished)
    return answered !== undefined && this.#checks.delete(answered.id)
  }

  #createCheck(
    origin: Pick<RunningCheck, 'id' | 'parent' | 'client'>,
    gatherMs: number,
    withinMs: number,
  ): RunningCheck {
    const { mono } = this.#host.now()
    return {
      ...origin,
      gatherDeadlineAt: mono + gatherMs,
      deadlineAt: mono + withinMs,
      isCatchUpRequested: false,
      linkedAtStart: new Set(this.#host.peers.values()),
      children: new Set(),
      count: 1,
      members: [this.#host.self.peer],
      laggards: [],
    }
  }

  #startGatheringPeerChanges(check: RunningCheck): void {
    const { id, parent, gatherDeadlineAt, deadlineAt } = check
    const times = {
      gatherMs: this.#childTimeoutMs(gatherDeadlineAt),
      withinMs: this.#childTimeoutMs(deadlineAt),
    }
    this.#checks.set(id, check)
    check.gather = new EchoWave(gatherDeadlineAt, {
      // A peer that has not sent its hello gets no request, so it times out and fails the check.
      sendRequest: (peer) => {
        if (peer.hello !== undefined)
          this.#host.send(peer, 'tourAsk', { tour: fromBinaryString(id), ...times })
      },
      abandon: (peer, why) => this.#markUnresponsive(check, peer, why),
      onFinished: () =>
        this.#afterFsync(check, () => {
          if (parent === undefined) this.#askChildrenToCatchUp(check)
          else this.#reportToParent(parent, id, REPORT_TYPE.gathered)
        }),
    })
    check.gather.floodRequest([...check.linkedAtStart].filter((peer) => peer !== parent))
  }

  #askChildrenToCatchUp(check: RunningCheck): void {
    const { id, deadlineAt, children } = check
    const withinMs = this.#childTimeoutMs(deadlineAt)
    check.children = new Set()
    check.spread = new EchoWave(deadlineAt, {
      sendRequest: (peer) =>
        this.#host.send(peer, 'tourSpread', { tour: fromBinaryString(id), withinMs }),
      abandon: (peer, why) => this.#markUnresponsive(check, peer, why),
      onFinished: () => this.#finishCheck(check),
    })
    check.spread.floodRequest(children)
  }

  #finishCheck(check: RunningCheck): void {
    const { self, peers } = this.#host
    const hasNewLink = [...peers.values()].some((peer) => !check.linkedAtStart.has(peer))
    if (hasNewLink) this.#addLaggard(check, { ...self, why: 'linked-meanwhile' })
    if (this.#host.hasLoss()) this.#addLaggard(check, { ...self, why: 'loss' })
    const { id, parent, client, count, members, laggards } = check
    if (parent !== undefined) return this.#reportToParent(parent, id, REPORT_TYPE.done, check)
    this.#checks.delete(id)
    if (client === undefined) return
    const result: FleetConvergenceResult = {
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
  #catchUpWithPeer(check: RunningCheck, peer: Peer, deadlineAt: number, done: () => void): void {
    this.#host.catchUpChecks.requestCheck(peer, deadlineAt, (outcome) => {
      if (outcome !== 'has-all')
        this.#addLaggard(check, this.#describeOwnLagBehindPeer(peer, outcome))
      done()
    })
  }

  /** Calls `next` once the replica's state is fsynced, unless the check has ended by then. */
  #afterFsync(check: RunningCheck, next: () => void): void {
    const done = (committed: boolean): void => {
      if (!committed) this.#addLaggard(check, { ...this.#host.self, why: 'store-failed' })
      if (this.#checks.get(check.id) === check) next()
    }
    this.#host.submit(syncBarrier(done))
  }

  #reportToParent(parent: Peer, id: string, step: number, result?: RunningCheck): void {
    if (this.#host.peers.get(parent.id) !== parent) return
    const laggards = result?.laggards.map(({ missingMs = 0, ...rest }) => ({ missingMs, ...rest }))
    this.#host.send(parent, 'tourReport', {
      tour: fromBinaryString(id),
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
  #childTimeoutMs(deadlineAt: number): number {
    return Math.ceil(Math.max(deadlineAt - this.#host.now().mono, 0) * LEVEL_FRACTION)
  }

  // Building the result: which daemons are in this daemon's subtree, and which of them lag.

  #mergeSubtreeResult(check: RunningCheck, wire: LinkBodies['tourReport']): void {
    check.count += Math.max(wire.count, 1)
    const members = wire.members.filter((member) => member.length <= TEXT_MAX)
    check.members.push(...members.slice(0, LISTED_MEMBERS_MAX - check.members.length))
    for (const { peer, name, why, lacking, missingMs } of wire.laggards) {
      this.#addLaggard(check, {
        peer: peer.slice(0, TEXT_MAX),
        name: name.slice(0, TEXT_MAX),
        why: why.slice(0, TEXT_MAX) as SyncState,
        ...(lacking === undefined ? {} : { lacking, missingMs }),
      })
    }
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
    const { context } = this.#host.replica
    const lacking = peer.dotsBehind(context)
    const since = peer.lagStartTime(context)
    return {
      ...this.#host.self,
      why,
      ...(lacking === undefined ? {} : { lacking }),
      ...(since === undefined ? {} : { missingMs: Math.round(this.#host.now().mono - since) }),
    }
  }
}
