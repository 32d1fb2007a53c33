/**
 * An index of a replica's key generations (lifetimes of keys, see `key-generation.ts`), by key and
 * by deadline. With it, commands, watchers and garbage collection find the deadline of a key
 * without scanning its elements (E3 latest-deadline).
 *
 * A string without a TTL has no entry until another item, such as an expiry record, is added to its
 * generation.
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

/** The approximate memory of one `KeyGeneration` object and its index entries. */
const ENTRY_BYTES = 200
/** The extra memory of a collection's bookkeeping, in this index and in `SubkeyCountIndex`. */
const SUBKEYS_BYTES = 400
/** The deadline index sums memory sizes in 32 bits. To avoid overflow, it uses this unit. */
const SIZE_UNIT = 64

interface HeldItems {
  findSiblings(name: string): readonly Item[]
  fromKey(name: string): Iterable<Item>
}

/** Running totals for the collection elements of one key generation (one lifetime of a key). */
class Subkeys extends SubkeyCounts {
  /**
   * The number of element items that expire at the key generation's deadline, and not at a time of
   * their own. The fields below cover the same items.
   */
  items = 0
  bytes = 0
  /** The latest deadline among the items. It is stale while `atLatest` is 0. */
  latest = 0
  /** The number of items whose deadline is `latest`. */
  atLatest = 0
  /** The highest timestamp that any of these items has had, in milliseconds. */
  writtenAt = 0
}

/** One lifetime of a key, from its creation until it is replaced, deleted or expires. */
export class Generation {
  readonly key: string
  readonly id: string
  /** When this lifetime of the key expires, in wall-clock milliseconds. */
  deadline = NEVER
  /** The number of string, counter and element items that expire at `deadline`. */
  values = 0
  /** The number of expiry records: the items that EXPIRE and PERSIST write. */
  records = 0
  /** The estimated memory of this object and of the stored items that belong to it. */
  bytes = 0
  /** The value of `KeyGenerationIndex.version` at the last commit that changed this entry. */
  changedAt = 0
  /** Totals for the collection elements; undefined if there are none. */
  subkeys: Subkeys | undefined = undefined

  constructor(key: string, id: string) {
    this.key = key
    this.id = id
  }

  /** The internal key under which EXPIRE and PERSIST store their items for this key generation. */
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

  // `RangeIndex` sums four numbers per entry, called lanes, over any range. The deadline index uses
  // two of them to measure garbage.

  /** Summed by `RangeIndex`: the number of items. */
  get lane0(): number {
    return this.values + this.records
  }

  /** Summed by `RangeIndex`: the memory, in units of `SIZE_UNIT_BYTES`. */
  get lane1(): number {
    return Math.ceil(this.bytes / SIZE_UNIT)
  }

  /** Required by `RangeIndex`, but unused here. */
  get lane2(): number {
    return 0
  }

  /** Required by `RangeIndex`, but unused here. */
  get lane3(): number {
    return 0
  }
}

export interface Garbage {
  items: number
  bytes: number
}

export class GenerationIndex {
  /** Incremented by each commit that changes a key generation. */
  version = 0
  readonly #held: HeldItems
  readonly #table = new GenerationTable<Generation>()
  /** The number of key generations that have collection elements. */
  #collections = 0
  /** The key generations that have stored values and a TTL, sorted by deadline. */
  readonly #byDeadline = new RangeIndex<Generation>({
    compare: (a, b) =>
      a.deadline - b.deadline || compareText(a.key, b.key) || compareText(a.id, b.id),
    lanes: true,
  })
  /** The key generations whose values are gone: only items written by EXPIRE or PERSIST remain. */
  readonly #empty = new Set<Generation>()
  readonly #emptySize: Garbage = { items: 0, bytes: 0 }
  /**
   * The key generations changed in this commit. Until `recomputeDirty` runs, they are in neither
   * `#byDeadline` nor `#withoutValues`.
   */
  readonly #changed = new Set<Generation>()

  readonly #onChange: (generation: Generation) => void

  /** @param onChange called for each changed key generation, before its deadline is updated */
  constructor(held: HeldItems, onChange: (generation: Generation) => void) {
    this.#onChange = onChange
    this.#held = held
  }

  get bytes(): number {
    return this.#table.size * ENTRY_BYTES + this.#collections * SUBKEYS_BYTES
  }

  /** Whether any key has a TTL, or has left expiry records that await garbage collection. */
  get expires(): boolean {
    return this.#byDeadline.size > 0 || this.#empty.size > 0
  }

  all(): Iterable<Generation> {
    return this.#table.all()
  }

  get(key: string, id: string): Generation | undefined {
    return this.#table.get(key, id)
  }

  /**
   * The key generation whose deadline applies to an item. Undefined if the item has an expiry time
   * of its own, or if its generation is not indexed.
   */
  of(item: Item): Generation | undefined {
    if (this.#table.size === 0 || !expiresWithGeneration(item)) return undefined
    const key = userKeyOf(item.key)
    // Check the key first: a string without a TTL is rarely in this index, and encoding its dot as
    // a generation id is slow.
    if (item.generation === undefined && !this.#table.has(key)) return undefined
    return this.#table.get(key, generationOf(item))
  }

  /** The key generations (lifetimes of a key) in which this key has collection elements. */
  withSubkeys(key: string): readonly Generation[] {
    return this.#table.collectionGenerations(key)
  }

  /** The name of `withSubkeys` up to 0.4.0, for users of the library. */
  withCells(key: string): readonly Generation[] {
    return this.withSubkeys(key)
  }

  /** The highest timestamp among a key generation's items, in milliseconds. */
  writtenAt(generation: Generation): number {
    const items = [...this.#stringItemsOf(generation), ...this.#expiryRecordsOf(generation)]
    return items.reduce(
      (latest, { ms }) => Math.max(latest, ms),
      generation.subkeys?.writtenAt ?? 0,
    )
  }

  /** Iterates the key generations that have values and expire after `wall`, earliest first. */
  endingAfter(wall: number): Cursor<Generation> {
    return this.#byDeadline.from(({ deadline }) => deadline - wall, { inclusive: false })
  }

  /**
   * Yields the candidates for garbage collection: the expired key generations, earliest first, and
   * then those that have no values left.
   */
  *allGarbage(wall: number): Generator<Generation, undefined> {
    for (const generation of this.endingAfter(-Infinity)) {
      if (generation.deadline > wall) break
      yield generation
    }
    yield* this.#empty
    return undefined
  }

  /** The number of items and the memory that await garbage collection. Takes O(log n). */
  garbage(wall: number): Garbage {
    const { lanes } = this.#byDeadline.sum(undefined, ({ deadline }) => (deadline > wall ? 1 : -1))
    const { items, bytes } = this.#emptySize
    return { items: items + lanes[0], bytes: bytes + lanes[1] * SIZE_UNIT }
  }

  /**
   * Records an added (1) or removed (-1) item in its key generation. Call `recomputeDirty` before
   * the next read of this index.
   */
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
   * Marks the key generation of a string or counter item as dirty, without updating its counts. A
   * key has few siblings, so `recomputeDirty` simply recounts them.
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

  /** Recomputes the size and deadline of each key generation that the commit has changed. */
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
   * The latest deadline among a key generation's collection elements. The result is cached, so the
   * elements are scanned only after all those with the latest deadline were removed. That is rare,
   * because an expiry record makes this call unnecessary.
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
