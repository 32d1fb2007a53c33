/**
 * The pending changes of one commit to the watermarks. Like its `Change`, it is an overlay in which
 * later steps see the earlier ones.
 *
 * Every dot that enters the causal context implicitly raises its actor's `exposed` watermark, but
 * not `applied`. If code adds dots without calling `applyWrite` or `advance`, their actors count as
 * out of order. So it cannot silently break the ordering guarantee (O6 exact-watermarks).
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import { groupRangesByActor, dotToRange } from '../dots/codec.ts'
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
  /**
   * The watermarks that this commit has changed. The `exposed` values here may be stale, so the
   * method `of` raises each to its actor's highest counter.
   */
  readonly #marks = new Map<ActorId, Mark>()
  /**
   * This commit's entry in the log of superseded dots: mutations, and what they removed
   * (O5 superseded-log).
   */
  readonly #logged = new Map<ActorId, Intervals>()
  readonly #superseded: DotRange[] = []
  #isVerified: boolean
  #lastRun: ActorId | undefined
  /**
   * Whether a watermark must be persisted, because its change cannot be derived from the causal
   * context.
   */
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

  /** The replica's order state, including this commit's changes so far. */
  get verdict(): OrderVerdict {
    if (this.#before.isOff) return 'off'
    const actors = [...this.#before.outOfOrder, ...this.#marks.keys(), ...this.#commit.seenActors()]
    const isKept = this.#isVerified && actors.every((actor) => isInOrder(this.of(actor)))
    return isKept ? 'kept' : 'catching-up'
  }

  /** This daemon's last dot, including this commit's changes so far. */
  get lastDot(): Dot | undefined {
    return lastDotOf(this.#lastRun, (actor) => this.#commit.head(actor))
  }

  of(actor: ActorId): Mark {
    const head = this.#commit.head(actor)
    if (!this.#isVerified) return { applied: head, exposed: head }
    const { applied, exposed } = this.#marks.get(actor) ?? this.#before.of(actor)
    return { applied, exposed: Math.max(exposed, head) }
  }

  /**
   * Whether a dependency on this dot is satisfied: the dot is applied, or its actor is already out
   * of order.
   */
  isDependencyMet({ actor, counter }: Dot): boolean {
    const mark = this.of(actor)
    return !this.#isVerified || counter <= mark.applied || !isInOrder(mark)
  }

  /**
   * Advances the watermarks over a local write. The write is logged even while the watermarks are
   * unverified, because a writer always knows the full effect of its own write.
   */
  applyOwnWrite(span: WriteSpan, deltas: readonly Mutation[]): void {
    this.#lastRun = deltas[0]!.dot.actor
    this.applyWrite(span, deltas)
  }

  /**
   * Logs the next write of an actor, which has had its full effect, and advances `applied` over it.
   */
  applyWrite({ first, last }: WriteSpan, deltas: readonly Mutation[]): void {
    const { actor } = deltas[0]!.dot
    for (const { supersedes } of deltas) {
      for (const gone of supersedes) this.#superseded.push(dotToRange(gone))
    }
    this.#addRangeToLogEntry(actor, first, last)
    this.advance(actor, last)
  }

  /**
   * Records that a pull has applied each actor's mutations up to the given counter. `superseded`
   * includes all dots that they superseded.
   */
  applyPull(
    applied: ReadonlyMap<ActorId, number>,
    superseded: Iterable<[ActorId, Intervals]>,
  ): void {
    for (const [actor, dots] of superseded) {
      for (const range of intervals.rangesOf(dots)) this.#superseded.push({ actor, ...range })
    }
    for (const [actor, counter] of applied) {
      this.#addRangeToLogEntry(actor, this.of(actor).applied + 1, counter)
      this.advance(actor, counter)
    }
  }

  /**
   * Raises an actor's `applied` watermark. Unless the caller also logs the mutations, the log of
   * superseded dots can no longer serve pulls that begin below the new watermark.
   */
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

  /**
   * Marks the watermarks as unreliable, because the replica has merged data without knowing which
   * writes it belongs to.
   */
  markUnverified(): void {
    if (this.#isVerified) this.#commit.forceCommit()
    this.#isVerified = false
  }

  /**
   * Marks the watermarks as reliable again. `marks` must include every actor whose `applied`
   * watermark is below its highest counter. It must also include every remote actor that gains dots
   * in this commit.
   */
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

  #addRangeToLogEntry(actor: ActorId, from: number, to: number): void {
    const before = this.#logged.get(actor)
    this.#logged.set(actor, [before?.[1] === from - 1 ? before[0]! : from, to])
  }

  // The following methods and getters are valid only once the commit's changes are final.

  /** The actors whose `exposed` may have risen. */
  *touched(): Generator<ActorId> {
    yield* this.#commit.seenAfter.keys()
    yield* this.#marks.keys()
  }

  get logEntry(): Uint8Array {
    return encodeLogEntry(this.#logged, groupRangesByActor(this.#superseded))
  }

  /** The state after the commit. */
  get after(): OrderState {
    if (this.#after !== undefined) return this.#after
    const marks = this.#isVerified ? this.#watermarksAfterCommit() : undefined
    const isVerified = marks !== undefined
    const isDamaged = this.#before.state.isDamaged && !isVerified
    return (this.#after = {
      marks: marks ?? NO_MARKS,
      isVerified,
      isDamaged,
      lastRun: this.#lastRun,
    })
  }

  /** Whether this commit must rewrite the stored record of the watermarks. */
  get needsRecord(): boolean {
    const [before, after] = [this.#before.state, this.after]
    if (this.#isRecorded || !this.#before.isStored) return true
    const isSame = after.isVerified === before.isVerified && after.lastRun === before.lastRun
    return !isSame || after.marks.size !== before.marks.size
  }

  /**
   * The watermarks to store after the commit: those that differ from their actor's highest counter.
   * Undefined if there are more than `MARKS_MAX`.
   */
  #watermarksAfterCommit(): Marks | undefined {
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
    // Over the limit, first evict the watermarks of actors whose lost writes are no longer awaited.
    // At worst the alarm about those writes is raised again.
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
