/**
 * The hold-back queue: a write from gossip waits until all its deltas have arrived, and its
 * predecessors are applied (O1 whole-write, O2 hold-back, O3 run-chaining).
 *
 * The queue is volatile and not part of the causal context, so any write that it drops is pulled
 * later. A waiting write indicates a gap, and triggers a pull. A Pub/Sub message also waits here,
 * until its author's preceding write is visible (O10 confirm-when-applied).
 *
 * After `order.wait`, a write is applied out of order, but only if its author (the daemon that made
 * it) is alive (O8 bounded-wait). A live author will fill the gap, so the disorder is temporary.
 * With a dead author it could be permanent, and hiding the write is the lesser harm.
 *
 * Once one write is applied out of order, later writes of the same actor do not wait either. The
 * queue still remembers these writes, so that the `applied` watermark can advance over them when
 * the gap closes. A put that might stand beside an older value keeps waiting (O12 exact-replacement).
 *
 * Rules: docs/internals/order.md#the-rules
 */
import { invariant } from '../base/invariant.ts'
import { MUTATION_OVERHEAD_BYTES } from '../commits/work.ts'
import type { EngineContext } from '../context/engine-context.ts'
import { holdBackTimeoutMs } from '../contract/settings.ts'
import type { ActorId } from '../dots/bytes.ts'
import type { Dot } from '../dots/dot.ts'
import { estimateCommitHeapBytes } from '../map/change.ts'
import type { Change } from '../map/change.ts'
import { applyDelta, applyDeltas, findItemsByDots } from '../map/delta.ts'
import type { Delta } from '../map/delta.ts'
import { isActorInOrder } from '../map/watermarks/watermarks.ts'
import type { WriteSpan } from '../map/watermarks/watermarks.ts'
import { admitOutOfOrderWrite, areLaterWritesExposed } from './out-of-order-puts.ts'

/**
 * The fraction of the staging memory (`staging.ts`) that the hold-back queue may use. The rest is
 * for the pulls that fetch the writes it waits for.
 */
const STAGING_SHARE = 1 / 4
/** A daemon's held-back writes are dropped after that daemon has been silent for this long. */
const SILENT_MS_MAX = 2 * 60_000
/**
 * How long a daemon counts as alive after its last message, as a fraction of the hold-back timeout
 * (`order.wait`).
 */
const ALIVE_SHARE = 1 / 5
const PULL_RETRY_MS_MAX = 60_000
const SUPERSEDED_DOT_BYTES = 48
/** The estimated memory overhead of one actor's queue, in bytes. */
const QUEUE_BYTES = 1024

interface Dependencies {
  /**
   * Starts a pull from `author`, the daemon that made the missing writes. If `author` is undefined
   * or not connected, pulls from any peer.
   */
  pullMissingWrites(author: string | undefined): void
}

interface HeldBackWrite {
  span: WriteSpan
  /**
   * The deltas received so far, by counter. A delta whose item is too large for gossip is left out.
   * Such a write never completes in this queue, and a pull delivers it instead.
   */
  deltas: Map<number, Delta>
  bytes: number
}

/** The writes and messages of one actor that are held back. Times are monotonic. */
interface ActorQueue {
  author: string
  /** The held-back writes in order of arrival, each keyed by the counter of its first delta. */
  writes: Map<number, HeldBackWrite>
  /**
   * The writes that have all their deltas, but are hidden from clients until earlier writes arrive.
   * The value is the time when the write began to wait.
   */
  hidden: Map<HeldBackWrite, number>
  /** Pub/Sub messages by request id. */
  messages: Map<number, { counter: number; since: number }>
  /**
   * The highest counter of any write or message that has entered this queue. The queue is deleted
   * once the actor's writes are applied up to this counter.
   */
  maxKnownCounter: number
  /** The counter up to which the actor's writes were applied in order, as of the latest commit. */
  applied: number
  bytes: number
  heardAt: number
  /**
   * The time at which the author was heard again after a silence of `order.wait` or more. The wait
   * restarts then, to give the author time to send the missing writes. Set only once, so that a
   * flapping link cannot extend the wait forever.
   */
  returnedAt?: number
  /**
   * Whether a write or Pub/Sub message has waited too long for earlier writes. If so, the next
   * commit applies this queue's writes out of order.
   */
  isOverdue: boolean
  pullAt: number
  /**
   * The number of pulls since the actor's writes last made progress; the exponent of the backoff.
   */
  pulls: number
}

export class HoldBackQueue {
  readonly #engine: EngineContext
  readonly #deps: Dependencies
  readonly #queues = new Map<ActorId, ActorQueue>()
  #bytes = 0
  /** The heap for the deletes that have left the queue for the current commit. */
  #releasedDeleteBytes = 0

  constructor(engine: EngineContext, deps: Dependencies) {
    this.#engine = engine
    this.#deps = deps
  }

  /** The number of writes whose deltas have all arrived, but that wait for earlier writes. */
  get waitingWriteCount(): number {
    let count = 0
    for (const { hidden } of this.#queues.values()) count += hidden.size
    return count
  }

  /**
   * Receives the deltas of a gossip payload, and applies the writes that are then ready, so that
   * the commit can end when it is full. A write of one delta that is next in order skips the queue.
   */
  receiveDeltas(change: Change, author: string, deltas: readonly Delta[]): void {
    const { watermarks } = change
    for (const delta of deltas) {
      const { write: span, dot } = delta
      if (span === undefined) watermarks.markWriteOrderUnknown()
      if (span === undefined || !watermarks.isWriteOrderKnown || this.#isApplied(change, dot)) {
        if (this.#admitOutOfOrder(change, author, [delta])) applyDelta(change, delta)
        else this.#deps.pullMissingWrites(author)
        continue
      }
      const isAlone = span.first === span.last && delta.announcedBytes === 0
      if (isAlone && this.#mayApplyInOrder(change, author, span, [delta]))
        this.#applyWrite(change, span, [delta], true)
      else this.#holdBackDelta(change, author, delta, span)
    }
    this.recordPeerAlive(author)
    this.#releaseWrites(change)
  }

  #mayApplyInOrder(
    change: Change,
    author: string,
    span: WriteSpan,
    deltas: readonly Delta[],
  ): boolean {
    if (!isNextInOrder(change, span, deltas)) return false
    const isPlain = hasWholePast(change, deltas) && !areLaterWritesExposed(change, deltas)
    return isPlain || this.#admitOutOfOrder(change, author, deltas)
  }

  #admitOutOfOrder(change: Change, author: string, deltas: readonly Delta[]): boolean {
    return admitOutOfOrderWrite(change, deltas, author, this.#engine.peers.values())
  }

  #isApplied(change: Change, { actor, counter }: Dot): boolean {
    return counter <= change.watermarks.forActor(actor).applied
  }

  /**
   * Holds back a Pub/Sub message until the write with `dot` is visible. A response with the same
   * `id` later tells the caller whether to deliver or drop the message.
   */
  holdBackMessage(id: number, author: string, dot: Dot): void {
    // Go through the commit queue, so that the message cannot overtake earlier gossip.
    this.#engine.submit({
      bytes: 0,
      needsSync: false,
      run: (change) => {
        const queue = this.#getOrCreateQueue(change, author, dot)
        queue.messages.set(id, { counter: dot.counter, since: this.#engine.now().mono })
        this.recordPeerAlive(author)
      },
      done: (committed) => {
        if (!committed) this.#engine.emit({ type: 'awaited', id, missing: 1 })
      },
    })
  }

  #holdBackDelta(change: Change, author: string, delta: Delta, span: WriteSpan): void {
    const { dot, item, supersedes } = delta
    const isFull = this.#queues.size * QUEUE_BYTES > STAGING_SHARE * this.#engine.staging.bytesMax
    if (isFull && !this.#queues.has(dot.actor)) return this.#engine.count('gossipDropped', 1)
    const queue = this.#getOrCreateQueue(change, author, { actor: dot.actor, counter: span.last })
    if (delta.announcedBytes > 0) return
    const write = queue.writes.get(span.first) ?? { span, deltas: new Map(), bytes: 0 }
    // Ignore a duplicate, and a delta that disagrees with earlier ones about where the write ends.
    // The latter happens only if two processes use the same actor id by mistake (R14 dot-conflict).
    if (write.span.last !== span.last || write.deltas.has(dot.counter)) return
    queue.writes.set(span.first, write)
    write.deltas.set(dot.counter, delta)
    const bytes = MUTATION_OVERHEAD_BYTES + SUPERSEDED_DOT_BYTES * supersedes.length
    this.#addBufferedBytes(queue, write, bytes + (item?.envelopeBytes ?? 0))
    if (hasAllDeltas(write)) queue.hidden.set(write, this.#engine.now().mono)
    // A large write spans many payloads. Postpone the pull while its deltas keep arriving.
    if (span.first === queue.applied + 1) this.#restartPullTimer(queue)
  }

  #getOrCreateQueue(change: Change, author: string, { actor, counter }: Dot): ActorQueue {
    let queue = this.#queues.get(actor)
    if (queue === undefined) {
      const { applied } = change.watermarks.forActor(actor)
      const waiting = { writes: new Map(), hidden: new Map(), messages: new Map(), bytes: 0 }
      const times = { heardAt: this.#engine.now().mono, isOverdue: false, pullAt: 0, pulls: 0 }
      queue = { author, maxKnownCounter: 0, applied, ...waiting, ...times }
      this.#restartPullTimer(queue)
      this.#queues.set(actor, queue)
    }
    queue.maxKnownCounter = Math.max(queue.maxKnownCounter, counter)
    return queue
  }

  #restartPullTimer(queue: ActorQueue): void {
    queue.pullAt = this.#engine.now().mono + this.#engine.settings.repair.gapDelay
    queue.pulls = 0
  }

  /**
   * Applies the held-back writes that are now next in order, or overdue. Called for each commit,
   * after its batch of queued work has been added to `change`.
   */
  applyReadyWrites(change: Change): void {
    this.#releaseWrites(change)
    this.#releasedDeleteBytes = 0
    this.#enforceMemoryLimit()
  }

  #releaseWrites(change: Change): void {
    // A resync drops the writes that the members lack, and one that still waits may be among them.
    if (change.isContextReset)
      for (const [actor, queue] of this.#queues) this.#closeQueue(actor, queue)
    // Repeat until nothing changes, because a write can wait for a write of another actor.
    for (let hasMoved = this.#queues.size > 0; hasMoved;) {
      hasMoved = false
      for (const [actor, queue] of this.#queues) {
        if (this.#applyInOrder(change, actor, queue)) hasMoved = true
        if (this.#applyOutOfOrder(change, actor, queue)) hasMoved = true
      }
    }
  }

  #applyInOrder(change: Change, actor: ActorId, queue: ActorQueue): boolean {
    const { applied } = change.watermarks.forActor(actor)
    if (applied !== queue.applied && change.watermarks.isWriteOrderKnown) {
      for (const write of queue.writes.values()) {
        if (write.span.first <= applied) this.#removeWrite(queue, write)
      }
    }
    let hasMoved = false
    for (let next = applied + 1; ;) {
      const write = queue.writes.get(next)
      const deltas = write !== undefined && hasAllDeltas(write) ? deltasInOrder(write) : undefined
      if (write === undefined || deltas === undefined) break
      if (!this.#mayApplyInOrder(change, queue.author, write.span, deltas)) break
      this.#removeWrite(queue, write)
      if (!this.#admitDeletes(change, deltas)) break
      this.#applyWrite(change, write.span, deltas, true)
      next = write.span.last + 1
      hasMoved = true
    }
    const after = change.watermarks.forActor(actor).applied
    if (after !== queue.applied) this.#restartPullTimer(queue)
    queue.applied = after
    return hasMoved
  }

  #applyOutOfOrder(change: Change, actor: ActorId, queue: ActorQueue): boolean {
    const { watermarks } = change
    const { isOverdue, hidden, messages } = queue
    queue.isOverdue = false
    if (!isOverdue && watermarks.isWriteOrderKnown && isActorInOrder(watermarks.forActor(actor)))
      return false
    for (const { counter } of messages.values()) watermarks.markVisibleUpTo({ actor, counter })
    const writes = [...hidden.keys()].sort((a, b) => a.span.first - b.span.first)
    hidden.clear()
    for (const write of writes) {
      const deltas = deltasInOrder(write)
      if (!this.#admitOutOfOrder(change, queue.author, deltas)) continue
      const isApplied =
        this.#admitDeletes(change, deltas) && this.#applyWrite(change, write.span, deltas, false)
      // The items that a full map has skipped would take the memory that it lacks.
      if (!isApplied) this.#removeWrite(queue, write)
    }
    return writes.length > 0
  }

  /**
   * Whether the commit has room for the deletes of a write, which take far more memory there than
   * in this queue. If not, the write is dropped, and a pull applies it in several commits.
   */
  #admitDeletes(change: Change, deltas: readonly Delta[]): boolean {
    const dots = deltas.flatMap(({ item, supersedes }) => (item === undefined ? supersedes : []))
    let bytes = this.#releasedDeleteBytes
    for (const item of findItemsByDots(change, dots)) bytes += estimateCommitHeapBytes(item)
    const fits = bytes <= this.#engine.staging.bytesMax
    if (fits) this.#releasedDeleteBytes = bytes
    else this.#engine.count('gossipDropped', deltas.length)
    return fits
  }

  /**
   * Merges a write into the pending commit, and returns whether all of it was merged. If the map is
   * full, clients can see a part of the write, so the actor is marked as out of order.
   */
  #applyWrite(
    change: Change,
    span: WriteSpan,
    deltas: readonly Delta[],
    isInOrderWrite: boolean,
  ): boolean {
    const { watermarks } = change
    const { dot, follows } = deltas[0]!
    const isNext = watermarks.forActor(dot.actor).applied === span.first - 1
    invariant(isNext || !isInOrderWrite, 'O2 hold-back', 'a write overtakes an earlier one')
    if (follows !== undefined) watermarks.markVisibleUpTo(follows)
    const isComplete = applyDeltas(change, deltas)
    if (isComplete && isInOrderWrite) watermarks.recordAppliedWrite(span, deltas)
    else watermarks.markVisibleUpTo({ actor: dot.actor, counter: span.last })
    return isComplete
  }

  /**
   * Enforces the memory limit. Evicts the oldest writes of the largest queue first, so that one
   * writer cannot crowd out the others.
   */
  #enforceMemoryLimit(): void {
    const bytesMax = STAGING_SHARE * this.#engine.staging.bytesMax
    if (this.#bytes <= bytesMax) return
    const largestFirst = [...this.#queues.values()].sort((a, b) => b.bytes - a.bytes)
    for (const queue of largestFirst) {
      for (const write of queue.writes.values()) {
        if (this.#bytes <= bytesMax) return
        if (queue.hidden.has(write)) this.#engine.count('gossipDropped', write.deltas.size)
        this.#removeWrite(queue, write)
      }
    }
  }

  #addBufferedBytes(queue: ActorQueue, write: HeldBackWrite, bytes: number): void {
    write.bytes += bytes
    queue.bytes += bytes
    this.#bytes += bytes
    invariant(
      write.bytes >= 0 && queue.bytes >= 0,
      'O2 hold-back',
      'a write leaves its queue twice',
    )
    this.#engine.staging.bytes += bytes
  }

  #removeWrite(queue: ActorQueue, write: HeldBackWrite): void {
    queue.writes.delete(write.span.first)
    queue.hidden.delete(write)
    this.#addBufferedBytes(queue, write, -write.bytes)
  }

  /**
   * Releases each held-back Pub/Sub message once the write that preceded it is visible. Deletes the
   * queues that have nothing left to wait for. Runs after every commit, even one without changes.
   */
  releaseReadyPubSubMessages(): void {
    const { watermarks } = this.#engine.replica
    for (const [actor, queue] of this.#queues) {
      const { applied, exposed } = watermarks.forActor(actor)
      const { isVerified } = watermarks.state
      for (const [id, { counter }] of queue.messages) {
        if (isVerified && counter > exposed) continue
        queue.messages.delete(id)
        this.#engine.emit({ type: 'awaited', id, missing: 0 })
      }
      const isOver = isVerified ? applied >= queue.maxKnownCounter : queue.hidden.size === 0
      if (isOver) this.#closeQueue(actor, queue)
    }
  }

  #closeQueue(actor: ActorId, queue: ActorQueue): void {
    this.#queues.delete(actor)
    for (const write of queue.writes.values()) this.#removeWrite(queue, write)
    for (const id of queue.messages.keys()) this.#engine.emit({ type: 'awaited', id, missing: 1 })
  }

  /**
   * Records that a peer is alive, which allows its timed-out writes to be applied out of order.
   * That is acceptable only because a live peer will still send the missing earlier writes. With a
   * dead peer, clients could see the gap forever.
   */
  recordPeerAlive(peer: string): void {
    const { mono } = this.#engine.now()
    for (const queue of this.#queues.values()) {
      if (queue.author !== peer) continue
      if (mono - queue.heardAt >= holdBackTimeoutMs(this.#engine.settings))
        queue.returnedAt ??= mono
      queue.heardAt = mono
      if (mono >= this.#holdBackDeadline(queue)) this.#scheduleOutOfOrderApply(queue)
    }
  }

  /**
   * Monotonic time when the oldest held-back write or message may be applied out of order. Infinity
   * while the author is silent: the missing writes may then never come, and hiding the later writes
   * is better than showing them with a permanent gap.
   */
  #holdBackDeadline({
    hidden,
    messages,
    heardAt,
    returnedAt = -Infinity,
    isOverdue,
  }: ActorQueue): number {
    const waitMs = holdBackTimeoutMs(this.#engine.settings)
    const [write = Infinity] = hidden.values()
    const [message] = messages.values()
    const at = Math.max(returnedAt, Math.min(write, message?.since ?? Infinity)) + waitMs
    return isOverdue || at > heardAt + ALIVE_SHARE * waitMs ? Infinity : at
  }

  /** Triggers a commit that applies a queue's timed-out writes out of order. */
  #scheduleOutOfOrderApply(queue: ActorQueue): void {
    queue.isOverdue = true
    this.#engine.submit({ bytes: 0, needsSync: false, run: () => undefined, done: () => undefined })
  }

  onTick(): void {
    const { mono } = this.#engine.now()
    for (const [actor, queue] of this.#queues) {
      if (mono >= queue.heardAt + SILENT_MS_MAX) this.#abandonQueue(actor, queue)
      else if (mono >= this.#holdBackDeadline(queue)) this.#scheduleOutOfOrderApply(queue)
      else if (mono >= queue.pullAt) this.#requestPull(queue, mono)
    }
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const queue of this.#queues.values()) {
      const { pullAt, heardAt } = queue
      deadline = Math.min(deadline, pullAt, heardAt + SILENT_MS_MAX, this.#holdBackDeadline(queue))
    }
    return deadline
  }

  /**
   * Pulls the missing writes, with exponential backoff. Their author has them, but its link may be
   * bad, so attempts alternate between the author and other peers.
   */
  #requestPull(queue: ActorQueue, mono: number): void {
    this.#deps.pullMissingWrites(queue.pulls % 2 === 0 ? queue.author : undefined)
    const { gapDelay } = this.#engine.settings.repair
    queue.pullAt = mono + Math.min(gapDelay * 2 ** ++queue.pulls, PULL_RETRY_MS_MAX)
  }

  #abandonQueue(actor: ActorId, queue: ActorQueue): void {
    const writes = queue.hidden.size
    this.#closeQueue(actor, queue)
    if (writes === 0) return
    this.#engine.count('writesAbandoned', writes)
    const message =
      'a daemon fell silent before all of its writes had arrived, and no peer has the missing ones. Its later writes are not shown without them. All of them come when it returns, and are lost if its disk is'
    const fields = { code: 'WRITES_INCOMPLETE', peer: queue.author, writes }
    this.#engine.emit({ type: 'log', level: 'warn', message, fields })
  }
}

function hasAllDeltas({ span, deltas }: HeldBackWrite): boolean {
  return deltas.size === span.last - span.first + 1
}

function deltasInOrder({ span, deltas }: HeldBackWrite): Delta[] {
  return Array.from({ length: deltas.size }, (_, at) => deltas.get(span.first + at)!)
}

/**
 * Whether all earlier writes of a write's actor are applied, and the write depends on no unapplied
 * write of another actor.
 */
function isNextInOrder(
  { watermarks }: Change,
  { first }: WriteSpan,
  deltas: readonly Delta[],
): boolean {
  const { dot, follows } = deltas[0]!
  if (watermarks.forActor(dot.actor).applied !== first - 1) return false
  if (follows !== undefined && !watermarks.mayApplyWriteAfter(follows)) return false
  const isReady = (gone: Dot): boolean =>
    gone.actor === dot.actor || watermarks.mayApplyWriteAfter(gone)
  return deltas.every(({ supersedes }) => supersedes.every(isReady))
}

/**
 * Whether a write that is next in order waits for no actor that is out of order: neither for an
 * earlier run of its daemon, nor for a dot that it supersedes.
 */
function hasWholePast({ watermarks }: Change, deltas: readonly Delta[]): boolean {
  const { actor } = deltas[0]!.dot
  const isApplied = (gone: Dot): boolean =>
    gone.actor === actor || gone.counter <= watermarks.forActor(gone.actor).applied
  return (
    !watermarks.hasOtherRunOutOfOrder(actor) &&
    deltas.every(({ supersedes }) => supersedes.every(isApplied))
  )
}
