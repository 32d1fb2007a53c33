/**
 * The change log: the keys that recent commits changed, so that a watcher can resume after a
 * reconnect.
 *
 * Each state of the map has a state id: the hash in the metadata record (`record-layout.ts`). A log
 * entry is written atomically with its commit, and holds the state ids before and after that
 * commit. A watcher can resume only if a chain of entries leads from its last state id to the
 * current one. The chain breaks if the store was replaced by an older copy or a backup, or was
 * written by a release without this log. So a watcher never misses changes silently.
 *
 * Added items are logged as dots. If the replica still stores the item, the dot resolves to its
 * key. Otherwise a later commit removed the item, and that commit has its own entry. Only keys that
 * lost values and gained none are logged by name.
 *
 * Compaction or a TTL change may store an unchanged value again under a new dot. Watchers are not
 * notified of such a no-op rewrite (`data-types/write/no-op-rewrites.ts`). But a watcher may have
 * missed the original write, whose dot now resolves to no key. So the rewrite's entry lists the old
 * and the new dots: the old dot leads to the new one, which resolves to the key.
 *
 * On disk the entries form a ring buffer of numbered records. The loader treats an unknown
 * record type as corruption, so they reuse the type of `second-hand-removals.ts`, whose keys are
 * actor ids. Each entry's key is a made-up actor id: 12 zero bytes and the record number.
 */
import { fromBinaryString, toBinaryString } from '../../dots/bytes.ts'
import type { ActorId } from '../../dots/bytes.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'
import { rangesOf } from '../../dots/intervals.ts'
import {
  decodeDotsPerActor,
  encodeChangeLogEntry,
  countItemsAddedBeforeDelete,
  parseNoOpRewrites,
  parseLogEntrySections,
  mapStateIdAfterCommit,
  mapStateIdBeforeCommit,
  STATE_ID_BYTES,
  extractSupersededDots,
} from './change-entry.ts'
import type { LoggedChange } from './change-entry.ts'
import type { Item } from '../../items/item.ts'
import { readInt32BE, writeInt32BE } from '../../items/item.ts'
import type { RawBatch, RawRecord } from '../records/raw-batch.ts'
import { addOrMoveToEnd } from '../write-order.ts'
import { NoOpRewriteIndex } from './no-op-rewrite-index.ts'
import type { DotsByActor, NoOpRewrite } from './no-op-rewrite-index.ts'

/**
 * `entries` limits the number of commits, because each costs about 7 µs of CPU time at startup.
 * `bytes` limits the total size, which matters for mass deletes.
 */
const LIMITS = { entries: 16_384, bytes: 8 * 1024 * 1024 }
/** Maximum number of entries that one call of `since` reads, to avoid blocking the event loop. */
const ENTRIES_PER_READ = 2048

const RECORD_TYPE = 0x68
const KEY_ZERO_BYTES = 12
const KEY_BYTES = 1 + ACTOR_BYTES
const WATERMARKS_RECORD_NUMBER = 2 ** 32 - 1

interface StoredItems {
  fromDot(actor: ActorId, from: number): Iterable<Item>
}

export class ChangeLog {
  readonly #limits: typeof LIMITS
  readonly #bytesMax: () => number
  /** The encoded log entries, oldest first. The first `#evictedCount` have been evicted. */
  #entries: string[] = []
  #evictedCount = 0
  #bytes = 0
  /**
   * The logged commits that stored unchanged values again under new dots, as compaction or a TTL
   * change does. Oldest first.
   */
  #rewrites: NoOpRewrite[] = []
  /** Finds `#rewrites` by old dot. Built when a watcher resumes; reset when `#rewrites` changes. */
  #rewriteIndex: NoOpRewriteIndex | undefined
  #stateId = ''
  /** The ring buffer slot of the next entry. */
  #nextSlot = 0
  /** The log entry of the commit that is being written to the store. */
  #pendingEntry: string | undefined
  #pendingHasRewrites = false
  /** How many of the oldest log entries are evicted to make room for `#pendingEntry`. */
  #pendingEvictionCount = 0
  readonly #loadedByStateId = new Map<string, { slot: number; entry: string }>()

  /** The log's size limit is the smaller of `limits.bytes` and the current `bytesMax()`. */
  constructor(limits = LIMITS, bytesMax = (): number => Infinity) {
    this.#limits = limits
    this.#bytesMax = bytesMax
  }

  /** The hash that identifies the map's current state. Watchers use it as their resume cursor. */
  get state(): string {
    return this.#stateId
  }

  /** Loads one log entry from the store. Call `startAtState` after loading all of them. */
  loadEntry({ key, value }: RawRecord): void {
    const entry = decodeBase64(value)
    if (entry === undefined || entry.length < 2 * STATE_ID_BYTES) return
    this.#loadedByStateId.set(mapStateIdAfterCommit(entry), { slot: recordNumberOfKey(key), entry })
  }

  /**
   * Initializes the log from the loaded entries. `stateId` identifies the map's current state. Each
   * entry names the states before and after its commit, so the method walks backwards from
   * `stateId`. It keeps the entries up to the first break in that chain, and discards the rest.
   */
  startAtState(stateId: string): void {
    if (stateId === this.#stateId) return
    const entries: string[] = []
    const latest = this.#loadedByStateId.get(stateId)
    let next = latest
    while (next !== undefined) {
      const { slot, entry } = next
      entries.push(entry)
      this.#loadedByStateId.delete(mapStateIdAfterCommit(entry))
      next = this.#loadedByStateId.get(mapStateIdBeforeCommit(entry))
      if (next !== undefined && this.#wrapSlot(next.slot + 1) !== slot) next = undefined
    }
    this.#loadedByStateId.clear()
    this.#entries = entries.reverse()
    this.#rewrites = this.#entries.flatMap(parseNoOpRewrites)
    this.#rewriteIndex = undefined
    this.#evictedCount = 0
    this.#bytes = entries.reduce((sum, entry) => sum + entry.length, 0)
    this.#nextSlot = latest === undefined ? 0 : this.#wrapSlot(latest.slot + 1)
    this.#stateId = stateId
  }

  /**
   * Adds a commit's log entry to its write batch. `newStateId` is the id of the map's state after
   * the commit.
   */
  addEntryToBatch(batch: RawBatch, change: LoggedChange, newStateId: string): void {
    this.#pendingEntry =
      newStateId === this.#stateId
        ? undefined
        : encodeChangeLogEntry(change, this.#stateId, newStateId)
    if (this.#pendingEntry === undefined) return
    this.#pendingHasRewrites = (change.noOpRewrittenKeys?.size ?? 0) > 0
    const count = this.#entries.length - this.#evictedCount
    this.#pendingEvictionCount = this.#countEntriesToEvict(this.#pendingEntry)
    for (let oldest = 0; oldest < this.#pendingEvictionCount; oldest++) {
      const slot = this.#wrapSlot(this.#nextSlot - count + oldest)
      if (slot !== this.#nextSlot) batch.deletes.push(encodeNumberedKey(slot))
    }
    batch.puts.push(encodeBase64Record(this.#nextSlot, this.#pendingEntry))
  }

  /** Appends the pending log entry in memory, once its commit is in the store. */
  onCommitted(): void {
    const entry = this.#pendingEntry
    if (entry === undefined) return
    for (let left = this.#pendingEvictionCount; left > 0; left--) this.#evictOldest()
    this.#entries.push(entry)
    if (this.#pendingHasRewrites) {
      this.#rewrites.push(...parseNoOpRewrites(entry))
      this.#rewriteIndex = undefined
    }
    this.#bytes += entry.length
    this.#stateId = mapStateIdAfterCommit(entry)
    this.#nextSlot = this.#wrapSlot(this.#nextSlot + 1)
    this.#pendingEntry = undefined
  }

  /** All log entries as store records, for rewriting a store. */
  *toStoreRecords(): Generator<RawRecord> {
    const { length } = this.#entries
    for (let at = this.#evictedCount; at < length; at++) {
      yield encodeBase64Record(this.#wrapSlot(this.#nextSlot - length + at), this.#entries[at]!)
    }
  }

  /**
   * Returns the keys that changed after the map state with the id `state`, ordered by their latest
   * change, and the state id from which the next call continues. Stops after the commit that brings
   * the number of keys to `wantedKeyCount`. Undefined if `state` is unknown or has been evicted.
   */
  since(
    state: string,
    storedItems: StoredItems,
    wantedKeyCount: number,
  ): { keys: Set<string>; state: string } | undefined {
    const keys = new Set<string>()
    if (state === this.#stateId) return { keys, state }
    const entries = this.#entries
    let at = this.#indexOfCommitAfter(state)
    if (at === undefined) return undefined
    const end = Math.min(entries.length, at + ENTRIES_PER_READ)
    const visited = new Set<NoOpRewrite>()
    for (; at < end && keys.size < wantedKeyCount; at++) {
      for (const key of this.#keysChangedBy(entries[at]!, storedItems, visited))
        addOrMoveToEnd(keys, key)
    }
    return { keys, state: mapStateIdAfterCommit(entries[at - 1]!) }
  }

  /** Whether logged commits lead from the state with this id to the current one. */
  leadsFrom(state: string): boolean {
    return state === this.#stateId || this.#indexOfCommitAfter(state) !== undefined
  }

  #indexOfCommitAfter(state: string): number | undefined {
    if (state.length !== STATE_ID_BYTES) return undefined
    for (let at = this.#entries.length - 1; at >= this.#evictedCount; at--)
      if (this.#entries[at]!.startsWith(state)) return at
    return undefined
  }

  /**
   * For each logged commit, newest first, yields the encoded dots that the commit superseded
   * (`map/watermarks/superseded-log.ts`). Yields undefined for a commit by a release that did not log them.
   */
  *supersededDotsNewestFirst(): Generator<Uint8Array | undefined, undefined> {
    for (let at = this.#entries.length - 1; at >= this.#evictedCount; at--)
      yield extractSupersededDots(this.#entries[at]!)
  }

  get oldestSupersededDots(): Uint8Array | undefined {
    return extractSupersededDots(this.#entries[this.#evictedCount] ?? '')
  }

  /** How many of the oldest log entries must be evicted to make room for the given new entry. */
  #countEntriesToEvict({ length }: string): number {
    const bytesMax = Math.min(this.#limits.bytes, this.#bytesMax())
    let bytes = this.#bytes + length
    let at = this.#evictedCount
    const first = this.#entries.length + 1 - this.#limits.entries
    while (at < this.#entries.length && (at < first || bytes > bytesMax)) {
      bytes -= this.#entries[at++]!.length
    }
    return at - this.#evictedCount
  }

  #wrapSlot(slot: number): number {
    return (slot + this.#limits.entries) % this.#limits.entries
  }

  /**
   * Yields the keys that one logged commit changed. The log names added items by dot, so their keys
   * are looked up in `storedItems`. Skips the no-op rewrites in `visited`, whose keys were already
   * yielded for another commit.
   */
  *#keysChangedBy(
    entry: string,
    storedItems: StoredItems,
    visited: Set<NoOpRewrite>,
  ): Generator<string> {
    const [added, deletedKeys = [], , , [deletePositions = ''] = []] = parseLogEntrySections(entry)
    const dots = decodeDotsPerActor(added!)
    let next = 0
    for (const { key, place } of resolveDotsToKeys(dots, storedItems)) {
      while (countItemsAddedBeforeDelete(deletePositions, next) <= place) yield deletedKeys[next++]!
      yield key
    }
    yield* deletedKeys.slice(next)
    if (this.#rewrites.length === 0) return
    // The loop above misses an item that compaction or a TTL change has since moved to a new dot. A
    // rewrite does not record which old dot became which new one, so yield the keys of all its new
    // dots. Extra keys are harmless.
    this.#rewriteIndex ??= new NoOpRewriteIndex(this.#rewrites)
    for (const { newDots } of this.#rewriteIndex.findRewritesTransitively(dots, visited)) {
      for (const { key } of resolveDotsToKeys(newDots, storedItems)) yield key
    }
  }

  #evictOldest(): void {
    if (this.#rewrites[0]?.logEntry === this.#entries[this.#evictedCount]) {
      this.#rewrites.shift()
      this.#rewriteIndex = undefined
    }
    this.#bytes -= this.#entries[this.#evictedCount]!.length
    this.#entries[this.#evictedCount++] = ''
    if (2 * this.#evictedCount < this.#entries.length) return
    this.#entries = this.#entries.slice(this.#evictedCount)
    this.#evictedCount = 0
  }
}

/**
 * Whether a store record of type `h` is a change log entry, or auxiliary data disguised as one. The
 * other records of that type belong to `second-hand-removals.ts`.
 */
export function isChangeLogRecord({ key }: RawRecord): boolean {
  return key.length === KEY_BYTES && key.subarray(1, 1 + KEY_ZERO_BYTES).every((byte) => byte === 0)
}

/**
 * Encodes auxiliary data, such as the watermarks, as a store record. To allow downgrades, the
 * record is disguised as a change log entry. An older release skips an entry that it cannot use,
 * but would treat a new record type as corruption. `recordNumber` must lie outside the log's ring
 * buffer.
 */
export function encodeAuxiliaryRecord(recordNumber: number, bytes: Uint8Array): RawRecord {
  return encodeBase64Record(recordNumber, toBinaryString(bytes))
}

/** Decodes auxiliary data. Undefined if the record's number is outside the given range. */
export function decodeAuxiliaryRecord(
  { key, value }: RawRecord,
  minNumber: number,
  maxNumber = minNumber,
): { recordNumber: number; bytes: Uint8Array } | undefined {
  const recordNumber = recordNumberOfKey(key)
  if (recordNumber < minNumber || recordNumber > maxNumber) return undefined
  return { recordNumber, bytes: fromBinaryString(decodeBase64(value) ?? '') }
}

export function encodeWatermarksRecord(bytes: Uint8Array): RawRecord {
  return encodeAuxiliaryRecord(WATERMARKS_RECORD_NUMBER, bytes)
}

/** The encoded watermarks, or undefined if this is not the watermarks record. */
export function decodeWatermarksRecord(record: RawRecord): Uint8Array | undefined {
  return decodeAuxiliaryRecord(record, WATERMARKS_RECORD_NUMBER)?.bytes
}

function recordNumberOfKey(key: Uint8Array): number {
  return readInt32BE(key, 1 + KEY_ZERO_BYTES) >>> 0
}

/** Resolves dots to the keys of stored items. `place` is the dot's index within `dots`. */
function* resolveDotsToKeys(
  dots: DotsByActor,
  storedItems: StoredItems,
): Generator<{ key: string; place: number }> {
  let before = 0
  for (const [actor, intervals] of dots) {
    for (const { from, to } of rangesOf(intervals)) {
      for (const item of storedItems.fromDot(actor, from)) {
        if (item.actor !== actor || item.counter > to) break
        yield { key: item.key, place: before + item.counter - from }
      }
      before += to - from + 1
    }
  }
}

function encodeBase64Record(recordNumber: number, binaryString: string): RawRecord {
  return { key: encodeNumberedKey(recordNumber), value: fromBinaryString(btoa(binaryString)) }
}

function encodeNumberedKey(recordNumber: number): Uint8Array {
  const key = new Uint8Array(KEY_BYTES)
  key[0] = RECORD_TYPE
  writeInt32BE(key, 1 + KEY_ZERO_BYTES, recordNumber)
  return key
}

/**
 * Decodes the value of a change log record; undefined if it is not valid base64. That can happen
 * after a downgrade: release 0.1.0 takes these records for another type, and may re-encode them.
 */
function decodeBase64(bytes: Uint8Array): string | undefined {
  try {
    return atob(toBinaryString(bytes))
  } catch {
    return undefined
  }
}
