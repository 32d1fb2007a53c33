/**
 * Starts anti-entropy sessions with linked peers, at most one per peer, and handles their results.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { decodeDigest, encodeDigest, makeDigest } from '../anti-entropy/digest.ts'
import type { Comparison, Digest, Self } from '../anti-entropy/digest.ts'
import { emptyRepairResult } from '../anti-entropy/receipt.ts'
import type { RepairResult } from '../anti-entropy/receipt.ts'
import type { Plan, SessionHost } from '../anti-entropy/session-host.ts'
import { RepairSession } from '../anti-entropy/session.ts'
import { toBinary } from '../dots/bytes.ts'
import type { ContextPart } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Writer } from '../dots/writer.ts'
import type { CoreEffect } from '../events.ts'
import type { Change } from '../map/change.ts'
import type { Replica } from '../map/replica.ts'
import { MEMBERS_MAX } from '../members/record.ts'
import type { Now } from '../now.ts'
import type { OrderKeeper } from '../order/order-keeper.ts'
import type { Staging } from '../order/staging.ts'
import type { Divergence } from '../readers/divergence.ts'
import type { ClockMonitor } from '../self/clock.ts'
import type { Completeness, CompletenessTracker, Moment } from '../self/completeness.ts'
import { RollbackDetector } from '../self/rollback.ts'
import type { MapPolicy } from '../policy.ts'
import { orderTimeoutMs } from '../settings.ts'
import type { EngineOptions } from '../settings.ts'
import type { Trust } from '../trust/trust.ts'
import type { LinkBodies, LinkType } from '../wire/link.ts'
import type { Work } from '../work.ts'
import { findContextGaps } from './gaps.ts'
import { mayContinuePull, decidePullStart } from './parallel-pulls.ts'
import type { Peer } from './peer.ts'
import type { Proofs } from './proofs.ts'
import type { Schedule } from './schedule.ts'
import { TentativeReview } from './tentative-review.ts'
import type { Part } from '../life-cycle.ts'

/**
 * For this long after the process was paused, a received message may be outdated, because it waited
 * in a socket buffer during the pause.
 */
const BUFFERED_MS = 1_000

export interface SessionsHost {
  options: EngineOptions
  policy: MapPolicy
  replica: Replica
  clock: ClockMonitor
  completeness: CompletenessTracker
  trust: Trust
  staging: Staging
  /** Absent unless this replica is a read-only leaf. */
  reader: { divergence: Divergence; earlyRemovals: { release(): void } } | undefined
  now(): Now
  writer(): Writer | undefined
  /** Whether this replica has ever finished its initial sync. */
  complete(): boolean
  /** Wall-clock time when a loss of stored records was detected; 0 if none, or if repaired. */
  lossAt(): number
  emit(effect: CoreEffect): void
  submit(work: Work): void
  /** Whether a commit has failed, so that the store must be reopened before the next write. */
  storeFailed(): boolean
  count(name: string, by: number): void
  retireActor(reason: string): void
}

interface Parts {
  peers: ReadonlyMap<string, Peer>
  schedule: Schedule
  order: OrderKeeper
  proofs: Proofs
  completeness: () => Completeness
  send: <T extends LinkType>(peer: Peer, type: T, body: LinkBodies[T]) => number
}

export class Sessions implements Part {
  readonly rollback: RollbackDetector
  readonly tentative: TentativeReview
  readonly #host: SessionsHost
  readonly #parts: Parts
  #nextSession = 1
  #stalledAt = -Infinity
  /**
   * By peer id, the time that aborted pulls spent staging (buffering chunks for one atomic commit).
   * It counts against the staging timeout of the next pull, even after a reconnect, so that
   * repeated aborts cannot delay the data forever (O8 bounded-wait).
   */
  readonly #abortedMs = new Map<string, number>()

  constructor(host: SessionsHost, parts: Parts) {
    this.#host = host
    this.#parts = parts
    this.rollback = new RollbackDetector(host.options.peerHash)
    this.tentative = new TentativeReview({ ...host, onRevoked: () => this.#restartAll() })
  }

  /** Restarts all sessions after the causal context has shrunk, which invalidates their results. */
  #restartAll(): void {
    const now = this.#host.now()
    this.#host.completeness.invalidateConfirmation(now.wall)
    for (const peer of this.#parts.peers.values()) {
      peer.session?.fail('the removal of expired values was revoked', now)
      this.#parts.schedule.pullMissingWrites(peer.id)
    }
  }

  /**
   * Starts a session for a `repair` command. The command gets its response when the session ends.
   */
  startManualRepair(id: string, command: number): void {
    const peer = this.#parts.peers.get(id)
    if (peer?.hello === undefined) {
      const receipt = {
        ...emptyRepairResult(),
        outcome: 'failed' as const,
        reason: 'the peer is not connected',
      }
      return this.#host.emit({ type: 'repaired', id: command, peer: id, receipt })
    }
    peer.waiting.push(command)
    if (peer.session === undefined) this.#initiateSession(peer, true)
  }

  startComparison(peer: Peer): void {
    this.#initiateSession(peer, false)
  }

  nextWakeupAt(): number {
    return this.#parts.schedule.nextWakeupAt()
  }

  /** Starts a session with one peer to fill gaps in the causal context, if such a pull is due. */
  onTick(): void {
    const peer = this.#parts.schedule.pickPeerForGap()
    if (peer !== undefined) this.startComparison(peer)
  }

  /** Pulls the items that were skipped for lack of memory, if a commit has freed enough. */
  onCommitted({ removed }: Change): void {
    if (removed.size === 0) return
    const { memory, bytes, context } = this.#host.replica
    if (memory.room(bytes) === 0 || !memory.hasRoomForSkipped(bytes)) return
    const peer = [...this.#parts.peers.values()].find((one) => one.hasMore(context))
    this.#parts.schedule.pullMissingWrites(peer?.id)
  }

  /**
   * Prunes the list of dots that were skipped for lack of memory. Pulls do this too, but none runs
   * while the causal contexts are equal, so the map would stay marked as out of memory.
   */
  #pruneSkippedItems(): void {
    const { memory, bytes, context } = this.#host.replica
    memory.releaseSkipped(bytes)
    memory.skipped.prune(context)
  }

  /** Records that this process or its machine was paused. */
  recordStall(): void {
    this.#stalledAt = this.#host.now().mono
  }

  /**
   * Builds this replica's digest. Both sides use `initiatorClock` to decide which items have
   * expired, so that their digests cover the same items. `peer` is absent for a read-only leaf.
   */
  buildDigest(clock: number, peer?: Peer): Digest {
    return makeDigest(this.#host.replica, this.#ownDigestFields(peer), clock, this.#host.now().wall)
  }

  /** Responds to a peer's digest with this replica's. Returns false if the request is malformed. */
  handleDigestRequest(peer: Peer, wire: LinkBodies['digestAsk']): boolean {
    const theirs = decodeDigest(wire)
    if (theirs === undefined) return false
    const now = this.#host.now()
    this.tentative.onPeerClock(peer, theirs.clock)
    const mine = this.buildDigest(theirs.clock, peer)
    this.#parts.send(peer, 'digestAnswer', encodeDigest(mine, wire.session))
    // Reuse the two digests for a session in the other direction, unless one is already running.
    if (peer.session === undefined) {
      const session = this.#createSession(peer, { isManual: false, prove: false })
      session.isOutdated = now.mono < this.#stalledAt + BUFFERED_MS
      session.startFromPeerDigest(theirs, mine, theirs.clock)
    } else if (
      (peer.session.pull?.isSlow(now.mono) === true || this.#host.policy.followsMember) &&
      theirs.dots > (peer.dots?.seen ?? 0)
    ) {
      // The peer has new dots that the running pull does not include. Gossip may drop them on a
      // slow link, so compare again after this session.
      peer.askAgain = true
    }
    return true
  }

  #initiateSession(peer: Peer, isManual: boolean): void {
    peer.unansweredSince ??= this.#host.now().mono
    const prove = !isManual && peer.assignPendingProofs()
    const itemsOnly = prove && peer.proving.every((one) => one.itemsOnly)
    this.#createSession(peer, { isManual, prove, itemsOnly }).ask()
  }

  #createSession(
    peer: Peer,
    mode: { isManual: boolean; prove: boolean; itemsOnly?: boolean },
  ): RepairSession {
    const { inlineBytes } = this.#host.options.settings.gossip
    const { includeRecent } = peer
    const options = { id: this.#nextSession++, includeRecent, ...mode, inlineBytes }
    const session = new RepairSession(this.#createSessionHost(peer), options, this.#host.now())
    peer.session = session
    return session
  }

  /**
   * The digest fields that describe this daemon. Its actor's highest counter is read from the
   * causal context, which excludes writes that are not durable yet (R6 durable-before-visible).
   */
  #ownDigestFields(peer: Peer | undefined): Self {
    const complete = this.#host.complete()
    const actor = this.#host.writer()?.actor
    const head = actor === undefined ? 0 : intervals.head(this.#host.replica.context.get(actor))
    const writer = actor === undefined || head === 0 ? undefined : { actor, head }
    const isDiverged = this.#host.reader?.divergence.isDiverged === true
    const isLeafLink = peer?.isLeaf !== false || this.#host.policy.isWritingLeaf
    return { writer, complete, isDiverged, age: isLeafLink ? this.#replicaStaleness() : undefined }
  }

  #replicaStaleness(): Digest['age'] {
    const { asOf, isOnlyMember: isAlone } = this.#host.completeness
    const { state } = this.#parts.completeness()
    if (state === 'syncing' || (state === 'complete' && isAlone)) return undefined
    return {
      ms: Math.max(0, Math.ceil(this.#host.now().wall - asOf)),
      isStale: state !== 'complete',
    }
  }

  #createSessionHost(peer: Peer): SessionHost {
    const { replica, completeness, trust, options, reader } = this.#host
    const { peers, order, send } = this.#parts
    const began = this.#host.now()
    const gaps = findContextGaps(replica.context)
    return {
      replica,
      sizes: options.sizes,
      hash: options.hash,
      peerHash: toBinary(options.peerHash),
      staging: this.#host.staging,
      stagingMs: this.#pullBufferingBudgetMs(peer),
      get reader() {
        return peer.complete ? reader?.divergence : undefined
      },
      self: () => this.#ownDigestFields(peer),
      mono: () => this.#host.now().mono,
      send: (type, body) => send(peer, type, body),
      submit: (work) => this.#host.submit(work),
      compared: (theirs, comparison) => this.#onDigestsCompared(peer, theirs, comparison, began),
      decidePullStart: (isUrgent) => {
        const { mono } = this.#host.now()
        const start = decidePullStart(peer, peers.values(), isUrgent, mono)
        if (isUrgent || start === 'later') return start
        return !this.#host.storeFailed() &&
          replica.memory.mayPull(replica.bytes, mono, peer.omitsSkipped)
          ? start
          : 'later'
      },
      mayContinue: () => mayContinuePull(peer, peers.values(), this.#host.now().mono),
      onOpened: (part, wholeContext) => {
        this.#detectRollback(peer, replica.tentative.withoutRevoked(part))
        if (part.size > 0) completeness.stopAssumingComplete(began.wall)
        const { mono } = this.#host.now()
        peer.noteMissing(part, replica.context, { mono, isPart: !wholeContext })
        if (wholeContext) peer.gapReport = { gaps, offered: part }
        const asOf = this.#confirmedCompleteAsOf(peer, began)
        if (wholeContext && asOf !== undefined) completeness.onPullStarted(peer.id, asOf, part)
      },
      onPulled: (complete) => {
        peer.includeRecent = false
        replica.memory.skipped.prune(replica.context)
        this.#abortedMs.delete(peer.id)
        if (complete && this.#confirmedCompleteAsOf(peer, began) !== undefined)
          completeness.accept(peer.id)
        completeness.check(replica.context)
      },
      onWatermarks: (isVerified, offered) => order.recordPeerWatermarks(peer, isVerified, offered),
      mayVerify: () => order.mayVerifyWatermarks(peer),
      onVerified: () => order.logIfWriteOrderUnverified(peer),
      mayStartRangeStep: () => peer.mayStartRangeStep(this.#host.now().mono),
      onRangeStepStart: () => peer.onRangeStepStart(this.#host.now().mono),
      itemsRefused: (count) => this.#host.count('itemsRefused', count),
      ...trust.createPeerChecks(peer.id),
      // During its initial sync, a read-only leaf accepts implausibly high counters, because it has
      // no second peer to confirm them (R15 far-range). A wrong counter harms only this leaf, which
      // later detects that it has diverged.
      ...(this.#host.policy.followsMember &&
        !this.#host.complete() && { believed: (range) => range }),
      onFinished: (receipt) => this.#onFinished(peer, receipt),
    }
  }

  /**
   * Updates the peer's and this replica's state from a digest comparison, and plans the session.
   */
  #onDigestsCompared(peer: Peer, theirs: Digest, comparison: Comparison, began: Now): Plan {
    const { replica, completeness, trust, options, reader } = this.#host
    const { contextsEqual, fingerprintsEqual } = comparison
    const now = this.#host.now()
    this.#recordPeerDigest(peer, theirs, now)
    if (fingerprintsEqual) trust.onPeerInSync(peer.id)
    reader?.divergence.onDigestsCompared(comparison, theirs)
    if (contextsEqual) {
      this.tentative.onContextsEqual(peer)
      this.#pruneSkippedItems()
      if (fingerprintsEqual) reader?.earlyRemovals.release()
    }
    peer.standstill.compared(theirs, replica, now.mono)
    const isAtStandstill = peer.standstill.phase === 'reached' && !contextsEqual
    const hasAll = contextsEqual || (isAtStandstill && !peer.hasMore(replica.context))
    const plan = peer.compared(theirs, comparison, now, options.sizes.fill)
    const asOf = hasAll ? this.#confirmedCompleteAsOf(peer, began) : undefined
    if (asOf !== undefined) completeness.markCompleteAsOf(asOf)
    else if (hasAll && theirs.complete) completeness.finalizeAssumedCompleteness()
    if (!peer.isLeaf && theirs.age?.isStale === true) completeness.markStale()
    if (theirs.dots > 0 && replica.context.dots === 0) completeness.stopAssumingComplete(began.wall)
    return { ...plan, isFutile: isAtStandstill && !hasAll }
  }

  /**
   * The time as of which this replica will be fully synced once it has pulled all of the peer's
   * dots. Undefined if the peer has not finished its own initial sync. After the local initial
   * sync, also undefined if:
   * - the peer is a leaf daemon;
   * - this replica is a read-only leaf that may have diverged (L8 reader-divergence);
   * - this replica skips items for lack of memory.
   */
  #confirmedCompleteAsOf({ complete, isLeaf, age, session }: Peer, began: Now): Moment | undefined {
    const isSuspected = this.#host.reader?.divergence.isSuspected === true
    if (!complete || ((isLeaf || isSuspected) && this.#host.complete())) return undefined
    // A replica at its memory limit has skipped items. This peer may lack them too, so matching the
    // peer does not show that this replica is fully synced.
    if (this.#host.replica.memory.isSkippingItems && this.#host.complete()) return undefined
    const wall = Math.max(1, Math.min(began.wall, this.#host.now().wall) - (age?.ms ?? 0))
    const isRecent = !isLeaf && age?.isStale !== true && session?.isOutdated !== true
    return isRecent ? { wall, mono: began.mono } : { wall }
  }

  /**
   * Logs an error if a peer has writes of this daemon that the local store lacks. Skipped after a
   * loss detected at startup (R8 loss-detection), which is already reported.
   */
  #detectRollback(peer: Peer, lacked: ContextPart): void {
    if (this.#host.lossAt() > 0 || this.#host.policy.isReadOnly) return
    const { wall } = this.#host.now()
    if (!this.rollback.detect(lacked, this.#host.writer()?.actor, wall)) return
    this.#host.count('storeRolledBack', 1)
    this.#host.emit({
      type: 'log',
      level: 'error',
      message:
        'the store is an old copy: it was restored, copied, or rolled back by its disk. Peers send back what they have. Changes that no peer had received are lost',
      fields: {
        code: 'STORE_ROLLED_BACK',
        peer: peer.id,
        dots: this.rollback.detectedRollback?.dots,
      },
    })
  }

  #recordPeerDigest(peer: Peer, theirs: Digest, now: Now): void {
    const { clock } = this.#host
    const offset = theirs.clock - now.wall
    this.tentative.onPeerClock(peer, theirs.clock)
    if (peer.isLeaf) clock.recordLeafOffset(peer.id, offset)
    else clock.recordPeerOffset(peer.id, offset)
    if (theirs.writer === undefined) return
    const { actor, head } = theirs.writer
    this.#host.trust.recordTrustedDot({ actor, counter: head })
    if (actor === this.#host.writer()?.actor) this.#host.retireActor('a peer writes under it')
  }

  #onFinished(peer: Peer, receipt: RepairResult): void {
    const { peers, schedule, proofs } = this.#parts
    const { session } = peer
    if (session?.receivedLargeItem === true) schedule.announceLargeItems(peer)
    peer.onlyHeldBack = session?.onlyHeldBack === true
    peer.isDiverging = this.#host.reader?.divergence.isSuspected === true
    if (session?.emptySearch !== undefined)
      peer.standstill.searched(session.emptySearch.isConclusive, this.#host.now().mono)
    peer.session = undefined
    this.#addWastedBufferingTime(peer.id, session?.dropStaged() ?? 0)
    this.#countSession(receipt)
    this.#recordResult(peer, receipt)
    schedule.onSessionEnded(peer, receipt)
    peer.postponed = receipt.outcome === 'postponed'
    if (session?.receivedChanges === true) {
      for (const other of peers.values()) other.session?.endIfOvertaken(this.#host.now())
    }
    const wasInterrupted = session?.pull !== undefined && !peer.postponed
    if (session?.receivedChanges === true || wasInterrupted) schedule.resumePostponedPull()
    proofs.onSessionEnded(peer, session, receipt)
    if (peer.waiting.length === 0) return this.#restartForPendingSyncChecks(peer, receipt)
    // A `repair` command arrived during an automatic session. If the link is still up, the command
    // gets a session of its own.
    if (session?.isManual !== true && peers.get(peer.id) === peer)
      return this.#initiateSession(peer, true)
    for (const id of peer.waiting.splice(0)) {
      this.#host.emit({ type: 'repaired', id, peer: peer.id, receipt })
    }
    this.#restartForPendingSyncChecks(peer, receipt)
  }

  /**
   * Starts another session if a caller asked, during the last session, whether this replica has
   * caught up with the peer. Only a session that began after the request can tell. After an
   * unsuccessful session, the normal retry does this instead.
   */
  #restartForPendingSyncChecks(peer: Peer, receipt: RepairResult): void {
    const answered = receipt.outcome === 'equal' || receipt.outcome === 'repaired'
    const linked = this.#parts.peers.get(peer.id) === peer
    if (answered && linked && peer.proofs.length > 0 && peer.session === undefined) {
      this.#initiateSession(peer, false)
    }
  }

  /**
   * How long a pull may stage (buffer) its chunks to commit them atomically. Negative during the
   * initial sync, which commits each chunk on arrival: a new replica has no write order to
   * preserve, and its progress should be visible.
   */
  #pullBufferingBudgetMs({ id }: Peer): number {
    if (!this.#host.complete()) return -1
    return orderTimeoutMs(this.#host.options.settings) - (this.#abortedMs.get(id) ?? 0)
  }

  #addWastedBufferingTime(peer: string, ms: number): void {
    if (ms === 0) return
    if (this.#abortedMs.size >= MEMBERS_MAX) this.#abortedMs.clear()
    this.#abortedMs.set(peer, (this.#abortedMs.get(peer) ?? 0) + ms)
  }

  #countSession(receipt: RepairResult): void {
    this.#host.count(`sessions.${receipt.outcome}`, 1)
    this.#host.count('repairItemsReceived', receipt.itemsReceived)
    this.#host.count('repairItemsRemoved', receipt.itemsRemoved)
    this.#host.count('repairMessageBytes', receipt.messageBytes)
    this.#host.count('repairKeysByRangeStep', receipt.keysByRangeStep)
  }

  /**
   * Stores and logs the result of a session that repaired something or failed. Other sessions run
   * every few seconds, and would overwrite the last repair.
   */
  #recordResult(peer: Peer, receipt: RepairResult): void {
    if (receipt.outcome !== 'repaired' && receipt.outcome !== 'failed') return
    peer.lastReceipt = receipt
    const level = receipt.outcome === 'repaired' ? 'info' : 'debug'
    const { outcome, ...figures } = receipt
    const fields = { peer: peer.id, ...figures }
    this.#host.emit({ type: 'log', level, message: `repair: ${outcome}`, fields })
  }
}
