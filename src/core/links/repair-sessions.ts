/**
 * Starts anti-entropy sessions with linked peers, at most one per peer, and handles their results.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { decodeDigest, encodeDigest, makeDigest } from '../anti-entropy/digest.ts'
import type { DigestComparison, Digest, LocalDigestFields } from '../anti-entropy/digest.ts'
import type { RepairPlan, RepairHost } from '../anti-entropy/repair-host.ts'
import { RepairSession } from '../anti-entropy/repair-session.ts'
import type { Now } from '../base/now.ts'
import type { EngineContext } from '../context/engine-context.ts'
import { emptyRepairResult } from '../contract/repair-result.ts'
import type { RepairResult } from '../contract/repair-result.ts'
import { holdBackTimeoutMs } from '../contract/settings.ts'
import type { CatchUpChecks } from '../convergence/catch-up-checks.ts'
import type { DotsByActor } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Change } from '../map/change.ts'
import { MEMBERS_MAX } from '../members/record.ts'
import type { WriteOrderMonitor } from '../order/write-order-monitor.ts'
import { findContextGaps, findUnfillableGaps } from '../peers/gaps.ts'
import { mayContinuePull, decidePullStart } from '../peers/parallel-pulls.ts'
import { PERSISTENT_DIFFERENCE_MS } from '../peers/peer.ts'
import type { Peer } from '../peers/peer.ts'
import type { DeferredRemovals } from '../readers/deferred-removals.ts'
import type { DivergenceDetector } from '../readers/divergence.ts'
import type { Completeness, SyncTime } from '../self/completeness.ts'
import { RollbackDetector } from '../self/rollback.ts'
import { UnconfirmedWrites } from '../self/unconfirmed-writes.ts'
import type { PeerReportGuard } from '../trust/peer-report-guard.ts'
import type { LinkBodies } from '../wire/link.ts'
import type { LocalWrites } from '../writes/local-writes.ts'
import type { DigestPush } from './digest-push.ts'
import type { AntiEntropySchedule } from './schedule.ts'
import { TentativeRemovalChecker } from './tentative-removal-checker.ts'

/**
 * For this long after the process was paused, a received message may be outdated, because it waited
 * in a socket buffer during the pause.
 */
const STALE_AFTER_STALL_MS = 1_000

interface Dependencies {
  writes: LocalWrites
  trust: PeerReportGuard
  /** Absent unless this replica is a read-only leaf. */
  reader: { divergence: DivergenceDetector; earlyRemovals: DeferredRemovals } | undefined
  schedule: AntiEntropySchedule
  digestPush: DigestPush
  order: WriteOrderMonitor
  catchUpChecks: CatchUpChecks
  completeness: () => Completeness
}

export class RepairSessions {
  readonly rollback: RollbackDetector
  readonly unconfirmed: UnconfirmedWrites
  readonly tentativeRemovals: TentativeRemovalChecker
  readonly #engine: EngineContext
  readonly #deps: Dependencies
  #nextSessionId = 1
  #stalledAt = -Infinity
  /**
   * By peer id, how long aborted pulls have buffered chunks without committing them, and the dots
   * that the last of them was to bring. While any of those is missing, the time counts against the
   * next pull's limit for buffering, even after a reconnect. Otherwise repeated aborts could keep
   * the data invisible forever (O8 bounded-wait).
   */
  readonly #abortedStaging = new Map<string, { ms: number; dots: DotsByActor }>()

  constructor(engine: EngineContext, deps: Dependencies) {
    this.#engine = engine
    this.#deps = deps
    this.rollback = new RollbackDetector(
      engine.options.peerHash,
      engine.replica.watermarks.rolledBackRuns,
      engine.options.wasReader,
    )
    this.unconfirmed = new UnconfirmedWrites(engine.replica, engine.peerHash)
    this.tentativeRemovals = new TentativeRemovalChecker(engine, {
      onRevoked: () => this.#restartAll(),
    })
  }

  /**
   * Restarts all sessions after a purge of expired items was undone, because the local clock was
   * fast (E19 tentative-removal). The items' dots have left the causal context, to be pulled again.
   * Running sessions still assume the old context, and would miss them.
   */
  #restartAll(): void {
    const now = this.#engine.now()
    // The items may be of any age, so no earlier sync still holds.
    this.#engine.completeness.markLastSyncOutdated(1)
    for (const peer of this.#engine.peers.values()) {
      peer.session?.fail('the removal of expired values was revoked', now)
      this.#deps.schedule.pullMissingWrites(peer.id)
    }
  }

  /**
   * Starts a session for a `repair` command. The command gets its response when the session ends.
   */
  startManualRepair(peerId: string, commandId: number): void {
    const peer = this.#engine.peers.get(peerId)
    if (peer?.hello === undefined) {
      const receipt = {
        ...emptyRepairResult(),
        outcome: 'failed' as const,
        reason: 'the peer is not connected',
      }
      return this.#engine.emit({ type: 'repaired', id: commandId, peer: peerId, receipt })
    }
    peer.repairCommandIds.push(commandId)
    if (peer.session === undefined) this.#initiateSession(peer, true)
  }

  startDigestExchange(peer: Peer): void {
    this.#initiateSession(peer, false)
  }

  nextWakeupAt(): number {
    return this.#deps.schedule.nextWakeupAt()
  }

  /** Starts a session with one peer to fill gaps in the causal context, if such a pull is due. */
  onTick(): void {
    const peer = this.#deps.schedule.pickPeerToFillGaps()
    if (peer !== undefined) this.startDigestExchange(peer)
  }

  /**
   * If a commit has freed memory, pulls the items that were skipped for lack of it. The map must be
   * below its size limit for local writes, and at least one skipped item must fit.
   */
  onCommitted({ removed }: Change): void {
    this.unconfirmed.onCommitted()
    if (removed.size === 0) return
    const { memory, bytes, context } = this.#engine.replica
    if (memory.freeBytesForLocalWrites(bytes) === 0 || !memory.hasRoomForSkippedItem(bytes)) return
    const peer = [...this.#engine.peers.values()].find((one) => one.mayHaveUnpulledDots(context))
    this.#deps.schedule.pullMissingWrites(peer?.id)
  }

  /**
   * Forgets the items skipped for lack of memory that have since arrived, or would now fit. The map
   * counts as full while any is remembered. Normally a pull forgets them, but replicas with equal
   * causal contexts do not pull, so the map could stay full forever.
   */
  #pruneSkippedItems(): void {
    const { memory, bytes, context } = this.#engine.replica
    memory.retrySkippedItems(bytes)
    memory.skipped.prune(context)
  }

  /** Records that this process or its machine was paused. */
  recordProcessStall(): void {
    this.#stalledAt = this.#engine.now().mono
  }

  /**
   * Builds this replica's digest. Both sides use `initiatorClock` to decide which items have
   * expired, so that their digests cover the same items. `peer` is the recipient, and is omitted if
   * the recipient is a read-only leaf.
   */
  buildDigest(initiatorClock: number, peer?: Peer): Digest {
    return makeDigest(
      this.#engine.replica,
      this.#buildLocalDigestFields(peer),
      initiatorClock,
      this.#engine.now().wall,
    )
  }

  /** Responds to a peer's digest with this replica's. Returns false if the request is malformed. */
  handleDigestRequest(peer: Peer, wire: LinkBodies['digestAsk']): boolean {
    const theirs = decodeDigest(wire)
    if (theirs === undefined) return false
    const now = this.#engine.now()
    this.tentativeRemovals.checkAgainstPeerClock(peer, theirs.clock)
    const mine = this.buildDigest(theirs.clock, peer)
    this.#engine.send(peer, 'digestAnswer', encodeDigest(mine, wire.session))
    // If no session with this peer is running, start a session from these two digests. That saves a
    // second exchange in the other direction.
    if (peer.session === undefined) {
      // The digest may have waited on a slow link, and only the peer's clock shows for how long. A
      // slow clock merely makes the sync look older. The time stays positive, as 0 means unsynced.
      const wall = Math.max(1, Math.min(now.wall, theirs.clock))
      const mode = { isManual: false, isCatchUpCheck: false }
      const session = this.#createSession(peer, mode, { ...now, wall })
      session.mayBeStale = now.mono < this.#stalledAt + STALE_AFTER_STALL_MS
      session.startFromPeerDigest(theirs, mine, theirs.clock)
    } else if (
      (peer.session.activePull?.isSlow(now.mono) === true || this.#engine.policy.followsUpstream) &&
      theirs.dots > (peer.dots?.seen ?? 0)
    ) {
      // The peer has new dots that the running pull does not include. Gossip may drop them on a
      // slow link, so compare again after this session.
      peer.shouldCompareAgain = true
    }
    return true
  }

  #initiateSession(peer: Peer, isManual: boolean): void {
    peer.unansweredSince ??= this.#engine.now().mono
    const prove = !isManual && peer.startQueuedCatchUpChecks()
    const itemsOnly = prove && peer.runningChecks.every((one) => one.itemsOnly)
    this.#createSession(peer, { isManual, isCatchUpCheck: prove, itemsOnly }).requestPeerDigest()
  }

  #createSession(
    peer: Peer,
    mode: { isManual: boolean; isCatchUpCheck: boolean; itemsOnly?: boolean },
    startedAt = this.#engine.now(),
  ): RepairSession {
    const { inlineBytes } = this.#engine.options.settings.gossip
    const { includeRecent } = peer
    const options = { id: this.#nextSessionId++, includeRecent, ...mode, inlineBytes }
    const host = this.#createRepairHost(peer, startedAt)
    const session = new RepairSession(host, options, this.#engine.now())
    peer.session = session
    return session
  }

  /**
   * The digest fields that describe this daemon. `head` is the counter of this daemon's latest
   * write. It is read from the causal context, so that it covers only durable writes
   * (R6 durable-before-visible).
   */
  #buildLocalDigestFields(peer: Peer | undefined): LocalDigestFields {
    const complete = this.#engine.completeness.hasFinishedInitialSync
    const actor = this.#deps.writes.writerState?.actor
    const head =
      actor === undefined ? 0 : intervals.maxCounter(this.#engine.replica.context.get(actor))
    const writer = actor === undefined || head === 0 ? undefined : { actor, head }
    const isDiverged = this.#deps.reader?.divergence.isDiverged === true
    const isLeafLink = peer?.isLeaf !== false || this.#engine.policy.isWritingLeaf
    return { writer, complete, isDiverged, age: isLeafLink ? this.#localReplicaAge() : undefined }
  }

  #localReplicaAge(): Digest['age'] {
    const { completeness } = this.#engine
    const { state } = this.#deps.completeness()
    if (state === 'syncing' || (state === 'complete' && completeness.isOnlyMember)) return undefined
    return { ms: completeness.ageMs(this.#engine.now()), isStale: state !== 'complete' }
  }

  #createRepairHost(peer: Peer, startedAt: Now): RepairHost {
    const { replica, completeness, options, peers } = this.#engine
    const { trust, reader, order } = this.#deps
    const gaps = findContextGaps(replica.context)
    const { written } = this.unconfirmed
    return {
      replica,
      sizes: options.sizes,
      hash: options.hash,
      peerHash: this.#engine.peerHash,
      staging: this.#engine.staging,
      concurrentTypes: peer.concurrentTypes,
      orderWaitMs: holdBackTimeoutMs(options.settings),
      skewMs: options.settings.expiry.skew,
      bufferingBudgetMs: this.#stagingTimeLeftMs(peer),
      get divergenceListener() {
        return peer.complete ? reader?.divergence : undefined
      },
      localDigestFields: () => this.#buildLocalDigestFields(peer),
      mono: () => this.#engine.now().mono,
      send: (type, body) => this.#engine.send(peer, type, body),
      submit: (work) => this.#engine.submit(work),
      onDigestsCompared: (theirs, comparison) =>
        this.#onDigestsCompared(peer, theirs, comparison, startedAt),
      decidePullStart: (isUrgent) => {
        const { mono } = this.#engine.now()
        if (this.#engine.commits.storeFailure !== undefined) return 'later'
        const start = decidePullStart(peer, peers.values(), isUrgent, mono)
        if (isUrgent || start === 'later') return start
        return replica.memory.mayPull(replica.bytes, mono) ? start : 'later'
      },
      mayResumePull: () => mayContinuePull(peer, peers.values(), this.#engine.now().mono),
      onMissingDotsKnown: (part, wholeContext) => {
        this.#detectRollback(peer, replica.tentative.excludeUndonePurges(part))
        if (part.size > 0) this.#onPeerIsAhead(peer, startedAt)
        const { mono } = this.#engine.now()
        peer.recordMissingDots(part, replica.context, { mono, isPart: !wholeContext })
        if (wholeContext) peer.unfillableGaps = findUnfillableGaps(gaps, replica.context, part)
        const asOf = this.#syncedAsOfAfterPull(peer, startedAt)
        if (wholeContext && asOf !== undefined) completeness.onPullStarted(peer.id, asOf, part)
      },
      onPullCommitted: (complete, reported, lacked) => {
        if (!peer.isLeaf) this.unconfirmed.confirm(written, lacked, peers.size === 1)
        peer.includeRecent = false
        replica.memory.skipped.prune(replica.context, reported)
        this.#abortedStaging.delete(peer.id)
        if (complete && this.#syncedAsOfAfterPull(peer, startedAt) !== undefined)
          completeness.onPullFinished(peer.id)
        completeness.markSyncedIfCaughtUp(replica.context)
      },
      onPeerWatermarks: (isVerified, offered) =>
        order.recordWatermarkReportFromPeer(peer, isVerified, offered),
      mayRebuildWatermarks: () => order.mayRebuildWatermarksFromPeer(peer),
      mayAdoptWatermarks: () => order.mayAdoptWatermarksOfPeer(peer),
      onWatermarksRebuilt: () => order.logIfWriteOrderUnverified(peer),
      mayReconcileRanges: () => peer.mayReconcileRanges(this.#engine.now().mono),
      onRangeReconciliationStart: () => peer.recordReconciliationStart(this.#engine.now().mono),
      countRejectedItems: (count) => this.#engine.count('itemsRefused', count),
      ...trust.createReportChecksForPeer(peer.id),
      onFinished: (receipt) => this.#onSessionEnded(peer, receipt),
    }
  }

  /**
   * Updates the peer's and this replica's state from a digest comparison, and plans the session.
   */
  #onDigestsCompared(
    peer: Peer,
    theirs: Digest,
    comparison: DigestComparison,
    startedAt: Now,
  ): RepairPlan {
    const { replica, completeness, options } = this.#engine
    const { trust, reader } = this.#deps
    const { contextsEqual, fingerprintsEqual } = comparison
    const now = this.#engine.now()
    this.#recordPeerDigest(peer, theirs, now)
    completeness.onPeerCompared(theirs.complete, theirs.dots > 2 * replica.context.dots)
    if (fingerprintsEqual) trust.onPeerInSync(peer.id)
    reader?.divergence.onDigestsCompared(comparison, theirs)
    if (contextsEqual) {
      if (!peer.isLeaf) this.unconfirmed.confirm(this.unconfirmed.written, new Map(), true)
      this.tentativeRemovals.onCausalContextsEqual(peer)
      this.#pruneSkippedItems()
      if (fingerprintsEqual) reader?.earlyRemovals.applyAll()
    }
    peer.fullReplicaPause.onDigestsCompared(theirs, replica, now.mono)
    const isPaused = peer.fullReplicaPause.phase === 'reached' && !contextsEqual
    const hasAll = contextsEqual || (isPaused && !peer.mayHaveUnpulledDots(replica.context))
    const plan = peer.planSessionFromDigest(theirs, comparison, now, options.sizes.fill)
    const asOf = hasAll ? this.#syncedAsOfAfterPull(peer, startedAt) : undefined
    if (asOf !== undefined) completeness.markFullySyncedAsOf(asOf)
    else if (hasAll && theirs.complete) completeness.onCaughtUpWithSyncedPeer()
    if (!peer.isLeaf && theirs.age?.isStale === true) completeness.onUpstreamOutOfDate()
    if (theirs.dots > 0 && replica.context.dots === 0) this.#onPeerIsAhead(peer, startedAt)
    // A pull in several parts brings no watermarks, and between unchanged replicas neither does the next.
    // Any other is repeated only as often as the decision to give up on lost writes needs it (O9).
    const askedAt = peer.watermarks?.askedAt ?? -Infinity
    const isDue =
      askedAt >= peer.fullReplicaPause.changedAt && now.mono >= askedAt + PERSISTENT_DIFFERENCE_MS
    return { ...plan, isFutile: isPaused && !(hasAll && isDue) }
  }

  /**
   * The writes of a leaf that has never synced do not show that the map is older than assumed. If
   * they ended the assumption, a restart could leave a new map without any complete replica.
   */
  #onPeerIsAhead(peer: Peer, { wall }: Now): void {
    if (!peer.isLeaf || peer.complete) this.#engine.completeness.stopAssumingFullySynced(wall)
  }

  /**
   * Returns a time T such that pulling all of the peer's dots makes this replica fully synced as of
   * T. Returns undefined if the pull would prove nothing:
   * - The peer is still in its initial sync.
   * - The peer is a leaf daemon, which is never more up to date than its upstream.
   * - This replica is a read-only leaf that may have diverged (L8 reader-divergence).
   * - This replica skips items for lack of memory.
   *
   * The last three cases do not apply during this replica's own initial sync.
   */
  #syncedAsOfAfterPull(
    { complete, isLeaf, age, session }: Peer,
    startedAt: Now,
  ): SyncTime | undefined {
    const isSuspected = this.#deps.reader?.divergence.isSuspected === true
    if (!complete || ((isLeaf || isSuspected) && this.#engine.completeness.hasFinishedInitialSync))
      return undefined
    // Even with all of this peer's dots, this replica may have skipped items from another peer.
    if (
      this.#engine.replica.memory.isSkippingItems &&
      this.#engine.completeness.hasFinishedInitialSync
    )
      return undefined
    const wall = Math.max(1, Math.min(startedAt.wall, this.#engine.now().wall) - (age?.ms ?? 0))
    const isRecent = !isLeaf && age?.isStale !== true && session?.mayBeStale !== true
    return isRecent ? { wall, mono: startedAt.mono } : { wall }
  }

  /**
   * Logs an error if a peer has writes of this daemon that the local store lacks, unless a loss
   * detected at startup (R8 loss-detection) is already reported.
   */
  #detectRollback(peer: Peer, missingDots: DotsByActor): void {
    if (this.#engine.policy.isReadOnly) return
    const actor = this.#deps.writes.writerState?.actor
    if (this.#engine.loss.isRecovering) return void this.rollback.noteLostRuns(missingDots, actor)
    if (!this.rollback.detect(missingDots, actor, this.#engine.now().wall)) return
    this.#engine.count('storeRolledBack', 1)
    this.#engine.emit({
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
    const { clock } = this.#engine
    const offset = theirs.clock - now.wall
    this.tentativeRemovals.checkAgainstPeerClock(peer, theirs.clock)
    if (peer.isLeaf) clock.recordUntrustedPeerOffset(peer.id, offset)
    else clock.recordPeerOffset(peer.id, offset)
    if (!peer.isLeaf) this.#engine.fleetTime.recordMember(peer.id, theirs.clock, now)
    if (theirs.writer === undefined) return
    const { actor, head } = theirs.writer
    this.#deps.trust.raiseKnownMaxCounter({ actor, counter: head })
    if (actor === this.#deps.writes.writerState?.actor)
      this.#deps.writes.retireActor('a peer writes under it')
  }

  #onSessionEnded(peer: Peer, receipt: RepairResult): void {
    const { peers } = this.#engine
    const { schedule, digestPush, catchUpChecks } = this.#deps
    const { session } = peer
    if (session?.receivedLargeItem === true) schedule.promptPeersToPullLargeItems(peer)
    if (receipt.itemsReceived + receipt.itemsRemoved > 0) digestPush.onChangesPulled(peer)
    // Only range reconciliation finds such removals, so other sessions must not end its backoff.
    if (session?.hasReconciledRanges === true) {
      peer.foundOnlyDeferredRemovals = session.foundOnlyDeferredRemovals
      peer.foundNothingToRepair = session.fruitlessReconciliation !== undefined
    }
    peer.divergence = this.#deps.reader?.divergence.stage ?? 'none'
    if (session?.fruitlessReconciliation !== undefined)
      peer.fullReplicaPause.recordReconciliationWithoutRepairs(
        session.fruitlessReconciliation.isConclusive,
        this.#engine.now().mono,
      )
    peer.session = undefined
    if (session !== undefined) this.#recordAbortedPull(peer.id, session)
    this.#updateSessionMetrics(receipt)
    this.#recordResult(peer, receipt)
    schedule.onSessionEnded(peer, receipt)
    peer.isPullPostponed = receipt.outcome === 'postponed'
    if (session?.receivedChanges === true) {
      for (const other of peers.values()) other.session?.abortPullIfRedundant(this.#engine.now())
    }
    const wasInterrupted = session?.activePull !== undefined && !peer.isPullPostponed
    if (session?.receivedChanges === true || wasInterrupted) schedule.resumePostponedPull()
    catchUpChecks.onSessionEnded(peer, session, receipt)
    if (peer.repairCommandIds.length === 0) return this.#startSessionIfChecksQueued(peer, receipt)
    // A `repair` command arrived during an automatic session. Such a session may leave the newest
    // writes to gossip, but the command must fetch them too. So start a manual session, if the link
    // is still up.
    if (session?.isManual !== true && peers.get(peer.id) === peer)
      return this.#initiateSession(peer, true)
    for (const id of peer.repairCommandIds.splice(0)) {
      this.#engine.emit({ type: 'repaired', id, peer: peer.id, receipt })
    }
    this.#startSessionIfChecksQueued(peer, receipt)
  }

  /**
   * Starts another session for queued catch-up checks. Each must verify that this replica has all
   * that the peer had when it was requested, so it cannot use an earlier session. After an
   * unsuccessful session, the checks wait for the regular retry.
   */
  #startSessionIfChecksQueued(peer: Peer, receipt: RepairResult): void {
    const hasSucceeded = receipt.outcome === 'equal' || receipt.outcome === 'repaired'
    const linked = this.#engine.peers.get(peer.id) === peer
    if (hasSucceeded && linked && peer.queuedChecks.length > 0 && peer.session === undefined) {
      this.#initiateSession(peer, false)
    }
  }

  /**
   * How long a pull may buffer its chunks to commit them atomically. During the initial sync,
   * returns -1 to disable buffering. A new replica has no write order to preserve, and its progress
   * should be visible.
   */
  #stagingTimeLeftMs({ id }: Peer): number {
    if (!this.#engine.completeness.hasFinishedInitialSync) return -1
    return holdBackTimeoutMs(this.#engine.options.settings) - this.#abortedStagingMs(id)
  }

  #abortedStagingMs(peerId: string): number {
    const aborted = this.#abortedStaging.get(peerId)
    if (aborted === undefined) return 0
    return this.#engine.replica.context.includes(aborted.dots) ? 0 : aborted.ms
  }

  #recordAbortedPull(peerId: string, session: RepairSession): void {
    const ms = session.discardBufferedChunks()
    const dots = session.activePull?.missingDots
    if (ms === 0 || dots === undefined) return
    if (this.#abortedStaging.size >= MEMBERS_MAX) this.#abortedStaging.clear()
    this.#abortedStaging.set(peerId, { ms: this.#abortedStagingMs(peerId) + ms, dots })
  }

  #updateSessionMetrics(receipt: RepairResult): void {
    this.#engine.count(`sessions.${receipt.outcome}`, 1)
    this.#engine.count('repairItemsReceived', receipt.itemsReceived)
    this.#engine.count('repairItemsRemoved', receipt.itemsRemoved)
    this.#engine.count('repairMessageBytes', receipt.messageBytes)
    this.#engine.count('repairKeysByRangeStep', receipt.keysByRangeStep)
  }

  /**
   * Logs a session's result and keeps it as `lastReceipt`, if the session repaired something or
   * failed. Uneventful sessions run every few seconds, and would soon replace a useful result.
   */
  #recordResult(peer: Peer, receipt: RepairResult): void {
    if (receipt.outcome !== 'repaired' && receipt.outcome !== 'failed') return
    peer.lastReceipt = receipt
    const level = receipt.outcome === 'repaired' ? 'info' : 'debug'
    const { outcome, ...figures } = receipt
    const fields = { peer: peer.id, ...figures }
    this.#engine.emit({ type: 'log', level, message: `repair: ${outcome}`, fields })
  }
}
