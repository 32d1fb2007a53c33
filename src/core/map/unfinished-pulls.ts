/**
 * What unfinished pulls have shown about the keys that they delivered (R3 removals-last).
 *
 * Such a pull brings a value without the dead dots of the values that it replaced. A delete here
 * then names only the new value, and a stale peer could bring an old one back. But the responder
 * had seen the old one, and did not list it for the key. So if an item of a delivered key arrives
 * later, and the responder's context covers its dot, it was replaced by what has been here.
 *
 * A delivered key is recognized by a *witness*: a stored item that came with the pull. When a
 * witness is removed, its key is remembered instead.
 *
 * Each commit appends one record for each pull that it changes. The records of a pull are deleted
 * when the context covers the responder's.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import { decodeContext, encodeContext } from '../dots/codec.ts'
import { ACTOR_ENTRY_BYTES, INTERVAL_BYTES } from '../dots/context.ts'
import type { DotsByActor } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'
import { MutableDotSet } from '../dots/mutable-sets.ts'
import { UnfinishedPullRecord } from '../wire/messages.ts'
import { decodeAuxiliaryRecord, encodeAuxiliaryRecord } from './change-log/change-log.ts'
import type { Dot, Item } from './item.ts'
import type { RawBatch, RawRecord } from './records/raw-batch.ts'

/** The record numbers, between those of the tentative removals and those of the removed items. */
const FIRST_RECORD_NUMBER = 2 ** 31 + 2 ** 30
const RECORD_NUMBERS = 2 ** 29
/** Each item that arrives or is removed is looked up in every pull. Beyond this many, two are merged. */
const PULLS_MAX = 64
/** The memory of a remembered key beyond its bytes, and of a record. */
const ENTRY_BYTES = 64
const NO_BYTES = new Uint8Array(0)

/** The members of `Change` that are read here. */
interface PendingChange {
  possibleSuccessorsOf(item: Item): Item[]
  findUnseenDots(actor: ActorId, dots: Intervals): Intervals
}

/** All parts only grow, so the records of a pull can be merged in any order. */
class Evidence {
  /** The responder's context, for the actors of which it had dots that were missing here. */
  readonly seen = new MutableDotSet()
  /** The dots of the chunks that have arrived. Their items are the witnesses. */
  readonly delivered = new MutableDotSet()
  /** Those of `delivered` whose items came another way, or without all their siblings. */
  readonly excluded = new MutableDotSet()
  /** The keys whose witness was removed. */
  readonly removedKeys = new Set<string>()

  merge(more: Evidence): void {
    for (const part of DOT_PARTS)
      for (const [actor, dots] of more[part]) this[part].add(actor, dots)
    for (const key of more.removedKeys) this.removedKeys.add(key)
  }

  get bytes(): number {
    let bytes = 0
    for (const [, dots] of DOT_PARTS.flatMap((part) => [...this[part]]))
      bytes += ACTOR_ENTRY_BYTES + (INTERVAL_BYTES * dots.length) / 2
    for (const key of this.removedKeys) bytes += ENTRY_BYTES + key.length
    return bytes
  }

  encode(recordNumber: number, firstRecord: number): RawRecord {
    const record = {
      firstRecord,
      seen: encodeContext(new Map(this.seen)),
      delivered: encodeContext(new Map(this.delivered)),
      excluded: encodeContext(new Map(this.excluded)),
      removedKeys: Array.from(this.removedKeys, (key) => fromBinaryString(key)),
    }
    return encodeAuxiliaryRecord(recordNumber, UnfinishedPullRecord.encode(record))
  }
}

const DOT_PARTS = ['seen', 'delivered', 'excluded'] as const

export class UnfinishedPull {
  readonly all = new Evidence()
  /** The part of `all` that the store lacks. */
  unsaved: Evidence | undefined
  /** The numbers of its records. The first identifies the pull in the store. */
  readonly records: number[] = []
  /** An upper bound of its memory. */
  bytes = 0

  addDots(part: (typeof DOT_PARTS)[number], actor: ActorId, dots: Intervals): void {
    if (dots.length === 0) return
    for (const one of [this.all, (this.unsaved ??= new Evidence())]) one[part].add(actor, dots)
  }

  exclude({ actor, counter }: Dot): void {
    this.addDots('excluded', actor, [counter, counter])
  }

  rememberKey(key: string): void {
    for (const one of [this.all, (this.unsaved ??= new Evidence())]) one.removedKeys.add(key)
  }

  readonly isWitness = ({ actor, counter }: Dot): boolean =>
    this.all.delivered.covers(actor, counter) && !this.all.excluded.covers(actor, counter)
}

/**
 * Joins the keys of two pulls, with the dots that both responders had seen. That forgets only the
 * values that one of the two had not seen.
 */
function mergePulls(a: UnfinishedPull, b: UnfinishedPull): UnfinishedPull {
  const merged = new UnfinishedPull()
  for (const [actor, dots] of a.all.seen)
    merged.addDots(
      'seen',
      actor,
      intervals.subtract(dots, b.all.seen.countersNotInSet(actor, dots)),
    )
  for (const { all } of [a, b]) {
    for (const [actor, dots] of all.delivered)
      merged.addDots('delivered', actor, all.excluded.countersNotInSet(actor, dots))
    for (const key of all.removedKeys) merged.rememberKey(key)
  }
  merged.bytes = ENTRY_BYTES + merged.all.bytes
  return merged
}

/** The number of dots that only one of the two responders had seen. */
function countUnsharedDots(a: UnfinishedPull, b: UnfinishedPull): number {
  let count = 0
  for (const [one, other] of [
    [a, b],
    [b, a],
  ] as const)
    for (const [actor, dots] of one.all.seen)
      count += intervals.count(other.all.seen.countersNotInSet(actor, dots))
  return count
}

export class UnfinishedPulls {
  /** The pull with the latest chunk is last. */
  readonly #pulls = new Set<UnfinishedPull>()
  /** A pull that was dropped has missed arrivals since, so it must not return. */
  readonly #dropped = new WeakSet<UnfinishedPull>()
  #obsoleteRecords: number[] = []
  #nextRecord = FIRST_RECORD_NUMBER
  readonly #bytesMax: () => number

  constructor(bytesMax: () => number) {
    this.#bytesMax = bytesMax
  }

  get size(): number {
    return this.#pulls.size
  }

  /** Call it before the items of a chunk are added. */
  addChunk(change: PendingChange, pull: UnfinishedPull, ranges: DotsByActor): void {
    if (this.#dropped.has(pull)) return
    // The pulls of a full replica may change nothing, so that no commit enforces the limits.
    if (this.#pulls.size > PULLS_MAX && !this.#pulls.has(pull)) this.#enforceLimits()
    this.#pulls.delete(pull)
    this.#pulls.add(pull)
    for (const [actor, dots] of ranges)
      pull.addDots('delivered', actor, change.findUnseenDots(actor, dots))
  }

  /**
   * Whether a pull has shown that an unseen item was replaced by one that has been here. Call it for
   * every unseen item of a peer, because one that is stored must not become a witness.
   *
   * @param source the pull whose chunk has the item, if any
   */
  isReplaced(change: PendingChange, item: Item, source?: UnfinishedPull): boolean {
    for (const pull of this.#pulls) {
      if (pull === source) continue
      const { key } = item
      const wasSeen = pull.all.seen.covers(item.actor, item.counter)
      if (
        wasSeen &&
        (pull.all.removedKeys.has(key) || change.possibleSuccessorsOf(item).some(pull.isWitness))
      )
        return true
      if (pull.isWitness(item)) pull.exclude(item)
    }
    return false
  }

  /** Whether the item with this dot would be taken as replaced, and its key has lost the witness. */
  hasRemovedReplacementOf(key: string, { actor, counter }: Dot): boolean {
    for (const { all } of this.#pulls)
      if (all.removedKeys.has(key) && all.seen.covers(actor, counter)) return true
    return false
  }

  onRemoved(item: Item): void {
    for (const pull of this.#pulls) if (pull.isWitness(item)) pull.rememberKey(item.key)
  }

  /** Drops the pulls of which no dot is missing any more. */
  dropFinished(change: PendingChange): void {
    const isCovered = ([actor, dots]: [ActorId, Intervals]): boolean =>
      change.findUnseenDots(actor, dots).length === 0
    for (const pull of this.#pulls) if ([...pull.all.seen].every(isCovered)) this.#drop(pull)
  }

  /** Call it when items may have arrived unnoticed, or dots leave the context. */
  clear(): void {
    for (const pull of this.#pulls) this.#drop(pull)
  }

  #drop(pull: UnfinishedPull): void {
    this.#pulls.delete(pull)
    this.#dropped.add(pull)
    this.#obsoleteRecords = this.#obsoleteRecords.concat(pull.records)
  }

  addRecordsToBatch({ puts, deletes }: RawBatch): void {
    for (const pull of this.#pulls)
      if (pull.unsaved !== undefined) pull.bytes += ENTRY_BYTES + pull.unsaved.bytes
    this.#enforceLimits()
    for (const { unsaved, records } of this.#pulls) {
      if (unsaved === undefined) continue
      records.push(this.#nextRecord)
      puts.push(unsaved.encode(this.#nextRecord, records[0]!))
      this.#nextRecord = recordNumberAfter(this.#nextRecord)
    }
    for (const number of this.#obsoleteRecords)
      deletes.push(encodeAuxiliaryRecord(number, NO_BYTES).key)
  }

  /** Merges the two most similar neighbours in the older half, where no pull is likely to go on. */
  #mergeTwoPulls(): void {
    const pulls = [...this.#pulls]
    const older = pulls.slice(0, Math.max(2, pulls.length / 2))
    const losses = older.slice(1).map((pull, at) => countUnsharedDots(older[at]!, pull))
    const at = losses.indexOf(Math.min(...losses))
    const [a, b] = pulls.splice(at, 2, mergePulls(pulls[at]!, pulls[at + 1]!))
    this.#drop(a!)
    this.#drop(b!)
    this.#pulls.clear()
    for (const pull of pulls) this.#pulls.add(pull)
  }

  /** If memory is short, the pull that has shown the least goes first. */
  #enforceLimits(): void {
    if (this.#pulls.size === 0) return
    while (this.#pulls.size > PULLS_MAX) this.#mergeTwoPulls()
    const largestFirst = [...this.#pulls].sort((a, b) => b.bytes - a.bytes)
    let room = this.#bytesMax()
    for (const pull of largestFirst) {
      if (pull.bytes > room) this.#drop(pull)
      else room -= pull.bytes
    }
  }

  /** Only `Change.apply` may call this, after the commit. */
  onCommitted(): void {
    if (this.#obsoleteRecords.length > 0) this.#obsoleteRecords = []
    for (const pull of this.#pulls) pull.unsaved = undefined
  }

  toStoreRecords(): RawRecord[] {
    return [...this.#pulls].flatMap(({ all, records: [first] }) =>
      first === undefined ? [] : [all.encode(first, first)],
    )
  }

  /** Loads a record from the store. False if it is not one of these. */
  tryLoadRecord(record: RawRecord): boolean {
    const last = FIRST_RECORD_NUMBER + RECORD_NUMBERS - 1
    const { recordNumber, bytes } = decodeAuxiliaryRecord(record, FIRST_RECORD_NUMBER, last) ?? {}
    if (recordNumber === undefined) return false
    this.#nextRecord = recordNumberAfter(recordNumber)
    const { firstRecord, evidence } = decodeRecord(bytes!) ?? {}
    if (firstRecord === recordNumber) this.#pulls.add(new UnfinishedPull())
    const pull = [...this.#pulls].find(
      ({ records }) => (records[0] ?? recordNumber) === firstRecord,
    )
    if (pull === undefined || evidence === undefined) this.#obsoleteRecords.push(recordNumber)
    else {
      pull.records.push(recordNumber)
      pull.all.merge(evidence)
      pull.bytes += ENTRY_BYTES + evidence.bytes
    }
    return true
  }
}

function recordNumberAfter(number: number): number {
  return FIRST_RECORD_NUMBER + ((number + 1 - FIRST_RECORD_NUMBER) % RECORD_NUMBERS)
}

/** Undefined if the record is malformed. */
function decodeRecord(bytes: Uint8Array): { firstRecord: number; evidence: Evidence } | undefined {
  let record: UnfinishedPullRecord
  try {
    record = UnfinishedPullRecord.decode(bytes)
  } catch {
    return undefined
  }
  const evidence = new Evidence()
  for (const part of DOT_PARTS) {
    const dotsByActor = decodeContext(record[part])
    if (dotsByActor === undefined) return undefined
    for (const [actor, dots] of dotsByActor) evidence[part].add(actor, dots)
  }
  for (const key of record.removedKeys) evidence.removedKeys.add(toBinaryString(key))
  return { firstRecord: record.firstRecord, evidence }
}
