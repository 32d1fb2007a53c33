/**
 * The log of tentative removals: purges of expired items that may have to be undone
 * (E19 tentative-removal). A purge is tentative if no peer had confirmed that the local clock is
 * right. `peers/tentative-review.ts` later compares clocks, and finalizes or undoes the purge.
 *
 * Each log entry is a store record, written in the same batch as its purges.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { decodeContext, encodeContext, groupRangesByActor, dotToRange } from '../dots/codec.ts'
import { intervalsOfActor } from '../dots/context.ts'
import type { ContextPart } from '../dots/context.ts'
import type { Dot } from '../dots/dot.ts'
import { subtract, union } from '../dots/intervals.ts'
import { TentativeRecord } from '../wire/messages.ts'
import { encodeAuxRecord, decodeAuxRecord } from './change-log/change-log.ts'
import type { RawBatch, RawRecord } from './records/raw-batch.ts'

/**
 * This log shares the store's numbered records with the change log (`encodeNumberedRecord`). The
 * change log uses the low numbers, so this log starts far above them.
 */
const FIRST_SLOT = 2 ** 31
/**
 * No more dots are appended to an entry of this size, because each append rewrites the entry on
 * disk.
 */
const ENTRY_BYTES = 2048
/** Bounds on the number of entries, which otherwise scales with the map's capacity. */
const ENTRIES_MIN = 32
const ENTRIES_MAX = 2048

export interface TentativeEntry {
  /**
   * Whether the purge was undone. The dots have then left the causal context, so that peers send
   * the items again.
   */
  isRevoked: boolean
  /** The wall-clock time by which all items of the entry had expired. */
  expiredBy: number
  /** Kept encoded: an interval then takes two bytes instead of sixteen. */
  dots: TentativeRecord['dots']
}

export function decodeTentativeDots({ dots }: TentativeEntry): ContextPart {
  return decodeContext(dots) ?? new Map()
}

export class TentativeLog {
  /** The log entries, by the number of the store record that holds each. */
  readonly entries = new Map<number, TentativeEntry>()
  readonly #bytesMax: () => number

  constructor(bytesMax: () => number) {
    this.#bytesMax = bytesMax
  }

  get entriesMax(): number {
    return Math.min(Math.max(this.#bytesMax() / ENTRY_BYTES, ENTRIES_MIN), ENTRIES_MAX)
  }

  /** Returns `dots` without the dots of items whose purge was undone. */
  withoutRevoked(dots: ContextPart): ContextPart {
    const rest = new Map(dots)
    for (const entry of this.entries.values()) {
      for (const [actor, set] of entry.isRevoked ? decodeTentativeDots(entry) : [])
        rest.set(actor, subtract(intervalsOfActor(rest, actor), set))
    }
    return rest
  }

  /** Loads a record from the store. False if it is not an entry of this log. */
  load(record: RawRecord): boolean {
    const found = decodeAuxRecord(record, FIRST_SLOT, FIRST_SLOT + ENTRIES_MAX)
    if (found === undefined) return false
    try {
      this.entries.set(found.slot, TentativeRecord.decode(found.bytes))
      return true
    } catch {
      return false
    }
  }

  records(): RawRecord[] {
    return Array.from(this.entries, ([slot, entry]) => encodeEntryRecord(slot, entry))
  }
}

/** One commit's updates to the log of tentative removals, as a copy-on-write view of the log. */
export class TentativeChange {
  readonly #log: TentativeLog
  #after: Map<number, TentativeEntry> | undefined

  constructor(log: TentativeLog) {
    this.#log = log
  }

  /** The entries after the commit. Callers may modify the Map, but each entry is immutable. */
  get entries(): Map<number, TentativeEntry> {
    return (this.#after ??= new Map(this.#log.entries))
  }

  /**
   * Logs the dots of purged items, which had all expired by the time `expiredBy`. If the log is
   * full, they are not logged: peers are more likely to still store the items of earlier entries.
   */
  add(removed: readonly Dot[], expiredBy: number): void {
    const slot = removed.length === 0 ? undefined : this.#findWritableSlot()
    if (slot === undefined) return
    const before = this.entries.get(slot)
    const dots = groupRangesByActor(removed.map(dotToRange))
    for (const [actor, set] of before === undefined ? [] : decodeTentativeDots(before))
      dots.set(actor, union(set, intervalsOfActor(dots, actor)))
    const latest = Math.max(Math.floor(expiredBy), before?.expiredBy ?? 0)
    this.entries.set(slot, { isRevoked: false, expiredBy: latest, dots: encodeContext(dots) })
  }

  #findWritableSlot(): number | undefined {
    const { entries } = this
    for (let slot = FIRST_SLOT; slot < FIRST_SLOT + this.#log.entriesMax; slot++) {
      const entry = entries.get(slot)
      if (entry === undefined || (!entry.isRevoked && estimateEntryBytes(entry) < ENTRY_BYTES))
        return slot
    }
    return undefined
  }

  write({ puts, deletes }: RawBatch): void {
    if (this.#after === undefined) return
    const before = this.#log.entries
    for (const [slot, entry] of this.#after)
      if (entry !== before.get(slot)) puts.push(encodeEntryRecord(slot, entry))
    for (const [slot, entry] of before)
      if (!this.#after.has(slot)) deletes.push(encodeEntryRecord(slot, entry).key)
  }

  /** Applies the updates to the log in memory. Call it only after they are in the store. */
  apply(): void {
    if (this.#after === undefined) return
    this.#log.entries.clear()
    for (const [slot, entry] of this.#after) this.#log.entries.set(slot, entry)
  }
}

function estimateEntryBytes({ dots }: TentativeEntry): number {
  return dots.reduce((bytes, { actor, intervals }) => bytes + actor.length + intervals.length, 0)
}

function encodeEntryRecord(slot: number, entry: TentativeEntry): RawRecord {
  return encodeAuxRecord(slot, TentativeRecord.encode(entry))
}
