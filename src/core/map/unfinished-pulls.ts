/**
 * What unfinished pulls have shown about the keys that they delivered (R3 removals-last).
 *
 * Such a pull brings a value without the dead dots of the values that it replaced. A delete here
 * then names only the new value, and a stale peer could bring an old one back. But the responder
 * had seen the old one, and did not list it for the key. So if an item of a delivered key arrives
 * later, and the responder's context covers its dot, it was replaced by what has been here.
 *
 * A delivered key is recognized by a *witness*: a stored item that came with the pull. When a
 * witness is removed, its key is remembered instead. A peer that pulls such a key gets the record
 * too (`pull/key-contexts.ts`).
 *
 * Each commit appends one record for each pull that it changes. The records of a pull are deleted
 * when the context covers the responder's.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import { decodeContext, encodeContext } from '../dots/codec.ts'
import { ACTOR_ENTRY_BYTES, INTERVAL_BYTES, intervalsOfActor } from '../dots/context.ts'
import type { CausalContextView, DotsByActor } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'
import { MutableDotSet } from '../dots/mutable-sets.ts'
import { UnfinishedPullRecord } from '../wire/messages.ts'
import { decodeAuxiliaryRecord, encodeAuxiliaryRecord } from './change-log/change-log.ts'
import type { Dot, Item } from '../items/item.ts'
import type { RawBatch, RawRecord } from './records/raw-batch.ts'

/** The record numbers, between those of the tentative removals and those of the removed items. */
const FIRST_RECORD_NUMBER = 2 ** 31 + 2 ** 30
const RECORD_NUMBERS = 2 ** 29
/** Beyond this many records some are merged. The lower number holds when their memory is short. */
export const PULLS_MAX = 512
const PULLS_MAX_WHEN_SHORT = 64
/** The memory of a remembered key beyond its bytes, and of a record. */
const ENTRY_BYTES = 64
const NO_BYTES = new Uint8Array(0)

/** The members of `Change` that are read here. */
interface PendingChange {
  possibleSuccessorsOf(item: Item): Item[]
  findUnseenDots(actor: ActorId, dots: Intervals): Intervals
}

/** The members of `Replica` that are read here. */
interface StoredItems {
  siblings(key: string): Item[]
  heldOf(dots: DotsByActor): Iterable<Item>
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

  merge(more: Evidence, parts: readonly (typeof DOT_PARTS)[number][] = DOT_PARTS): void {
    for (const part of parts) for (const [actor, dots] of more[part]) this[part].add(actor, dots)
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
  all = new Evidence()
  /** The part of `all` that the store lacks. */
  unsaved: Evidence | undefined
  /** The keys that only the commit in progress has removed. A crash would undo that, so no peer may learn of it. */
  readonly uncommittedKeys = new Set<string>()
  /** The numbers of its records. The first identifies the pull in the store. */
  records: number[] = []
  /** False if each delivered dot is that of an item, so that no other item can pass for a witness. */
  hasDeadDots = true
  /** An upper bound of its memory. */
  bytes = 0

  addDots(part: (typeof DOT_PARTS)[number], actor: ActorId, dots: Intervals): void {
    if (dots.length === 0) return
    for (const one of [this.all, (this.unsaved ??= new Evidence())]) one[part].add(actor, dots)
  }

  /** Forgets the delivered keys, which another record has now. The pull itself may go on. */
  forgetKeys(): void {
    const { seen } = this.all
    Object.assign(this, { all: new Evidence(), unsaved: undefined, records: [], bytes: 0 })
    this.uncommittedKeys.clear()
    for (const [actor, dots] of seen) this.addDots('seen', actor, dots)
  }

  exclude({ actor, counter }: Dot): void {
    this.addDots('excluded', actor, [counter, counter])
  }

  rememberKey(key: string, isCommitted = false): void {
    if (isCommitted) this.uncommittedKeys.delete(key)
    else if (!this.all.removedKeys.has(key)) this.uncommittedKeys.add(key)
    for (const one of [this.all, (this.unsaved ??= new Evidence())]) one.removedKeys.add(key)
  }

  readonly isWitness = ({ actor, counter }: Dot): boolean =>
    this.all.delivered.covers(actor, counter) && !this.all.excluded.covers(actor, counter)
}

/** Some pulls whose keys are to share one record, and the dots that all their responders had seen. */
interface MergeGroup {
  pulls: UnfinishedPull[]
  seen: Map<ActorId, Intervals>
}

/** The number of dots that only one of two groups has. Their merge forgets those. */
function countUnsharedDots(a: MergeGroup, b: MergeGroup): number {
  let count = 0
  for (const [one, other] of [
    [a, b],
    [b, a],
  ] as const)
    for (const [actor, dots] of one.seen)
      count += intervals.countMissing(dots, intervalsOfActor(other.seen, actor))
  return count
}

/** Merges the two most similar neighbours in the older half. */
function mergeTwoGroups(groups: MergeGroup[]): void {
  const older = groups.slice(0, Math.max(2, groups.length / 2))
  const losses = older.slice(1).map((group, at) => countUnsharedDots(older[at]!, group))
  const at = losses.indexOf(Math.min(...losses))
  const [a, b] = [groups[at]!, groups[at + 1]!]
  const seen = new Map<ActorId, Intervals>()
  for (const [actor, dots] of a.seen)
    seen.set(actor, intervals.intersect(dots, intervalsOfActor(b.seen, actor)))
  groups.splice(at, 2, { pulls: [...a.pulls, ...b.pulls], seen })
}

function recordOfGroup({ pulls, seen }: MergeGroup): UnfinishedPull {
  const merged = new UnfinishedPull()
  merged.hasDeadDots = pulls.some(({ hasDeadDots }) => hasDeadDots)
  for (const [actor, dots] of seen) merged.addDots('seen', actor, dots)
  for (const { all, uncommittedKeys } of pulls) {
    for (const [actor, dots] of all.delivered)
      merged.addDots('delivered', actor, all.excluded.countersNotInSet(actor, dots))
    for (const key of all.removedKeys) merged.rememberKey(key, !uncommittedKeys.has(key))
  }
  merged.bytes = ENTRY_BYTES + merged.all.bytes
  return merged
}

export class UnfinishedPulls {
  /** The pull with the latest chunk is last. */
  readonly #pulls = new Set<UnfinishedPull>()
  /** A pull that was dropped has missed arrivals since, so it must not return. */
  readonly #dropped = new WeakSet<UnfinishedPull>()
  /** The pulls that the commit in progress finishes. Peers need them until its dots are in the context. */
  #finishing: UnfinishedPull[] = []
  #cachedUnion: Evidence | undefined
  #obsoleteRecords: number[] = []
  #nextRecord = FIRST_RECORD_NUMBER
  readonly #context: CausalContextView
  readonly #bytesMax: () => number

  constructor(context: CausalContextView, bytesMax: () => number) {
    this.#context = context
    this.#bytesMax = bytesMax
  }

  get size(): number {
    return this.#pulls.size
  }

  /**
   * Call it before the first `addChunk` for a message. The pulls of a full replica may change
   * nothing, so that no commit enforces the limits.
   */
  makeRoom(): void {
    if (this.#pulls.size > PULLS_MAX) this.#enforceLimits()
  }

  /** Call it before the items of a chunk are added. */
  addChunk(change: PendingChange, pull: UnfinishedPull, ranges: DotsByActor): void {
    if (this.#dropped.has(pull)) return
    this.#pulls.delete(pull)
    this.#pulls.add(pull)
    for (const [actor, dots] of ranges) {
      const unseen = change.findUnseenDots(actor, dots)
      pull.addDots('delivered', actor, unseen)
      this.#cachedUnion?.delivered.add(actor, unseen)
    }
  }

  /**
   * Whether a pull has shown that an unseen item was replaced by one that has been here. Call it for
   * every unseen item of a peer, because one that is stored must not become a witness.
   *
   * @param sources the pulls that record the message with the item
   */
  isReplaced(change: PendingChange, item: Item, sources: readonly UnfinishedPull[] = []): boolean {
    const pulls = this.#pulls
    if (pulls.size === 0 || (pulls.size === 1 && sources.some((one) => pulls.has(one))))
      return false
    const { key } = item
    const witnesses = change.possibleSuccessorsOf(item).filter(this.#mayBeWitness)
    if (witnesses.length > 0 || this.#union.removedKeys.has(key)) {
      for (const pull of pulls) {
        if (!pull.all.seen.covers(item.actor, item.counter) || sources.includes(pull)) continue
        if (pull.all.removedKeys.has(key) || witnesses.some(pull.isWitness)) return true
      }
    }
    if (this.#mayBeWitness(item)) {
      for (const pull of pulls)
        if (pull.hasDeadDots && pull.isWitness(item) && !sources.includes(pull)) pull.exclude(item)
    }
    return false
  }

  readonly #mayBeWitness = ({ actor, counter }: Dot): boolean =>
    this.#union.delivered.covers(actor, counter)

  /** The delivered dots and the removed keys of all pulls, so that most items need no lookup in each. */
  get #union(): Evidence {
    if (this.#cachedUnion !== undefined) return this.#cachedUnion
    const union = new Evidence()
    for (const { all } of this.#pulls) union.merge(all, ['delivered'])
    return (this.#cachedUnion = union)
  }

  /** Whether the item with this dot would be taken as replaced, and its key has lost the witness. */
  hasRemovedReplacementOf(key: string, { actor, counter }: Dot): boolean {
    for (const { all } of this.#pulls)
      if (all.removedKeys.has(key) && all.seen.covers(actor, counter)) return true
    return false
  }

  /**
   * Yields each record that holds for the key of a stored item among `dots`: its context, without the
   * actors that the replica has seen as far, and dots that identify those keys.
   */
  *findKeyContexts(
    replica: StoredItems,
    dots: DotsByActor,
  ): Generator<{ seen: DotsByActor; witnesses: DotsByActor }> {
    if (dots.size === 0) return
    for (const { all, uncommittedKeys } of [...this.#finishing, ...this.#pulls]) {
      const seen = this.#withoutCoveredActors(all.seen)
      if (seen.length === 0) continue
      const witnesses = new MutableDotSet()
      for (const [actor, some] of dots) {
        const delivered = intervals.subtract(some, all.delivered.countersNotInSet(actor, some))
        witnesses.add(actor, all.excluded.countersNotInSet(actor, delivered))
      }
      for (const { key, actor, counter } of findItemsOfKeys(replica, all.removedKeys, dots))
        if (!uncommittedKeys.has(key)) witnesses.addRange(actor, counter, counter)
      if (witnesses.actorCount > 0) yield { seen: new Map(seen), witnesses: new Map(witnesses) }
    }
  }

  #withoutCoveredActors(seen: MutableDotSet): [ActorId, Intervals][] {
    return [...seen].filter(([actor, dots]) => !intervals.includes(this.#context.get(actor), dots))
  }

  onRemoved(item: Item): void {
    if (this.#pulls.size > 1 && !this.#mayBeWitness(item)) return
    for (const pull of this.#pulls) {
      if (!pull.isWitness(item)) continue
      pull.rememberKey(item.key)
      this.#cachedUnion?.removedKeys.add(item.key)
    }
  }

  /** Drops the pulls of which no dot is missing any more. */
  dropFinished(change: PendingChange): void {
    const isCovered = ([actor, dots]: [ActorId, Intervals]): boolean =>
      change.findUnseenDots(actor, dots).length === 0
    for (const pull of this.#pulls) {
      if (![...pull.all.seen].every(isCovered)) continue
      this.#drop(pull)
      this.#finishing.push(pull)
    }
  }

  /** Call it when items may have arrived unnoticed, or dots leave the context. */
  clear(): void {
    this.#finishing = []
    for (const pull of this.#pulls) this.#drop(pull)
  }

  #drop(pull: UnfinishedPull): void {
    this.#pulls.delete(pull)
    this.#dropped.add(pull)
    this.#cachedUnion = undefined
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

  /**
   * Merges the records that have the same context, which forgets nothing. If too many remain, it
   * merges further ones, and keeps the dots that they share.
   */
  #mergePulls(countMax: number): void {
    const byContext = new Map<string, MergeGroup>()
    for (const pull of this.#pulls) {
      const seen = this.#withoutCoveredActors(pull.all.seen).sort(([a], [b]) => (a < b ? -1 : 1))
      const id = seen.join(' ')
      const group = byContext.get(id) ?? { pulls: [], seen: new Map(seen) }
      byContext.set(id, group)
      group.pulls.push(pull)
    }
    const groups = [...byContext.values()]
    while (groups.length > countMax) mergeTwoGroups(groups)
    this.#pulls.clear()
    for (const group of groups) {
      const { pulls } = group
      this.#pulls.add(pulls.length === 1 ? pulls[0]! : recordOfGroup(group))
      for (const pull of pulls.length === 1 ? [] : pulls) {
        this.#obsoleteRecords = this.#obsoleteRecords.concat(pull.records)
        pull.forgetKeys()
      }
    }
  }

  /** If memory is short, the pull that has shown the least goes first. */
  #enforceLimits(): void {
    if (this.#pulls.size === 0) return
    let room = this.#bytesMax()
    let bytes = 0
    for (const pull of this.#pulls) bytes += pull.bytes
    const countMax = bytes > room ? PULLS_MAX_WHEN_SHORT : PULLS_MAX
    if (this.#pulls.size > countMax) this.#mergePulls(countMax)
    if (bytes <= room) return
    const largestFirst = [...this.#pulls].sort((a, b) => b.bytes - a.bytes)
    for (const pull of largestFirst) {
      if (pull.bytes > room) this.#drop(pull)
      else room -= pull.bytes
    }
  }

  /** Only `Change.apply` may call this, after the commit. */
  onCommitted(): void {
    if (this.#obsoleteRecords.length > 0) this.#obsoleteRecords = []
    if (this.#finishing.length > 0) this.#finishing = []
    for (const pull of this.#pulls) {
      pull.unsaved = undefined
      pull.uncommittedKeys.clear()
    }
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

/** The stored items among `dots` that have one of `keys`. It searches the smaller of the two sets. */
function findItemsOfKeys(replica: StoredItems, keys: Set<string>, dots: DotsByActor): Item[] {
  let dotCount = 0
  for (const some of dots.values()) dotCount += intervals.count(some)
  if (dotCount < keys.size) return [...replica.heldOf(dots)].filter(({ key }) => keys.has(key))
  return [...keys]
    .flatMap((key) => replica.siblings(key))
    .filter(({ actor, counter }) => intervals.covers(intervalsOfActor(dots, actor), counter))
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
