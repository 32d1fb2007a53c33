/**
 * Watermarks: how far this replica shows the writes of each actor whole and in order.
 *
 * - `applied`: every mutation up to here has had its full effect, and a write ends here.
 * - `exposed`: the effect of some mutation up to here may be visible.
 *
 * An actor is *in order* if `applied` is at least `exposed`. Nearly always both are its greatest counter in the context. Only
 * the other actors have a mark, in memory, in the store and on the wire.
 *
 * A replica that cannot name the marks of all its actors is *unverified*. It has no marks, and does not claim order until it has
 * proved that it has all that a peer has (O9).
 *
 * Rules: docs/internals/order.md#the-rules
 */
import { fromBinary, toBinary } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import type { ContextView } from '../dots/context.ts'
import { ACTOR_BYTES, peerOf } from '../dots/dot.ts'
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

/** Each pull carries all marks, about 24 bytes each. A replica that would need more becomes unverified. */
export const MARKS_MAX = 256
export const NO_MARKS: Marks = new Map()

export type OrderVerdict = 'kept' | 'catching-up' | 'off'

export interface OrderState {
  marks: Marks
  isVerified: boolean
  /** Its store has lost records, and it has not been verified since. It has forgotten even what its own writes removed (R8). */
  isDamaged: boolean
  /** The actor of this daemon's latest write, in this run or an earlier one. */
  lastRun: ActorId | undefined
}

export class Watermarks {
  readonly #context: ContextView
  #state: OrderState = { marks: NO_MARKS, isVerified: false, isDamaged: false, lastRun: undefined }
  #outOfOrder: ActorId[] = []
  /** Whether the store has this state. */
  isStored = false
  /** A reachable member runs a release that keeps no order (O11). */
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

  /** Whether the replica shows only whole writes, and of each daemon a prefix. */
  get isKept(): boolean {
    return !this.isOff && this.#state.isVerified && this.#outOfOrder.length === 0
  }

  get verdict(): OrderVerdict {
    return this.isKept ? 'kept' : this.isOff ? 'off' : 'catching-up'
  }

  of(actor: ActorId): Mark {
    return markOf(this.#state.marks, actor, intervals.head(this.#context.get(actor)))
  }

  /** Whether the write of a dot and all earlier ones of its daemon are applied. While order is off, only that write. */
  covers({ actor, counter }: Dot): boolean {
    const { isVerified, lastRun = '' } = this.#state
    if (!isVerified && !this.isOff && peerOf(actor) !== peerOf(lastRun)) return false
    if (this.of(actor).applied < counter || !this.#context.covers(actor, counter)) return false
    return this.#outOfOrder.every((run) => run === actor || peerOf(run) !== peerOf(actor))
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

  /** Takes the record of the store, after the context. One that cannot be read leaves the replica unverified. */
  load(bytes: Uint8Array): void {
    let record: OrderRecord
    try {
      record = OrderRecord.decode(bytes)
    } catch {
      return
    }
    const stored = decodeMarks(record.marks)
    if (stored === undefined) return
    // The record is not written again for what the context shows.
    for (const [actor, mark] of stored) {
      mark.exposed = Math.max(mark.exposed, intervals.head(this.#context.get(actor)))
    }
    const lastRun = record.lastRun?.length === ACTOR_BYTES ? toBinary(record.lastRun) : undefined
    const { isVerified = false, isDamaged } = record
    this.set({ marks: stored, isVerified, isDamaged, lastRun })
  }

  /** Starts a run. `isCurrent`: the latest commit was made by a release that keeps the record up to date. */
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

/** The mark of an actor whose greatest counter in the context is `head`. */
export function markOf(marks: Marks, actor: ActorId, head: number): Mark {
  return marks.get(actor) ?? { applied: head, exposed: head }
}

/** The marks of a replica whose order is presumed: all is applied, up to the first gap of each actor. */
export function presumedMarks(context: ContextView): Marks {
  const marks = new Map<ActorId, Mark>()
  for (const [actor, seen] of context) {
    const [missing] = intervals.gaps(seen)
    // With too many marks the replica would be unverified again.
    if (missing === undefined || marks.size >= MARKS_MAX / 2) continue
    marks.set(actor, { applied: missing - 1, exposed: intervals.head(seen) })
  }
  return marks
}

export function encodeOrderState({ marks, lastRun, ...flags }: OrderState): Uint8Array {
  const run = lastRun === undefined ? {} : { lastRun: fromBinary(lastRun) }
  return OrderRecord.encode({ marks: encodeMarks(marks), ...flags, ...run })
}

export function encodeMarks(marks: Marks): WireMark[] {
  return Array.from(marks, ([actor, mark]) => ({ actor: fromBinary(actor), ...mark }))
}

/** Returns undefined if a mark is malformed. */
export function decodeMarks(wire: readonly WireMark[]): Map<ActorId, Mark> | undefined {
  const marks = new Map<ActorId, Mark>()
  for (const { actor, applied, exposed } of wire) {
    if (actor.length !== ACTOR_BYTES || ![applied, exposed].every(isCount)) return undefined
    marks.set(toBinary(actor), { applied, exposed })
  }
  return marks
}

function isCount(count: number): boolean {
  return Number.isSafeInteger(count) && count >= 0
}
