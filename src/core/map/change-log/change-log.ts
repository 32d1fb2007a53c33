/**
 * The change log: the keys that recent commits changed, so that a watcher can resume after a
 * reconnect.
 *
 * A state of the map is identified by its state id: the hash in the metadata record
 * (`record-layout.ts`), which every batch writes. Each entry is written in the batch that it
 * describes, and holds the state ids before and after that batch. A watcher resumes from its last
 * state id only if a chain of entries links that id to the current state. So a watcher never misses
 * changes silently when the history has diverged: an older copy of the store, a restored backup, or
 * commits by a release without this log.
 *
 * Added items are logged as dots. If the replica still stores the item, the dot resolves to its
 * key. Otherwise a later commit removed the item, and that commit has its own entry. Only keys that
 * lost values and gained none are logged by name.
 *
 * A commit can rewrite items under new dots without a visible change: a no-op rewrite
 * (`data-types/write/renewed.ts`). A watcher is notified of such an item only if it also missed the
 * original write. So the entry lists the old dots too, which link the original write's entry to the
 * rewritten items.
 *
 * On disk the entries form a ring buffer of numbered records. Release 0.1.0 treats an unknown
 * record type as corruption. So the entries reuse the record type of `second-hand-removals.ts`,
 * with an actor id that begins with zeros, which that release ignores.
 */
import { fromBinary, toBinary } from '../../dots/bytes.ts'
import type { ActorId } from '../../dots/bytes.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'
import { rangesOf } from '../../dots/intervals.ts'
import {
  decodeDotFields,
  encodeEntry,
  positionOfDelete,
  parseSameValueRewrites,
  parseEntrySections,
  stateIdAfter,
  stateIdBefore,
  STATE_BYTES,
  extractSupersededDots,
} from './change-entry.ts'
import type { Changed } from './change-entry.ts'
import type { Item } from '../item.ts'
import { readInt32BE, writeInt32BE } from '../item.ts'
import type { RawBatch, RawRecord } from '../records/raw-batch.ts'
import { addOrMoveToEnd } from '../write-order.ts'
import { RenewalIndex } from './renewals.ts'
import type { Dots, Renewal } from './renewals.ts'

/**
 * `entries` limits the number of commits, because each costs about 7 µs of CPU time at startup.
 * `bytes` limits the total size, which matters for mass deletes.
 */
const LIMITS = { entries: 16_384, bytes: 8 * 1024 * 1024 }
/** Maximum number of entries that one call of `since` reads, to avoid blocking the event loop. */
const ENTRIES_PER_STEP = 2048

const HEARSAY = 0x68
const ZEROS = 12
const KEY_BYTES = 1 + ACTOR_BYTES
const WATERMARKS_SLOT = 2 ** 32 - 1

interface HeldItems {
  fromDot(actor: ActorId, from: number): Iterable<Item>
}

export class ChangeLog {
  readonly #limits: typeof LIMITS
  readonly #bytesMax: () => number
  /** The encoded log entries, oldest first. The first `#evictedCount` have been evicted. */
  #entries: string[] = []
  #evicted = 0
  #bytes = 0
  /**
   * Old and new dots of items that logged commits rewrote without a visible change; oldest first.
   */
  #renewals: Renewal[] = []
  /** An index of `#rewrites` by old dot. Built when a watcher resumes; dropped on any change. */
  #renewalIndex: RenewalIndex | undefined
  #state = ''
  /** The ring buffer slot of the next entry. */
  #slot = 0
  /** The log entry of the commit that is being written to the store. */
  #pending: string | undefined
  #pendingHasRenewals = false
  /** How many of the oldest log entries are evicted to make room for `#pendingEntry`. */
  #pendingEvictions = 0
  readonly #loaded = new Map<string, { slot: number; entry: string }>()

  /** @param bytesMax returns the current size limit, which applies if it is below `limits.bytes` */
  constructor(limits = LIMITS, bytesMax = (): number => Infinity) {
    this.#limits = limits
    this.#bytesMax = bytesMax
  }

  /** The hash that identifies the map's current state. Watchers use it as their resume cursor. */
  get state(): string {
    return this.#state
  }

  /** Loads one log entry from the store. Call `startAtState` after loading all of them. */
  load({ key, value }: RawRecord): void {
    const entry = decodeBase64(value)
    if (entry === undefined || entry.length < 2 * STATE_BYTES) return
    this.#loaded.set(stateIdAfter(entry), { slot: slotOfRecordKey(key), entry })
  }

  /**
   * Starts the log at the map state with the hash `stateId`. Each entry names the states before and
   * after its commit. Only the unbroken chain of loaded entries that ends at `stateId` is kept.
   */
  begin(state: string): void {
    if (state === this.#state) return
    const entries: string[] = []
    const latest = this.#loaded.get(state)
    let next = latest
    while (next !== undefined) {
      const { slot, entry } = next
      entries.push(entry)
      this.#loaded.delete(stateIdAfter(entry))
      next = this.#loaded.get(stateIdBefore(entry))
      if (next !== undefined && this.#wrapSlot(next.slot + 1) !== slot) next = undefined
    }
    this.#loaded.clear()
    this.#entries = entries.reverse()
    this.#renewals = this.#entries.flatMap(parseSameValueRewrites)
    this.#renewalIndex = undefined
    this.#evicted = 0
    this.#bytes = entries.reduce((sum, entry) => sum + entry.length, 0)
    this.#slot = latest === undefined ? 0 : this.#wrapSlot(latest.slot + 1)
    this.#state = state
  }

  /** Adds a commit's log entry to its write batch. `newStateId` is the map's hash afterwards. */
  write(batch: RawBatch, change: Changed, state: string): void {
    this.#pending = state === this.#state ? undefined : encodeEntry(change, this.#state, state)
    if (this.#pending === undefined) return
    this.#pendingHasRenewals = (change.renewed?.size ?? 0) > 0
    const count = this.#entries.length - this.#evicted
    this.#pendingEvictions = this.#countEvictions(this.#pending)
    for (let oldest = 0; oldest < this.#pendingEvictions; oldest++) {
      const slot = this.#wrapSlot(this.#slot - count + oldest)
      if (slot !== this.#slot) batch.deletes.push(recordKey(slot))
    }
    batch.puts.push(encodeSlotRecord(this.#slot, this.#pending))
  }

  /** Appends the pending log entry in memory, once its commit is in the store. */
  onCommitted(): void {
    const entry = this.#pending
    if (entry === undefined) return
    for (let left = this.#pendingEvictions; left > 0; left--) this.#evictOldest()
    this.#entries.push(entry)
    if (this.#pendingHasRenewals) {
      this.#renewals.push(...parseSameValueRewrites(entry))
      this.#renewalIndex = undefined
    }
    this.#bytes += entry.length
    this.#state = stateIdAfter(entry)
    this.#slot = this.#wrapSlot(this.#slot + 1)
    this.#pending = undefined
  }

  /** All log entries as store records, for rewriting a store. */
  *records(): Generator<RawRecord> {
    const { length } = this.#entries
    for (let at = this.#evicted; at < length; at++) {
      yield encodeSlotRecord(this.#wrapSlot(this.#slot - length + at), this.#entries[at]!)
    }
  }

  /**
   * Returns the keys that changed after the map state with the id `state`, ordered by their latest
   * change, and the state id from which the next call continues. Stops after the commit that brings
   * the number of keys to `wantedKeyCount`. Undefined if `state` is unknown or has been evicted.
   */
  since(
    state: string,
    held: HeldItems,
    wanted: number,
  ): { keys: Set<string>; state: string } | undefined {
    const keys = new Set<string>()
    if (state === this.#state) return { keys, state }
    const entries = this.#entries
    let at = entries.length - 1
    while (at >= this.#evicted && !entries[at]!.startsWith(state)) at--
    if (at < this.#evicted || state.length !== STATE_BYTES) return undefined
    const end = Math.min(entries.length, at + ENTRIES_PER_STEP)
    const reached = new Set<Renewal>()
    for (; at < end && keys.size < wanted; at++) {
      for (const key of this.#keysChangedBy(entries[at]!, held, reached)) addOrMoveToEnd(keys, key)
    }
    return { keys, state: stateIdAfter(entries[at - 1]!) }
  }

  /**
   * For each logged commit, newest first, yields the encoded dots that the commit superseded
   * (`order/superseded-log.ts`). Yields undefined for a commit by a release that did not log them.
   */
  *supersededLatestFirst(): Generator<Uint8Array | undefined, undefined> {
    for (let at = this.#entries.length - 1; at >= this.#evicted; at--) {
      yield extractSupersededDots(this.#entries[at]!)
    }
  }

  /** How many of the oldest log entries must be evicted to make room for the given new entry. */
  #countEvictions({ length }: string): number {
    const bytesMax = Math.min(this.#limits.bytes, this.#bytesMax())
    let bytes = this.#bytes + length
    let at = this.#evicted
    const first = this.#entries.length + 1 - this.#limits.entries
    while (at < this.#entries.length && (at < first || bytes > bytesMax)) {
      bytes -= this.#entries[at++]!.length
    }
    return at - this.#evicted
  }

  #wrapSlot(slot: number): number {
    const { entries } = this.#limits
    return (slot + entries) % entries
  }

  /**
   * Yields the keys that a logged commit changed. If later commits rewrote its items under new
   * dots, those rewrites are followed, except the ones already in `visited`.
   */
  *#keysChangedBy(entry: string, held: HeldItems, reached: Set<Renewal>): Generator<string> {
    const [added, gone = [], , , [places = ''] = []] = parseEntrySections(entry)
    const dots = decodeDotFields(added!)
    let next = 0
    for (const { key, place } of resolveKeys(dots, held)) {
      while (positionOfDelete(places, next) <= place) yield gone[next++]!
      yield key
    }
    yield* gone.slice(next)
    if (this.#renewals.length === 0) return
    // These items may have been rewritten under new dots since, so follow the rewrites to find
    // their keys. This may also yield other keys that the same commit rewrote.
    this.#renewalIndex ??= new RenewalIndex(this.#renewals)
    for (const { fresh } of this.#renewalIndex.findTransitiveRewrites(dots, reached)) {
      for (const { key } of resolveKeys(fresh, held)) yield key
    }
  }

  #evictOldest(): void {
    if (this.#renewals[0]?.entry === this.#entries[this.#evicted]) {
      this.#renewals.shift()
      this.#renewalIndex = undefined
    }
    this.#bytes -= this.#entries[this.#evicted]!.length
    this.#entries[this.#evicted++] = ''
    if (2 * this.#evicted < this.#entries.length) return
    this.#entries = this.#entries.slice(this.#evicted)
    this.#evicted = 0
  }
}

/**
 * Whether a store record has a numbered key: a change log entry, or other data from
 * `encodeNumberedRecord`. Both share the record type `h` with `second-hand-removals.ts`.
 */
export function isChangeLogRecord({ key }: RawRecord): boolean {
  return key.length === KEY_BYTES && key.subarray(1, 1 + ZEROS).every((byte) => byte === 0)
}

/**
 * Encodes other data, such as the watermarks, in the record layout of a change log entry, so that
 * older releases ignore it too. `recordNumber` must lie outside the log's ring buffer.
 */
export function encodeAuxRecord(slot: number, bytes: Uint8Array): RawRecord {
  return encodeSlotRecord(slot, toBinary(bytes))
}

/** Reverses `encodeNumberedRecord`. Undefined if the record's number is outside the given range. */
export function decodeAuxRecord(
  { key, value }: RawRecord,
  from: number,
  to = from,
): { slot: number; bytes: Uint8Array } | undefined {
  const slot = slotOfRecordKey(key)
  if (slot < from || slot > to) return undefined
  return { slot, bytes: fromBinary(decodeBase64(value) ?? '') }
}

export function encodeWatermarksRecord(bytes: Uint8Array): RawRecord {
  return encodeAuxRecord(WATERMARKS_SLOT, bytes)
}

/** The encoded watermarks, or undefined if this is not the watermarks record. */
export function decodeWatermarksRecord(record: RawRecord): Uint8Array | undefined {
  return decodeAuxRecord(record, WATERMARKS_SLOT)?.bytes
}

function slotOfRecordKey(key: Uint8Array): number {
  return readInt32BE(key, 1 + ZEROS) >>> 0
}

/** Resolves dots to the keys of stored items. `place` is the dot's index within `dots`. */
function* resolveKeys(dots: Dots, held: HeldItems): Generator<{ key: string; place: number }> {
  let before = 0
  for (const [actor, intervals] of dots) {
    for (const { from, to } of rangesOf(intervals)) {
      for (const item of held.fromDot(actor, from)) {
        if (item.actor !== actor || item.counter > to) break
        yield { key: item.key, place: before + item.counter - from }
      }
      before += to - from + 1
    }
  }
}

function encodeSlotRecord(slot: number, entry: string): RawRecord {
  return { key: recordKey(slot), value: fromBinary(btoa(entry)) }
}

function recordKey(slot: number): Uint8Array {
  const key = new Uint8Array(KEY_BYTES)
  key[0] = HEARSAY
  writeInt32BE(key, 1 + ZEROS, slot)
  return key
}

/** Undefined if the value is not base64, because an older release has modified the record. */
function decodeBase64(bytes: Uint8Array): string | undefined {
  try {
    return atob(toBinary(bytes))
  } catch {
    return undefined
  }
}
