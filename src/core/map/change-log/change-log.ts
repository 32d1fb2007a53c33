/**
 * The change log: which keys the latest commits changed, for watchers that reconnect.
 *
 * A state of the map is named by the hash in the store's record of sums (`record-layout.ts`), which is in every batch. An entry
 * is in the batch that it describes, and names the state before and after it. A watcher that names the last state it knows
 * gets everything that has changed since, if entries lead from there to the current state. So it misses nothing when
 * another history led here: an older copy of the store, a restored backup, or commits of a version without this log.
 *
 * Changes that a commit added are written as dots. If the item of a dot is still held, it names its key. Any other was
 * removed by a later commit, which has its own entry. Only keys that lost values and got none are written by name.
 *
 * A commit can write cells again that read as before (`data-types/write/renewed.ts`). Only a watcher that does not know the
 * contents yet is notified of these. So the entry has their old dots, too: an earlier entry that names one of them leads to the
 * cells of the later one.
 *
 * In the store the entries are a ring buffer of records. They look like hearsay of actors that begin with zeros, because version
 * 0.1.0 ignores such records. It would take a record of an unknown kind for damage.
 */
import { fromBinary, toBinary } from '../../dots/bytes.ts'
import type { ActorId } from '../../dots/bytes.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'
import { rangesOf } from '../../dots/intervals.ts'
import {
  dotsOf,
  encodeEntry,
  placeOf,
  renewalsOf,
  sectionsOf,
  stateAfter,
  stateBefore,
  STATE_BYTES,
  supersededOf,
} from './change-entry.ts'
import type { Changed } from './change-entry.ts'
import type { Item } from '../item.ts'
import { lane, setLane } from '../item.ts'
import type { RawBatch, RawRecord } from '../records/raw-batch.ts'
import { addLast } from '../write-order.ts'
import { RenewalIndex } from './renewals.ts'
import type { Dots, Renewal } from './renewals.ts'

/**
 * `entries` limits the commits, because each costs some 7 µs of CPU time at the next start. `bytes` limits all entries together, for
 * deletes of very many keys.
 */
const LIMITS = { entries: 16_384, bytes: 8 * 1024 * 1024 }
/** Entries that one step reads, so that nothing else waits for long. */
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
  /** The oldest first. Those before `#forgotten` do not belong to the log any more. */
  #entries: string[] = []
  #forgotten = 0
  #bytes = 0
  /** The renewals of all entries, the oldest first. */
  #renewals: Renewal[] = []
  /** Made when a watcher needs it. Undefined after the renewals have changed. */
  #renewalIndex: RenewalIndex | undefined
  #state = ''
  /** Number of the record that the next entry gets. */
  #slot = 0
  /** The entry of the batch in progress. */
  #next: string | undefined
  #nextRenews = false
  /** How many of the oldest entries that batch deletes. */
  #surplus = 0
  readonly #loaded = new Map<string, { slot: number; entry: string }>()

  /** @param bytesMax what the log may take now, if that is less than usual */
  constructor(limits = LIMITS, bytesMax = (): number => Infinity) {
    this.#limits = limits
    this.#bytesMax = bytesMax
  }

  /** The current state. */
  get state(): string {
    return this.#state
  }

  /** Accepts an entry from the store. */
  load({ key, value }: RawRecord): void {
    const entry = decodeBase64(value)
    if (entry === undefined || entry.length < 2 * STATE_BYTES) return
    this.#loaded.set(stateAfter(entry), { slot: slotOf(key), entry })
  }

  /** Begins in a state of the map, with the entries that lead to it. */
  begin(state: string): void {
    if (state === this.#state) return
    const entries: string[] = []
    const latest = this.#loaded.get(state)
    let next = latest
    while (next !== undefined) {
      const { slot, entry } = next
      entries.push(entry)
      this.#loaded.delete(stateAfter(entry))
      next = this.#loaded.get(stateBefore(entry))
      if (next !== undefined && this.#wrapSlot(next.slot + 1) !== slot) next = undefined
    }
    this.#loaded.clear()
    this.#entries = entries.reverse()
    this.#renewals = this.#entries.flatMap(renewalsOf)
    this.#renewalIndex = undefined
    this.#forgotten = 0
    this.#bytes = entries.reduce((sum, entry) => sum + entry.length, 0)
    this.#slot = latest === undefined ? 0 : this.#wrapSlot(latest.slot + 1)
    this.#state = state
  }

  /** Adds to a batch the entry for its changes. `state` is the one after it. */
  write(batch: RawBatch, change: Changed, state: string): void {
    this.#next = state === this.#state ? undefined : encodeEntry(change, this.#state, state)
    if (this.#next === undefined) return
    this.#nextRenews = (change.renewed?.size ?? 0) > 0
    const count = this.#entries.length - this.#forgotten
    this.#surplus = this.#surplusFor(this.#next)
    for (let oldest = 0; oldest < this.#surplus; oldest++) {
      const slot = this.#wrapSlot(this.#slot - count + oldest)
      if (slot !== this.#slot) batch.deletes.push(recordKey(slot))
    }
    batch.puts.push(recordOf(this.#slot, this.#next))
  }

  /** The latest batch is in the store. */
  committed(): void {
    const entry = this.#next
    if (entry === undefined) return
    for (let left = this.#surplus; left > 0; left--) this.#forget()
    this.#entries.push(entry)
    if (this.#nextRenews) {
      this.#renewals.push(...renewalsOf(entry))
      this.#renewalIndex = undefined
    }
    this.#bytes += entry.length
    this.#state = stateAfter(entry)
    this.#slot = this.#wrapSlot(this.#slot + 1)
    this.#next = undefined
  }

  /** The whole log, for a store that is written again. */
  *records(): Generator<RawRecord> {
    const { length } = this.#entries
    for (let at = this.#forgotten; at < length; at++) {
      yield recordOf(this.#wrapSlot(this.#slot - length + at), this.#entries[at]!)
    }
  }

  /**
   * Keys that changed after a state, and the state up to which these are all; the next call continues from there. It ends
   * with the commit that brings the number of keys to `wanted`. Undefined if the log does not know that state, or no longer
   * does. The keys have the order of their latest changes.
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
    while (at >= this.#forgotten && !entries[at]!.startsWith(state)) at--
    if (at < this.#forgotten || state.length !== STATE_BYTES) return undefined
    const end = Math.min(entries.length, at + ENTRIES_PER_STEP)
    const reached = new Set<Renewal>()
    for (; at < end && keys.size < wanted; at++) {
      for (const key of this.#keysOf(entries[at]!, held, reached)) addLast(keys, key)
    }
    return { keys, state: stateAfter(entries[at - 1]!) }
  }

  /** The entries of the log of superseded dots; undefined for a commit of a release that keeps no order. */
  *supersededLatestFirst(): Generator<Uint8Array | undefined, undefined> {
    for (let at = this.#entries.length - 1; at >= this.#forgotten; at--) {
      yield supersededOf(this.#entries[at]!)
    }
  }

  /** How many of the oldest entries must be forgotten to make room for one more. */
  #surplusFor({ length }: string): number {
    const bytesMax = Math.min(this.#limits.bytes, this.#bytesMax())
    let bytes = this.#bytes + length
    let at = this.#forgotten
    const first = this.#entries.length + 1 - this.#limits.entries
    while (at < this.#entries.length && (at < first || bytes > bytesMax)) {
      bytes -= this.#entries[at++]!.length
    }
    return at - this.#forgotten
  }

  /** Number of a record in the ring. */
  #wrapSlot(slot: number): number {
    const { entries } = this.#limits
    return (slot + entries) % entries
  }

  /** The keys that an entry has changed, without those that renewals in `reached` have already led to. */
  *#keysOf(entry: string, held: HeldItems, reached: Set<Renewal>): Generator<string> {
    const [added, gone = [], , , [places = ''] = []] = sectionsOf(entry)
    const dots = dotsOf(added!)
    let next = 0
    for (const { key, place } of keysHeld(dots, held)) {
      while (placeOf(places, next) <= place) yield gone[next++]!
      yield key
    }
    yield* gone.slice(next)
    if (this.#renewals.length === 0) return
    // Cells that had one of these dots before they were written again, and some that were written again together with them.
    this.#renewalIndex ??= new RenewalIndex(this.#renewals)
    for (const { fresh } of this.#renewalIndex.from(dots, reached)) {
      for (const { key } of keysHeld(fresh, held)) yield key
    }
  }

  #forget(): void {
    if (this.#renewals[0]?.entry === this.#entries[this.#forgotten]) {
      this.#renewals.shift()
      this.#renewalIndex = undefined
    }
    this.#bytes -= this.#entries[this.#forgotten]!.length
    this.#entries[this.#forgotten++] = ''
    if (2 * this.#forgotten < this.#entries.length) return
    this.#entries = this.#entries.slice(this.#forgotten)
    this.#forgotten = 0
  }
}

/** Whether a record of hearsay is an entry of the log. */
export function isEntry({ key }: RawRecord): boolean {
  return key.length === KEY_BYTES && key.subarray(1, 1 + ZEROS).every((byte) => byte === 0)
}

/** A record that looks like an entry, so that older releases ignore it too. Its number is outside of the ring. */
export function sideRecord(slot: number, bytes: Uint8Array): RawRecord {
  return recordOf(slot, toBinary(bytes))
}

/** The content of such a record; undefined unless its number is in `from`..`to`. */
export function sideRecordIn(
  { key, value }: RawRecord,
  from: number,
  to = from,
): { slot: number; bytes: Uint8Array } | undefined {
  const slot = slotOf(key)
  if (slot < from || slot > to) return undefined
  return { slot, bytes: fromBinary(decodeBase64(value) ?? '') }
}

export function watermarksRecord(bytes: Uint8Array): RawRecord {
  return sideRecord(WATERMARKS_SLOT, bytes)
}

/** The watermarks in their record; undefined for any other entry. */
export function watermarksIn(record: RawRecord): Uint8Array | undefined {
  return sideRecordIn(record, WATERMARKS_SLOT)?.bytes
}

function slotOf(key: Uint8Array): number {
  return lane(key, 1 + ZEROS) >>> 0
}

/** `place`: how many of the dots come before that of the key. */
function* keysHeld(dots: Dots, held: HeldItems): Generator<{ key: string; place: number }> {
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

function recordOf(slot: number, entry: string): RawRecord {
  return { key: recordKey(slot), value: fromBinary(btoa(entry)) }
}

function recordKey(slot: number): Uint8Array {
  const key = new Uint8Array(KEY_BYTES)
  key[0] = HEARSAY
  setLane(key, 1 + ZEROS, slot)
  return key
}

/** Undefined for a record that an older version has changed. */
function decodeBase64(bytes: Uint8Array): string | undefined {
  try {
    return atob(toBinary(bytes))
  } catch {
    return undefined
  }
}
