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
import { compareBinaryStrings } from '../dots/bytes.ts'
import { RangeIndex } from '../map/range-index.ts'
import type { Cursor } from '../map/range-index.ts'
import { subkeyPrefix, userKeyOf, parseSubkey } from '../data-types/keys/subkeys.ts'
import { PART_TAGS } from '../../api/data-types.ts'
import type { PartTag } from '../../api/data-types.ts'
import {
  ElementItemCounts,
  expiresWithKeyGeneration,
  keyGenerationIdOf,
  latestDeadline,
  expiryRecordSubkey,
} from './key-generation.ts'
import { KeyGenerationTable } from './key-generation-table.ts'

/** The approximate memory of one `KeyGeneration` object and its index entries. */
const GENERATION_ENTRY_BYTES = 200
/** The extra memory of a collection's bookkeeping, in this index and in `SubkeyCountIndex`. */
const COLLECTION_BYTES = 400
/** The deadline index sums memory sizes in 32 bits. To avoid overflow, it uses this unit. */
const SIZE_UNIT_BYTES = 64

interface PrimaryIndex {
  findSiblings(internalKey: string): readonly Item[]
  fromKey(internalKey: string): Iterable<Item>
}

/** Running totals for the collection elements of one key generation (one lifetime of a key). */
class ElementStats extends ElementItemCounts {
  /**
   * The number of element items that expire at the key generation's deadline, and not at a time of
   * their own. The fields below cover the same items.
   */
  itemCount = 0
  bytes = 0
  /** The latest deadline among the items. It is stale while `atLatest` is 0. */
  latest = 0
  /** The number of items whose deadline is `latest`. */
  atLatest = 0
  /** The highest timestamp that any of these items has had, in milliseconds. */
  lastWrittenAt = 0
}

/** One lifetime of a key, from its creation until it is replaced, deleted or expires. */
export class KeyGeneration {
  readonly key: string
  readonly id: string
  /** When this lifetime of the key expires, in wall-clock milliseconds. */
  deadline = NEVER
  /** The number of string, counter and element items that expire at `deadline`. */
  valueCount = 0
  /** The number of expiry records (written by EXPIRE and PERSIST) of this key generation. */
  records = 0
  /** The estimated memory of this object and of the stored items that belong to it. */
  bytes = 0
  /** The value of `KeyGenerationIndex.version` at the last commit that changed this entry. */
  changedInVersion = 0
  /** Totals for the collection elements; undefined if there are none. */
  subkeys: ElementStats | undefined = undefined

  constructor(key: string, id: string) {
    this.key = key
    this.id = id
  }

  /** The internal key under which EXPIRE and PERSIST store their items for this key generation. */
  get name(): string {
    return expiryRecordSubkey(this.key, this.id)
  }

  /** An alias of `deadline` for `KeyCounts`. */
  get expiry(): number {
    return this.deadline
  }

  hasItem(item: Item): boolean {
    return expiresWithKeyGeneration(item) && keyGenerationIdOf(item) === this.id
  }

  // `RangeIndex` keeps range sums of the four properties `lane0` to `lane3`. `garbageSize` uses the
  // first two to total the items and the memory of all expired key generations.

  /** Summed by `RangeIndex`: the number of items. */
  get lane0(): number {
    return this.valueCount + this.records
  }

  /** Summed by `RangeIndex`: the memory, in units of `SIZE_UNIT_BYTES`. */
  get lane1(): number {
    return Math.ceil(this.bytes / SIZE_UNIT_BYTES)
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

export interface GarbageSize {
  items: number
  bytes: number
}

export class KeyGenerationIndex {
  /** Incremented by each commit that changes a key generation. */
  version = 0
  readonly #primaryIndex: PrimaryIndex
  readonly #table = new KeyGenerationTable<KeyGeneration>()
  /** The number of key generations that have collection elements. */
  #collectionCount = 0
  /** The key generations that have stored values and a TTL, sorted by deadline. */
  readonly #byDeadline = new RangeIndex<KeyGeneration>({
    compare: (a, b) =>
      a.deadline - b.deadline ||
      compareBinaryStrings(a.key, b.key) ||
      compareBinaryStrings(a.id, b.id),
    lanes: true,
  })
  /** The key generations whose values are gone: only items written by EXPIRE or PERSIST remain. */
  readonly #withoutValues = new Set<KeyGeneration>()
  readonly #withoutValuesSize: GarbageSize = { items: 0, bytes: 0 }
  /**
   * The key generations changed in this commit. Until `recomputeDirty` runs, they are in neither
   * `#byDeadline` nor `#withoutValues`.
   */
  readonly #dirty = new Set<KeyGeneration>()

  readonly #onChange: (generation: KeyGeneration) => void

  /** @param onChange called for each changed key generation, before its deadline is updated */
  constructor(primaryIndex: PrimaryIndex, onChange: (generation: KeyGeneration) => void) {
    this.#onChange = onChange
    this.#primaryIndex = primaryIndex
  }

  get bytes(): number {
    return this.#table.size * GENERATION_ENTRY_BYTES + this.#collectionCount * COLLECTION_BYTES
  }

  /** Whether any key has a TTL, or has left expiry records that await garbage collection. */
  get hasDeadlinesOrGarbage(): boolean {
    return this.#byDeadline.size > 0 || this.#withoutValues.size > 0
  }

  all(): Iterable<KeyGeneration> {
    return this.#table.all()
  }

  get(key: string, id: string): KeyGeneration | undefined {
    return this.#table.get(key, id)
  }

  /**
   * The key generation whose deadline applies to an item. Undefined if the item has an expiry time
   * of its own, or if its generation is not indexed.
   */
  of(item: Item): KeyGeneration | undefined {
    if (this.#table.size === 0 || !expiresWithKeyGeneration(item)) return undefined
    const key = userKeyOf(item.key)
    // Check the key first: a string without a TTL is rarely in this index, and encoding its dot as
    // a generation id is slow.
    if (item.generation === undefined && !this.#table.hasKey(key)) return undefined
    return this.#table.get(key, keyGenerationIdOf(item))
  }

  /** The key generations (lifetimes of a key) in which this key has collection elements. */
  withSubkeys(key: string): readonly KeyGeneration[] {
    return this.#table.listWithElements(key)
  }

  /** The name of `withSubkeys` up to 0.4.0, for users of the library. */
  withCells(key: string): readonly KeyGeneration[] {
    return this.withSubkeys(key)
  }

  /** The highest timestamp among a key generation's items, in milliseconds. */
  lastWrittenAt(generation: KeyGeneration): number {
    const items = [...this.#stringItemsOf(generation), ...this.#expiryRecordsOf(generation)]
    return items.reduce(
      (latest, { ms }) => Math.max(latest, ms),
      generation.subkeys?.lastWrittenAt ?? 0,
    )
  }

  /** Iterates the key generations that have values and expire after `wall`, earliest first. */
  expiringAfter(wall: number): Cursor<KeyGeneration> {
    return this.#byDeadline.from(({ deadline }) => deadline - wall, { inclusive: false })
  }

  /**
   * Yields the candidates for garbage collection: the expired key generations, earliest first, and
   * then those that have no values left.
   */
  *iterateGarbage(wall: number): Generator<KeyGeneration, undefined> {
    for (const generation of this.expiringAfter(-Infinity)) {
      if (generation.deadline > wall) break
      yield generation
    }
    yield* this.#withoutValues
    return undefined
  }

  /** The number of items and the memory that await garbage collection. Takes O(log n). */
  garbageSize(wall: number): GarbageSize {
    const { lanes } = this.#byDeadline.countAndHashRange(undefined, ({ deadline }) =>
      deadline > wall ? 1 : -1,
    )
    const { items, bytes } = this.#withoutValuesSize
    return { items: items + lanes[0], bytes: bytes + lanes[1] * SIZE_UNIT_BYTES }
  }

  /**
   * Records an added (1) or removed (-1) item in its key generation. Call `recomputeDirty` before
   * the next read of this index.
   */
  recordItemChange(item: Item, delta: 1 | -1): void {
    const subkey = parseSubkey(item.key)
    if (subkey === undefined) return this.#markStringItemDirty(item)
    const { key, tag, field } = subkey
    if (tag === 't') return
    const generation = this.#getOrCreateForUpdate(
      key,
      tag === 'e' ? field : keyGenerationIdOf(item),
    )
    if (tag === 'e') generation.records += delta
    else this.#updateElementStats(generation, item, tag, delta)
  }

  /**
   * Marks the key generation of a string or counter item as dirty, without updating its counts. A
   * key has few siblings, so `recomputeDirty` simply recounts them.
   */
  #markStringItemDirty(item: Item): void {
    const generation =
      item.generation === undefined
        ? this.of(item)
        : this.#getOrCreateForUpdate(item.key, keyGenerationIdOf(item))
    if (generation === undefined) return
    this.#markDirty(generation)
    internKeyGenerationId(generation, item)
  }

  #updateElementStats(generation: KeyGeneration, item: Item, tag: PartTag, delta: 1 | -1): void {
    if (generation.subkeys === undefined) {
      generation.subkeys = new ElementStats()
      this.#collectionCount++
      this.#table.trackWhetherGenerationHasElements(generation)
    }
    const { subkeys } = generation
    subkeys.recordItemChange(item, tag, delta)
    if (!expiresWithKeyGeneration(item)) return
    internKeyGenerationId(generation, item)
    subkeys.lastWrittenAt = Math.max(subkeys.lastWrittenAt, item.ms)
    subkeys.itemCount += delta
    subkeys.bytes += delta * estimateItemBytes(item)
    const deadline = item.deadline()
    if (deadline > subkeys.latest && delta > 0)
      Object.assign(subkeys, { latest: deadline, atLatest: 1 })
    else if (deadline === subkeys.latest) subkeys.atLatest += delta
  }

  #getOrCreateForUpdate(key: string, id: string): KeyGeneration {
    let generation = this.#table.get(key, id)
    if (generation === undefined) this.#table.add((generation = new KeyGeneration(key, id)))
    this.#markDirty(generation)
    return generation
  }

  #markDirty(generation: KeyGeneration): void {
    if (this.#dirty.has(generation)) return
    this.#dirty.add(generation)
    if (this.#withoutValues.delete(generation)) this.#adjustSizeOfEmptyGenerations(generation, -1)
    else if (generation.deadline !== NEVER) this.#byDeadline.delete(generation)
  }

  #adjustSizeOfEmptyGenerations({ records, bytes }: KeyGeneration, delta: 1 | -1): void {
    this.#withoutValuesSize.items += delta * records
    this.#withoutValuesSize.bytes += delta * bytes
  }

  /** Recomputes the size and deadline of each key generation that the commit has changed. */
  recomputeDirty(): void {
    if (this.#dirty.size === 0) return
    this.version++
    for (const generation of this.#dirty) {
      if (generation.subkeys?.isEmpty === true) this.#dropElementStats(generation)
      this.#onChange(generation)
      this.#recomputeSizeAndDeadline(generation)
      const { valueCount, records, deadline, subkeys } = generation
      if (valueCount > 0) {
        if (deadline !== NEVER) this.#byDeadline.insert(generation)
      } else if (records > 0) {
        this.#withoutValues.add(generation)
        this.#adjustSizeOfEmptyGenerations(generation, 1)
      } else if (subkeys === undefined) this.#table.delete(generation)
    }
    this.#dirty.clear()
  }

  #dropElementStats(generation: KeyGeneration): void {
    generation.subkeys = undefined
    this.#collectionCount--
    this.#table.trackWhetherGenerationHasElements(generation)
  }

  #stringItemsOf(generation: KeyGeneration): Item[] {
    return this.#primaryIndex
      .findSiblings(generation.key)
      .filter((item) => generation.hasItem(item))
  }

  #expiryRecordsOf(generation: KeyGeneration): readonly Item[] {
    return generation.records === 0 ? [] : this.#primaryIndex.findSiblings(generation.name)
  }

  #recomputeSizeAndDeadline(generation: KeyGeneration): void {
    const { subkeys } = generation
    const strings = this.#stringItemsOf(generation)
    const records = this.#expiryRecordsOf(generation)
    generation.changedInVersion = this.version
    generation.valueCount = strings.length + (subkeys?.itemCount ?? 0)
    generation.bytes =
      GENERATION_ENTRY_BYTES + (subkeys === undefined ? 0 : COLLECTION_BYTES + subkeys.bytes)
    for (const item of [...strings, ...records]) generation.bytes += estimateItemBytes(item)
    if (records.length > 0) generation.deadline = latestDeadline(records)
    else if (generation.valueCount === 0) generation.deadline = NEVER
    else
      generation.deadline = Math.max(
        latestDeadline(strings),
        this.#latestElementDeadline(generation),
      )
  }

  /**
   * The latest deadline among a key generation's collection elements. The result is cached. The
   * elements are rescanned only when no element with the cached deadline is left. That is rare:
   * deadlines normally differ only after EXPIRE or PERSIST, and then the caller uses the deadline
   * of that command instead.
   */
  #latestElementDeadline(generation: KeyGeneration): number {
    const { subkeys, key } = generation
    if (subkeys === undefined || subkeys.itemCount === 0) return 0
    if (subkeys.atLatest > 0) return subkeys.latest
    subkeys.latest = 0
    for (const prefix of PART_TAGS.map((tag) => subkeyPrefix(key, tag))) {
      for (const item of this.#primaryIndex.fromKey(prefix)) {
        if (!item.key.startsWith(prefix)) break
        const deadline = generation.hasItem(item) ? item.deadline() : -1
        if (deadline > subkeys.latest) Object.assign(subkeys, { latest: deadline, atLatest: 1 })
        else if (deadline === subkeys.latest) subkeys.atLatest++
      }
    }
    return subkeys.latest
  }
}

/** Interns the generation id, so that all items of a generation share one string. */
function internKeyGenerationId({ id }: KeyGeneration, item: Item): void {
  if (item.generation !== undefined) item.generation = id
}
