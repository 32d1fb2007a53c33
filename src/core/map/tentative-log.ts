/**
 * The log of tentative removals: the dots of items that were freed as expired while no peer had
 * confirmed the clock (E19). `peers/tentative-review.ts` decides what becomes of them.
 *
 * Each entry is a record of the store, in the same batch as its removals.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { decodeContext, encodeContext, gather, rangeOf } from '../dots/codec.ts'
import { intervalsIn } from '../dots/context.ts'
import type { ContextPart } from '../dots/context.ts'
import type { Dot } from '../dots/dot.ts'
import { subtract, union } from '../dots/intervals.ts'
import { TentativeRecord } from '../wire/messages.ts'
import { sideRecord, sideRecordIn } from './change-log/change-log.ts'
import type { RawBatch, RawRecord } from './records/raw-batch.ts'

/** The first of the records' numbers, which are outside of the ring of the change log. */
const FIRST_SLOT = 2 ** 31
/** A smaller entry takes further dots, so that a commit rewrites little. */
const ENTRY_BYTES = 2048
/** The bounds of the log's size, which otherwise follows that of the map. */
const ENTRIES_MIN = 32
const ENTRIES_MAX = 2048

export interface TentativeEntry {
  /** The dots were taken out of the context, and peers may still send their items. */
  isRevoked: boolean
  /** All its items had expired at this time of the wall clock. */
  expiredBy: number
  /** Encoded, because an interval then takes two bytes instead of sixteen. */
  dots: TentativeRecord['dots']
}

export function dotsIn({ dots }: TentativeEntry): ContextPart {
  return decodeContext(dots) ?? new Map()
}

export class TentativeLog {
  /** By the number of their record. */
  readonly entries = new Map<number, TentativeEntry>()
  readonly #bytesMax: () => number

  constructor(bytesMax: () => number) {
    this.#bytesMax = bytesMax
  }

  get entriesMax(): number {
    return Math.min(Math.max(this.#bytesMax() / ENTRY_BYTES, ENTRIES_MIN), ENTRIES_MAX)
  }

  /** Some dots, without those that are missing here because their removal was revoked. */
  withoutRevoked(dots: ContextPart): ContextPart {
    const rest = new Map(dots)
    for (const entry of this.entries.values()) {
      for (const [actor, set] of entry.isRevoked ? dotsIn(entry) : [])
        rest.set(actor, subtract(intervalsIn(rest, actor), set))
    }
    return rest
  }

  /** Takes a record of the store. False if it is no entry of this log. */
  load(record: RawRecord): boolean {
    const found = sideRecordIn(record, FIRST_SLOT, FIRST_SLOT + ENTRIES_MAX)
    if (found === undefined) return false
    try {
      this.entries.set(found.slot, TentativeRecord.decode(found.bytes))
      return true
    } catch {
      return false
    }
  }

  records(): RawRecord[] {
    return Array.from(this.entries, ([slot, entry]) => recordOf(slot, entry))
  }
}

/** What one commit does to the log. Like its `Change`, it is a view. */
export class TentativeChange {
  readonly #log: TentativeLog
  #after: Map<number, TentativeEntry> | undefined

  constructor(log: TentativeLog) {
    this.#log = log
  }

  /** The entries after the commit, to be changed in place. An entry itself is immutable. */
  get entries(): Map<number, TentativeEntry> {
    return (this.#after ??= new Map(this.#log.entries))
  }

  /** Logs removals. A full log keeps the earlier ones, whose items peers are most likely to hold. */
  add(removed: readonly Dot[], expiredBy: number): void {
    const slot = removed.length === 0 ? undefined : this.#openSlot()
    if (slot === undefined) return
    const before = this.entries.get(slot)
    const dots = gather(removed.map(rangeOf))
    for (const [actor, set] of before === undefined ? [] : dotsIn(before))
      dots.set(actor, union(set, intervalsIn(dots, actor)))
    const latest = Math.max(Math.floor(expiredBy), before?.expiredBy ?? 0)
    this.entries.set(slot, { isRevoked: false, expiredBy: latest, dots: encodeContext(dots) })
  }

  #openSlot(): number | undefined {
    const { entries } = this
    for (let slot = FIRST_SLOT; slot < FIRST_SLOT + this.#log.entriesMax; slot++) {
      const entry = entries.get(slot)
      if (entry === undefined || (!entry.isRevoked && bytesOf(entry) < ENTRY_BYTES)) return slot
    }
    return undefined
  }

  write({ puts, deletes }: RawBatch): void {
    if (this.#after === undefined) return
    const before = this.#log.entries
    for (const [slot, entry] of this.#after)
      if (entry !== before.get(slot)) puts.push(recordOf(slot, entry))
    for (const [slot, entry] of before)
      if (!this.#after.has(slot)) deletes.push(recordOf(slot, entry).key)
  }

  /** Call it only when the batch is in the store. */
  apply(): void {
    if (this.#after === undefined) return
    this.#log.entries.clear()
    for (const [slot, entry] of this.#after) this.#log.entries.set(slot, entry)
  }
}

function bytesOf({ dots }: TentativeEntry): number {
  return dots.reduce((bytes, { actor, intervals }) => bytes + actor.length + intervals.length, 0)
}

function recordOf(slot: number, entry: TentativeEntry): RawRecord {
  return sideRecord(slot, TentativeRecord.encode(entry))
}
