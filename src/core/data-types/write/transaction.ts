/**
 * A write that is being prepared: mutations that see each other, and change nothing until all of them are complete.
 *
 * Here a command decides whether a key exists, what it is and what it becomes. It sees everything that was written before,
 * also what is not on disk yet. A command that is refused in the middle leaves nothing behind.
 */
import type { ActorId } from '../../dots/bytes.ts'
import { dotOf } from '../../dots/dot.ts'
import { rememberCount } from '../../dots/writer.ts'
import type { Writer } from '../../dots/writer.ts'
import { SUPERSEDES_MAX } from '../../map/delta.ts'
import type { Delta } from '../../map/delta.ts'
import type { Change } from '../../map/change.ts'
import {
  KEY_BYTES_MAX,
  KIND_RECORD,
  KIND_REGISTER,
  makeItem,
  nextStamp,
  sizeOf,
  winnerFirst,
} from '../../map/item.ts'
import type { Dot, Format, Hash, Item, Lifetime, Stamp } from '../../map/item.ts'
import { countedLength, isLongName, longNameMessage } from '../../map/key-length.ts'
import { noMemoryFor, SMALL_BYTES } from '../../map/request-memory.ts'
import type { Footprint } from '../../map/request-memory.ts'
import type { Replica } from '../../map/replica.ts'
import { valueTooLarge } from '../../map/refusal.ts'
import type { Refusal, WriteLimits } from '../../map/refusal.ts'
import { CellNames, cellPrefix, isCell, isRecordName, parseCell } from '../cells/cells.ts'
import type { Tag } from '../cells/cells.ts'
import { nameInDatabase } from '../cells/databases.ts'
import { CountChanges } from '../../expiry/generation.ts'
import type { CountChange } from '../../expiry/generation.ts'
import type { Emptiness, MapView } from '../cells/map-view.ts'
import { COLLECTIONS, PART_TAGS } from '../../../api/data-types.ts'
import type { Collection } from '../../../api/data-types.ts'
import { SHORT_STEP_WORK, workOf } from './step-work.ts'
import { isTombstone } from '../counter/item-counts.ts'
import { peerOf } from '../../dots/dot.ts'
import { encodeCounts } from '../counter/shard-codec.ts'
import type { Counts } from '../counter/shards.ts'

/** How many cells of a key one commit changes. Further ones follow in the next commits. */
export const STEP_MUTATIONS_MAX = 1_000
/** The same in bytes of new items. */
const STEP_BYTES_MAX = 4 * 1024 * 1024
/** Heap for a mutation until it is stored and sent, besides its name. */
const MUTATION_HEAP_BYTES = 1_000
/** Of a name or an item at that time: in the map, in the batch of the store, and in a message. */
const COPIES = 3
/** Such a write is never refused for its footprint, so that a full daemon can still delete in steps. */
const SMALL_WRITE = { mutations: 2 * STEP_MUTATIONS_MAX, bytes: 1024 * 1024 }
/** Largest number of mutations in a write that is done as a whole or not at all. */
const WRITE_MUTATIONS_MAX = 10_000

/** Refuses the whole write. */
export class RefusedWrite extends Error {
  readonly refusal: Refusal

  constructor(code: Refusal['code'], message: string) {
    super(message)
    this.refusal = { code, message }
  }
}

/** The command needs more than one commit. What it has done so far is written, and it is called again. */
export class Unfinished extends Error {}

/** Nothing is kept of what the command has done in this commit, and it is called again. */
export class Again extends Error {}

/** Called again if it throws `Unfinished`, so it must keep its state outside of this function. */
export type Command<T> = (txn: WriteTransaction) => T

/** A client's command, and what the queue of local writes must know of it. */
export interface WriteRequest<T = unknown> {
  run: Command<T>
  /** What its keys and values take while it waits. */
  bytes: number
  /** Whether these are several commands that are applied atomically. */
  isWhole: boolean
  /** Requests of one stream apply in their order, even if one takes several commits. */
  stream?: object | undefined
  /** The keys that it reads or writes, for `core/write-locks.ts`. */
  keys?: (() => Iterable<string>) | undefined
}

export interface TransactionHost {
  change: Change
  writer: Writer
  /** Wall clock, milliseconds. */
  wall: number
  /** Whether that clock may be wrong. */
  clockInDoubt: boolean
  /** The latest wall clock that is known. It differs from the current one if the clock was set back. */
  latest: number
  hash: Hash
  limits: WriteLimits
  /** `expiry.fixedPrefixes`, as binary strings. */
  fixedPrefixes?: readonly string[]
  /** Whether it is one of several commands that are written together or not at all. */
  isWhole: boolean
}

export interface NewCell {
  kind?: number
  value?: Uint8Array
  expiry?: number
  /** `expiry` is a fixed TTL. */
  isFixed?: boolean
  /** Absent for an item of format 1. */
  lifetime?: Lifetime
  counts?: Counts
  /** The time of the item that is written again; the current time if absent. */
  after?: Stamp
}

/** The dots of some mutations, and the items that these replaced. */
export interface Mutated {
  dots: Dot[]
  removed: Dot[]
}

interface Step {
  dot: Dot
  item: Item | undefined
  gone: readonly Item[]
}

const NONE: readonly Item[] = []
const NO_BYTES = new Uint8Array(0)

export class WriteTransaction implements MapView {
  readonly actor: ActorId
  readonly wall: number
  readonly clockInDoubt: boolean
  readonly latest: number
  readonly format: Format
  readonly empty: Emptiness = {}
  /** Its deletes are those of garbage collection (E17). */
  isCollecting = false
  /** Of `putPart`. */
  latestPart: { key: string; kind: Collection; lifetime: Lifetime; next: number } | undefined
  readonly #host: TransactionHost
  readonly #steps: Step[] = []
  /** Cells that are different from those of the change. */
  readonly #cells = new Map<string, readonly Item[]>()
  /** The latest search. A write asks for its cell several times in a row. */
  #found: { name: string; items: readonly Item[] } | undefined
  readonly #names = new CellNames()
  readonly #counts = new CountChanges()
  #counted: Map<string, number> | undefined
  #hasKinds = false
  /** Memory of the new items. */
  #bytes = 0
  #excused = 0
  /** What its mutations take until the commit has ended, and what its commands have read. */
  readonly #writing: Footprint = { heap: 0, external: 0 }
  #reading: Footprint = { heap: 0, external: 0 }
  /** The time that its mutations take (`step-work.ts`). */
  #work = 0
  #hasShortSteps = false
  #mutationsMax = WRITE_MUTATIONS_MAX
  #head: number

  constructor(host: TransactionHost) {
    this.#host = host
    this.actor = host.writer.actor
    this.wall = host.wall
    this.clockInDoubt = host.clockInDoubt
    this.latest = host.latest
    this.format = host.change.format
    this.#head = host.writer.head
  }

  /** The part of an actor id that names this daemon. */
  get peer(): string {
    return peerOf(this.actor)
  }

  siblings(name: string): readonly Item[] {
    const { change } = this.#host
    const changed = this.#cells.get(name)
    if (changed !== undefined) return changed
    // A map of plain strings has no cells to search for, and every write asks for some.
    if (isCell(name) && !change.cells.hasKinds) return NONE
    if (this.#found?.name !== name) this.#found = { name, items: change.siblings(name) }
    return this.#found.items
  }

  /** The item of a dot, as it was before this transaction. */
  held({ actor, counter }: Dot): Item | undefined {
    return this.#host.change.held(actor, counter)
  }

  *cells(key: string, tag: Tag, after = ''): Generator<string> {
    const { change } = this.#host
    /** Also cells that an earlier write of the same commit has emptied. */
    const given = new Set<string>()
    if (change.cells.hasKinds) {
      for (const name of change.cells.names(key, tag, after)) {
        if (this.#cells.has(name)) given.add(name)
        yield name
      }
    }
    if (this.#cells.size === 0) return
    const prefix = cellPrefix(key, tag)
    for (const name of this.#names.with(prefix)) {
      if (name > after && !given.has(name) && change.siblings(name).length === 0) yield name
    }
  }

  changed(key: string, tag: Tag): readonly ReadonlySet<string>[] {
    // Not together: this is asked for every member that is added, and one commit can have very many.
    return [this.#host.change.cells.changed(key, tag), this.#names.with(cellPrefix(key, tag))]
  }

  logs(key: string, tag: Tag): readonly (readonly string[])[] {
    const prefix = cellPrefix(key, tag)
    return [this.#host.change.cells.log(prefix), this.#names.log(prefix)].filter(
      (log) => log !== undefined,
    )
  }

  countChanges(key: string): readonly (ReadonlyMap<string, CountChange> | undefined)[] {
    return [this.#host.change.cells.counts.of(key), this.#counts.of(key)]
  }

  /** The map without what is not on the disk yet. `namesChanged` has the cells that may be different. */
  get committed(): Replica {
    return this.#host.change.replica
  }

  *namesChanged(): Generator<string> {
    const { added, removed } = this.#host.change
    for (const { key } of added) yield key
    for (const { key } of removed) if (!isRecordName(key)) yield key
    yield* this.#cells.keys()
  }

  /** Whether anything may be more than a plain string. */
  get hasKinds(): boolean {
    return this.#hasKinds || this.#host.change.cells.hasKinds
  }

  /** How many concurrent values a write may leave. */
  get siblingsMax(): number {
    return this.#host.limits.siblings
  }

  /** Whether the settings make every TTL of a put of this key a fixed one. */
  wantsFixedTtl(key: string): boolean {
    return this.#host.fixedPrefixes?.some((one) => nameInDatabase(key).startsWith(one)) === true
  }

  /** Counter of the next mutation. */
  get next(): number {
    return this.#head + 1
  }

  get nextDot(): Dot {
    return { actor: this.actor, counter: this.next }
  }

  /** Counter of this run's latest increment of the cell, if it is remembered. */
  countedAt(name: string): number | undefined {
    return this.#counted?.get(name) ?? this.#host.writer.counted?.get(name)
  }

  /** The next mutation is an increment of the cell. */
  count(name: string): void {
    this.#counted ??= new Map()
    this.#counted.set(name, this.next)
  }

  /** Whether it is written in one commit, however large it is. */
  get isWhole(): boolean {
    return this.#host.isWhole
  }

  /** Whether a step that may continue in the next commit has done enough for this one. */
  get isFull(): boolean {
    if (this.#host.isWhole) return false
    if (this.#hasShortSteps && this.#work >= SHORT_STEP_WORK) return true
    return this.#steps.length >= STEP_MUTATIONS_MAX || this.#bytes >= STEP_BYTES_MAX
  }

  /** For a command that has read much. It continues after a commit, even an empty one, so that other clients get their turn. */
  pause(): void {
    if (this.#host.isWhole) return
    this.#host.change.touch()
    throw new Unfinished()
  }

  /** For a command that is too large for one commit anyway. Other clients then wait less for each of its steps. */
  shortenSteps(): void {
    this.#hasShortSteps = true
  }

  /** Raises the limit on the mutations of an atomic write. */
  allowOneMore(): void {
    this.#mutationsMax++
  }

  /** For what a command reads. Refuses the write if memory has no room for it. */
  reserve(heap: number, external = 0): void {
    const before = this.#reading
    this.#reading = { heap: before.heap + heap, external: before.external + external }
    if (this.#reading.heap + this.#reading.external <= SMALL_BYTES) return
    this.#needMemory('what this request reads', 'read less at once')
  }

  /** What `run` reads is garbage afterwards. */
  briefly<T>(run: () => T): T {
    const before = this.#reading
    try {
      return run()
    } finally {
      this.#reading = before
    }
  }

  get #footprint(): Footprint {
    const [writing, reading] = [this.#writing, this.#reading]
    return { heap: writing.heap + reading.heap, external: writing.external + reading.external }
  }

  #needMemory(what: string, advice: string): void {
    if (this.committed.memory.requests.fits(this.#footprint)) return
    throw new RefusedWrite('MEMORY_FULL', noMemoryFor(what, advice))
  }

  /** One mutation: replaces all items of a cell. */
  replace(name: string, cell: NewCell): void {
    this.#mutate(name, this.siblings(name), NONE, cell)
  }

  /** One mutation: replaces some items of a cell by one item or by none. */
  mutate(name: string, gone: readonly Item[], cell?: NewCell): void {
    const kept = this.siblings(name).filter((one) => !gone.includes(one))
    this.#mutate(name, gone, kept, cell)
  }

  #mutate(name: string, gone: readonly Item[], kept: readonly Item[], cell?: NewCell): void {
    if (isLongName(name) && !isRecordName(name)) this.#checkLongName(name)
    this.#mayShow(name)
    const item = cell && this.#make(name, gone, cell)
    if (item !== undefined) this.#add({ dot: item, item, gone: gone.slice(0, SUPERSEDES_MAX) })
    const rest = item === undefined ? 0 : SUPERSEDES_MAX
    for (let at = rest; at < gone.length; at += SUPERSEDES_MAX) {
      const dot = { actor: this.actor, counter: ++this.#head }
      this.#add({ dot, item: undefined, gone: gone.slice(at, at + SUPERSEDES_MAX) })
    }
    if (isCell(name) || item?.hasCounts === true) this.#hasKinds = true
    this.#names.add(name)
    const all = item === undefined ? kept : kept.concat(item)
    this.#cells.set(name, all.length > 1 ? all.toSorted(winnerFirst) : all)
  }

  #checkLongName(name: string): void {
    const length = countedLength(name)
    if (length > KEY_BYTES_MAX) throw new RefusedWrite('KEY_TOO_LARGE', tooLong(name, length))
    if (this.format > 1) return
    throw new RefusedWrite('KEY_TOO_LARGE', longNameMessage(this.committed.whyFormat1()))
  }

  /** A new TTL can show what was hidden, too. */
  #mayShow(name: string): void {
    const { empty } = this
    if (!isCell(name)) return
    for (const tag of PART_TAGS) {
      const prefix = empty[tag]
      if (prefix === undefined) continue
      const ofKey = prefix.slice(0, -tag.length)
      const isTtl = name === `${ofKey}t` || name.startsWith(`${ofKey}e`)
      if (isTtl || name.startsWith(prefix)) empty[tag] = undefined
    }
  }

  /** Refuses a write that older daemons could not read. `what` is a plural. */
  needFormat2(what: string): void {
    if (this.format > 1) return
    throw new RefusedWrite(
      'NEEDS_UPGRADE',
      `${what} need format 2, but ${this.committed.whyFormat1()}`,
    )
  }

  /** Refuses a value that is too large. */
  checkValue({ length }: Uint8Array): void {
    const refusal = valueTooLarge(length, this.#host.limits)
    if (refusal !== undefined) throw new RefusedWrite(refusal.code, refusal.message)
  }

  #make(name: string, gone: readonly Item[], cell: NewCell): Item {
    const {
      kind = KIND_REGISTER,
      value = NO_BYTES,
      expiry = 0,
      isFixed,
      lifetime,
      counts,
      after,
    } = cell
    const { hash, wall } = this.#host
    this.checkValue(value)
    const counter = ++this.#head
    const { ms, tick } = after === undefined ? nextStamp(wall, gone) : nextStamp(0, [after])
    const fields = {
      actor: this.actor,
      counter,
      ms,
      tick,
      key: name,
      value,
      expiry,
      lifetime,
      isFixed,
    }
    if (counts === undefined || counts.plus.size + counts.minus.size === 0) {
      return makeItem(kind, fields, hash)
    }
    return makeItem(kind, { ...fields, tallies: encodeCounts(counts, this.actor) }, hash)
  }

  #add(step: Step): void {
    if (this.#host.isWhole && this.#steps.length >= this.#mutationsMax) {
      const message = `a transaction, script or batch changes at most ${WRITE_MUTATIONS_MAX} strings, fields, members and elements: split it, or send a large delete or trim on its own`
      throw new RefusedWrite('WRITE_TOO_LARGE', message)
    }
    this.#steps.push(step)
    for (const one of step.gone) this.#counts.count(one, -1)
    const { item } = step
    this.#work += workOf(step)
    this.#writing.heap += MUTATION_HEAP_BYTES + COPIES * (item?.key.length ?? 0)
    if (item !== undefined) {
      this.#counts.count(item, 1)
      this.#writing.external += COPIES * item.envelopeBytes
      // A TTL can be set in a full map: it is a way to free memory.
      if (item.kind !== KIND_RECORD) this.#bytes += sizeOf(item)
    }
    if (this.#steps.length <= SMALL_WRITE.mutations && this.#bytes <= SMALL_WRITE.bytes) return
    this.#needMemory('a write of this size', 'send several smaller ones')
  }

  /** For `since`. */
  mark(): number {
    return this.#steps.length
  }

  /** The cells that were changed since a mark. */
  namesSince(mark: number): string[] {
    return this.#steps.slice(mark).map(({ item, gone }) => (item ?? gone[0]!).key)
  }

  since(mark: number): Mutated {
    const steps = this.#steps.slice(mark)
    return {
      dots: steps.map(({ dot }) => dotOf(dot)),
      removed: steps.flatMap(({ gone }) => gone.map(dotOf)),
    }
  }

  /** Brings the change to what was prepared, and gives the deltas to broadcast once it is durable. */
  apply(): { deltas: Delta[]; removed: Dot[] } {
    const { change, writer } = this.#host
    this.checkMemory()
    this.committed.memory.requests.holdForCommit(this.#footprint)
    const deltas: Delta[] = []
    const removed: Dot[] = []
    for (const { dot: made, item, gone } of this.#steps) {
      const dot = dotOf(made)
      if (item === undefined) change.see(dot.actor, dot.counter)
      else change.add(item)
      const supersedes = gone.map(dotOf)
      for (let at = 0; at < gone.length; at++) {
        const one = gone[at]!
        if (item === undefined) change.log(dot, one)
        change.remove(one)
        change.removers.set(one, 'command')
        removed.push(supersedes[at]!)
      }
      const delta: Delta = { dot, item, supersedes, announcedBytes: 0, write: undefined }
      if (this.isCollecting) delta.isCollected = true
      deltas.push(delta)
    }
    writer.head = this.#head
    this.#counted?.forEach((counter, name) => rememberCount(writer, name, counter))
    return { deltas, removed }
  }

  /** Refuses the write if it would make the map too large. */
  checkMemory(): void {
    this.#needRoom(this.#bytes, () => this.growthSince(0) - this.#excused)
  }

  /** Before the first step of a large command: a refusal between its commits would leave it half done. */
  needRoomAhead(growthAtMost: number, growth: () => number): void {
    if (this.#host.isWhole) return
    this.#needRoom(this.#bytes + growthAtMost, () => this.growthSince(0) - this.#excused + growth())
  }

  /** A full map does not refuse the growth since a mark, up to `bytesMax`. */
  excuseGrowth(mark: number, bytesMax: number): void {
    this.#excused += Math.min(bytesMax, Math.max(0, this.growthSince(mark)))
  }

  growthSince(mark: number): number {
    let bytes = 0
    for (const { item, gone } of this.#steps.slice(mark)) {
      let growth = item === undefined || item.kind === KIND_RECORD ? 0 : sizeOf(item)
      for (const one of gone) growth -= sizeOf(one)
      // A tombstone can be larger than the counts that it replaces, and a delete is never refused.
      bytes += item !== undefined && isTombstone(item) ? Math.min(0, growth) : growth
    }
    return bytes
  }

  #needRoom(growthAtMost: number, growth: () => number): void {
    const refusal = this.committed.memory.refuse(this.#host.change, growthAtMost, growth)
    if (refusal !== undefined) throw new RefusedWrite(refusal.code, refusal.message)
  }
}

/** In the bytes that the client gave. What the name has besides them is taken off the limit. */
function tooLong(name: string, length: number): string {
  const cell = parseCell(name)
  const over = (given: number): string =>
    `${given} bytes, at most ${Math.max(0, KEY_BYTES_MAX - length + given)} are possible`
  if (cell === undefined) return `the key has ${over(length)}`
  const key = countedLength(cell.key)
  if (cell.tag === COLLECTIONS.list.tag) return `the key has ${over(key)} for a list`
  return `the key and the field or member together have ${over(key + cell.field.length)}`
}
