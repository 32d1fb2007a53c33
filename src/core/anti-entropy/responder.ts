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
import { bucketOf, BUCKETS } from '../dots/context.ts'
import type { Change } from '../map/change.ts'
import type { Replica } from '../map/replica.ts'
import type { ContextPart, ContextSnapshot } from '../dots/context.ts'
import { decodeContext } from '../dots/codec.ts'
import type { LinkBodies, LinkMessage, LinkType } from '../wire/link.ts'
import type { PullRequest } from '../wire/messages.ts'
import { packNumbers, unpackNumbers } from '../wire/numbers.ts'
import { countChunkKeys } from './pull/lone-items.ts'
import { PullResponder } from './pull/pull-answer.ts'
import { respondToRanges } from './ranges/ranges.ts'
import { decodeRangeSummaries, encodeRangeSummaries } from './ranges/range-codec.ts'
import { respondToResolve } from './ranges/resolve.ts'
import { RemovedSince } from './pull/removed-since.ts'
import type { RepairSizes } from './sizes.ts'
import { decodeWatermarks } from '../order/watermarks.ts'
import type { Marks } from '../order/watermarks.ts'
import { buildWatermarkResponse } from './pull/pull-order.ts'
import type { InitiatorState } from './pull/pull-order.ts'
import type { PullScope } from './pull/pull-answer.ts'
import { Transfer } from './pull/transfer.ts'

const BUCKET_HASH_BYTES = 8
const NOTHING: ContextPart = new Map()
/** Retry delay for a rejected initiator, before jitter. */
const BUSY_RETRY_MS = 1_000
/** A transfer without progress for this long counts as stalled, and may never complete. */
const STALLED_MS = 10_000

export interface ResponderHost {
  replica: Replica
  /** The hash of this daemon's peer id, which is part of each of its actor ids. */
  peerHash: string
  sizes: RepairSizes
  windowBytes: number
  timeoutMs: number
  mono(): number
  send<T extends LinkType>(type: T, body: LinkBodies[T]): number
  /** Recently written dots, which a pull omits because gossip may still deliver them. */
  recent(): ContextPart
  /** Whether there is capacity to serve another pull. */
  mayPull(): boolean
  /**
   * Whether to refuse requests that could reveal removals. True while this replica has purged
   * expired items that are not known to have expired by the initiator's clock too
   * (E19 tentative-removal).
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
  isBeingSentToNeighbour(transfer: Transfer): boolean
  complete(): boolean
  /** Whether this replica is, or may be, still receiving changes from a peer. */
  isCatchingUp(): boolean
  /**
   * Whether this replica may still lack the overwrites behind removals that it learned second-hand.
   * Reporting such a removal could wrongly empty a key at the initiator.
   */
  withholdsHearsayRemovals(): boolean
  /** Lets the `PullScheduler` send a chunk to the peer whose turn it is. */
  serve(): void
  /** Closes the link because the peer has sent a malformed `what`. */
  violation(what: string): void
}

export class Responder {
  readonly #host: ResponderHost
  #pull: PullResponder | undefined
  /** The flow-control state of the latest pull. It outlives the pull while chunks are in flight. */
  #transfer: Transfer | undefined
  /** Whether the link was slow at the last measurement. */
  #isSlow = false
  /** Whether gossip to the peer was dropped, so that its next pull must include recent dots too. */
  hasSkippedGossip = false
  /** Dots removed since the latest session began. They are kept until that session times out. */
  #removed: RemovedSince | undefined
  /**
   * A snapshot of the local context from when its hashes (one per bucket of actors) were compared
   * with the initiator's, and the buckets that differed. Kept for the pull request that follows.
   */
  #compared: { context: ContextSnapshot; differing: readonly number[] } | undefined
  /**
   * Dots whose items the initiator of the latest pull has skipped for lack of memory
   * (R19 skip-when-full).
   */
  #skipped: { session: number; dots: ContextPart } | undefined
  #progressAt = 0
  /** Sequence number of this peer's latest turn in the `PullScheduler`; 0 before the first. */
  lastTurn = 0

  constructor(host: ResponderHost) {
    this.#host = host
  }

  get pulling(): boolean {
    return this.#pull !== undefined
  }

  /**
   * Whether this peer's pull counts towards `repair.sessionsMax`. A pull that is blocked on a slow
   * link does not.
   */
  get holdsSlot(): boolean {
    return this.pulling && this.#transfer?.isSlow(this.#host.mono()) !== true
  }

  /** The transfer that is in flight to the peer, unless it has stalled. */
  get transfer(): Transfer | undefined {
    const isAlive = this.#host.mono() - this.#progressAt < STALLED_MS
    return isAlive && (this.pulling || this.#transfer?.isInFlight) ? this.#transfer : undefined
  }

  /** Monotonic time when the current pull times out, unless the initiator sends a message. */
  get expiresAt(): number {
    return this.#pull === undefined ? Infinity : this.#progressAt + this.#host.timeoutMs
  }

  /** The id of the session for which state is kept, if any. */
  get session(): number | undefined {
    return this.#removed?.session
  }

  /** Whether the initiator has been silent for longer than the session timeout. */
  get isSilent(): boolean {
    return this.#host.mono() > this.#progressAt + this.#host.timeoutMs
  }

  /** Discards the session's state, and tells the initiator to retry. */
  endSession(): void {
    const { session } = this
    if (session !== undefined && (this.pulling || !this.isSilent)) this.#rejectAsBusy(session)
    this.#abort()
  }

  expire(): void {
    this.#pull = undefined
  }

  /** Restarts the session timeout. */
  restartTimeouts(): void {
    this.#progressAt = this.#host.mono()
  }

  handle(message: LinkMessage): void {
    this.#progressAt = this.#host.mono()
    const tellsRemovals = message.type === 'pullRequest' || message.type === 'resolve'
    if (tellsRemovals && this.#host.withholdsRemovals?.() === true)
      this.#abortAsBusy(message.body.session)
    else if (message.type === 'pullRequest') this.#onPullRequest(message.body)
    else if (message.type === 'credit') this.#onCredit(message.body)
    else if (message.type === 'rangesAsk') this.#onRanges(message.body)
    else if (message.type === 'resolve') this.#onResolve(message.body)
    else if (message.type === 'sessionEnd' && this.#removed?.session === message.body.session) {
      this.#abort()
    }
  }

  #abort(): void {
    this.#pull = this.#transfer = this.#removed = this.#compared = this.#skipped = undefined
  }

  /** Records the dots that a commit has removed, for the session in progress. */
  onCommitted(change: Change): void {
    if (!this.pulling && this.isSilent) this.#removed = this.#compared = undefined
    this.#removed?.add(change.removed, change.watermarks.touched())
  }

  /** Whether a chunk is pending, and the send window has room for it. */
  get isReadyToSend(): boolean {
    return this.#pull !== undefined && !this.#pull.done && this.#transfer!.isOpen
  }

  /** Sends the next chunk, and returns its size in bytes and in keys. */
  sendChunk(isIdle = false): { bytes: number; keys: number } {
    const pull = this.#pull!
    const chunk = pull.nextChunk(isIdle && this.#transfer!.isFast)
    const bytes = this.#host.send('chunk', chunk)
    this.#transfer!.sent(bytes)
    this.#endIfDone()
    return { bytes, keys: countChunkKeys(chunk) }
  }

  #endIfDone(): void {
    const pull = this.#pull
    if (pull?.done !== true) return
    this.#pull = undefined
    // If the pull preserves write order, keep tracking removals: later responses in this session
    // must not report items that were removed after the pull (O7 search-as-of-pull).
    if (pull.coversAllActors && this.#removed?.isOrdered !== true) this.#removed = undefined
    this.#host.send('pullEnd', { session: pull.session, complete: this.#host.complete() })
  }

  #onPullRequest(wire: PullRequest): void {
    const theirs = decodeContext(wire.context)
    const skipped = decodeContext(wire.skipped)
    const list = unpackNumbers(wire.buckets, BUCKETS)
    const hasSummary = wire.summary.length === BUCKETS * BUCKET_HASH_BYTES
    const marks = decodeWatermarks(wire.order?.marks ?? [])
    if (
      theirs === undefined ||
      marks === undefined ||
      skipped === undefined ||
      list === undefined ||
      list.some((bucket) => bucket >= BUCKETS) ||
      (wire.summary.length > 0 && !hasSummary)
    ) {
      return this.#host.violation('pull request')
    }
    if (!this.pulling && !this.#host.mayPull()) return this.#rejectAsBusy(wire.session)
    const buckets = list.length === 0 ? undefined : new Set(list)
    const { replica, sizes } = this.#host
    const { session } = wire
    if (this.#removed?.session !== session) {
      // This request continues a session whose state was discarded. The items removed since that
      // session began are no longer known, so the initiator must start over.
      if (buckets !== undefined) return this.#rejectAsBusy(session)
      this.#removed = new RemovedSince(session)
    }
    if (hasSummary || (buckets === undefined && replica.context.actors > sizes.actorsPerPull)) {
      return this.#sendBuckets(wire)
    }
    this.#skipped = { session, dots: skipped }
    const { pull, initiator } = this.#planResponse(
      wire,
      { theirs, buckets, skipped },
      marks,
      this.#removed,
    )
    const { windowBytes, isMetered } = this.#host
    const sending = { session, dots: pull.dots, isPaused: wire.isPaused }
    const transfer = new Transfer(sending, windowBytes, this.#host.mono())
    if ((isMetered || this.#isSlow) && this.#host.isBeingSentToNeighbour(transfer))
      return this.#abortAsBusy(session)
    this.#pull = pull
    this.#transfer = transfer
    this.hasSkippedGossip = false
    const order = initiator && {
      ...buildWatermarkResponse(replica, this.#host.peerHash, initiator, pull),
      isAtomic: pull.tryPlanAtomicPull(),
    }
    this.#host.send('pullOpen', { ...pull.buildPullOpen(), ...(order && { order }) })
    this.#endIfDone()
    // Most pulls have one chunk. Send it in the same step as `pullOpen`, so that no item is removed
    // between the two.
    this.#host.serve()
  }

  /**
   * Plans the response to a pull request. The result has `initiator` only if the pull preserves
   * write order.
   */
  #planResponse(
    { session, fresh, order }: PullRequest,
    scope: PullScope,
    marks: Marks,
    removed: RemovedSince,
  ): { pull: PullResponder; initiator?: InitiatorState } {
    const { replica, sizes } = this.#host
    const context = order && !replica.watermarks.isOff && this.#reconstructContext(scope)
    this.#compared = undefined
    const isFresh = fresh || this.hasSkippedGossip
    if (!context || !isFresh) {
      const pull = new PullResponder(
        replica,
        removed,
        scope,
        isFresh ? NOTHING : this.#host.recent(),
        sizes,
      )
      // This pull omits recent dots, which gossip may still deliver. If write order is preserved,
      // that is allowed only when nothing else is missing. Otherwise fall through, and send the
      // recent dots too (O4 atomic-pull).
      if (!context || pull.done) return { pull }
    }
    // Restart the tracking of removals. This pull takes a new snapshot of all actors, so it
    // includes the writes that caused the removals tracked so far.
    this.#removed = new RemovedSince(session, true)
    const whole = { ...scope, theirs: context, buckets: undefined }
    const initiator = { context, marks, isVerified: order.isVerified }
    return { pull: new PullResponder(replica, this.#removed, whole, NOTHING, sizes), initiator }
  }

  /**
   * Infers the initiator's full context from a request that has only some buckets of actors. The
   * other buckets had equal hashes, so they are copied from the local snapshot. Returns undefined
   * if the request omits a bucket that differed, or there is no snapshot.
   */
  #reconstructContext({ theirs, buckets }: PullScope): ContextPart | undefined {
    if (buckets === undefined) return theirs
    const compared = this.#compared
    if (compared?.differing.every((bucket) => buckets.has(bucket)) !== true) return undefined
    const equal = [...compared.context].filter(([actor]) => !buckets.has(bucketOf(actor)))
    return new Map([...theirs, ...equal])
  }

  #abortAsBusy(session: number): void {
    this.#abort()
    this.#rejectAsBusy(session)
  }

  #rejectAsBusy(session: number): void {
    const retryMs = BUSY_RETRY_MS
    this.#host.send('sessionEnd', { session, code: 'BUSY', retryMs, fromAsker: false })
  }

  #sendBuckets(wire: PullRequest): void {
    const { context } = this.#host.replica
    const mine = context.bucketHashes()
    const differing: number[] = []
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      const at = bucket * BUCKET_HASH_BYTES
      const differs =
        wire.summary.length === 0
          ? context.actorsIn(bucket) > 0
          : mine
              .subarray(at, at + BUCKET_HASH_BYTES)
              .some((byte, i) => byte !== wire.summary[at + i])
      if (differs) differing.push(bucket)
    }
    this.#compared = { context: context.snapshot(), differing }
    this.#host.send('pullBuckets', {
      session: wire.session,
      buckets: packNumbers(differing),
      actorCounts: packNumbers(differing.map((bucket) => context.actorsIn(bucket))),
    })
  }

  #onCredit(wire: LinkBodies['credit']): void {
    const transfer = this.#transfer
    if (transfer?.session !== wire.session) return
    const mono = this.#host.mono()
    if (!transfer.isOpen && wire.bytes > 0) this.#isSlow = transfer.isSlow(mono)
    transfer.credit(wire.bytes, mono)
    if (this.pulling && this.#isSlow && this.#host.isBeingSentToNeighbour(transfer))
      this.#abortAsBusy(wire.session)
  }

  #onRanges(wire: LinkBodies['rangesAsk']): void {
    const claims = decodeRangeSummaries(wire)
    if (claims === undefined) return this.#host.violation('ranges')
    const answer = respondToRanges(this.#host.replica, claims, this.#host.sizes)
    this.#host.send('rangesAnswer', encodeRangeSummaries(answer, wire.session, wire.clock))
  }

  #onResolve(wire: LinkBodies['resolve']): void {
    const { replica, sizes } = this.#host
    const since = this.#removed?.session === wire.session ? this.#removed : undefined
    const asOfPull = wire.asOfPull && since?.isOrdered === true
    const answer = respondToResolve(replica, wire, {
      isRemovedLater: (dot) => asOfPull && since.has(dot),
      skipped: this.#skipped?.session === wire.session ? this.#skipped.dots : NOTHING,
      isReader: this.#host.isReader === true,
      catchingUp: this.#host.isCatchingUp(),
      withholdsHearsayRemovals: this.#host.withholdsHearsayRemovals(),
      bytesMax: sizes.resolvedBytes,
    })
    if (answer === undefined) return this.#host.violation('resolve')
    const later = asOfPull
      ? { exposure: { marks: [] } }
      : since?.takeChangedWatermarks(replica.watermarks)
    this.#host.send('resolved', { ...answer, ...later })
  }
}
