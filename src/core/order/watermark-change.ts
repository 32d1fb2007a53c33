/**
 * The write-order watermarks (`watermarks.ts`) as the commit being built will leave them. Each
 * actor has two: its writes are fully applied up to the counter `applied`, and may be visible up to
 * the counter `exposed`.
 *
 * A dot that enters the causal context raises `exposed` implicitly. Only an explicit call, such as
 * `recordAppliedWrite`, raises `applied`. If code adds dots and omits that call, their actors count
 * as out of order. So the omission cannot silently break the ordering guarantee
 * (O6 exact-watermarks).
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

/** The members of `Change` that `PendingWatermarks` uses. */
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
   * The per-actor watermarks that this commit has set. Read them through `forActor`, which also
   * accounts for dots that the commit has added to the causal context since.
   */
  readonly #marks = new Map<ActorId, Mark>()
  /**
   * The mutations that this commit has applied in order. They are logged with the dots that they
   * removed (`#supersededDots`), so that a later pull can name those removals (O5 superseded-log).
   */
  readonly #logged = new Map<ActorId, Intervals>()
  readonly #superseded: DotRange[] = []
  #isVerified: boolean
  #lastRun: ActorId | undefined
  /**
   * Whether this commit has changed an actor's watermarks in a way that must be stored, because a
   * restart could not derive it from the causal context.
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

  /** Whether the replica guarantees write order, including this commit's changes so far. */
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

  /** An actor's watermarks, including this commit's changes so far. */
  of(actor: ActorId): Mark {
    const head = this.#commit.head(actor)
    if (!this.#isVerified) return { applied: head, exposed: head }
    const { applied, exposed } = this.#marks.get(actor) ?? this.#before.of(actor)
    return { applied, exposed: Math.max(exposed, head) }
  }

  /**
   * Whether a write that depends on this dot may be applied now. Normally the dot must be applied
   * first. If the dot's actor is already out of order here, waiting would preserve no guarantee.
   */
  isDependencyMet({ actor, counter }: Dot): boolean {
    const mark = this.of(actor)
    return !this.#isVerified || counter <= mark.applied || !isInOrder(mark)
  }

  /**
   * Records a local write as applied in order. Its removals enter the log of superseded dots even
   * while the order of other writes is unknown, because a writer knows all that its own write
   * removed.
   */
  applyOwnWrite(span: WriteSpan, deltas: readonly Mutation[]): void {
    this.#lastRun = deltas[0]!.dot.actor
    this.applyWrite(span, deltas)
  }

  /**
   * Records that an actor's next write is fully applied, in order. Adds the dots that the write
   * removed to the log of superseded dots.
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
   * Records that a pull has applied each actor's mutations up to its counter in `applied`.
   * `superseded` must include every dot that those mutations removed.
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
   * Records that an actor's writes are applied in order up to the counter `applied`. The caller
   * should also log what those writes removed. Otherwise this replica cannot name those removals to
   * a peer that pulls the writes.
   */
  advance(actor: ActorId, applied: number): void {
    const mark = this.of(actor)
    if (!this.#isVerified || applied <= mark.applied) return
    this.#marks.set(actor, { applied, exposed: mark.exposed })
    this.#isRecorded ||= this.#before.state.marks.has(actor)
    this.#commit.forceCommit()
  }

  /**
   * Records that the actor's mutations up to this dot may be visible, even if earlier ones are
   * missing.
   */
  expose({ actor, counter }: Dot): void {
    const mark = this.of(actor)
    if (!this.#isVerified || counter <= mark.exposed) return
    this.#marks.set(actor, { applied: mark.applied, exposed: counter })
    this.#isRecorded = true
    this.#commit.forceCommit()
  }

  /**
   * Records that this replica no longer knows which writes it has applied in order. For example, it
   * has merged deltas that do not say where their writes begin and end.
   */
  markUnverified(): void {
    if (this.#isVerified) this.#commit.forceCommit()
    this.#isVerified = false
  }

  /**
   * Records that this replica again knows how far each actor's writes are applied in order.
   * `watermarks` must include every actor whose writes are not applied in order up to its highest
   * counter. It must also include every remote actor that gains dots in this commit.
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

  /** The actors of which this commit may make further mutations visible. */
  *touched(): Generator<ActorId> {
    yield* this.#commit.seenAfter.keys()
    yield* this.#marks.keys()
  }

  get logEntry(): Uint8Array {
    return encodeLogEntry(this.#logged, groupRangesByActor(this.#superseded))
  }

  /** The watermarks of all actors after the commit. */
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
   * The per-actor watermarks to store after the commit. An actor needs no entry if both of its
   * watermarks equal its highest counter. Undefined if more than `WATERMARK_ENTRIES_MAX` entries
   * remain.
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
    // If there are too many entries, evict those of actors that count as in order because this
    // replica has given up on their lost writes. At worst, `ORDER_BROKEN` is logged again for those
    // writes.
    for (const [actor, mark] of marks) {
      if (marks.size > MARKS_MAX && isInOrder(mark)) marks.delete(actor)
    }
    return marks.size > MARKS_MAX ? undefined : marks
  }

  /** Makes these watermarks the replica's current ones. Call it only after the commit is stored. */
  apply(): void {
    this.#before.set(this.after)
    this.#before.isStored = true
  }
}
