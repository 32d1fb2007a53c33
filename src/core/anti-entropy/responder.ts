/**
 * The responder side of anti-entropy for one peer. It keeps state only for the latest session, and
 * serves one pull at a time.
 *
 * Pulls are limited by the initiator's flow-control credit (`pull/outgoing-transfer.ts`), by the
 * daemon's rate limit in bytes per second, and by the number of concurrent pulls. A request over
 * that number is rejected as `BUSY`, with a retry delay.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import { BUCKETS } from '../dots/context.ts'
import type { Change } from '../map/change.ts'
import type { Replica } from '../map/replica.ts'
import type { DotsByActor } from '../dots/context.ts'
import { decodeContext } from '../dots/codec.ts'
import type { LinkBodies, LinkMessage, LinkType } from '../wire/link.ts'
import type { PullRequest } from '../wire/messages.ts'
import { packNumbers, unpackNumbers } from '../wire/numbers.ts'
import { encodeWithProofs } from './pull/far-counters.ts'
import { BUCKET_SUMMARY_BYTES, BucketComparison } from './pull/bucket-comparison.ts'
import { encodeKeyContexts } from './pull/key-contexts.ts'
import { countChunkKeys } from './pull/single-value-keys.ts'
import { PullResponder } from './pull/pull-responder.ts'
import { respondToRanges } from './ranges/range-reconciliation.ts'
import { decodeRangeSummaries, encodeRangeSummaries } from './ranges/range-codec.ts'
import { buildKeyStateResponse } from './ranges/key-reconciliation.ts'
import { RepairRemovalTracker } from './pull/repair-removal-tracker.ts'
import type { RepairSizes } from '../contract/repair-sizes.ts'
import { decodeWatermarks } from '../map/watermarks/watermarks.ts'
import type { WatermarksByActor } from '../map/watermarks/watermarks.ts'
import { buildWatermarkResponse } from './pull/peer-watermarks.ts'
import type { InitiatorState } from './pull/peer-watermarks.ts'
import type { PullScope } from './pull/pull-responder.ts'
import { OutgoingTransfer } from './pull/outgoing-transfer.ts'

const NO_DOTS: DotsByActor = new Map()
/** Retry delay for a rejected initiator, before jitter. */
const BUSY_RETRY_MS = 1_000
/** A transfer without progress for this long counts as stalled, and may never complete. */
const STALLED_MS = 10_000
/**
 * An unverified replica lists a watermark for each differing actor. Beyond this many they might not
 * fit into a leaf's message, so it sends none.
 */
const LISTED_WATERMARKS_MAX = 16_384

export interface ResponderHost {
  replica: Replica
  /** The hash of this daemon's peer id, which is part of each of its actor ids. */
  peerHash: string
  sizes: RepairSizes
  windowBytes: number
  timeoutMs: number
  mono(): number
  send<T extends LinkType>(type: T, body: LinkBodies[T]): number
  /**
   * The dots that this daemon has just sent or received by gossip. A pull omits them, because
   * gossip may still deliver them to the initiator.
   */
  recentDots(): DotsByActor
  /** Whether this daemon has the capacity to serve one more pull by a peer. */
  mayPull(): boolean
  /**
   * Whether to refuse pulls and key queries. True while this replica has purged expired items that
   * may still be live by the initiator's clock. A response would report those items as removed, and
   * the initiator would delete them too early (E19 tentative-removal).
   */
  withholdsRemovals?(): boolean
  /** Whether this daemon's own link is metered, and so assumed to be slow. */
  isMetered: boolean
  /** Whether the initiator is a read-only leaf. */
  isReader?: boolean
  /**
   * Whether this daemon is already sending some of the same dots to a neighbour of the initiator.
   * The initiator can then pull them from that neighbour instead (R17 slow-link-isolation).
   */
  isBeingSentToNeighbour(transfer: OutgoingTransfer): boolean
  isFullySynced(): boolean
  /** Tells the `PullScheduler`, which may send a chunk at once. */
  onPullOpened(responder: Responder): void
  /** Closes the link because the peer has sent a malformed `what`. */
  violation(what: string): void
}

export class Responder {
  readonly #host: ResponderHost
  #pull: PullResponder | undefined
  /** The flow-control state of the latest pull. It outlives the pull while chunks are in flight. */
  #transfer: OutgoingTransfer | undefined
  /** Whether the link was slow at the last measurement. */
  #isLinkSlow = false
  /**
   * Whether gossip to this peer was dropped. A pull normally leaves recent writes to gossip, but
   * the peer's next pull must then include them.
   */
  hasSkippedGossip = false
  /** Tracks the removals since the latest session began. Discarded when that session times out. */
  #removalTracker: RepairRemovalTracker | undefined
  /** The latest comparison of context hashes, kept for the pull requests that follow. */
  #bucketComparison: BucketComparison | undefined
  /**
   * Dots whose items the initiator of the latest pull has skipped for lack of memory
   * (R19 skip-when-full).
   */
  #skipped: { session: number; dots: DotsByActor } | undefined
  #lastActivityAt = 0
  /** Sequence number of this peer's latest turn in the `PullScheduler`; 0 before the first. */
  lastTurn = 0

  constructor(host: ResponderHost) {
    this.#host = host
  }

  get isServingPull(): boolean {
    return this.#pull !== undefined
  }

  /**
   * Whether this peer's pull counts towards `repair.sessionsMax`. A pull that is blocked on a slow
   * link does not.
   */
  get countsTowardsPullLimit(): boolean {
    return this.isServingPull && this.#transfer?.isSlow(this.#host.mono()) !== true
  }

  /** The transfer that is in flight to the peer, unless it has stalled. */
  get activeTransfer(): OutgoingTransfer | undefined {
    const isAlive = this.#host.mono() - this.#lastActivityAt < STALLED_MS
    return isAlive && (this.isServingPull || this.#transfer?.hasUnackedBytes)
      ? this.#transfer
      : undefined
  }

  /** Monotonic time when the current pull times out, unless the initiator sends a message. */
  get expiresAt(): number {
    return this.#pull === undefined ? Infinity : this.#lastActivityAt + this.#host.timeoutMs
  }

  /** The id of the session for which state is kept, if any. */
  get session(): number | undefined {
    return this.#removalTracker?.session
  }

  /** Whether the initiator has been silent for longer than the session timeout. */
  get hasSessionTimedOut(): boolean {
    return this.#host.mono() > this.#lastActivityAt + this.#host.timeoutMs
  }

  /** Discards the session's state, and tells the initiator to retry. */
  endSession(): void {
    const { session } = this
    if (session !== undefined && (this.isServingPull || !this.hasSessionTimedOut))
      this.#rejectAsBusy(session)
    this.#clearSessionState()
  }

  dropTimedOutPull(): void {
    this.#pull = undefined
  }

  /** Restarts the session timeout. */
  restartTimeouts(): void {
    this.#lastActivityAt = this.#host.mono()
  }

  handleMessage(message: LinkMessage): void {
    this.#lastActivityAt = this.#host.mono()
    const mayReportRemovals = message.type === 'pullRequest' || message.type === 'resolve'
    if (mayReportRemovals && this.#host.withholdsRemovals?.() === true)
      this.#abortAsBusy(message.body.session)
    else if (message.type === 'pullRequest') this.#onPullRequest(message.body)
    else if (message.type === 'credit') this.#onCredit(message.body)
    else if (message.type === 'rangesAsk') this.#onRangeRequest(message.body)
    else if (message.type === 'resolve') this.#onKeyStateRequest(message.body)
    else if (
      message.type === 'sessionEnd' &&
      this.#removalTracker?.session === message.body.session
    ) {
      this.#clearSessionState()
    }
  }

  #clearSessionState(): void {
    this.#pull =
      this.#transfer =
      this.#removalTracker =
      this.#bucketComparison =
      this.#skipped =
        undefined
  }

  /** Records a commit's removals, so that the session can hide them (R5 atomic-replacement). */
  onCommitted(change: Change): void {
    if (!this.isServingPull && this.hasSessionTimedOut)
      this.#removalTracker = this.#bucketComparison = undefined
    this.#removalTracker?.recordCommit(change.removed, change.watermarks.changedActors())
  }

  /** Whether a chunk is pending, and the send window has room for it. */
  get isReadyToSend(): boolean {
    return this.#pull !== undefined && !this.#pull.isDone && this.#transfer!.hasRoomInWindow
  }

  /** Sends the next chunk, and returns its size in bytes and in keys. */
  sendChunk(isIdle = false): { bytes: number; keys: number } {
    const pull = this.#pull!
    const chunk = pull.nextChunk(isIdle && this.#transfer!.isLinkFast)
    const bytes = this.#host.send('chunk', chunk)
    this.#transfer!.recordSentBytes(bytes)
    this.#endPullIfDone()
    return { bytes, keys: countChunkKeys(chunk) }
  }

  #endPullIfDone(): void {
    const pull = this.#pull
    if (pull?.isDone !== true) return
    this.#pull = undefined
    // The session still needs the removal tracker in two cases:
    // - This pull covered only some actors, so another pull may follow.
    // - The pull preserves write order. Key reconciliation must then hide removals made since the
    //   pull began, because the initiator lacks the writes behind them (O7 search-as-of-pull).
    if (pull.coversAllActors && this.#removalTracker?.isOrdered !== true)
      this.#removalTracker = undefined
    this.#host.send('pullEnd', { session: pull.session, complete: this.#host.isFullySynced() })
  }

  #onPullRequest(wire: PullRequest): void {
    const theirs = decodeContext(wire.context)
    const skipped = decodeContext(wire.skipped)
    const bucketList = unpackNumbers(wire.buckets, BUCKETS)
    const hasSummary = wire.summary.length === BUCKET_SUMMARY_BYTES
    const marks = decodeWatermarks(wire.order?.marks ?? [])
    if (
      theirs === undefined ||
      marks === undefined ||
      skipped === undefined ||
      bucketList === undefined ||
      bucketList.some((bucket) => bucket >= BUCKETS) ||
      (wire.subBuckets.length > 0 && wire.subBuckets.length !== bucketList.length) ||
      (wire.summary.length > 0 && !hasSummary)
    ) {
      return this.#host.violation('pull request')
    }
    if (!this.isServingPull && !this.#host.mayPull()) return this.#rejectAsBusy(wire.session)
    const buckets = bucketList.length === 0 ? undefined : new Set(bucketList)
    const { replica, sizes } = this.#host
    const { session } = wire
    if (this.#removalTracker?.session !== session) {
      // Only a follow-up request names `buckets`, but the state of this session is gone. `BUSY`
      // makes the initiator retry with a new session.
      if (buckets !== undefined) return this.#rejectAsBusy(session)
      this.#removalTracker = new RepairRemovalTracker(session)
    }
    if (hasSummary || (buckets === undefined && replica.context.actors > sizes.actorsPerPull)) {
      return this.#sendDifferingBuckets(wire)
    }
    const page = { theirs, buckets }
    const compared = buckets && this.#bucketComparison
    if (wire.subBuckets.length > 0 && compared === undefined) return this.#abortAsBusy(session)
    compared?.completePage(theirs, bucketList, wire.subBuckets)
    const scope = { ...(compared?.addPage(theirs, buckets!) ?? page), skipped }
    if (wire.hasMorePages === true && compared?.hasRoomForPage(replica) === true) {
      const context = encodeWithProofs(replica.context, compared.answerPage(page), theirs)
      const answer = { session, context, awaitsNextPage: true, keyContexts: [] }
      return void this.#host.send('pullOpen', answer)
    }
    this.#bucketComparison = undefined
    this.#skipped = { session, dots: skipped }
    const { pull, initiator } = this.#planPullResponse(wire, scope, marks, compared)
    const { windowBytes, isMetered } = this.#host
    const sending = { session, dots: pull.dotsToSend, isPaused: wire.isPaused }
    const transfer = new OutgoingTransfer(sending, windowBytes, this.#host.mono())
    if ((isMetered || this.#isLinkSlow) && this.#host.isBeingSentToNeighbour(transfer))
      return this.#abortAsBusy(session)
    this.#pull = pull
    this.#transfer = transfer
    this.hasSkippedGossip = false
    const order = initiator && {
      ...buildWatermarkResponse(replica, this.#host.peerHash, initiator, pull),
      ...pull.tryPlanAtomicPull(),
    }
    const context = compared?.answerLastPage(pull.differingContext) ?? pull.differingContext
    this.#host.send('pullOpen', {
      session,
      context: encodeWithProofs(replica.context, context, initiator?.context ?? scope.theirs),
      keyContexts: encodeKeyContexts(replica, sending.dots),
      ...(order && { order }),
    })
    this.#endPullIfDone()
    // Most pulls have one chunk. Send it at once: an item that is overwritten while the chunk waits
    // may have to be left to the next pull.
    this.#host.onPullOpened(this)
  }

  /**
   * Plans the response to a pull request. If the pull preserves write order, also returns the
   * initiator's context and watermarks as `initiator`. The caller needs them to list the items that
   * the initiator must remove.
   */
  #planPullResponse(
    { session, fresh, order }: PullRequest,
    scope: PullScope,
    marks: WatermarksByActor,
    compared: BucketComparison | undefined,
  ): { pull: PullResponder; initiator?: InitiatorState } {
    const { replica, sizes } = this.#host
    const { state } = replica.watermarks
    const hasTooManyMarks =
      order?.isVerified === true &&
      !state.isVerified &&
      (compared?.answeredActors ?? 0) > LISTED_WATERMARKS_MAX
    const context =
      order &&
      !hasTooManyMarks &&
      (scope.buckets === undefined ? scope : compared?.inferInitiatorContext(replica.context))
    const isFresh = fresh || this.hasSkippedGossip
    if (!context || !isFresh) {
      const pull = new PullResponder(
        replica,
        this.#removalTracker!,
        scope,
        isFresh ? NO_DOTS : this.#host.recentDots(),
        sizes,
      )
      // `context` is set if the pull must preserve write order. Such a pull may omit recent dots
      // only if it sends nothing at all. Otherwise rebuild it below, with them (O4 atomic-pull).
      if (!context || pull.isDone) return { pull }
    }
    // This pull covers all actors and all writes so far. So each item overwritten earlier in the
    // session gets its new value, and the removals tracked so far need not be hidden any more.
    this.#removalTracker = new RepairRemovalTracker(session, true)
    const fullScope = { ...scope, ...context, buckets: undefined }
    const initiator = { context: context.theirs, marks, isVerified: order.isVerified }
    return {
      pull: new PullResponder(replica, this.#removalTracker, fullScope, NO_DOTS, sizes),
      initiator,
    }
  }

  #abortAsBusy(session: number): void {
    this.#clearSessionState()
    this.#rejectAsBusy(session)
  }

  #rejectAsBusy(session: number): void {
    const retryMs = BUSY_RETRY_MS
    this.#host.send('sessionEnd', { session, code: 'BUSY', retryMs, fromAsker: false })
  }

  #sendDifferingBuckets(wire: PullRequest): void {
    const { context } = this.#host.replica
    const compared = (this.#bucketComparison = new BucketComparison(context, wire.summary))
    const { differingBuckets } = compared
    this.#removalTracker!.contextOfParts ??= compared.context
    const { unsplitActors } = this.#host.sizes
    this.#host.send('pullBuckets', {
      session: wire.session,
      buckets: packNumbers(differingBuckets),
      actorCounts: packNumbers(differingBuckets.map((bucket) => context.actorsIn(bucket))),
      subHashes: compared.splitBuckets(context, unsplitActors),
    })
  }

  #onCredit(wire: LinkBodies['credit']): void {
    const transfer = this.#transfer
    if (transfer?.session !== wire.session) return
    const mono = this.#host.mono()
    if (!transfer.hasRoomInWindow && wire.bytes > 0) this.#isLinkSlow = transfer.isSlow(mono)
    transfer.recordAckedBytes(wire.bytes, mono)
    if (this.isServingPull && this.#isLinkSlow && this.#host.isBeingSentToNeighbour(transfer))
      this.#abortAsBusy(wire.session)
  }

  #onRangeRequest(wire: LinkBodies['rangesAsk']): void {
    const summaries = decodeRangeSummaries(wire)
    if (summaries === undefined) return this.#host.violation('ranges')
    const response = respondToRanges(this.#host.replica, summaries, this.#host.sizes)
    this.#host.send('rangesAnswer', encodeRangeSummaries(response, wire.session, wire.clock))
  }

  #onKeyStateRequest(wire: LinkBodies['resolve']): void {
    const { replica, sizes } = this.#host
    const removalTracker =
      this.#removalTracker?.session === wire.session ? this.#removalTracker : undefined
    const asOfPull = wire.asOfPull && removalTracker !== undefined
    // A full replica applies deletes without taking their dots. Unless its watermarks tell the peer
    // of those, the peer has no credit for the removals, and raises an alarm (R13 removal-guard).
    const { state, outOfOrderActors } = replica.watermarks
    const hasToldOfDots =
      removalTracker?.isOrdered === true && state.isVerified && outOfOrderActors.length > 0
    const hidesDeletes = replica.memory.isSkippingItems && !hasToldOfDots
    const response = buildKeyStateResponse(replica, wire, {
      wasRemovedAfterPull: (dot) => asOfPull && removalTracker.wasRemoved(dot),
      hasPulledAll: asOfPull,
      skippedDots: this.#skipped?.session === wire.session ? this.#skipped.dots : NO_DOTS,
      isReader: this.#host.isReader === true,
      withholdsLastValues: hidesDeletes,
      bytesMax: sizes.resolvedBytes,
      actorsChangedSincePull: asOfPull ? undefined : removalTracker?.changedActors,
    })
    if (response === undefined) return this.#host.violation('resolve')
    const watermarkUpdate = asOfPull
      ? { exposure: { marks: [] } }
      : removalTracker?.takeExposedWatermarkChanges(replica.watermarks)
    this.#host.send('resolved', { ...response, ...watermarkUpdate })
  }
}
