/**
 * The log of tentative removals: purges of expired items that may have to be undone
 * (E19 tentative-removal). A purge is tentative if no peer had confirmed that the local clock is
 * right. `links/tentative-removal-checker.ts` later compares clocks, and finalizes or undoes the purge.
 *
 * Each log entry is a store record, written in the same batch as its purges.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { decodeContext, encodeContext, groupRangesByActor, dotToRange } from '../dots/codec.ts'
import { intervalsOfActor } from '../dots/context.ts'
import type { DotsByActor } from '../dots/context.ts'
import type { Dot } from '../dots/dot.ts'
import { subtract, union } from '../dots/intervals.ts'
import { TentativeRecord } from '../wire/messages.ts'
import { encodeAuxiliaryRecord, decodeAuxiliaryRecord } from './change-log/change-log.ts'
import type { RawBatch, RawRecord } from './records/raw-batch.ts'

/**
 * This log and the change log store their entries under the same key prefix, followed by a record
 * number (`encodeAuxiliaryRecord`). This log starts at a high number, so that the keys never
 * collide.
 */
const FIRST_RECORD_NUMBER = 2 ** 31
/**
 * An entry is full once it reaches this size. Entries must stay small, because each append rewrites
 * the whole entry on disk.
 */
const ENTRY_BYTES = 2048
/** The log's capacity in entries scales with the map's capacity, within these bounds. */
const ENTRIES_MIN = 32
const ENTRIES_MAX = 2048

export interface TentativeRemovalEntry {
  /**
   * Whether the removal of this entry's items was undone. Undoing takes `dots` out of the causal
   * context, so that peers send the items again.
   */
  isRevoked: boolean
  /** The wall-clock time by which all items of the entry had expired. */
  expiredBy: number
  /** Kept encoded: an interval then takes two bytes instead of sixteen. */
  dots: TentativeRecord['dots']
}

export function decodePurgedDots({ dots }: TentativeRemovalEntry): DotsByActor {
  return decodeContext(dots) ?? new Map()
}

export class TentativeRemovalLog {
  /** The log entries, by the number of the store record that holds each. */
  readonly entries = new Map<number, TentativeRemovalEntry>()
  readonly #bytesMax: () => number

  constructor(bytesMax: () => number) {
    this.#bytesMax = bytesMax
  }

  get entriesMax(): number {
    return Math.min(Math.max(this.#bytesMax() / ENTRY_BYTES, ENTRIES_MIN), ENTRIES_MAX)
  }

  /** Returns `dots` without the dots of items whose purge was undone. */
  excludeUndonePurges(dots: DotsByActor): DotsByActor {
    const rest = new Map(dots)
    for (const entry of this.entries.values()) {
      for (const [actor, set] of entry.isRevoked ? decodePurgedDots(entry) : [])
        rest.set(actor, subtract(intervalsOfActor(rest, actor), set))
    }
    return rest
  }

  /** Loads a record from the store. False if it is not an entry of this log. */
  tryLoadRecord(record: RawRecord): boolean {
    const found = decodeAuxiliaryRecord(
      record,
      FIRST_RECORD_NUMBER,
      FIRST_RECORD_NUMBER + ENTRIES_MAX,
    )
    if (found === undefined) return false
    try {
      this.entries.set(found.recordNumber, TentativeRecord.decode(found.bytes))
      return true
    } catch {
      return false
    }
  }

  toStoreRecords(): RawRecord[] {
    return Array.from(this.entries, ([recordNumber, entry]) =>
      encodeLogEntryAsRecord(recordNumber, entry),
    )
  }
}

/** One commit's updates to the log of tentative removals, as a copy-on-write view of the log. */
export class TentativeRemovalLogUpdate {
  readonly #log: TentativeRemovalLog
  #updatedEntries: Map<number, TentativeRemovalEntry> | undefined

  constructor(log: TentativeRemovalLog) {
    this.#log = log
  }

  /** The entries after the commit. Callers may modify the Map, but each entry is immutable. */
  get entries(): Map<number, TentativeRemovalEntry> {
    return (this.#updatedEntries ??= new Map(this.#log.entries))
  }

  /**
   * Logs the dots of purged items, so that the purge can be undone if the local clock proves to be
   * fast. All the items had expired by the time `expiredBy`.
   *
   * If the log is full, the new dots are not logged, and their purge is final. Evicting old entries
   * would be worse: an undo needs a peer that still has the items, and older items are more likely
   * to have reached a peer.
   */
  logPurgedDots(purgedDots: readonly Dot[], expiredBy: number): void {
    const recordNumber = purgedDots.length === 0 ? undefined : this.#findRecordWithRoom()
    if (recordNumber === undefined) return
    const before = this.entries.get(recordNumber)
    const dots = groupRangesByActor(purgedDots.map(dotToRange))
    for (const [actor, set] of before === undefined ? [] : decodePurgedDots(before))
      dots.set(actor, union(set, intervalsOfActor(dots, actor)))
    const latest = Math.max(Math.floor(expiredBy), before?.expiredBy ?? 0)
    this.entries.set(recordNumber, {
      isRevoked: false,
      expiredBy: latest,
      dots: encodeContext(dots),
    })
  }

  #findRecordWithRoom(): number | undefined {
    const { entries } = this
    for (
      let recordNumber = FIRST_RECORD_NUMBER;
      recordNumber < FIRST_RECORD_NUMBER + this.#log.entriesMax;
      recordNumber++
    ) {
      const entry = entries.get(recordNumber)
      if (entry === undefined || (!entry.isRevoked && estimateEntryBytes(entry) < ENTRY_BYTES))
        return recordNumber
    }
    return undefined
  }

  addRecordsToBatch({ puts, deletes }: RawBatch): void {
    if (this.#updatedEntries === undefined) return
    const before = this.#log.entries
    for (const [recordNumber, entry] of this.#updatedEntries)
      if (entry !== before.get(recordNumber)) puts.push(encodeLogEntryAsRecord(recordNumber, entry))
    for (const [recordNumber, entry] of before)
      if (!this.#updatedEntries.has(recordNumber))
        deletes.push(encodeLogEntryAsRecord(recordNumber, entry).key)
  }

  /** Applies the updates to the log in memory. Call it only after they are in the store. */
  applyToLog(): void {
    if (this.#updatedEntries === undefined) return
    this.#log.entries.clear()
    for (const [recordNumber, entry] of this.#updatedEntries)
      this.#log.entries.set(recordNumber, entry)
  }
}

function estimateEntryBytes({ dots }: TentativeRemovalEntry): number {
  return dots.reduce((bytes, { actor, intervals }) => bytes + actor.length + intervals.length, 0)
}

function encodeLogEntryAsRecord(recordNumber: number, entry: TentativeRemovalEntry): RawRecord {
  return encodeAuxiliaryRecord(recordNumber, TentativeRecord.encode(entry))
}
