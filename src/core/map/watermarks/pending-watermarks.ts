/**
 * The write-order watermarks (`watermarks.ts`) of an unfinished commit. Each actor has two. The
 * actor's writes are fully applied up to the counter `applied`, and may be visible up to the
 * counter `exposed`.
 *
 * Adding a dot to the causal context raises `exposed` automatically. Raising `applied` takes an
 * explicit call, such as `recordAppliedWrite`. This design fails safe: if code forgets the call,
 * the replica reports that write order is not guaranteed (O6 exact-watermarks).
 *
 * The removal credit is counted here, and nowhere else: each dot that a commit adds without its
 * item, and outside a write applied in order, earns one (R13 removal-guard).
 *
 * Rules: docs/internals/order.md#the-rules
 */
import { invariant } from '../../base/invariant.ts'
import type { ActorId } from '../../dots/bytes.ts'
import { groupRangesByActor, dotToRange } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import type { DotsByActor } from '../../dots/context.ts'
import { peerHashOfActor } from '../../dots/dot.ts'
import type { Dot } from '../../dots/dot.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import { encodeSupersededLogEntry } from './superseded-log.ts'
import { isActorInOrder, lastDotOf, WATERMARK_ENTRIES_MAX, NO_WATERMARKS } from './watermarks.ts'
import type {
  ActorWatermarks,
  WatermarksByActor,
  WatermarkState,
  OrderGuarantee,
  WriteOrderWatermarks,
  WriteSpan,
} from './watermarks.ts'

/** The members of `Change` that `PendingWatermarks` uses. */
interface Commit {
  readonly contextUpdates: ReadonlyMap<ActorId, Intervals>
  seenActors(): Iterable<ActorId>
  maxSeenCounter(actor: ActorId): number
  forceCommit(): void
  countNewDotsWithoutItem(except: DotsByActor): number
}

interface Mutation {
  dot: Dot
  supersedes: readonly Dot[]
}

export class PendingWatermarks {
  readonly #before: WriteOrderWatermarks
  readonly #commit: Commit
  /**
   * The watermarks that this commit has set explicitly. They do not reflect dots that the commit
   * added afterwards, so read them through `forActor`, which does.
   */
  readonly #changedWatermarks = new Map<ActorId, ActorWatermarks>()
  /**
   * The dots of the mutations that this commit has applied in order. They are logged together with
   * `#supersededDots`, so that a pull can tell a peer which items these mutations removed
   * (O5 superseded-log).
   */
  readonly #appliedMutations = new Map<ActorId, Intervals>()
  readonly #supersededDots: DotRange[] = []
  #isWriteOrderKnown: boolean
  #lastLocalActor: ActorId | undefined
  /**
   * Forces a rewrite of the stored watermarks. Most commits need none, because an actor's
   * watermarks default to its highest counter in the causal context, which is stored anyway.
   */
  #mustPersist = false
  #stateAfterCommit: WatermarkState | undefined
  /** The removal credit so far. What this commit earns is added at its end. */
  removalCredit: number
  #earnedCredit: number | undefined

  constructor(before: WriteOrderWatermarks, commit: Commit) {
    this.#before = before
    this.#commit = commit
    this.#isWriteOrderKnown = before.state.isVerified
    this.#lastLocalActor = before.state.lastRun
    this.removalCredit = before.state.removalCredit
  }

  get isWriteOrderKnown(): boolean {
    return this.#isWriteOrderKnown
  }

  /** The state of the write-order guarantee if the commit were to end now. */
  get orderGuarantee(): OrderGuarantee {
    const actors = [
      ...this.#before.outOfOrderActors,
      ...this.#changedWatermarks.keys(),
      ...this.#commit.seenActors(),
    ]
    const isKept =
      this.#isWriteOrderKnown && actors.every((actor) => isActorInOrder(this.forActor(actor)))
    return isKept ? 'kept' : 'catching-up'
  }

  /** The dot of this daemon's latest mutation, which may belong to this commit. */
  get lastDot(): Dot | undefined {
    return lastDotOf(this.#lastLocalActor, (actor) => this.#commit.maxSeenCounter(actor))
  }

  /** An actor's watermarks, including this commit's changes so far. */
  forActor(actor: ActorId): ActorWatermarks {
    const maxCounter = this.#commit.maxSeenCounter(actor)
    if (!this.#isWriteOrderKnown) return { applied: maxCounter, exposed: maxCounter }
    const { applied, exposed } = this.#changedWatermarks.get(actor) ?? this.#before.forActor(actor)
    return { applied, exposed: Math.max(exposed, maxCounter) }
  }

  /**
   * Whether a write that depends on this dot may be applied now. True once the dot is applied. Also
   * true if the dot's actor is already out of order here, or the order is unknown: waiting would
   * then preserve no guarantee (O2 hold-back).
   */
  mayApplyWriteAfter({ actor, counter }: Dot): boolean {
    const mark = this.forActor(actor)
    return !this.#isWriteOrderKnown || counter <= mark.applied || !isActorInOrder(mark)
  }

  /** Whether another run of an actor's daemon is out of order. */
  hasOtherRunOutOfOrder(actor: ActorId): boolean {
    const isSuch = (other: ActorId): boolean =>
      other !== actor &&
      peerHashOfActor(other) === peerHashOfActor(actor) &&
      !isActorInOrder(this.forActor(other))
    if (this.#before.outOfOrderActors.some(isSuch)) return true
    for (const other of this.#changedWatermarks.keys()) if (isSuch(other)) return true
    return false
  }

  /** Records a write of this daemon as applied in order, and remembers its actor for `lastDot`. */
  recordLocalWrite(span: WriteSpan, deltas: readonly Mutation[]): void {
    this.#lastLocalActor = deltas[0]!.dot.actor
    this.recordAppliedWrite(span, deltas)
  }

  /**
   * Records that an actor's next write is fully applied, in order. Adds the dots that the write
   * removed to the log of superseded dots.
   */
  recordAppliedWrite({ first, last }: WriteSpan, deltas: readonly Mutation[]): void {
    const { actor } = deltas[0]!.dot
    for (const { supersedes } of deltas) {
      for (const gone of supersedes) this.#supersededDots.push(dotToRange(gone))
    }
    this.#addRangeToLogEntry(actor, first, last)
    this.markAppliedUpTo(actor, last)
  }

  /**
   * Records that a pull has applied each actor's mutations up to `applied.get(actor)`. `superseded`
   * must include every dot that those mutations removed.
   */
  recordAppliedPull(
    applied: ReadonlyMap<ActorId, number>,
    superseded: Iterable<[ActorId, Intervals]>,
  ): void {
    for (const [actor, dots] of superseded) {
      for (const range of intervals.rangesOf(dots)) this.#supersededDots.push({ actor, ...range })
    }
    for (const [actor, counter] of applied) {
      invariant(
        counter > this.forActor(actor).applied,
        'O6 exact-watermarks',
        'a pull applies writes twice',
      )
      this.#addRangeToLogEntry(actor, this.forActor(actor).applied + 1, counter)
      this.markAppliedUpTo(actor, counter)
    }
  }

  /**
   * Records that an actor's writes are applied in order up to the counter `applied`. Unlike
   * `recordAppliedWrite`, this adds nothing to the log of superseded dots (O5 superseded-log). A
   * peer that pulls the writes then needs range reconciliation to find what they removed.
   */
  markAppliedUpTo(actor: ActorId, applied: number): void {
    const mark = this.forActor(actor)
    if (!this.#isWriteOrderKnown || applied <= mark.applied) return
    this.#changedWatermarks.set(actor, { applied, exposed: mark.exposed })
    this.#mustPersist ||= this.#before.state.marks.has(actor)
    this.#commit.forceCommit()
  }

  /**
   * Raises the actor's `exposed` watermark to `counter`: clients might now see the effect of any
   * mutation up to that counter, even if some of those mutations are still missing.
   */
  markVisibleUpTo({ actor, counter }: Dot): void {
    const mark = this.forActor(actor)
    if (!this.#isWriteOrderKnown || counter <= mark.exposed) return
    this.#changedWatermarks.set(actor, { applied: mark.applied, exposed: counter })
    this.#mustPersist = true
    this.#commit.forceCommit()
  }

  /**
   * Records that this replica no longer knows which writes it has applied in order. For example, it
   * has merged deltas that do not say where their writes begin and end.
   */
  markWriteOrderUnknown(): void {
    if (this.#isWriteOrderKnown) this.#commit.forceCommit()
    this.#isWriteOrderKnown = false
  }

  /**
   * Reverses `markWriteOrderUnknown`, and installs `watermarks`. List every remote actor that gains
   * dots in this commit. Otherwise its `applied` watermark can stay at its highest counter from
   * before the commit, and the new dots count as out of order.
   */
  markWriteOrderKnown(watermarks: WatermarksByActor): void {
    this.#isWriteOrderKnown = true
    for (const actor of [...this.#before.state.marks.keys(), ...this.#appliedMutations.keys()]) {
      const maxCounter = this.#commit.maxSeenCounter(actor)
      this.#changedWatermarks.set(actor, { applied: maxCounter, exposed: maxCounter })
    }
    for (const [actor, mark] of watermarks) this.#changedWatermarks.set(actor, mark)
    this.#mustPersist = true
    this.#commit.forceCommit()
  }

  #addRangeToLogEntry(actor: ActorId, from: number, to: number): void {
    const before = this.#appliedMutations.get(actor)
    this.#appliedMutations.set(actor, [before?.[1] === from - 1 ? before[0]! : from, to])
  }

  // The following methods and getters are valid only once the commit's changes are final.

  /** The actors whose dots or watermarks this commit changes. */
  *changedActors(): Generator<ActorId> {
    yield* this.#commit.contextUpdates.keys()
    yield* this.#changedWatermarks.keys()
  }

  get logEntryOfSupersededDots(): Uint8Array {
    return encodeSupersededLogEntry(
      this.#appliedMutations,
      groupRangesByActor(this.#supersededDots),
    )
  }

  get earnedCredit(): number {
    return (this.#earnedCredit ??= this.#commit.countNewDotsWithoutItem(this.#appliedMutations))
  }

  /** The watermarks of all actors after the commit. */
  get stateAfterCommit(): WatermarkState {
    if (this.#stateAfterCommit !== undefined) return this.#stateAfterCommit
    const marks = this.#isWriteOrderKnown ? this.#watermarksAfterCommit() : undefined
    const isVerified = marks !== undefined
    const isDamaged =
      this.#before.state.isDamaged && !(isVerified && [...marks.values()].every(isActorInOrder))
    const { confirmedWrites } = this.#before
    return (this.#stateAfterCommit = {
      marks: marks ?? NO_WATERMARKS,
      isVerified,
      isDamaged,
      lastRun: this.#lastLocalActor,
      removalCredit: this.removalCredit + this.earnedCredit,
      ...(confirmedWrites > 0 && { confirmedWrites }),
    })
  }

  /** Whether this commit must rewrite the stored record of the watermarks. */
  get shouldPersist(): boolean {
    const [before, after] = [this.#before.state, this.stateAfterCommit]
    if (this.#mustPersist || !this.#before.isPersisted) return true
    return (
      after.isVerified !== before.isVerified ||
      after.lastRun !== before.lastRun ||
      after.removalCredit !== before.removalCredit ||
      after.confirmedWrites !== before.confirmedWrites ||
      after.marks.size !== before.marks.size
    )
  }

  /**
   * The watermark entries to store after the commit. An actor gets an entry only if a watermark
   * differs from the actor's highest counter in the causal context.
   *
   * Returns undefined if more than `WATERMARK_ENTRIES_MAX` entries are needed. The replica then
   * stops guaranteeing write order.
   */
  #watermarksAfterCommit(): WatermarksByActor | undefined {
    let marks: Map<ActorId, ActorWatermarks> | undefined
    for (const actor of this.changedActors()) {
      const mark = this.forActor(actor)
      const maxCounter = this.#commit.maxSeenCounter(actor)
      const isPlain = mark.applied === maxCounter && mark.exposed === maxCounter
      if (isPlain && !this.#before.state.marks.has(actor)) continue
      marks ??= new Map(this.#before.state.marks)
      if (isPlain) marks.delete(actor)
      else marks.set(actor, mark)
    }
    if (marks === undefined) return this.#before.state.marks
    // If there are too many entries, evict those of actors that are in order. Such an entry only
    // records that the actor's last writes were given up as lost (O9 order-recovery). At worst,
    // this replica waits for those writes again, and logs `ORDER_BROKEN` a second time.
    for (const [actor, mark] of marks) {
      if (marks.size > WATERMARK_ENTRIES_MAX && isActorInOrder(mark)) marks.delete(actor)
    }
    return marks.size > WATERMARK_ENTRIES_MAX ? undefined : marks
  }

  /** Makes these watermarks the replica's current ones. Call it only after the commit is stored. */
  applyToReplica(): void {
    this.#before.setState(this.stateAfterCommit)
    this.#before.isPersisted = true
  }
}
