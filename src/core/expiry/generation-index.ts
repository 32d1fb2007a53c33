/**
 * An index of a replica's TTL generations (lifetimes of keys, see `generation.ts`), by key and by
 * deadline. With it, commands, watchers and garbage collection find the deadline of a key without
 * scanning its elements (E3 latest-deadline).
 *
 * A plain string without a TTL has no entry until another item, such as a TTL update, is added to
 * its generation.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { NEVER, estimateItemBytes } from '../map/item.ts'
import type { Item } from '../map/item.ts'
import { compareText } from '../dots/bytes.ts'
import { RangeIndex } from '../map/range-index.ts'
import type { Cursor } from '../map/range-index.ts'
import { subkeyPrefix, userKeyOf, parseSubkey } from '../data-types/keys/subkeys.ts'
import { PART_TAGS } from '../../api/data-types.ts'
import type { PartTag } from '../../api/data-types.ts'
import {
  SubkeyCounts,
  expiresWithGeneration,
  generationOf,
  latestDeadline,
  expiryRecordName,
} from './generation.ts'
import { GenerationTable } from './generation-table.ts'

/** The approximate memory of one entry. */
const ENTRY_BYTES = 200
/** Extra memory of a hash, set or other collection: its item counts here and in `SubkeyCountIndex`. */
const SUBKEYS_BYTES = 400
/** The index sums sizes in 32 bits, so it counts them in units of this many bytes. */
const SIZE_UNIT = 64

interface HeldItems {
  findSiblings(name: string): readonly Item[]
  fromKey(name: string): Iterable<Item>
}

/** Aggregates over the fields and members of a generation. */
class Subkeys extends SubkeyCounts {
  /**
   * For the items that expire with the generation: their number, their memory, their latest
   * deadline, and how many have that deadline.
   */
  items = 0
  bytes = 0
  latest = 0
  atLatest = 0
  /** The highest timestamp that any of these items has had, in milliseconds. */
  writtenAt = 0
}

export class Generation {
  readonly key: string
  readonly id: string
  /** Wall-clock milliseconds. */
  deadline = NEVER
  /** The number of items, excluding expiry records. */
  values = 0
  records = 0
  /** Memory of its items and of this entry. */
  bytes = 0
  /** The value of `GenerationIndex.version` when this generation last changed. */
  changedAt = 0
  subkeys: Subkeys | undefined = undefined

  constructor(key: string, id: string) {
    this.key = key
    this.id = id
  }

  /** The internal key under which this generation's TTL updates (expiry records) are stored. */
  get name(): string {
    return expiryRecordName(this.key, this.id)
  }

  /** An alias of `deadline` for `KeyCounts`. */
  get expiry(): number {
    return this.deadline
  }

  has(item: Item): boolean {
    return expiresWithGeneration(item) && generationOf(item) === this.id
  }

  // The four numbers that `#byDeadline` sums over a range: item count, size, and two unused.

  get lane0(): number {
    return this.values + this.records
  }

  get lane1(): number {
    return Math.ceil(this.bytes / SIZE_UNIT)
  }

  get lane2(): number {
    return 0
  }

  get lane3(): number {
    return 0
  }
}

export interface Garbage {
  items: number
  bytes: number
}

export class GenerationIndex {
  /** Incremented by each commit that changes a generation. */
  version = 0
  readonly #held: HeldItems
  readonly #table = new GenerationTable<Generation>()
  /** The number of generations with fields or members. */
  #collections = 0
  /** The generations with values and a deadline. */
  readonly #byDeadline = new RangeIndex<Generation>({
    compare: (a, b) =>
      a.deadline - b.deadline || compareText(a.key, b.key) || compareText(a.id, b.id),
    lanes: true,
  })
  /** The generations that have TTL updates but no values left, and their total size. */
  readonly #empty = new Set<Generation>()
  readonly #emptySize: Garbage = { items: 0, bytes: 0 }
  /**
   * The dirty generations, changed since the last `settle`. Until the next `settle` they are in
   * neither `#byDeadline` nor `#empty`.
   */
  readonly #changed = new Set<Generation>()

  readonly #onChange: (generation: Generation) => void

  /** @param onChange called for each changed generation, before its deadline is updated */
  constructor(held: HeldItems, onChange: (generation: Generation) => void) {
    this.#onChange = onChange
    this.#held = held
  }

  get bytes(): number {
    return this.#table.size * ENTRY_BYTES + this.#collections * SUBKEYS_BYTES
  }

  /** Whether any generation is garbage, or has a deadline. */
  get expires(): boolean {
    return this.#byDeadline.size > 0 || this.#empty.size > 0
  }

  all(): Iterable<Generation> {
    return this.#table.all()
  }

  get(key: string, id: string): Generation | undefined {
    return this.#table.get(key, id)
  }

  /** The generation that determines an item's deadline, if it has an entry. */
  of(item: Item): Generation | undefined {
    if (this.#table.size === 0 || !expiresWithGeneration(item)) return undefined
    const key = userKeyOf(item.key)
    // Building the generation id of a plain string is slow, and few of them have an entry.
    if (item.generation === undefined && !this.#table.has(key)) return undefined
    return this.#table.get(key, generationOf(item))
  }

  withSubkeys(key: string): readonly Generation[] {
    return this.#table.collectionGenerations(key)
  }

  /** The name of `withSubkeys` up to 0.4.0, for users of the library. */
  withCells(key: string): readonly Generation[] {
    return this.withSubkeys(key)
  }

  /** The highest timestamp among a generation's items, in milliseconds. */
  writtenAt(generation: Generation): number {
    const items = [...this.#stringItemsOf(generation), ...this.#expiryRecordsOf(generation)]
    return items.reduce(
      (latest, { ms }) => Math.max(latest, ms),
      generation.subkeys?.writtenAt ?? 0,
    )
  }

  /** The generations with values whose deadline is after `wall`, earliest first. */
  endingAfter(wall: number): Cursor<Generation> {
    return this.#byDeadline.from(({ deadline }) => deadline - wall, { inclusive: false })
  }

  /** Yields the expired generations, earliest first, and then those with only expiry records. */
  *allGarbage(wall: number): Generator<Generation, undefined> {
    for (const generation of this.endingAfter(-Infinity)) {
      if (generation.deadline > wall) break
      yield generation
    }
    yield* this.#empty
    return undefined
  }

  /** The size of `allGarbage`, in O(log n). */
  garbage(wall: number): Garbage {
    const { lanes } = this.#byDeadline.sum(undefined, ({ deadline }) => (deadline > wall ? 1 : -1))
    const { items, bytes } = this.#emptySize
    return { items: items + lanes[0], bytes: bytes + lanes[1] * SIZE_UNIT }
  }

  /** Counts an added (1) or removed (-1) item. Call `settle` before the next read. */
  count(item: Item, by: 1 | -1): void {
    const subkey = parseSubkey(item.key)
    if (subkey === undefined) return this.#markStringChanged(item)
    const { key, tag, field } = subkey
    if (tag === 't') return
    const generation = this.#getOrCreateForUpdate(key, tag === 'e' ? field : generationOf(item))
    if (tag === 'e') generation.records += by
    else this.#updateSubkeyCounts(generation, item, tag, by)
  }

  /**
   * Marks a string's generation as dirty, without updating its counts. A key has few siblings, so
   * `settle` simply recounts them.
   */
  #markStringChanged(item: Item): void {
    const generation =
      item.generation === undefined
        ? this.of(item)
        : this.#getOrCreateForUpdate(item.key, generationOf(item))
    if (generation === undefined) return
    this.#markChanged(generation)
    internGenerationId(generation, item)
  }

  #updateSubkeyCounts(generation: Generation, item: Item, tag: PartTag, by: 1 | -1): void {
    if (generation.subkeys === undefined) {
      generation.subkeys = new Subkeys()
      this.#collections++
      this.#table.onSubkeysChanged(generation)
    }
    const { subkeys } = generation
    subkeys.count(item, tag, by)
    if (!expiresWithGeneration(item)) return
    internGenerationId(generation, item)
    subkeys.writtenAt = Math.max(subkeys.writtenAt, item.ms)
    subkeys.items += by
    subkeys.bytes += by * estimateItemBytes(item)
    const deadline = item.deadline()
    if (deadline > subkeys.latest && by > 0)
      Object.assign(subkeys, { latest: deadline, atLatest: 1 })
    else if (deadline === subkeys.latest) subkeys.atLatest += by
  }

  #getOrCreateForUpdate(key: string, id: string): Generation {
    let generation = this.#table.get(key, id)
    if (generation === undefined) this.#table.add((generation = new Generation(key, id)))
    this.#markChanged(generation)
    return generation
  }

  #markChanged(generation: Generation): void {
    if (this.#changed.has(generation)) return
    this.#changed.add(generation)
    if (this.#empty.delete(generation)) this.#updateEmptyGenerationTotals(generation, -1)
    else if (generation.deadline !== NEVER) this.#byDeadline.delete(generation)
  }

  #updateEmptyGenerationTotals({ records, bytes }: Generation, by: 1 | -1): void {
    this.#emptySize.items += by * records
    this.#emptySize.bytes += by * bytes
  }

  /** Recomputes the sizes and deadlines of the dirty generations after a commit. */
  settle(): void {
    if (this.#changed.size === 0) return
    this.version++
    for (const generation of this.#changed) {
      if (generation.subkeys?.isEmpty === true) this.#dropSubkeyCounts(generation)
      this.#onChange(generation)
      this.#recompute(generation)
      const { values, records, deadline, subkeys } = generation
      if (values > 0) {
        if (deadline !== NEVER) this.#byDeadline.insert(generation)
      } else if (records > 0) {
        this.#empty.add(generation)
        this.#updateEmptyGenerationTotals(generation, 1)
      } else if (subkeys === undefined) this.#table.delete(generation)
    }
    this.#changed.clear()
  }

  #dropSubkeyCounts(generation: Generation): void {
    generation.subkeys = undefined
    this.#collections--
    this.#table.onSubkeysChanged(generation)
  }

  #stringItemsOf(generation: Generation): Item[] {
    return this.#held.findSiblings(generation.key).filter((item) => generation.has(item))
  }

  #expiryRecordsOf(generation: Generation): readonly Item[] {
    return generation.records === 0 ? [] : this.#held.findSiblings(generation.name)
  }

  #recompute(generation: Generation): void {
    const { subkeys } = generation
    const strings = this.#stringItemsOf(generation)
    const records = this.#expiryRecordsOf(generation)
    generation.changedAt = this.version
    generation.values = strings.length + (subkeys?.items ?? 0)
    generation.bytes = ENTRY_BYTES + (subkeys === undefined ? 0 : SUBKEYS_BYTES + subkeys.bytes)
    for (const item of [...strings, ...records]) generation.bytes += estimateItemBytes(item)
    if (records.length > 0) generation.deadline = latestDeadline(records)
    else if (generation.values === 0) generation.deadline = NEVER
    else
      generation.deadline = Math.max(
        latestDeadline(strings),
        this.#latestSubkeyDeadline(generation),
      )
  }

  /**
   * The latest deadline among a generation's hash fields or set members. A scan is rare: it is
   * needed only if the key has no TTL update, and all elements with the cached deadline were
   * removed.
   */
  #latestSubkeyDeadline(generation: Generation): number {
    const { subkeys, key } = generation
    if (subkeys === undefined || subkeys.items === 0) return 0
    if (subkeys.atLatest > 0) return subkeys.latest
    subkeys.latest = 0
    for (const prefix of PART_TAGS.map((tag) => subkeyPrefix(key, tag))) {
      for (const item of this.#held.fromKey(prefix)) {
        if (!item.key.startsWith(prefix)) break
        const deadline = generation.has(item) ? item.deadline() : -1
        if (deadline > subkeys.latest) Object.assign(subkeys, { latest: deadline, atLatest: 1 })
        else if (deadline === subkeys.latest) subkeys.atLatest++
      }
    }
    return subkeys.latest
  }
}

/** Interns the generation id, so that all items of a generation share one string. */
function internGenerationId({ id }: Generation, item: Item): void {
  if (item.generation !== undefined) item.generation = id
}
