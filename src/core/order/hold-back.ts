/**
 * The hold-back queue: a write that came by gossip waits until it is whole, and until what it follows is applied (O1 to O3).
 *
 * The queue is volatile and no part of the context, so whatever it drops comes by pull. A write that waits is a gap, and starts
 * one. Pub/Sub messages wait here as well, for the last write before them (O10).
 *
 * A write *passes*, out of order, if its actor is out of order already, or if it has waited for `order.wait` and its writer is still
 * heard (O8). It stays in the queue then, so that `applied` can advance over it when the writes before it have arrived.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import type { Dot } from '../dots/dot.ts'
import type { CoreEffect } from '../events.ts'
import type { Change } from '../map/change.ts'
import { applyDelta, applyDeltas } from '../map/delta.ts'
import type { Delta } from '../map/delta.ts'
import type { Replica } from '../map/replica.ts'
import type { Now } from '../now.ts'
import { orderWaitOf } from '../settings.ts'
import type { CoreSettings } from '../settings.ts'
import { MUTATION_OVERHEAD_BYTES } from '../work.ts'
import type { Work } from '../work.ts'
import type { Staging } from './staging.ts'
import { isInOrder } from './watermarks.ts'
import type { WriteSpan } from './watermarks.ts'

/** The queue may take this share of the memory for staging. Pulls need the rest to end its waits. */
const STAGING_SHARE = 1 / 4
/** What waits is dropped when its writer has been silent for this long. */
const SILENT_MS_MAX = 2 * 60_000
/** A writer counts as alive for this share of `order.wait` after it was heard. */
const ALIVE_SHARE = 1 / 5
const PULL_RETRY_MS_MAX = 60_000
const SUPERSEDED_DOT_BYTES = 48
/** A queue without any write. */
const QUEUE_BYTES = 1024

export interface HoldBackHost {
  settings: CoreSettings
  replica: Replica
  staging: Staging
  now(): Now
  /** Starts a pull from the author, or from any other peer. */
  pull(author: string | undefined): void
  /** This many more mutations are seen without their effect (R13). */
  countUnexplainedMutations(mutations: number): void
  submit(work: Work): void
  emit(effect: CoreEffect): void
  count(name: string, by: number): void
}

interface HeldWrite {
  span: WriteSpan
  /** The deltas by their counter. An announced item is never among them: it comes by pull. */
  deltas: Map<number, Delta>
  bytes: number
}

/** The writes and messages of one actor that are held back. Times are monotonic. */
interface Queue {
  author: string
  /** The writes by the counter of their first delta, in the order of arrival. */
  writes: Map<number, HeldWrite>
  /** Whole writes that readers do not see yet, with the time since which they wait. */
  hidden: Map<HeldWrite, number>
  /** Pub/Sub messages, by the id of their question. */
  messages: Map<number, { counter: number; since: number }>
  /** The greatest counter that is known to exist. The queue ends when it is applied. */
  highestKnown: number
  /** `applied` of the actor when the queue was last released. */
  applied: number
  bytes: number
  heardAt: number
  /** When the writer first came back after a silence of `order.wait`. It has that long again to deliver. */
  returnedAt?: number
  /** The writer was heard after something had waited for too long. */
  isOverdue: boolean
  pullAt: number
  pulls: number
}

export class HoldBack {
  readonly #host: HoldBackHost
  readonly #queues = new Map<ActorId, Queue>()
  #bytes = 0

  constructor(host: HoldBackHost) {
    this.#host = host
  }

  /** Whole writes that readers do not see yet. */
  get waitingWrites(): number {
    let count = 0
    for (const { hidden } of this.#queues.values()) count += hidden.size
    return count
  }

  /** Applies each write of a payload that is whole and next in its order. Holds back the others, until `release` applies them. */
  receive(change: Change, author: string, deltas: readonly Delta[]): void {
    const { watermarks } = change
    for (const delta of deltas) {
      const { write: span, dot } = delta
      if (span === undefined) watermarks.markUnverified()
      if (span === undefined || !watermarks.isVerified || this.#isApplied(change, dot)) {
        this.#countUnexplained(applyDelta(change, delta))
        continue
      }
      const isAlone = span.first === span.last && delta.announcedBytes === 0
      if (isAlone && isNext(change, span, [delta])) this.#apply(change, span, [delta], true)
      else this.#hold(change, author, delta, span)
    }
    this.notePeerAlive(author)
  }

  #isApplied(change: Change, { actor, counter }: Dot): boolean {
    return counter <= change.watermarks.of(actor).applied
  }

  /** Holds back a Pub/Sub message until a dot of its author is visible. The effect `awaited` says whether it may be delivered. */
  holdMessage(id: number, author: string, dot: Dot): void {
    // The message goes through the commit queue, so that it stays behind the gossip that came before it.
    this.#host.submit({
      bytes: 0,
      needsSync: false,
      run: (change) => {
        const queue = this.#queueOf(change, author, dot)
        queue.messages.set(id, { counter: dot.counter, since: this.#host.now().mono })
        this.notePeerAlive(author)
      },
      done: (committed) => {
        if (!committed) this.#host.emit({ type: 'awaited', id, missing: 1 })
      },
    })
  }

  #hold(change: Change, author: string, delta: Delta, span: WriteSpan): void {
    const { dot, item, supersedes } = delta
    const isFull = this.#queues.size * QUEUE_BYTES > STAGING_SHARE * this.#host.staging.bytesMax
    if (isFull && !this.#queues.has(dot.actor)) return this.#host.count('gossipDropped', 1)
    const queue = this.#queueOf(change, author, { actor: dot.actor, counter: span.last })
    if (delta.announcedBytes > 0) return
    const write = queue.writes.get(span.first) ?? { span, deltas: new Map(), bytes: 0 }
    // Two processes that write under one actor (R14) can disagree about where a write ends.
    if (write.span.last !== span.last || write.deltas.has(dot.counter)) return
    queue.writes.set(span.first, write)
    write.deltas.set(dot.counter, delta)
    const bytes = MUTATION_OVERHEAD_BYTES + SUPERSEDED_DOT_BYTES * supersedes.length
    this.#addBytes(queue, write, bytes + (item?.envelopeBytes ?? 0))
    if (isWhole(write)) queue.hidden.set(write, this.#host.now().mono)
    // A large write takes many payloads, and is no gap while they come.
    if (span.first === queue.applied + 1) this.#restartPullTimer(queue)
  }

  #queueOf(change: Change, author: string, { actor, counter }: Dot): Queue {
    let queue = this.#queues.get(actor)
    if (queue === undefined) {
      const { applied } = change.watermarks.of(actor)
      const waiting = { writes: new Map(), hidden: new Map(), messages: new Map(), bytes: 0 }
      const times = { heardAt: this.#host.now().mono, isOverdue: false, pullAt: 0, pulls: 0 }
      queue = { author, highestKnown: 0, applied, ...waiting, ...times }
      this.#restartPullTimer(queue)
      this.#queues.set(actor, queue)
    }
    queue.highestKnown = Math.max(queue.highestKnown, counter)
    return queue
  }

  #restartPullTimer(queue: Queue): void {
    queue.pullAt = this.#host.now().mono + this.#host.settings.repair.gapDelay
    queue.pulls = 0
  }

  /** Runs after the queued work of each commit: applies the held writes that are now next in their order, or overdue. */
  release(change: Change): void {
    // A write can wait for one of another actor.
    for (let hasMoved = this.#queues.size > 0; hasMoved;) {
      hasMoved = false
      for (const [actor, queue] of this.#queues) {
        if (this.#releaseInOrder(change, actor, queue)) hasMoved = true
        if (this.#releaseOutOfOrder(change, actor, queue)) hasMoved = true
      }
    }
    this.#evict()
  }

  #releaseInOrder(change: Change, actor: ActorId, queue: Queue): boolean {
    const { applied } = change.watermarks.of(actor)
    if (applied !== queue.applied && change.watermarks.isVerified) {
      for (const write of queue.writes.values()) {
        if (write.span.first <= applied) this.#drop(queue, write)
      }
    }
    let hasMoved = false
    for (let next = applied + 1; ;) {
      const write = queue.writes.get(next)
      const deltas = write !== undefined && isWhole(write) ? deltasOf(write) : undefined
      if (write === undefined || deltas === undefined || !isNext(change, write.span, deltas)) break
      this.#apply(change, write.span, deltas, true)
      this.#drop(queue, write)
      next = write.span.last + 1
      hasMoved = true
    }
    const after = change.watermarks.of(actor).applied
    if (after !== queue.applied) this.#restartPullTimer(queue)
    queue.applied = after
    return hasMoved
  }

  #releaseOutOfOrder(change: Change, actor: ActorId, queue: Queue): boolean {
    const { watermarks } = change
    const { isOverdue, hidden, messages } = queue
    queue.isOverdue = false
    if (!isOverdue && watermarks.isVerified && isInOrder(watermarks.of(actor))) return false
    for (const { counter } of messages.values()) watermarks.expose({ actor, counter })
    const writes = [...hidden.keys()]
    hidden.clear()
    for (const write of writes) this.#apply(change, write.span, deltasOf(write), false)
    return writes.length > 0
  }

  /** Merges a write into the change. One that does not fit in memory is merged in part, and leaves its actor out of order. */
  #apply(change: Change, span: WriteSpan, deltas: readonly Delta[], isInTurn: boolean): void {
    const { watermarks } = change
    const { dot, follows } = deltas[0]!
    if (follows !== undefined) watermarks.expose(follows)
    const { unexplained, isComplete } = applyDeltas(change, deltas)
    this.#countUnexplained(unexplained)
    if (isComplete && isInTurn) watermarks.applyWrite(span, deltas)
    else watermarks.expose({ actor: dot.actor, counter: span.last })
  }

  #countUnexplained(mutations: number): void {
    if (mutations !== 0) this.#host.countUnexplainedMutations(mutations)
  }

  /** The oldest writes of the largest queue go first, so that one writer cannot push out the others. */
  #evict(): void {
    const bytesMax = STAGING_SHARE * this.#host.staging.bytesMax
    if (this.#bytes <= bytesMax) return
    const largestFirst = [...this.#queues.values()].sort((a, b) => b.bytes - a.bytes)
    for (const queue of largestFirst) {
      for (const write of queue.writes.values()) {
        if (this.#bytes <= bytesMax) return
        if (queue.hidden.has(write)) this.#host.count('gossipDropped', write.deltas.size)
        this.#drop(queue, write)
      }
    }
  }

  #addBytes(queue: Queue, write: HeldWrite, bytes: number): void {
    write.bytes += bytes
    queue.bytes += bytes
    this.#bytes += bytes
    this.#host.staging.bytes += bytes
  }

  #drop(queue: Queue, write: HeldWrite): void {
    queue.writes.delete(write.span.first)
    queue.hidden.delete(write)
    this.#addBytes(queue, write, -write.bytes)
  }

  /** Delivers the messages whose writes are now visible, and closes finished queues. Called after each commit, also an empty one. */
  committed(): void {
    const { watermarks } = this.#host.replica
    for (const [actor, queue] of this.#queues) {
      const { applied, exposed } = watermarks.of(actor)
      const { isVerified } = watermarks.state
      for (const [id, { counter }] of queue.messages) {
        if (isVerified && counter > exposed) continue
        queue.messages.delete(id)
        this.#host.emit({ type: 'awaited', id, missing: 0 })
      }
      const isOver = isVerified ? applied >= queue.highestKnown : queue.hidden.size === 0
      if (isOver) this.#closeQueue(actor, queue)
    }
  }

  #closeQueue(actor: ActorId, queue: Queue): void {
    this.#queues.delete(actor)
    for (const write of queue.writes.values()) this.#drop(queue, write)
    for (const id of queue.messages.keys()) this.#host.emit({ type: 'awaited', id, missing: 1 })
  }

  /** Notes that something has come from a peer. Only the writes of a peer that is alive may pass out of order. */
  notePeerAlive(peer: string): void {
    const { mono } = this.#host.now()
    for (const queue of this.#queues.values()) {
      if (queue.author !== peer) continue
      if (mono - queue.heardAt >= orderWaitOf(this.#host.settings)) queue.returnedAt ??= mono
      queue.heardAt = mono
      if (mono >= this.#overdueAt(queue)) this.#markOverdue(queue)
    }
  }

  /** When the oldest of what waits may pass. Infinite while its writer is silent: it may have died with what is missing. */
  #overdueAt({ hidden, messages, heardAt, returnedAt = -Infinity, isOverdue }: Queue): number {
    const waitMs = orderWaitOf(this.#host.settings)
    const [write = Infinity] = hidden.values()
    const [message] = messages.values()
    const at = Math.max(returnedAt, Math.min(write, message?.since ?? Infinity)) + waitMs
    return isOverdue || at > heardAt + ALIVE_SHARE * waitMs ? Infinity : at
  }

  /** Lets the writes of a queue pass in the next commit, and starts that commit. */
  #markOverdue(queue: Queue): void {
    queue.isOverdue = true
    this.#host.submit({ bytes: 0, needsSync: false, run: () => undefined, done: () => undefined })
  }

  tick(): void {
    const { mono } = this.#host.now()
    for (const [actor, queue] of this.#queues) {
      if (mono >= queue.heardAt + SILENT_MS_MAX) this.#abandon(actor, queue)
      else if (mono >= this.#overdueAt(queue)) this.#markOverdue(queue)
      else if (mono >= queue.pullAt) this.#requestPull(queue, mono)
    }
  }

  deadline(): number {
    let deadline = Infinity
    for (const queue of this.#queues.values()) {
      const { pullAt, heardAt } = queue
      deadline = Math.min(deadline, pullAt, heardAt + SILENT_MS_MAX, this.#overdueAt(queue))
    }
    return deadline
  }

  /** Pulls the missing writes, with backoff. Their author has them, but its link may be bad, so it takes turns with the other peers. */
  #requestPull(queue: Queue, mono: number): void {
    this.#host.pull(queue.pulls % 2 === 0 ? queue.author : undefined)
    const { gapDelay } = this.#host.settings.repair
    queue.pullAt = mono + Math.min(gapDelay * 2 ** ++queue.pulls, PULL_RETRY_MS_MAX)
  }

  #abandon(actor: ActorId, queue: Queue): void {
    const writes = queue.hidden.size
    this.#closeQueue(actor, queue)
    if (writes === 0) return
    this.#host.count('writesAbandoned', writes)
    const message =
      'a daemon fell silent before all of its writes had arrived, and no peer has the missing ones. Its later writes are not shown without them. All of them come when it returns, and are lost if its disk is'
    const fields = { code: 'WRITES_INCOMPLETE', peer: queue.author, writes }
    this.#host.emit({ type: 'log', level: 'warn', message, fields })
  }
}

function isWhole({ span, deltas }: HeldWrite): boolean {
  return deltas.size === span.last - span.first + 1
}

function deltasOf({ span, deltas }: HeldWrite): Delta[] {
  return Array.from({ length: deltas.size }, (_, at) => deltas.get(span.first + at)!)
}

/** Whether a write comes directly after what is applied of its actor, and waits for no other actor. */
function isNext({ watermarks }: Change, { first }: WriteSpan, deltas: readonly Delta[]): boolean {
  const { dot, follows } = deltas[0]!
  if (watermarks.of(dot.actor).applied !== first - 1) return false
  if (follows !== undefined && !watermarks.needsNoWait(follows)) return false
  const isReady = (gone: Dot): boolean => gone.actor === dot.actor || watermarks.needsNoWait(gone)
  return deltas.every(({ supersedes }) => supersedes.every(isReady))
}
