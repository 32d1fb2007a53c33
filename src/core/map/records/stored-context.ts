/**
 * The causal context as the store has it: one record for each actor, rewritten whole.
 *
 * During a large pull an actor can have a gap beside every item (R3 removals-last), and rewriting
 * its record in each commit would take quadratic time. But a stored item proves its own dot. So
 * while a pull runs, the record of such an actor *lags*: it gains only dead dots, and the loader
 * adds the dots of the items. Releases up to 0.6.0 take a lagging record for damage, so the first
 * commit after the pull completes it.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { intervalsOfActor } from '../../dots/context.ts'
import type { CausalContext, DotsByActor } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { RawBatch } from './raw-batch.ts'
import {
  addHashToChecksum,
  CONTEXT_RECORD,
  encodeActorKey,
  hashToChecksum,
} from './record-layout.ts'
import type { Checksum } from './record-layout.ts'

/** A record with up to this many intervals takes about 2 kB, and never lags. */
const EXACT_INTERVALS_MAX = 1024

/** The members of `Change` that `StoredContext` uses. */
interface ContextChange {
  readonly contextUpdates: DotsByActor
  readonly forgetsDots: boolean
  findDeadDots(): DotsByActor
}

interface Lag {
  /** The dots in each record that lags. */
  records: DotsByActor
  /** The sum over all records. The hash of the context would take a pass over all its gaps. */
  checksum: Checksum
}

export class StoredContext {
  readonly #context: CausalContext
  /** Simulations lower it. */
  exactIntervalsMax = EXACT_INTERVALS_MAX
  #lag: Lag | undefined
  /** The lag once the commit in progress is applied. */
  #pendingLag: Lag | undefined

  constructor(context: CausalContext) {
    this.#context = context
  }

  get isLagging(): boolean {
    return this.#lag !== undefined
  }

  get checksum(): Checksum {
    return this.#lag === undefined ? hashToChecksum(this.#context.hash()) : [...this.#lag.checksum]
  }

  recordOf(actor: ActorId): Intervals {
    return this.#lag?.records.get(actor) ?? this.#context.get(actor)
  }

  /** Adds the dots of stored items that the loaded records lack to the context. */
  completeLoadedRecords(itemDots: DotsByActor): void {
    if (itemDots.size === 0) return
    const records = new Map(Array.from(itemDots.keys(), (actor) => [actor, this.recordOf(actor)]))
    this.#lag = this.#pendingLag = { records, checksum: this.checksum }
    for (const [actor, dots] of itemDots) this.#context.add(actor, dots)
  }

  /** Adds the records that a change rewrites to its batch. Returns the checksum of all records. */
  addRecordsToBatch(batch: RawBatch, change: ContextChange, mayLag: boolean): Checksum {
    const { checksum } = this
    const { contextUpdates } = change
    const lagging = new Map<ActorId, Intervals>()
    let deadDots: DotsByActor | undefined
    const actors =
      this.#lag === undefined ? contextUpdates : new Map([...this.#lag.records, ...contextUpdates])
    for (const actor of actors.keys()) {
      const before = this.recordOf(actor)
      let after = contextUpdates.get(actor) ?? this.#context.get(actor)
      if (mayLag && after.length / 2 > this.exactIntervalsMax && !change.forgetsDots) {
        after = intervals.union(
          before,
          intervalsOfActor((deadDots ??= change.findDeadDots()), actor),
        )
        lagging.set(actor, after)
        if (after === before || after.length === 0) continue
      }
      if (before.length > 0) addHashToChecksum(checksum, this.#hashOf(actor, before), -1)
      const key = encodeActorKey(CONTEXT_RECORD, actor)
      if (after.length === 0) batch.deletes.push(key)
      else {
        const { bytes, hash } = this.#context.encode(actor, after)
        addHashToChecksum(checksum, hashToChecksum(hash), 1)
        batch.puts.push({ key, value: bytes })
      }
    }
    this.#pendingLag = lagging.size === 0 ? undefined : { records: lagging, checksum }
    return checksum
  }

  #hashOf(actor: ActorId, dots: Intervals): Checksum {
    return hashToChecksum(this.#context.encode(actor, dots).hash)
  }

  /** Only `Change.apply` may call this, after the commit. */
  onCommitted(): void {
    this.#lag = this.#pendingLag
  }
}
