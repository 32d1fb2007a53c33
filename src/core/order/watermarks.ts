/**
 * Watermarks: up to which counter this replica has applied each actor's writes atomically and in
 * order.
 *
 * - `applied`: every mutation up to here has had its full effect, and a write ends here.
 * - `exposed`: the effect of some mutation up to here may be visible.
 *
 * An actor is *in order* if `applied` is at least `exposed`. Nearly always both equal the actor's
 * highest counter in the causal context. Only actors for which they differ from that counter have
 * an entry (a `Mark`) in memory, in the store and on the wire.
 *
 * A replica that does not know the watermarks of all its actors is *unverified*. It keeps no `Mark`
 * entries. It makes no ordering guarantee until an anti-entropy comparison shows that it has all
 * changes of a peer (O9 order-recovery).
 *
 * Rules: docs/internals/order.md#the-rules
 */
import { fromBinary, toBinary } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import type { ContextView } from '../dots/context.ts'
import { ACTOR_BYTES, peerHashOfActor } from '../dots/dot.ts'
import type { Dot } from '../dots/dot.ts'
import * as intervals from '../dots/intervals.ts'
import { OrderRecord } from '../wire/messages.ts'
import type { Watermark as WireMark } from '../wire/messages.ts'

/** The counters of the first and the last mutation of a write. */
export interface WriteSpan {
  first: number
  last: number
}

export interface Mark {
  applied: number
  exposed: number
}

export type Marks = ReadonlyMap<ActorId, Mark>

/**
 * The maximum number of actors whose watermarks differ from their highest counter. Each pull
 * carries all such watermarks, at about 24 bytes per actor. A replica that would need more discards
 * them, and guarantees no write order until they are verified again.
 */
export const MARKS_MAX = 256
export const NO_MARKS: Marks = new Map()

export type OrderVerdict = 'kept' | 'catching-up' | 'off'

export interface OrderState {
  marks: Marks
  isVerified: boolean
  /**
   * Whether the store has lost records since the watermarks were last verified. The replica then
   * does not even know what its own writes removed (R8 loss-detection).
   */
  isDamaged: boolean
  /** The actor of this daemon's latest write, in this run or an earlier one. */
  lastRun: ActorId | undefined
}

export class Watermarks {
  readonly #context: ContextView
  #state: OrderState = { marks: NO_MARKS, isVerified: false, isDamaged: false, lastRun: undefined }
  #outOfOrder: ActorId[] = []
  /** Whether the current state is persisted. */
  isStored = false
  /**
   * Whether ordering is off, because a reachable member runs a release without it
   * (O11 off-with-old-members).
   */
  isOff = false

  constructor(context: ContextView) {
    this.#context = context
  }

  get state(): OrderState {
    return this.#state
  }

  /** The actors whose `exposed` is above their `applied`. */
  get outOfOrder(): readonly ActorId[] {
    return this.#outOfOrder
  }

  /** Whether the replica shows only complete writes, and a prefix of each daemon's writes. */
  get isKept(): boolean {
    return !this.isOff && this.#state.isVerified && this.#outOfOrder.length === 0
  }

  get verdict(): OrderVerdict {
    return this.isKept ? 'kept' : this.isOff ? 'off' : 'catching-up'
  }

  of(actor: ActorId): Mark {
    return watermarkOrDefault(this.#state.marks, actor, intervals.head(this.#context.get(actor)))
  }

  /**
   * Whether the write with this dot, and all earlier writes of its daemon, are applied. While
   * ordering is off, only that write is checked.
   */
  covers({ actor, counter }: Dot): boolean {
    const { isVerified, lastRun = '' } = this.#state
    if (!isVerified && !this.isOff && peerHashOfActor(actor) !== peerHashOfActor(lastRun))
      return false
    if (this.of(actor).applied < counter || !this.#context.covers(actor, counter)) return false
    return this.#outOfOrder.every(
      (run) => run === actor || peerHashOfActor(run) !== peerHashOfActor(actor),
    )
  }

  /** The last dot of this daemon; undefined if it has never written. */
  get lastDot(): Dot | undefined {
    return lastDotOf(this.#state.lastRun, (actor) => intervals.head(this.#context.get(actor)))
  }

  /** Replaces the state. Only `WatermarkChange` and the loading of the store call this. */
  set(state: OrderState): void {
    this.#state = state
    this.#outOfOrder = []
    for (const [actor, mark] of state.marks) if (!isInOrder(mark)) this.#outOfOrder.push(actor)
  }

  /**
   * Loads the stored record; the causal context must be loaded first. A malformed record leaves the
   * replica unverified.
   */
  load(bytes: Uint8Array): void {
    let record: OrderRecord
    try {
      record = OrderRecord.decode(bytes)
    } catch {
      return
    }
    const stored = decodeWatermarks(record.marks)
    if (stored === undefined) return
    // The record is not rewritten when only the context's head rises, so `exposed` may be stale.
    for (const [actor, mark] of stored) {
      mark.exposed = Math.max(mark.exposed, intervals.head(this.#context.get(actor)))
    }
    const lastRun = record.lastRun?.length === ACTOR_BYTES ? toBinary(record.lastRun) : undefined
    const { isVerified = false, isDamaged } = record
    this.set({ marks: stored, isVerified, isDamaged, lastRun })
  }

  /**
   * Initializes the watermarks at startup. `isCurrent`: whether the latest commit was made by a
   * release that maintains them. If not, the stored ones are discarded.
   */
  begin(isCurrent: boolean): void {
    const isEmpty = this.#context.dots === 0
    if (isEmpty || !isCurrent) this.set({ ...this.#state, marks: NO_MARKS, isVerified: isEmpty })
    this.isStored = false
    this.isOff = false
  }
}

/** The greatest dot of an actor; undefined if there is no actor, or it has no dot. */
export function lastDotOf(
  actor: ActorId | undefined,
  headOf: (actor: ActorId) => number,
): Dot | undefined {
  const counter = actor === undefined ? 0 : headOf(actor)
  return actor === undefined || counter === 0 ? undefined : { actor, counter }
}

export function isInOrder({ applied, exposed }: Mark): boolean {
  return applied >= exposed
}

/** The watermarks of an actor whose highest counter in the causal context is `head`. */
export function watermarkOrDefault(marks: Marks, actor: ActorId, head: number): Mark {
  return marks.get(actor) ?? { applied: head, exposed: head }
}

/**
 * Guesses the watermarks when no peer can verify them: each actor counts as applied up to its first
 * gap.
 */
export function guessWatermarks(context: ContextView): Marks {
  const marks = new Map<ActorId, Mark>()
  for (const [actor, seen] of context) {
    const [missing] = intervals.gaps(seen)
    // Stay well below `MARKS_MAX`, above which the watermarks would become unverified again.
    if (missing === undefined || marks.size >= MARKS_MAX / 2) continue
    marks.set(actor, { applied: missing - 1, exposed: intervals.head(seen) })
  }
  return marks
}

export function encodeOrderState({ marks, lastRun, ...flags }: OrderState): Uint8Array {
  const run = lastRun === undefined ? {} : { lastRun: fromBinary(lastRun) }
  return OrderRecord.encode({ marks: encodeWatermarks(marks), ...flags, ...run })
}

export function encodeWatermarks(marks: Marks): WireMark[] {
  return Array.from(marks, ([actor, mark]) => ({ actor: fromBinary(actor), ...mark }))
}

/** Returns undefined if a mark is malformed. */
export function decodeWatermarks(wire: readonly WireMark[]): Map<ActorId, Mark> | undefined {
  const marks = new Map<ActorId, Mark>()
  for (const { actor, applied, exposed } of wire) {
    if (actor.length !== ACTOR_BYTES || ![applied, exposed].every(isValidCount)) return undefined
    marks.set(toBinary(actor), { applied, exposed })
  }
  return marks
}

function isValidCount(count: number): boolean {
  return Number.isSafeInteger(count) && count >= 0
}
