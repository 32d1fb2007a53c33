/**
 * What one commit does to the watermarks. Like its `Change`, it is a view in which later steps see the earlier ones.
 *
 * A dot that enters the context raises `exposed` by itself. So whatever does not call `applyWrite` or `advance` takes its actors
 * out of order, and cannot break the guarantee in silence (O6).
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import { gather, rangeOf } from '../dots/codec.ts'
import type { DotRange } from '../dots/codec.ts'
import type { Dot } from '../dots/dot.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'
import { encodeLogEntry } from './superseded-log.ts'
import { isInOrder, lastDotOf, MARKS_MAX, NO_MARKS } from './watermarks.ts'
import type { Mark, Marks, OrderState, OrderVerdict, Watermarks, WriteSpan } from './watermarks.ts'

/** The part of a `Change` that its watermarks read. */
interface Commit {
  readonly seenAfter: ReadonlyMap<ActorId, Intervals>
  seenActors(): Iterable<ActorId>
  head(actor: ActorId): number
  forceCommit(): void
}

interface Mutation {
  dot: Dot
  supersedes: readonly Dot[]
}

export class WatermarkChange {
  readonly #before: Watermarks
  readonly #commit: Commit
  /** Marks that this commit has changed. Their `exposed` may be below the head of the context. */
  readonly #marks = new Map<ActorId, Mark>()
  /** The entry of the log: mutations, and what they superseded (O5). */
  readonly #logged = new Map<ActorId, Intervals>()
  readonly #superseded: DotRange[] = []
  #isVerified: boolean
  #lastRun: ActorId | undefined
  /** Whether a mark was changed in a way that the context does not show. */
  #isRecorded = false
  #after: OrderState | undefined

  constructor(before: Watermarks, commit: Commit) {
    this.#before = before
    this.#commit = commit
    this.#isVerified = before.state.isVerified
    this.#lastRun = before.state.lastRun
  }

  get isVerified(): boolean {
    return this.#isVerified
  }

  /** The verdict on the replica with the part of this commit that is made so far. */
  get verdict(): OrderVerdict {
    if (this.#before.isOff) return 'off'
    const actors = [...this.#before.outOfOrder, ...this.#marks.keys(), ...this.#commit.seenActors()]
    const isKept = this.#isVerified && actors.every((actor) => isInOrder(this.of(actor)))
    return isKept ? 'kept' : 'catching-up'
  }

  /** The last dot of this daemon so far. */
  get lastDot(): Dot | undefined {
    return lastDotOf(this.#lastRun, (actor) => this.#commit.head(actor))
  }

  of(actor: ActorId): Mark {
    const head = this.#commit.head(actor)
    if (!this.#isVerified) return { applied: head, exposed: head }
    const { applied, exposed } = this.#marks.get(actor) ?? this.#before.of(actor)
    return { applied, exposed: Math.max(exposed, head) }
  }

  /** Whether what depends on a dot need not wait for it: it is applied, or its actor is out of order already. */
  needsNoWait({ actor, counter }: Dot): boolean {
    const mark = this.of(actor)
    return !this.#isVerified || counter <= mark.applied || !isInOrder(mark)
  }

  /** Applies a write of this daemon. It is logged even while the replica is unverified, because its writer always knows it. */
  applyOwnWrite(span: WriteSpan, deltas: readonly Mutation[]): void {
    this.#lastRun = deltas[0]!.dot.actor
    this.applyWrite(span, deltas)
  }

  /** Logs the next write of an actor, which has had its full effect, and advances `applied` over it. */
  applyWrite({ first, last }: WriteSpan, deltas: readonly Mutation[]): void {
    const { actor } = deltas[0]!.dot
    for (const { supersedes } of deltas) {
      for (const gone of supersedes) this.#superseded.push(rangeOf(gone))
    }
    this.#log(actor, first, last)
    this.advance(actor, last)
  }

  /** A pull has applied the mutations of some actors up to these counters. They superseded at most `superseded`. */
  applyPull(
    applied: ReadonlyMap<ActorId, number>,
    superseded: Iterable<[ActorId, Intervals]>,
  ): void {
    for (const [actor, dots] of superseded) {
      for (const range of intervals.rangesOf(dots)) this.#superseded.push({ actor, ...range })
    }
    for (const [actor, counter] of applied) {
      this.#log(actor, this.of(actor).applied + 1, counter)
      this.advance(actor, counter)
    }
  }

  /** Raises `applied`. Unless the mutations are logged too, the log does not reach back beyond here. */
  advance(actor: ActorId, applied: number): void {
    const mark = this.of(actor)
    if (!this.#isVerified || applied <= mark.applied) return
    this.#marks.set(actor, { applied, exposed: mark.exposed })
    this.#isRecorded ||= this.#before.state.marks.has(actor)
    this.#commit.forceCommit()
  }

  /** Raises `exposed`: the effect of a mutation up to this dot may be visible. */
  expose({ actor, counter }: Dot): void {
    const mark = this.of(actor)
    if (!this.#isVerified || counter <= mark.exposed) return
    this.#marks.set(actor, { applied: mark.applied, exposed: counter })
    this.#isRecorded = true
    this.#commit.forceCommit()
  }

  /** Makes the replica unverified, because it has merged data that belongs to unknown writes. */
  markUnverified(): void {
    if (this.#isVerified) this.#commit.forceCommit()
    this.#isVerified = false
  }

  /** Makes the replica verified. `marks` must have every actor that is not applied up to its head, and every other daemon's that this commit adds to. */
  verify(marks: Marks): void {
    this.#isVerified = true
    for (const actor of [...this.#before.state.marks.keys(), ...this.#logged.keys()]) {
      const head = this.#commit.head(actor)
      this.#marks.set(actor, { applied: head, exposed: head })
    }
    for (const [actor, mark] of marks) this.#marks.set(actor, mark)
    this.#isRecorded = true
    this.#commit.forceCommit()
  }

  #log(actor: ActorId, from: number, to: number): void {
    const before = this.#logged.get(actor)
    this.#logged.set(actor, [before?.[1] === from - 1 ? before[0]! : from, to])
  }

  // The members below are for a commit to which nothing more is added.

  /** The actors whose `exposed` may have risen. */
  *touched(): Generator<ActorId> {
    yield* this.#commit.seenAfter.keys()
    yield* this.#marks.keys()
  }

  get logEntry(): Uint8Array {
    return encodeLogEntry(this.#logged, gather(this.#superseded))
  }

  /** The state after the commit. */
  get after(): OrderState {
    if (this.#after !== undefined) return this.#after
    const marks = this.#isVerified ? this.#marksAfter() : undefined
    const isVerified = marks !== undefined
    const isDamaged = this.#before.state.isDamaged && !isVerified
    return (this.#after = {
      marks: marks ?? NO_MARKS,
      isVerified,
      isDamaged,
      lastRun: this.#lastRun,
    })
  }

  /** Whether the record in the store must be written again. */
  get needsRecord(): boolean {
    const [before, after] = [this.#before.state, this.after]
    if (this.#isRecorded || !this.#before.isStored) return true
    const isSame = after.isVerified === before.isVerified && after.lastRun === before.lastRun
    return !isSame || after.marks.size !== before.marks.size
  }

  /** The marks after the commit; undefined if they are too many. */
  #marksAfter(): Marks | undefined {
    let marks: Map<ActorId, Mark> | undefined
    for (const actor of this.touched()) {
      const mark = this.of(actor)
      const head = this.#commit.head(actor)
      const isPlain = mark.applied === head && mark.exposed === head
      if (isPlain && !this.#before.state.marks.has(actor)) continue
      marks ??= new Map(this.#before.state.marks)
      if (isPlain) marks.delete(actor)
      else marks.set(actor, mark)
    }
    if (marks === undefined) return this.#before.state.marks
    // Marks of writes that were written off go first. Losing one only repeats its alarm.
    for (const [actor, mark] of marks) {
      if (marks.size > MARKS_MAX && isInOrder(mark)) marks.delete(actor)
    }
    return marks.size > MARKS_MAX ? undefined : marks
  }

  /** Publishes the new state. Call it only when the batch is in the store. */
  apply(): void {
    this.#before.set(this.after)
    this.#before.isStored = true
  }
}
