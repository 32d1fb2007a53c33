/**
 * The pull phase of a session, at the initiator: the peer sends every item that is missing here,
 * and reports the missing dots that have no item any more.
 *
 * The chunks of a small pull are buffered, and committed together with its removals
 * (O4 atomic-pull). If buffering takes too long or too much memory, each chunk is committed on
 * arrival, as in a large pull. The pulled writes may then be visible out of order until the pull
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
  /** How far the responder has applied each actor's writes in order; absent if it did not say. */
  order: PullOrder | undefined
  /**
   * Whether all dots of the responder's context snapshot have arrived. Set only in a pull that
   * preserves write order.
   */
  isCovered = false
  /**
   * Whether range reconciliation must first find the items that the pulled writes superseded,
   * before those writes count as applied in order (O9 order-recovery).
   */
  needsProof = false
  /** Monotonic time of the first request. */
  readonly since: number
  /** Whether this pull requests some of the same dots as a slower pull from another peer. */
  overtakes = false
  #bytes = 0
  readonly #channel: SessionChannel
  readonly #view: PeerView
  readonly #progress: SessionProgress
  readonly #options: PullOptions
  readonly #done: () => void
  #pull: PullInitiator | undefined
  /** The buckets of actors already pulled. Each is pulled only once, so that the session ends. */
  readonly #bucketsDone = new Set<number>()
  /** The responder's dots that this replica lacked, over all pulls of this phase. */
  readonly missing = new Map<ActorId, Intervals>()
  /**
   * The number of mutations that arrived only as a dot, with no item and no record of what they
   * removed. Each may have been a delete, so each raises the mass-deletion limit by one
   * (R13 removal-guard).
   */
  #unexplained = 0
  /**
   * The chunks that wait to be committed together. `bytes` is their memory use; the times are
   * monotonic.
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

  /** Whether this replica still lacks any dot of the context that the peer sent for this pull. */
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
   * Records that data is still arriving. Commits the buffered chunks if buffering has exceeded its
   * time or memory limit.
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

  /** Frees the uncommitted chunks of an ended session. Returns how many ms they were buffered. */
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
    // The dots for which the peer has shown the delete that removed them.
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
        // Count every new dot that came without an item, even if the peer has shown the delete that
        // removed the item. It is still unknown what that write itself had overwritten.
        unexplained += intervals.count(dead)
        change.addHearsay(actor, heard)
        change.markSeen(actor, from, to)
      }
    }
    // Subtract the deletes whose effect is known: the chunk lists the dot that each removed, and
    // the responder's context is known to cover that dot.
    unexplained -= logged.filter((one) => pull.responderCovers(one.removed)).length
    if (unexplained <= 0) return
    this.#unexplained += unexplained
    this.#channel.host.countUnexplainedMutations(unexplained)
  }

  /**
   * Commits the buffered chunks, the removal of superseded items, and the new watermarks
   * atomically.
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
      // The effects of all pulled mutations are now known, because the peer has listed every dot
      // that they superseded. So lower the mass-deletion limit again by the amount that this pull
      // raised it.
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
