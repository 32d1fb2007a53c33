/**
 * The pull phase of a session, at the initiator: the peer sends every item that is missing here,
 * and reports the missing dots that have no item any more. Those are taken last (`dead-dots.ts`).
 *
 * The chunks of a small pull are buffered, and committed together with its removals
 * (O4 atomic-pull). If buffering takes too long or too much memory, each chunk is committed on
 * arrival, as in a large pull. The pulled writes may then be visible out of order until the pull
 * ends (O8 bounded-wait).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { invariant } from '../../base/invariant.ts'
import { mayHideAnotherType, typeIdOf } from '../../data-types/hooks/type-changes.ts'
import type { ActorId } from '../../dots/bytes.ts'
import { decodeActors, decodeRanges, groupRangesByActor, dotToRange } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Change } from '../../map/change.ts'
import { dotToLookupKey } from '../../items/item.ts'
import type { Dot, Item } from '../../items/item.ts'
import type { LinkMessage } from '../../wire/link.ts'
import type { Chunk, PullBuckets, PullOpen } from '../../wire/messages.ts'
import type { RepairChannel } from '../repair-channel.ts'
import { decodeKeyState } from '../key-state.ts'
import type { KeyState } from '../key-state.ts'
import { unpackSingleValueKeys } from './single-value-keys.ts'
import type { PeerView } from '../peer-view.ts'
import { DeadDots } from './dead-dots.ts'
import { HintedKeys } from './hinted-keys.ts'
import { decodeKeyContexts } from './key-contexts.ts'
import type { KeyContext } from './key-contexts.ts'
import { PullEvidence } from './pull-evidence.ts'
import type { RecordedMessage } from './pull-evidence.ts'
import { PullInitiator } from './pull-initiator.ts'
import type { RepairProgress } from '../repair-progress.ts'
import { PeerWatermarks } from './peer-watermarks.ts'
import { MUTATION_OVERHEAD_BYTES } from '../../commits/work.ts'
import { ATOMIC } from '../../contract/repair-sizes.ts'
import type { CommitLimit } from '../../contract/repair-sizes.ts'
import { isSlow, SLOW_PULL_AGE_MIN_MS } from './outgoing-transfer.ts'
import type { PullOptions } from './pull-initiator.ts'

interface ReceivedChunk {
  states: readonly KeyState[]
  ranges: readonly DotRange[]
  contexts: readonly KeyContext[]
  bytes: number
  /** Monotonic time of its arrival. */
  at: number
}

interface MergeResult {
  /** The dots of the responder's items that are still missing here. */
  undelivered: Dot[]
  /** The items that were left to key reconciliation, because they change the type of their key. */
  retyped: { items: readonly Item[]; merge: () => void }[]
}

function itemsOf(chunks: readonly ReceivedChunk[]): Item[] {
  return chunks.flatMap(({ states }) => states.flatMap((state) => state.items))
}

export class PullPhase {
  /** How far the responder has applied each actor's writes in order; absent if it did not say. */
  peerWatermarks: PeerWatermarks | undefined
  /**
   * Whether this replica now has every dot that the responder had when the pull began. Computed
   * only if the responder sent `peerWatermarks`; otherwise false.
   */
  hasAllPeerDots = false
  /**
   * Whether range reconciliation must follow, to find the old items that the pulled writes
   * overwrote or deleted. Until those items are removed, the writes do not count as fully applied
   * (O9 order-recovery).
   */
  needsRangeReconciliation = false
  /** Monotonic time of the first request. */
  readonly startedAt: number
  /** Whether this pull requests some of the same dots as a slower pull from another peer. */
  duplicatesSlowerPull = false
  /** False once the last message of a pull has arrived, which may be before its last commit. */
  expectsChunks = false
  #receivedBytes = 0
  #hasGivenUpBuffering = false
  readonly #channel: RepairChannel
  readonly #peerView: PeerView
  readonly #progress: RepairProgress
  readonly #options: PullOptions
  readonly #onDone: () => void
  #pull: PullInitiator | undefined
  /**
   * The hash buckets of actors that have been requested so far. None is requested twice, or ongoing
   * writes could keep a pull in several parts running forever.
   */
  readonly #pulledBuckets = new Set<number>()
  /** The responder's dots that this replica lacked, over all pulls of this phase. */
  readonly missingDots = new Map<ActorId, Intervals>()
  readonly #deadDots: DeadDots
  /** What stays known of the delivered keys if the dead dots are not taken. */
  readonly evidence: PullEvidence
  readonly hints: HintedKeys
  /** See `OvertakenKeys`. */
  readonly #requestNumber: number
  readonly #concurrentTypes: ReadonlySet<string>
  #hasChunk = false
  /**
   * The chunks that wait to be committed together. `bytes` is their memory use; the times are
   * monotonic.
   */
  #buffered:
    { chunks: ReceivedChunk[]; bytes: number; since: number; progressAt: number } | undefined

  constructor(
    channel: RepairChannel,
    peerView: PeerView,
    progress: RepairProgress,
    options: PullOptions,
    onDone: () => void,
  ) {
    this.#channel = channel
    this.#peerView = peerView
    this.#progress = progress
    this.#options = options
    this.startedAt = channel.host.mono()
    this.#onDone = onDone
    this.#requestNumber = channel.overtaken.numberRequest()
    this.#deadDots = new DeadDots(peerView)
    this.evidence = new PullEvidence(peerView)
    this.#concurrentTypes = new Set(channel.host.concurrentTypes)
    channel.host.concurrentTypes.clear()
    this.hints = new HintedKeys(channel, {
      responderCovers: (dot) => this.#pull!.responderCovers(dot),
      isAtomic: () => this.peerWatermarks?.isAtomic === true,
      merge: (change, states, contexts) => {
        const recorded = this.evidence.recordResponse(change, states, contexts)
        this.#mergeStates(change, this.#pull!, states, recorded)
      },
    })
  }

  get isInProgress(): boolean {
    return this.#pull !== undefined
  }

  /** Whether this replica still lacks any dot of the context that the peer sent for this pull. */
  get isAnyDotStillMissing(): boolean {
    return !this.#channel.host.replica.context.includes(this.missingDots)
  }

  /** The mutations that the peer has told of, and of which not even the dot is here. */
  countPossibleDeletes(change: Change): number {
    return this.#deadDots.countUntaken(change, this.peerWatermarks?.exposedDots ?? new Map())
  }

  isSlow(mono: number): boolean {
    return isSlow(this.#receivedBytes, mono - this.startedAt)
  }

  start(): void {
    const { id, host } = this.#channel
    const { context, memory, bytes } = host.replica
    memory.retrySkippedItems(bytes)
    this.expectsChunks = true
    this.#pull = new PullInitiator(id, this.#options, host.replica, host.sizes)
    this.#channel.sendRequest('pullRequest', this.#pull.buildFirstRequest(context))
  }

  handleMessage(message: LinkMessage, bytes: number): void {
    const pull = this.#pull
    if (pull === undefined) return
    this.#receivedBytes += bytes
    if (message.type === 'pullOpen') this.#onResponderContext(pull, message.body)
    else if (message.type === 'pullBuckets' && !pull.hasResponderContext)
      this.#onDifferingActorBuckets(pull, message.body)
    else if (message.type === 'chunk' && pull.hasResponderContext)
      this.#onChunk(pull, message.body, bytes)
    else if (message.type === 'pullEnd' && pull.hasResponderContext)
      this.hints.finish(() => this.#onPullEnd(pull, message.body.complete))
    else if (message.type === 'resolved') {
      this.peerWatermarks?.tryUpdateExposedWatermarks(message.body.exposure)
      this.hints.onResponse(message.body)
    }
  }

  #onDifferingActorBuckets(pull: PullInitiator, wire: PullBuckets): void {
    const request = pull.buildBucketRequest(wire, this.#pulledBuckets)
    if (request === 'malformed') return this.#channel.abortAsMalformed('buckets')
    if (request !== 'none') return this.#channel.sendRequest('pullRequest', request)
    this.#pull = undefined
    // It has brought nothing, but shows that the peer has seen the dots of the equal buckets.
    this.#peerView.recordFinishedPull(pull)
    this.#commitDeadDots()
    this.#channel.whenCommitted(this.#onDone)
  }

  #onResponderContext(pull: PullInitiator, wire: PullOpen): void {
    const { host } = this.#channel
    const peerContext = pull.readResponderContext(wire)
    const keyContexts = decodeKeyContexts(wire.keyContexts)
    if (peerContext === 'malformed' || keyContexts === undefined)
      return this.#channel.abortAsMalformed('opening')
    if (peerContext === 'next page')
      return this.#channel.sendRequest('pullRequest', pull.buildNextPage(this.#pulledBuckets))
    this.#peerView.isContextCorrupt ||= pull.hasFailedProof
    const ahead: [ActorId, Intervals][] = []
    for (const [actor, theirs] of peerContext) {
      this.#peerView.recordSeenCounters(actor, theirs, pull.provenActors.has(actor))
      const lacking = intervals.subtract(theirs, host.replica.context.get(actor))
      if (lacking.length === 0) continue
      this.missingDots.set(actor, lacking)
      ahead.push([actor, theirs])
    }
    this.evidence.onPullOpened(ahead, keyContexts)
    host.onMissingDotsKnown(new Map(this.missingDots), !pull.hasMoreBuckets)
    if (this.#options.isPaused) {
      if (!host.mayResumePull())
        return this.#channel.postpone('another pull brings the same changes')
      this.#channel.send('credit', { session: this.#channel.id, bytes: 0 })
    }
    if (wire.order === undefined) return
    this.peerWatermarks = PeerWatermarks.decode(pull, this.#peerView, wire.order)
    if (this.peerWatermarks === undefined) return this.#channel.abortAsMalformed('opening')
    const actorsAhead = [
      ...this.missingDots.keys(),
      ...this.peerWatermarks.findWatermarksAheadOf(host.replica).keys(),
    ]
    host.onPeerWatermarks(this.peerWatermarks.isVerified, actorsAhead)
    if (!this.peerWatermarks.isAtomic || host.bufferingBudgetMs < 0) return
    this.#buffered = { chunks: [], bytes: 0, since: host.mono(), progressAt: host.mono() }
  }

  /**
   * Stops buffering and commits the chunks so far, if the pull has buffered for too long in total
   * or memory is short. Call whenever data arrives: buffering time is measured up to the latest
   * call.
   */
  commitBufferedChunksIfOverLimit(): void {
    const { host } = this.#channel
    const buffered = this.#buffered
    if (buffered === undefined) return
    buffered.progressAt = host.mono()
    const isWithinLimits =
      buffered.progressAt - buffered.since <= host.bufferingBudgetMs && !host.staging.isFull
    if (!isWithinLimits && buffered.chunks.length > 0) this.#commitBufferedChunks()
  }

  /**
   * Call when the link is lost. Commits the chunks so far if their writes are overdue and the pull, at
   * its rate, would have exceeded its time limit anyway (O8 bounded-wait). Dropping them would not
   * preserve the order, and would waste the few seconds for which a device is online.
   */
  commitBufferedChunksIfTooSlow(): void {
    const { host } = this.#channel
    const { chunks = [], since = 0 } = this.#buffered ?? {}
    const elapsedMs = (chunks.at(-1)?.at ?? since) - since
    if (elapsedMs < SLOW_PULL_AGE_MIN_MS) return
    const items = itemsOf(chunks)
    const arrivedBytes = items.reduce((sum, item) => sum + item.envelopeBytes, 0)
    const neededMs = (elapsedMs * this.peerWatermarks!.atomicBytes) / arrivedBytes
    const overdueBefore = this.#peerView.clock - host.orderWaitMs
    if (neededMs > host.bufferingBudgetMs && items.some(({ ms }) => ms <= overdueBefore))
      this.#commitBufferedChunks()
  }

  #commitBufferedChunks(): void {
    const pull = this.#pull!
    this.#hasGivenUpBuffering = true
    for (const chunk of this.#takeBufferedChunks())
      this.#channel.commit(chunk.bytes, (change) => this.#applyChunk(change, pull, chunk))
  }

  /**
   * Frees the uncommitted chunks of an ended session. Returns the buffering time in ms, which is
   * deducted from the time limit of the next pull from this peer. Otherwise, on a link that keeps
   * breaking, every pull could end before it commits anything (O8 bounded-wait). A pull that
   * has committed a part of its chunks leaves the next no time: the order is given up already.
   */
  discardBufferedChunks(): number {
    if (this.#hasGivenUpBuffering) return Infinity
    const { progressAt = 0, since = 0 } = this.#buffered ?? {}
    this.#takeBufferedChunks()
    return progressAt - since
  }

  #takeBufferedChunks(): ReceivedChunk[] {
    const { chunks = [], bytes = 0 } = this.#buffered ?? {}
    const { staging } = this.#channel.host
    staging.bytes -= bytes
    invariant(staging.bytes >= 0, 'O4 atomic-pull', 'staged chunks are released twice')
    this.#buffered = undefined
    return chunks
  }

  #onChunk(pull: PullInitiator, wire: Chunk, bytes: number): void {
    const { id, host } = this.#channel
    const actors = decodeActors(wire.actors)
    const ranges = actors && decodeRanges(wire.ranges, actors)
    if (actors === undefined || ranges === undefined) return this.#channel.abortAsMalformed('chunk')
    if (!ranges.every((range) => pull.isRangeInResponderContext(range)))
      return this.#channel.abortAsMalformed('chunk')
    const states = unpackSingleValueKeys(wire, actors, host.hash)
    const contexts = decodeKeyContexts(wire.keyContexts)
    if (states === undefined || contexts === undefined)
      return this.#channel.abortAsMalformed('chunk')
    for (const key of wire.keys) {
      const state = decodeKeyState(key, actors, host.hash)
      if (state === undefined) return this.#channel.abortAsMalformed('chunk')
      states.push(state)
    }
    this.peerWatermarks?.tryUpdateExposedWatermarks(wire.exposure)
    if (!this.#hasChunk) this.hints.start()
    this.#hasChunk = true
    this.hints.requestIfDue()
    this.commitBufferedChunksIfOverLimit()
    const chunk = { states, ranges, contexts, bytes, at: host.mono() }
    const credit = (): void => this.#channel.send('credit', { session: id, bytes })
    if (this.#buffered === undefined) {
      return this.#channel.commit(bytes, (change) => this.#applyChunk(change, pull, chunk), credit)
    }
    const memory = bytes + states.length * MUTATION_OVERHEAD_BYTES
    this.#buffered.chunks.push(chunk)
    this.#buffered.bytes += memory
    host.staging.bytes += memory
    credit()
  }

  #applyChunk(change: Change, pull: PullInitiator, chunk: ReceivedChunk): MergeResult {
    const states = this.#channel.overtaken.withoutItems(chunk.states, this.#requestNumber)
    const recorded = this.evidence.recordChunk(change, states, chunk.ranges, chunk.contexts)
    const result = this.#mergeStates(change, pull, states, recorded)
    this.#deadDots.addRanges(chunk.ranges, groupRangesByActor(result.undelivered.map(dotToRange)))
    for (const one of states.flatMap((state) => state.logged)) {
      if (pull.responderCovers(one.mutation) && pull.responderCovers(one.removed))
        this.#deadDots.takeLoggedDelete(change, one)
    }
    return result
  }

  /**
   * Applies the chunks of an atomic pull. If only values of a new type are missing then, they need
   * not wait: the same commit removes what the responder lists as superseded (O13 type-change).
   */
  #applyLastChunks(
    change: Change,
    pull: PullInitiator,
    chunks: readonly ReceivedChunk[],
    limit: CommitLimit,
  ): void {
    const results = chunks.map((chunk) => this.#applyChunk(change, pull, chunk))
    const retyped = results.flatMap((one) => one.retyped)
    if (retyped.length === 0 || !this.peerWatermarks!.canRemoveAllSuperseded(change, limit)) return
    const waiting = new Set(retyped.flatMap(({ items }) => items.map(dotToLookupKey)))
    const isAtHand = (dot: Dot): boolean =>
      waiting.has(dotToLookupKey(dot)) || change.covers(dot.actor, dot.counter)
    if (!results.every(({ undelivered }) => undelivered.every(isAtHand))) return
    for (const { merge } of retyped) merge()
  }

  #mergeStates(
    change: Change,
    pull: PullInitiator,
    states: readonly KeyState[],
    recorded: RecordedMessage,
  ): MergeResult {
    this.#exposePeerWrites(change)
    if (states.length > 0) this.#progress.receivedChanges = true
    const checks = this.#progress.addDotPlausibilityCheck(change, {
      pulls: recorded.pulls,
      isDead: (dot, state) => pull.responderCovers(dot) || recorded.showsReplaced(dot, state),
      checkMassDeletionGuard: () => 'ask',
      isPeerCatchingUp: false,
      mayHavePurged: (item) => this.#peerView.mayHavePurged(item),
    })
    const retyped: MergeResult['retyped'] = []
    const merge = (state: KeyState): Dot[] =>
      this.#progress.mergePeerKeyState(change, state, checks)
    const undelivered = states.flatMap((state) => {
      if (!mayHideAnotherType(change, state.items)) return merge(state)
      if (this.#concurrentTypes.has(typeIdOf(state.key))) return merge(state)
      retyped.push({ items: state.items, merge: () => void merge(state) })
      return merge({ ...state, items: [] })
    })
    return { undelivered, retyped }
  }

  /** Whatever is taken from the peer may be the effect of any of its writes (O6 exact-watermarks). */
  #exposePeerWrites(change: Change): void {
    if (this.peerWatermarks === undefined) change.watermarks.markWriteOrderUnknown()
    else this.peerWatermarks.markPeerWritesVisible(change)
  }

  #takeDeadDots(change: Change): void {
    const hasTaken = this.#deadDots.takeIfAllItemsArrived(change, this.missingDots)
    change.replica.unfinishedPulls.dropFinished(change)
    if (!hasTaken) return
    this.#exposePeerWrites(change)
    this.#progress.receivedChanges = true
  }

  /** Ends a phase whose pulls do not preserve write order. */
  #commitDeadDots(): void {
    if (this.isAnyDotStillMissing || this.#channel.host.replica.unfinishedPulls.size > 0)
      this.#channel.commit(0, (change) => this.#takeDeadDots(change))
  }

  /**
   * Commits the buffered chunks, the dead dots, the removal of superseded items, and the new
   * watermarks atomically.
   */
  #commitPullResult(
    pull: PullInitiator,
    peerWatermarks: PeerWatermarks,
    chunks: readonly ReceivedChunk[],
  ): void {
    const { sizes, staging } = this.#channel.host
    const limit = { items: (sizes.atomic ?? ATOMIC).items, bytes: staging.bytesMax }
    let hasMore = false
    const run = (change: Change): void => {
      change.addItemsCheckingMemoryOnce(
        itemsOf(chunks),
        () => peerWatermarks.findSupersededItems(change, limit).items,
        () => this.#applyLastChunks(change, pull, chunks, limit),
      )
      this.#takeDeadDots(change)
      this.hasAllPeerDots = pull.isResponderContextCoveredBy(change)
      if (!this.hasAllPeerDots) return
      const { removed, next } = peerWatermarks.removeSupersededAndAdvanceWatermarks(change, limit)
      this.#progress.recordSupersededItems(removed)
      this.needsRangeReconciliation = next === 'reconcile'
      hasMore = next === 'commit'
    }
    const bytes = chunks.reduce((sum, chunk) => sum + chunk.bytes, 0)
    this.#channel.commit(
      bytes,
      run,
      () => hasMore && this.#commitPullResult(pull, peerWatermarks, []),
    )
  }

  #onPullEnd(pull: PullInitiator, isPeerFullySynced: boolean): void {
    this.expectsChunks = pull.hasMoreBuckets
    if (this.peerWatermarks !== undefined)
      this.#commitPullResult(pull, this.peerWatermarks, this.#takeBufferedChunks())
    else if (!pull.hasMoreBuckets) this.#commitDeadDots()
    this.#channel.whenCommitted(() => {
      this.#pull = undefined
      this.#peerView.recordFinishedPull(pull)
      if (pull.hasMoreBuckets) return this.start()
      const lacked = this.#peerView.dotsPeerLacks()
      this.#channel.host.divergenceListener?.recordDotsAhead(lacked)
      this.#channel.host.onPullCommitted(isPeerFullySynced, this.#deadDots.reported, lacked)
      this.#onDone()
    })
  }
}
