/**
 * The initiator side of anti-entropy ("repair" in commands and settings): one session with one
 * peer. Its phases run in this order, and each of the last three only if needed:
 * - Digest exchange: shows whether the causal contexts or the stored items differ.
 * - Pull: fetches the dots that the local context lacks, with their items.
 * - Range reconciliation: compares fingerprints of item ranges, to find the keys that differ.
 * - Key reconciliation: fetches the peer's version of those keys, and merges it.
 *
 * Invariants:
 * - An item's dot enters the context with the item. The responder's dead dots enter it last, when
 *   all its items are here (R3 removals-last). Adding a dot to the context removes no item.
 * - If the responder stores an item that did not arrive, the item's dot stays out of the context.
 * - A sibling is removed only if the responder has seen its dot: the responder's context at the
 *   start of the pull covers the dot, or the responder lists it as removed
 *   (R4 seen-before-removed).
 * - An interrupted session keeps what it has committed. The next session requests the rest.
 *
 * A catch-up check is a session that verifies that this replica has everything that the responder
 * had when the session began. Equal digests show that at once. Otherwise the check has two steps:
 * - Pull all missing dots, even recent ones. Late gossip then cannot add an item that the responder
 *   has removed, because the item's dot is already in the local context.
 * - Reconcile all items, because a pull can miss a removal.
 *
 * Example of a missed removal: write B supersedes A, then C supersedes B. A replica that stores A
 * gets only C's delta, which names B but not A. B's dot is now in the context, so no pull fetches
 * B, and A stays. The same happens if a pull covers B's dot without naming B's key.
 *
 * Preserving write order adds three rules:
 * - A pull precedes every range reconciliation, which then ignores what the peer changed after that
 *   pull (O7 search-as-of-pull).
 * - A replica that has applied writes out of order pulls even if no dot is missing. The pull tells
 *   it the peer's watermarks: how far the peer has applied each actor's writes in order.
 * - To restore order, the replica must also remove the items that those writes superseded. The pull
 *   normally lists them from the peer's change log. If the log does not reach back far enough,
 *   range reconciliation finds them (O9 order-recovery).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Now } from '../base/now.ts'
import type { LinkBodies, LinkMessage } from '../wire/link.ts'
import { RepairChannel } from './repair-channel.ts'
import { compareDigests, decodeDigest, encodeDigest, makeDigest } from './digest.ts'
import type { Digest } from './digest.ts'
import type { OvertakenKeys } from './overtaken-keys.ts'
import { PeerView } from './peer-view.ts'
import { PullPhase } from './pull/pull-phase.ts'
import { RangeReconciliationPhase } from './ranges/range-reconciliation-phase.ts'
import { KeyReconciliationPhase } from './ranges/key-reconciliation-phase.ts'
import type { RepairPlan, RepairHost } from './repair-host.ts'
import { RepairProgress } from './repair-progress.ts'
import type { Change } from '../map/change.ts'
import type { PeerWatermarks } from './pull/peer-watermarks.ts'

/**
 * If at most this many dots are missing, a catch-up check pulls them without waiting for pulls from
 * other peers to end. Fetching so few dots twice is cheaper than waiting.
 */
const PARALLEL_PULL_DOTS_MAX = 4096

export interface RepairOptions {
  id: number
  /**
   * Whether the pull includes the dots that gossip may still deliver, as in the first session on a
   * link.
   */
  includeRecent: boolean
  /**
   * Whether an operator requested the session. Such a session compares the digests again after its
   * pull, and starts range reconciliation without the usual delay.
   */
  isManual: boolean
  /**
   * Whether to verify that this replica has all current changes of the peer, including removals.
   */
  isCatchUpCheck: boolean
  /**
   * If true, a catch-up check only pulls the missing items. It skips range reconciliation, so it
   * may miss some of the peer's removals.
   */
  itemsOnly?: boolean
  /** The size limit of items that gossip carries inline. */
  inlineBytes: number
}

export class RepairSession {
  readonly isManual: boolean
  readonly #options: RepairOptions
  readonly #channel: RepairChannel
  readonly #peerView: PeerView
  readonly #progress: RepairProgress
  /** The current phase. Messages meant for any other phase are ignored. */
  #phase: 'digest' | 'pull' | 'ranges' | 'resolve' = 'digest'
  #digestRequestCount = 0
  /**
   * The wall-clock time that both sides use as "now" in a comparison. Both then skip the same
   * expired and recent items.
   */
  #comparisonClock = 0
  #plan: RepairPlan = { pull: false, ranges: 'none' }
  #pullPhase: PullPhase | undefined
  #rangePhase: RangeReconciliationPhase | undefined
  readonly #keyPhase: KeyReconciliationPhase
  /** Whether this replica is known to have everything that the peer had when the session began. */
  isCaughtUp = false
  /** The size of the local context, if the digests were equal. */
  #equalAtDots: number | undefined
  /**
   * Set if a range reconciliation over all items found nothing to repair: no item changed, and no
   * removal awaits the mass-deletion guard. `isConclusive` is true if the reconciliation really
   * compared every item, and left no difference for a later session.
   */
  fruitlessReconciliation: { isConclusive: boolean } | undefined
  /**
   * Whether the data received in this session may be arbitrarily old, because the machine was
   * suspended or its clock was set.
   */
  mayBeStale = false

  constructor(host: RepairHost, options: RepairOptions, now: Now) {
    this.isManual = options.isManual
    this.#options = options
    this.#channel = new RepairChannel(host, options.id, now)
    this.#peerView = new PeerView(host)
    this.#progress = new RepairProgress(this.#channel, this.#peerView, options.inlineBytes)
    this.#keyPhase = new KeyReconciliationPhase(this.#channel, this.#peerView, this.#progress, () =>
      this.#onKeysReconciled(),
    )
  }

  get id(): number {
    return this.#channel.id
  }

  /** Monotonic time of the session's latest message or commit. */
  get lastActivityAt(): number {
    return this.#channel.lastActivityAt
  }

  /** Restarts the session timeout. */
  set lastActivityAt(mono: number) {
    this.#channel.lastActivityAt = mono
  }

  get activePull(): PullPhase | undefined {
    return this.#pullPhase?.isInProgress === true ? this.#pullPhase : undefined
  }

  get startTime(): Now {
    return this.#channel.startTime
  }

  get overtaken(): OvertakenKeys {
    return this.#channel.overtaken
  }

  get hasReconciledRanges(): boolean {
    return this.#rangePhase !== undefined
  }

  // This getter and the next three are documented in `RepairProgress`.

  get receivedChanges(): boolean {
    return this.#progress.receivedChanges
  }

  get receivedLargeItem(): boolean {
    return this.#progress.receivedLargeItem
  }

  get hasHeldBackRemovals(): boolean {
    return this.#progress.hasHeldBackRemovals
  }

  get foundOnlyDeferredRemovals(): boolean {
    return this.#progress.foundOnlyDeferredRemovals
  }

  /** Sends the local digest and requests the peer's. This starts a session. */
  requestPeerDigest(): void {
    const { host, now } = this.#channel
    this.#phase = 'digest'
    this.#digestRequestCount++
    this.#comparisonClock = now.wall
    const digest = makeDigest(host.replica, host.localDigestFields(), now.wall, now.wall)
    this.#channel.sendRequest('digestAsk', encodeDigest(digest, this.id))
  }

  /**
   * Starts the session from the digest in the peer's own request, which saves a round trip. `clock`
   * is the peer's wall-clock time: both digests leave out the items that had expired by then.
   */
  startFromPeerDigest(theirs: Digest, mine: Digest, clock: number): void {
    this.#comparisonClock = clock
    this.#compareDigestsAndProceed(theirs, mine)
  }

  handleMessage(message: LinkMessage, bytes: number, now: Now): void {
    const channel = this.#channel
    channel.now = now
    channel.lastActivityAt = now.mono
    channel.result.messageBytes += bytes
    if (message.type === 'sessionEnd') {
      const { code } = message.body
      channel.end(code === 'BUSY' ? 'busy' : 'failed', code)
    } else if (this.#phase === 'pull') this.#pullPhase?.handleMessage(message, bytes)
    else if (this.#phase === 'ranges') this.#rangePhase?.handleMessage(message)
    else if (this.#phase === 'resolve') this.#keyPhase.handleMessage(message)
    else if (message.type === 'digestAnswer') this.#onDigest(message.body)
  }

  /**
   * Called for each fragment of a large message. Such a message can take long to arrive, so check
   * meanwhile whether the pull's buffered chunks have exceeded their time or memory limit.
   */
  onFragmentReceived(): void {
    this.#pullPhase?.commitBufferedChunksIfOverLimit()
  }

  /**
   * Discards the uncommitted chunks of an ended session. Returns how long they were buffered, in
   * ms. The next pull from this peer may buffer its chunks for that much less time.
   */
  discardBufferedChunks(): number {
    return this.#pullPhase?.discardBufferedChunks() ?? 0
  }

  /** Aborts a slow pull whose dots have all arrived from other sources. */
  abortPullIfRedundant(now: Now): void {
    const { activePull } = this
    if (
      activePull === undefined ||
      activePull.missingDots.size === 0 ||
      !activePull.isSlow(now.mono) ||
      activePull.isAnyDotStillMissing
    )
      return
    this.#channel.now = now
    this.#channel.postpone('another pull has delivered its changes')
  }

  /** Aborts the session because the peer no longer delivers. */
  breakOff(reason: string, now: Now): void {
    this.#pullPhase?.commitBufferedChunksIfTooSlow()
    this.fail(reason, now)
  }

  /** Aborts the session. Everything that was committed stays. */
  fail(reason: string, now: Now): void {
    this.#channel.now = now
    this.#channel.end('failed', reason)
  }

  #onDigest(wire: LinkBodies['digestAnswer']): void {
    const theirs = decodeDigest(wire)
    if (theirs === undefined) return this.#channel.abortAsMalformed('digest')
    const { host, now } = this.#channel
    this.#compareDigestsAndProceed(
      theirs,
      makeDigest(host.replica, host.localDigestFields(), this.#comparisonClock, now.wall),
    )
  }

  #compareDigestsAndProceed(theirs: Digest, mine: Digest): void {
    const { host, now } = this.#channel
    const { isCatchUpCheck, itemsOnly = false } = this.#options
    const comparison = compareDigests(theirs, mine)
    const { contextsEqual, fingerprintsEqual } = comparison
    this.#peerView.clockOffsetMs = theirs.clock - now.mono
    // After a system suspend or a clock step, the digest may be arbitrarily old. Do not let such a
    // digest mark this replica as fully synced.
    const reported = this.mayBeStale ? { ...theirs, complete: false } : theirs
    this.#plan = host.onDigestsCompared(reported, comparison)
    if (this.isManual && contextsEqual && !fingerprintsEqual) {
      this.#plan = { pull: false, ranges: 'all' }
    }
    if (this.isManual && !contextsEqual) this.#plan = { pull: true, ranges: this.#plan.ranges }
    // An unsolicited digest has an unknown age, so it cannot show that this replica is caught up.
    this.isCaughtUp = this.#digestRequestCount > 0 && contextsEqual && fingerprintsEqual
    this.#equalAtDots = this.isCaughtUp ? mine.dots : undefined
    if (isCatchUpCheck)
      this.#plan = { pull: !contextsEqual, ranges: this.isCaughtUp || itemsOnly ? 'none' : 'all' }
    // Unless a pull runs, reconciliation removes only items whose dots are in this snapshot. Take
    // it only if reconciliation follows: a snapshot forces the next write to copy the context.
    if (contextsEqual && this.#plan.ranges !== 'none') {
      this.#peerView.equalContext = host.replica.context.snapshot()
    }
    if (this.#plan.isFutile === true) return this.#startReconciliation()
    if (!this.#plan.pull)
      return this.#needsPullForWriteOrder ? this.#startPull() : this.#startReconciliation()
    // An urgent pull starts even if other pulls are running or memory is full. A full replica needs
    // catch-up checks to free memory: it deletes expired keys only after it has pulled any TTL
    // extensions (E11 collect-then-evict).
    const isUrgent =
      isCatchUpCheck &&
      (theirs.dots - mine.dots <= PARALLEL_PULL_DOTS_MAX || host.replica.memory.isSkippingItems)
    const start = this.isManual ? 'now' : host.decidePullStart(isUrgent)
    if (start !== 'later') return this.#startPull(start === 'probe')
    this.#channel.end('postponed', 'another pull is in progress, or the store has failed')
  }

  get #needsPullForWriteOrder(): boolean {
    const { isOrderGuaranteed } = this.#channel.host.replica.watermarks
    return !isOrderGuaranteed || this.#plan.ranges !== 'none'
  }

  #startPull(isPaused = false): void {
    const { isCatchUpCheck, includeRecent: isNew } = this.#options
    const fresh = isNew || isCatchUpCheck || this.isManual || this.#needsPullForWriteOrder
    const done = (): void => this.#startReconciliation()
    this.#phase = 'pull'
    this.#pullPhase = new PullPhase(
      this.#channel,
      this.#peerView,
      this.#progress,
      { fresh, isPaused },
      done,
    )
    this.#pullPhase.start()
  }

  #startReconciliation(): void {
    if (this.#plan.pull && this.isManual && this.#digestRequestCount === 1)
      return this.requestPeerDigest()
    if (this.#mayRestoreWriteOrder && this.#channel.host.mayReconcileRanges()) {
      this.#plan = { ...this.#plan, ranges: 'all' }
    }
    const hasCheckFailed =
      this.#options.isCatchUpCheck && this.#pullPhase?.isAnyDotStillMissing === true
    if (this.#plan.ranges === 'none' || hasCheckFailed) return this.#startKeyReconciliation()
    // The comparison leaves out items that have expired by `clock`, so take the slower clock. By the
    // faster one a deleted item would stay, and pulls would pass it on (O9 order-recovery).
    const clock = Math.min(this.#comparisonClock, this.#channel.now.wall, this.#peerView.clock)
    const scope = { clock, isAll: this.#plan.ranges === 'all' }
    const done = (): void => this.#startKeyReconciliation()
    this.#rangePhase = new RangeReconciliationPhase(
      this.#channel,
      this.#peerView,
      this.#progress,
      scope,
      done,
    )
    this.#startRangeReconciliation(this.#rangePhase)
  }

  get #mayRestoreWriteOrder(): boolean {
    const { host } = this.#channel
    if (this.#pullPhase?.needsRangeReconciliation !== true) return false
    return host.replica.watermarks.state.isVerified || host.mayRebuildWatermarks()
  }

  #startRangeReconciliation(phase: RangeReconciliationPhase): void {
    this.#phase = 'ranges'
    phase.startPass()
  }

  #startKeyReconciliation(): void {
    this.#phase = 'resolve'
    this.#keyPhase.requestNextBatch(this.#pullPhase)
  }

  #restoreWriteOrder(change: Change, peerWatermarks: PeerWatermarks): void {
    const { host } = this.#channel
    if (change.watermarks.isWriteOrderKnown) peerWatermarks.advanceLocalWatermarks(change)
    else if (host.mayRebuildWatermarks()) {
      peerWatermarks.copyToLocalReplica(change, host.peerHash)
      host.onWatermarksRebuilt()
    }
  }

  /**
   * A replica without a link to the writer cannot tell that writes are lost, so it could wait for
   * them for ever. But with exactly the data of a peer that is in order, it is in order too
   * (O9 order-recovery).
   */
  #adoptWatermarksIfEqualToPeer(): void {
    const { host } = this.#channel
    const { peerWatermarks, hasAllPeerDots = false } = this.#pullPhase ?? {}
    if (!host.mayAdoptWatermarks()) return
    if (!hasAllPeerDots || peerWatermarks?.isVerified !== true) return
    if (!peerWatermarks.areAllWritesInOrder || this.#equalAtDots === undefined) return
    this.#channel.commit(0, (change) => {
      const isEqual = change.isEmpty && host.replica.context.dots === this.#equalAtDots
      if (isEqual) peerWatermarks.copyToLocalReplica(change, host.peerHash)
    })
  }

  #onKeysReconciled(): void {
    const rangePhase = this.#rangePhase
    if (rangePhase?.needsAnotherPass === true) return this.#startRangeReconciliation(rangePhase)
    const {
      hasUnresolvedDifference,
      hasHeldBackRemovals: heldBack,
      hasSkippedItems,
      changedItemCount: changes,
    } = this.#progress
    if (rangePhase !== undefined && this.#plan.ranges === 'all' && changes === 0 && !heldBack)
      this.fruitlessReconciliation = {
        isConclusive: rangePhase.hasComparedAllItems && !hasUnresolvedDifference,
      }
    const isCaughtUp =
      rangePhase?.hasComparedAllItems === true &&
      !hasUnresolvedDifference &&
      !heldBack &&
      !hasSkippedItems
    if (this.#options.isCatchUpCheck && rangePhase !== undefined) this.isCaughtUp = isCaughtUp
    const channel = this.#channel
    const peerWatermarks =
      isCaughtUp && this.#mayRestoreWriteOrder ? this.#pullPhase?.peerWatermarks : undefined
    if (peerWatermarks !== undefined)
      channel.commit(0, (change) => this.#restoreWriteOrder(change, peerWatermarks))
    else this.#adoptWatermarksIfEqualToPeer()
    channel.whenCommitted(() => channel.end(changes > 0 ? 'repaired' : 'equal'))
  }
}
