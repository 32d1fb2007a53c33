/**
 * The initiator side of a pull: the peer sends every item that is missing here, and reports the
 * dots that are dead there.
 *
 * The chunks of an atomic pull are staged (buffered), and committed together with its removals
 * (O4 atomic-pull). If staging takes too long or too much memory, each chunk is committed on
 * arrival, as in any other pull. The pulled writes may then be visible out of order until the pull
 * ends (O8 bounded-wait).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { decodeActors, decodeRanges, groupRangesByActor, dotToRange } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Change } from '../../map/change.ts'
import type { LinkMessage } from '../../wire/link.ts'
import type { Chunk, PullBuckets, PullOpen } from '../../wire/messages.ts'
import type { SessionChannel } from '../session-channel.ts'
import { decodeKeyState } from '../key-state.ts'
import type { KeyState } from '../key-state.ts'
import { decodeSingleItemKeys } from './lone-items.ts'
import type { PeerView } from '../peer-view.ts'
import { PullInitiator } from './pull-ask.ts'
import type { SessionProgress } from '../session-progress.ts'
import { PullOrder } from './pull-order.ts'
import { MUTATION_OVERHEAD_BYTES } from '../../work.ts'
import { ATOMIC } from '../sizes.ts'
import { isSlow } from './transfer.ts'
import type { PullOptions } from './pull-ask.ts'

interface ReceivedChunk {
  states: readonly KeyState[]
  ranges: readonly DotRange[]
  bytes: number
}

export class PullStep {
  /** The responder's watermarks; absent if it does not track write order. */
  order: PullOrder | undefined
  /**
   * Whether the responder sent its watermarks, and all dots of its context snapshot have arrived.
   */
  isCovered = false
  /**
   * Whether the `applied` watermarks can advance only after a range comparison has found the missed
   * removals (O9 order-recovery).
   */
  needsProof = false
  /** Monotonic time of the first request. */
  readonly since: number
  /** Whether this pull overlaps a slower one, which it is meant to overtake. */
  overtakes = false
  #bytes = 0
  readonly #channel: SessionChannel
  readonly #view: PeerView
  readonly #progress: SessionProgress
  readonly #options: PullOptions
  readonly #done: () => void
  #pull: PullInitiator | undefined
  /** Buckets already pulled. Each is pulled once per session, so that the session terminates. */
  readonly #bucketsDone = new Set<number>()
  /** The responder's dots that this replica lacked, over all pulls of this step. */
  readonly missing = new Map<ActorId, Intervals>()
  /**
   * The number of pulled mutations whose effect is unknown: they left no item, and no chunk said
   * what they removed. The mass-deletion guard allows more removals for each (R13 removal-guard).
   */
  #unexplained = 0
  /**
   * The buffered chunks of an atomic pull. `bytes` is their memory use; the times are monotonic.
   */
  #staged: { chunks: ReceivedChunk[]; bytes: number; since: number; progressAt: number } | undefined

  constructor(
    channel: SessionChannel,
    view: PeerView,
    progress: SessionProgress,
    options: PullOptions,
    done: () => void,
  ) {
    this.#channel = channel
    this.#view = view
    this.#progress = progress
    this.#options = options
    this.since = channel.host.mono()
    this.#done = done
  }

  get isInProgress(): boolean {
    return this.#pull !== undefined
  }

  /** Whether any dot that the peer announced in `pullOpen` is still missing. */
  get isBehind(): boolean {
    const { context } = this.#channel.host.replica
    return [...this.missing].some(
      ([actor, missing]) => intervals.subtract(missing, context.get(actor)).length > 0,
    )
  }

  isSlow(mono: number): boolean {
    return isSlow(this.#bytes, mono - this.since)
  }

  begin(): void {
    const { id, host } = this.#channel
    const { context, memory, bytes } = host.replica
    memory.releaseSkipped(bytes)
    this.#pull = new PullInitiator(id, this.#options, host.replica, host.sizes)
    this.#channel.sendRequest('pullRequest', this.#pull.buildFirstRequest(context))
  }

  handle(message: LinkMessage, bytes: number): void {
    const pull = this.#pull
    if (pull === undefined) return
    this.#bytes += bytes
    if (message.type === 'pullOpen') this.#onOpen(pull, message.body)
    else if (message.type === 'pullBuckets' && !pull.isOpen) this.#onBuckets(pull, message.body)
    else if (message.type === 'chunk' && pull.isOpen) this.#onChunk(pull, message.body, bytes)
    else if (message.type === 'pullEnd' && pull.isOpen) this.#onEnd(pull, message.body.complete)
  }

  #onBuckets(pull: PullInitiator, wire: PullBuckets): void {
    const request = pull.buildBucketRequest(wire, this.#bucketsDone)
    if (request === 'malformed') return this.#channel.abortAsMalformed('buckets')
    if (request !== 'none') return this.#channel.sendRequest('pullRequest', request)
    this.#pull = undefined
    this.#done()
  }

  #onOpen(pull: PullInitiator, wire: PullOpen): void {
    const { host } = this.#channel
    const open = pull.open(wire)
    if (open === 'malformed') return this.#channel.abortAsMalformed('opening')
    for (const [actor, theirs] of open) {
      this.#view.noteContext(actor, theirs)
      const lacking = intervals.subtract(theirs, host.replica.context.get(actor))
      if (lacking.length > 0) this.missing.set(actor, lacking)
    }
    host.onOpened(new Map(this.missing), !pull.moreBuckets)
    if (this.#options.isPaused) {
      if (!host.mayContinue()) return this.#channel.postpone('another pull brings the same changes')
      this.#channel.send('credit', { session: this.#channel.id, bytes: 0 })
    }
    if (wire.order === undefined) return
    this.order = PullOrder.decode(pull, this.#view, wire.order)
    if (this.order === undefined) return this.#channel.abortAsMalformed('opening')
    const offered = [...this.missing.keys(), ...this.order.ahead(host.replica).keys()]
    host.onWatermarks(this.order.isVerified, offered)
    if (!this.order.isAtomic || host.stagingMs < 0) return
    this.#staged = { chunks: [], bytes: 0, since: host.mono(), progressAt: host.mono() }
  }

  /**
   * Records that data is still arriving. Commits the staged chunks if staging has exceeded its time
   * or memory limit.
   */
  progress(): void {
    const { host } = this.#channel
    const [pull, staged] = [this.#pull, this.#staged]
    if (pull === undefined || staged === undefined) return
    staged.progressAt = host.mono()
    const isWithin = staged.progressAt - staged.since <= host.stagingMs && !host.staging.isFull
    if (isWithin || staged.chunks.length === 0) return
    for (const chunk of this.#takeStagedChunks()) {
      this.#channel.commit(chunk.bytes, (change) => this.#applyChunk(change, pull, chunk))
    }
  }

  /** Frees the staged chunks after the session has ended. Returns how long staging lasted. */
  dropStaged(): number {
    const { progressAt = 0, since = 0 } = this.#staged ?? {}
    this.#takeStagedChunks()
    return progressAt - since
  }

  #takeStagedChunks(): ReceivedChunk[] {
    const { chunks = [], bytes = 0 } = this.#staged ?? {}
    this.#channel.host.staging.bytes -= bytes
    this.#staged = undefined
    return chunks
  }

  #onChunk(pull: PullInitiator, wire: Chunk, bytes: number): void {
    const { id, host } = this.#channel
    const actors = decodeActors(wire.actors)
    const ranges = actors && decodeRanges(wire.ranges, actors)
    if (actors === undefined || ranges === undefined) return this.#channel.abortAsMalformed('chunk')
    if (!ranges.every((range) => pull.isRangeAnnounced(range)))
      return this.#channel.abortAsMalformed('chunk')
    const states = decodeSingleItemKeys(wire, actors, host.hash)
    if (states === undefined) return this.#channel.abortAsMalformed('chunk')
    for (const key of wire.keys) {
      const state = decodeKeyState(key, actors, host.hash)
      if (state === undefined) return this.#channel.abortAsMalformed('chunk')
      states.push(state)
    }
    this.order?.recordExposedWatermarks(wire.exposure)
    this.progress()
    const chunk = { states, ranges, bytes }
    const credit = (): void => this.#channel.send('credit', { session: id, bytes })
    if (this.#staged === undefined) {
      return this.#channel.commit(bytes, (change) => this.#applyChunk(change, pull, chunk), credit)
    }
    const memory = bytes + states.length * MUTATION_OVERHEAD_BYTES
    this.#staged.chunks.push(chunk)
    this.#staged.bytes += memory
    host.staging.bytes += memory
    credit()
  }

  #applyChunk(change: Change, pull: PullInitiator, { states, ranges }: ReceivedChunk): void {
    if (this.order === undefined) change.watermarks.markUnverified()
    else this.order.expose(change)
    this.#progress.receivedChanges = true
    const judge = this.#progress.withPlausibilityCheck(change, {
      isDead: (dot) => pull.responderCovers(dot),
      judgeUnprovenRemovals: () => 'ask',
      catchingUp: false,
      hasExpired: (item) => this.#view.hasExpired(item),
    })
    const left = states.flatMap((state) => this.#progress.applyKey(change, state, judge))
    const missing = groupRangesByActor(left.map(dotToRange))
    const logged = states.flatMap((state) => state.logged)
    // The dots removed by deletes in the peer's removal log.
    const removed = groupRangesByActor(logged.map(({ removed }) => dotToRange(removed)))
    let unexplained = 0
    for (const range of ranges) {
      const { actor } = range
      if (!this.#view.isHeadPlausible(change, actor)) continue
      const reported = intervals.subtract(
        [range.from, range.to],
        missing.get(actor) ?? intervals.EMPTY,
      )
      for (const { from, to } of intervals.rangesOf(reported)) {
        const dead = change.unseen(actor, from, to)
        const heard = intervals.subtract(dead, removed.get(actor) ?? intervals.EMPTY)
        // A write counts as unexplained even if the peer's log has the delete that removed it: the
        // log does not say what that write had superseded.
        unexplained += intervals.count(dead)
        change.addHearsay(actor, heard)
        change.markSeen(actor, from, to)
      }
    }
    // Do not count a delete whose effect is known: the chunk lists the dot that it removed, and
    // that dot is in the pull's scope.
    unexplained -= logged.filter((one) => pull.responderCovers(one.removed)).length
    if (unexplained <= 0) return
    this.#unexplained += unexplained
    this.#channel.host.countUnexplainedMutations(unexplained)
  }

  /**
   * Commits the staged chunks, the removal of superseded items, and the new watermarks atomically.
   */
  #commitPullResult(pull: PullInitiator, order: PullOrder, chunks: readonly ReceivedChunk[]): void {
    const { items: itemsMax } = this.#channel.host.sizes.atomic ?? ATOMIC
    let hasMore = false
    const run = (change: Change): void => {
      const items = chunks.flatMap(({ states }) => states.flatMap((state) => state.items))
      change.admitAsBatch(
        items,
        () => order.findSupersededItems(change, itemsMax),
        () => chunks.forEach((chunk) => this.#applyChunk(change, pull, chunk)),
      )
      this.isCovered = pull.hasAllResponderDotsAfter(change)
      if (!this.isCovered) return
      const { removed, next } = order.finish(change, itemsMax)
      this.#progress.countRemoved(removed)
      this.needsProof = next === 'proof'
      hasMore = next === 'commit'
      // The peer has listed every dot that the pulled mutations superseded. So take back the extra
      // removals that the mass-deletion guard allowed for them.
      if (next === undefined && order.isInOrder)
        this.#channel.host.countUnexplainedMutations(-this.#unexplained)
    }
    const bytes = chunks.reduce((sum, chunk) => sum + chunk.bytes, 0)
    this.#channel.commit(bytes, run, () => hasMore && this.#commitPullResult(pull, order, []))
  }

  #onEnd(pull: PullInitiator, complete: boolean): void {
    if (this.order !== undefined) this.#commitPullResult(pull, this.order, this.#takeStagedChunks())
    this.#channel.whenCommitted(() => {
      this.#pull = undefined
      this.#view.notePull(pull)
      if (pull.moreBuckets) return this.begin()
      this.#channel.host.reader?.recordDotsAhead(this.#view.dotsPeerLacks())
      this.#channel.host.onPulled(complete)
      this.#done()
    })
  }
}
