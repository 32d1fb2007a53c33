/**
 * Write-order watermarks: how far this replica has applied each actor's writes atomically and in
 * order. A write consists of one or more mutations, each with its own counter. Each actor has two
 * watermarks:
 *
 * - `applied`: all mutations up to this counter are fully applied, and a write ends here.
 * - `exposed`: clients might see mutations up to this counter, even if some of them are missing.
 *
 * An actor is *out of order* if `exposed` is above `applied`. Nearly always both equal the actor's
 * highest counter in the causal context. Only the exceptions have an entry in memory, in the store
 * and on the wire.
 *
 * A replica that does not know the watermarks of all its actors is *unverified*, and keeps no
 * entries. It guarantees no write order until anti-entropy shows that it has all changes of a peer
 * (O9 order-recovery).
 *
 * Rules: docs/internals/order.md#the-rules
 */
import { fromBinaryString, toBinaryString } from '../../dots/bytes.ts'
import type { ActorId } from '../../dots/bytes.ts'
import type { CausalContextView } from '../../dots/context.ts'
import { ACTOR_BYTES, peerHashOfActor } from '../../dots/dot.ts'
import type { Dot } from '../../dots/dot.ts'
import * as intervals from '../../dots/intervals.ts'
import { OrderRecord } from '../../wire/messages.ts'
import type { Watermark as WireMark } from '../../wire/messages.ts'

/** The counters of the first and the last mutation of a write. */
export interface WriteSpan {
  first: number
  last: number
}

export interface ActorWatermarks {
  /** The counter up to which all of the actor's writes are fully applied. */
  applied: number
  /**
   * The highest counter whose mutation might be exposed to clients. Earlier mutations can still be
   * missing.
   */
  exposed: number
}

export type WatermarksByActor = ReadonlyMap<ActorId, ActorWatermarks>

/**
 * The maximum number of watermark entries. An actor needs an entry only if its watermarks differ
 * from its highest counter in the causal context. Each pull carries all entries, at about 24 bytes
 * each. Above this limit the replica discards all entries, and guarantees no write order until it
 * has caught up with a peer.
 */
export const WATERMARK_ENTRIES_MAX = 256
export const NO_WATERMARKS: WatermarksByActor = new Map()

export type OrderGuarantee = 'kept' | 'catching-up'

export interface WatermarkState {
  marks: WatermarksByActor
  /** Whether the replica knows, for every actor, how far its writes are applied in order. */
  isVerified: boolean
  /**
   * Whether the store has lost records (R8 loss-detection). If so, even this daemon's own writes
   * from earlier runs may be missing. Cleared when all actors are in order again: before that, a
   * replica that lost its watermarks a second time would vouch for the remains of a write.
   */
  isDamaged: boolean
  /**
   * The actor of this daemon's latest write. Each run of the daemon has its own actor, so this
   * identifies the last run that wrote anything.
   */
  lastRun: ActorId | undefined
  /**
   * How many items a peer may still remove here without proof, because this replica has missed the
   * mutations that could explain them (R13 removal-guard). It is negative while removals have come
   * before the dots of their mutations.
   */
  removalCredit: number
  /** How many changes of this daemon a member is known to have (`self/unconfirmed-writes.ts`). */
  confirmedWrites?: number
}

export class WriteOrderWatermarks {
  readonly #context: CausalContextView
  #state: WatermarkState = {
    marks: NO_WATERMARKS,
    isVerified: false,
    isDamaged: false,
    lastRun: undefined,
    removalCredit: Infinity,
  }
  #outOfOrderActors: ActorId[] = []
  /** Whether the store has the current watermarks. */
  isPersisted = false
  /** The value for the state of the next commit. */
  confirmedWrites = 0
  /**
   * Earlier runs of this daemon of which the store has lost writes, as far as this run has found.
   * Peers send those writes back, so they are no more in order than the writes of others.
   */
  readonly rolledBackRuns = new Set<ActorId>()

  constructor(context: CausalContextView) {
    this.#context = context
  }

  get state(): WatermarkState {
    return this.#state
  }

  /** The actors whose writes may be visible out of order. */
  get outOfOrderActors(): readonly ActorId[] {
    return this.#outOfOrderActors
  }

  /** Whether clients see every write atomically, and the writes of each daemon in order. */
  get isOrderGuaranteed(): boolean {
    return this.#state.isVerified && this.#outOfOrderActors.length === 0
  }

  get verdict(): OrderGuarantee {
    return this.isOrderGuaranteed ? 'kept' : 'catching-up'
  }

  forActor(actor: ActorId): ActorWatermarks {
    const maxCounter = intervals.maxCounter(this.#context.get(actor))
    const mark = watermarkOrDefault(this.#state.marks, actor, maxCounter)
    // Only a corrupt context exceeds `exposed`. A commit then sees nothing left to expose, so
    // whoever waits for that must agree.
    return mark.exposed < maxCounter ? { ...mark, exposed: maxCounter } : mark
  }

  /**
   * Whether the write with this dot is applied, along with all earlier writes of the daemon that
   * made it.
   */
  covers({ actor, counter }: Dot): boolean {
    const { isVerified, lastRun = '' } = this.#state
    if (!isVerified && peerHashOfActor(actor) !== peerHashOfActor(lastRun)) return false
    if (this.forActor(actor).applied < counter || !this.#context.covers(actor, counter))
      return false
    return this.#outOfOrderActors.every(
      (run) => run === actor || peerHashOfActor(run) !== peerHashOfActor(actor),
    )
  }

  /**
   * The dot of this daemon's latest mutation, which may date from before a restart. Undefined if
   * the daemon has never written.
   */
  get lastDot(): Dot | undefined {
    return lastDotOf(this.#state.lastRun, (actor) => intervals.maxCounter(this.#context.get(actor)))
  }

  /** Replaces the state. Only `PendingWatermarks` and the loading of the store call this. */
  setState(state: WatermarkState): void {
    this.#state = state
    this.#outOfOrderActors = []
    for (const [actor, mark] of state.marks)
      if (!isActorInOrder(mark)) this.#outOfOrderActors.push(actor)
  }

  /**
   * Loads the watermarks from their record in the store. The causal context must be loaded first.
   * If the record is malformed, the watermarks stay unknown, and write order is not guaranteed.
   */
  loadFromStore(bytes: Uint8Array): void {
    let record: OrderRecord
    try {
      record = OrderRecord.decode(bytes)
    } catch {
      return
    }
    const stored = decodeWatermarks(record.marks)
    if (stored === undefined) return
    // `exposed` must cover every dot in the causal context, because clients may have seen its
    // mutation. The stored value can be too low, because it is not rewritten for every dot.
    for (const [actor, mark] of stored) {
      mark.exposed = Math.max(mark.exposed, intervals.maxCounter(this.#context.get(actor)))
    }
    const lastRun =
      record.lastRun?.length === ACTOR_BYTES ? toBinaryString(record.lastRun) : undefined
    const { isVerified = false, isDamaged } = record
    const removalCredit = (record.removalCredit ?? Infinity) - record.removalDebt
    this.setState({ marks: stored, isVerified, isDamaged, lastRun, removalCredit })
    this.confirmedWrites = { confirmedWrites: 0, ...record }.confirmedWrites
  }

  /**
   * Discards the loaded watermarks unless `areStoredValid`. They are stale if the latest commit
   * was made by an older release that does not update them, as after a downgrade. The removal
   * credit is at most the number of dead dots, which also stands in for an unknown credit. A
   * store that was restored from another daemon has no run of this one.
   */
  initializeAtStartup(store: {
    areStoredValid: boolean
    hasLostData: boolean
    itemCount: number
    peerHash: string
  }): void {
    const { areStoredValid, hasLostData, itemCount, peerHash } = store
    const { dots } = this.#context
    const { lastRun = '', isDamaged } = this.#state
    const storedCredit = areStoredValid ? this.#state.removalCredit : Infinity
    const { marks, isVerified } =
      dots > 0 && areStoredValid ? this.#state : { marks: NO_WATERMARKS, isVerified: dots === 0 }
    if (peerHashOfActor(lastRun) !== peerHash) this.confirmedWrites = 0
    this.setState({
      marks,
      isVerified,
      // The record of the watermarks can be lost before the peers have sent back what the store lost.
      isDamaged: isDamaged || (hasLostData && !isVerified),
      lastRun: peerHashOfActor(lastRun) === peerHash ? lastRun : undefined,
      removalCredit: Math.min(storedCredit, dots - itemCount),
    })
    this.isPersisted = false
  }
}

/** The greatest dot of an actor; undefined if there is no actor, or it has no dot. */
export function lastDotOf(
  actor: ActorId | undefined,
  maxCounterOf: (actor: ActorId) => number,
): Dot | undefined {
  const counter = actor === undefined ? 0 : maxCounterOf(actor)
  return actor === undefined || counter === 0 ? undefined : { actor, counter }
}

export function isActorInOrder({ applied, exposed }: ActorWatermarks): boolean {
  return applied >= exposed
}

/**
 * Returns the actor's entry in `marks`. If there is none, both watermarks default to `maxCounter`,
 * the actor's highest counter in the causal context.
 */
export function watermarkOrDefault(
  marks: WatermarksByActor,
  actor: ActorId,
  maxCounter: number,
): ActorWatermarks {
  return marks.get(actor) ?? { applied: maxCounter, exposed: maxCounter }
}

/**
 * Guesses the watermarks when no peer can verify them. Assumes that each actor's writes were
 * applied in order up to the first missing dot.
 */
export function guessWatermarks(context: CausalContextView): WatermarksByActor {
  const marks = new Map<ActorId, ActorWatermarks>()
  for (const [actor, seen] of context) {
    const [missing] = intervals.gaps(seen)
    // Stay well below `WATERMARK_ENTRIES_MAX`. Above that limit the replica discards all entries.
    if (missing === undefined || marks.size >= WATERMARK_ENTRIES_MAX / 2) continue
    marks.set(actor, { applied: missing - 1, exposed: intervals.maxCounter(seen) })
  }
  return marks
}

export function encodeWatermarkState(state: WatermarkState): Uint8Array {
  const { marks, lastRun, removalCredit, ...flags } = state
  return OrderRecord.encode({
    marks: encodeWatermarks(marks),
    ...flags,
    ...(lastRun !== undefined && { lastRun: fromBinaryString(lastRun) }),
    ...(Number.isSafeInteger(removalCredit) && { removalCredit: Math.max(0, removalCredit) }),
    removalDebt: Math.max(0, -removalCredit),
  })
}

export function encodeWatermarks(marks: WatermarksByActor): WireMark[] {
  return Array.from(marks, ([actor, mark]) => ({ actor: fromBinaryString(actor), ...mark }))
}

/** Returns undefined if an actor id or a counter is malformed. */
export function decodeWatermarks(
  wire: readonly WireMark[],
): Map<ActorId, ActorWatermarks> | undefined {
  const marks = new Map<ActorId, ActorWatermarks>()
  for (const { actor, applied, exposed } of wire) {
    if (actor.length !== ACTOR_BYTES || ![applied, exposed].every(isValidCounter)) return undefined
    marks.set(toBinaryString(actor), { applied, exposed })
  }
  return marks
}

function isValidCounter(counter: number): boolean {
  return Number.isSafeInteger(counter) && counter >= 0
}
