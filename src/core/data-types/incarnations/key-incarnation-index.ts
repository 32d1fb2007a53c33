/**
 * An index of a replica's key incarnations (lifetimes of keys, see `key-incarnation.ts`), by key and
 * by deadline. With it, commands, watchers and garbage collection find the deadline of a key
 * without scanning its elements (E3 latest-deadline).
 *
 * A string or counter without a TTL has no entry until another item, such as an expiry record, is
 * added to its incarnation. If such an item stores an incarnation id, it is called lone. Most
 * collections without a TTL have no entry either (`lone-collections.ts`).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { NEVER, estimateItemBytes } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { compareBinaryStrings, copyBinaryString } from '../../dots/bytes.ts'
import { RangeIndex } from '../../items/range-index.ts'
import type { Cursor } from '../../items/range-index.ts'
import { subkeyPrefix, userKeyOf, parseSubkey } from '../keys/subkeys.ts'
import { PART_TAGS } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import type { SubkeyCountIndex } from '../keys/subkey-counts.ts'
import { expiresWithKeyIncarnation, keyIncarnationIdOf, latestDeadline } from './key-incarnation.ts'
import {
  bytesWithElements,
  COLLECTION_BYTES,
  ElementStats,
  INCARNATION_ENTRY_BYTES,
  KeyIncarnation,
  SIZE_UNIT_BYTES,
} from './key-incarnation-entry.ts'
import { KeyIncarnationTable } from './key-incarnation-table.ts'
import { SumItem } from '../counter/sum-item.ts'
import type { CounterSummaryIndex } from '../counter/summary-index.ts'
import { LoneCollections } from './lone-collections.ts'

/** The measured memory of an entry and its places in the indexes, without its key. */
const ENTRY_MEMORY_BYTES = 240
/** The same for a collection in `SubkeyCountIndex`, which is all that a lone one takes. */
const LONE_COLLECTION_MEMORY_BYTES = 270

interface PrimaryIndex {
  findSiblings(internalKey: string): readonly Item[]
  siblingCount(internalKey: string): number
  fromKey(internalKey: string): Iterable<Item>
}

export interface GarbageSize {
  items: number
  bytes: number
}

export class KeyIncarnationIndex {
  /** Incremented by each commit that changes a key incarnation. */
  version = 0
  readonly #primaryIndex: PrimaryIndex
  readonly #counters: CounterSummaryIndex
  readonly #table = new KeyIncarnationTable<KeyIncarnation>()
  readonly #loneCollections: LoneCollections
  /** The number of entries that have collection elements. */
  #collectionCount = 0
  /** The number of string and counter items with an incarnation id that no entry counts. */
  #loneCount = 0
  /** The key incarnations that have stored values and a TTL, sorted by deadline. */
  readonly #byDeadline = new RangeIndex<KeyIncarnation>({
    compare: (a, b) =>
      a.deadline - b.deadline ||
      compareBinaryStrings(a.key, b.key) ||
      compareBinaryStrings(a.id, b.id),
    lanesOf: (incarnation) => incarnation,
  })
  /**
   * The key incarnations that have no values left, but still have expiry records (the items that
   * EXPIRE and PERSIST write), each with the timestamp of its latest record. Garbage collection
   * deletes those records.
   */
  readonly #withoutValues = new Map<KeyIncarnation, number>()
  readonly #withoutValuesSize: GarbageSize = { items: 0, bytes: 0 }
  /**
   * The key incarnations changed in this commit. Until `recomputeDirty` runs, they are in neither
   * `#byDeadline` nor `#withoutValues`.
   */
  #dirty = new Set<KeyIncarnation>()
  #earliestChangedDeadline = -Infinity

  readonly #onChange: (incarnation: KeyIncarnation) => void

  /** @param onChange called for each changed key incarnation, before its deadline is updated */
  constructor(
    primaryIndex: PrimaryIndex,
    { subkeyCounts, counters }: { subkeyCounts: SubkeyCountIndex; counters: CounterSummaryIndex },
    onChange: (incarnation: KeyIncarnation) => void,
  ) {
    this.#loneCollections = new LoneCollections(subkeyCounts)
    this.#onChange = onChange
    this.#primaryIndex = primaryIndex
    this.#counters = counters
  }

  get bytes(): number {
    const { size: lone } = this.#loneCollections
    const count = this.#table.size + this.#loneCount + lone
    return count * INCARNATION_ENTRY_BYTES + (this.#collectionCount + lone) * COLLECTION_BYTES
  }

  /** The estimated real memory. Unlike `bytes`, it may differ between releases. */
  get memoryBytes(): number {
    const { size, keyBytes } = this.#table
    const lone = this.#loneCollections
    return (
      size * ENTRY_MEMORY_BYTES +
      keyBytes +
      this.#collectionCount * COLLECTION_BYTES +
      lone.size * LONE_COLLECTION_MEMORY_BYTES +
      lone.keyBytes
    )
  }

  /** The number of entries. Lone items and collections have none. */
  get size(): number {
    return this.#table.size
  }

  /** Whether any key has a TTL, or has left expiry records that await garbage collection. */
  get hasDeadlinesOrGarbage(): boolean {
    return this.#byDeadline.size > 0 || this.#withoutValues.size > 0
  }

  /** All key incarnations. The lone ones take a scan, and their entries are temporary. */
  *all(): Generator<KeyIncarnation, undefined> {
    yield* this.#table.all()
    yield* this.#loneCollections.all()
    for (const item of this.#loneCount > 0 ? this.#primaryIndex.fromKey('') : []) {
      if (!this.#isLone(item)) continue
      const incarnation = new KeyIncarnation(item.key, keyIncarnationIdOf(item))
      this.#recomputeSizeAndDeadline(incarnation)
      yield incarnation
    }
  }

  /** Whether a key incarnation consists of a lone item, so that it never expires. */
  hasLoneItem(key: string, id: string): boolean {
    return (
      this.#loneCount > 0 &&
      this.#siblingsFor(key, id).some(
        (item) => this.#isLone(item) && keyIncarnationIdOf(item) === id,
      )
    )
  }

  #isLone(item: Item): boolean {
    return (
      item.incarnation !== undefined &&
      parseSubkey(item.key) === undefined &&
      this.of(item) === undefined
    )
  }

  get(key: string, id: string): KeyIncarnation | undefined {
    const found = this.#table.get(key, id) ?? this.#loneCollections.find(key)
    return found?.id === id ? found : undefined
  }

  /**
   * The key incarnation whose deadline applies to an item. Undefined if the item has an expiry time
   * of its own, or if its incarnation is not indexed.
   */
  of(item: Item): KeyIncarnation | undefined {
    const lone = this.#loneCollections
    if (this.#table.size + lone.size === 0 || !expiresWithKeyIncarnation(item)) return undefined
    const key = userKeyOf(item.key)
    // Check the key first: a string without a TTL is rarely in this index, and encoding its dot as
    // an incarnation id is slow.
    if (item.incarnation === undefined && !this.#table.hasKey(key) && !lone.has(key))
      return undefined
    return this.get(key, keyIncarnationIdOf(item))
  }

  /** The deadline of `of(item)`, or `NEVER`. It makes no entry for a lone collection. */
  deadlineOf(item: Item): number {
    if (this.#table.size === 0 || !expiresWithKeyIncarnation(item)) return NEVER
    const key = userKeyOf(item.key)
    if (!this.#table.hasKey(key)) return NEVER
    return this.#table.get(key, keyIncarnationIdOf(item))?.deadline ?? NEVER
  }

  /** Whether a key has a lone collection, so that it never expires. */
  hasLoneCollection(key: string): boolean {
    return this.#loneCollections.has(key)
  }

  /**
   * Lists the incarnations (lifetimes) of a key that have collection elements. There can be
   * several: for example, an expired hash stays stored until garbage collection, beside its
   * successor.
   */
  listWithElements(key: string): readonly KeyIncarnation[] {
    const lone = this.#loneCollections.find(key)
    return lone === undefined ? this.#table.listWithElements(key) : [lone]
  }

  /** Iterates the key incarnations that have values and expire after `wall`, earliest first. */
  expiringAfter(wall: number): Cursor<KeyIncarnation> {
    return this.#byDeadline.from(({ deadline }) => deadline - wall, { inclusive: false })
  }

  /**
   * Yields the candidates for garbage collection: the expired key incarnations, earliest first, and
   * then those that have no values left.
   */
  *iterateGarbage(wall: number, expiredAfter = -Infinity): Generator<KeyIncarnation, undefined> {
    for (const incarnation of this.expiringAfter(expiredAfter)) {
      if (incarnation.deadline > wall) break
      yield incarnation
    }
    yield* this.#withoutValues.keys()
    return undefined
  }

  /** The earliest deadline among the key incarnations with values that have changed since the last call. */
  takeEarliestChangedDeadline(): number {
    const deadline = this.#earliestChangedDeadline
    this.#earliestChangedDeadline = Infinity
    return deadline
  }

  /** Since when a candidate is garbage: its deadline or, without values, the time of its expiry record. */
  garbageSince(incarnation: KeyIncarnation): number {
    return this.#withoutValues.get(incarnation) ?? incarnation.deadline
  }

  /** How much awaits garbage collection, in items and in bytes of memory. Takes O(log n). */
  garbageSize(wall: number): GarbageSize {
    const { lanes } = this.#byDeadline.countAndHashRange(undefined, ({ deadline }) =>
      deadline > wall ? 1 : -1,
    )
    const { items, bytes } = this.#withoutValuesSize
    return { items: items + lanes[0], bytes: bytes + lanes[1] * SIZE_UNIT_BYTES }
  }

  /**
   * Records an added (1) or removed (-1) item in its key incarnation. Call `recomputeDirty` before
   * the next read of this index. `SubkeyCountIndex` must not have seen the change yet.
   */
  recordItemChange(item: Item, delta: 1 | -1): void {
    const subkey = parseSubkey(item.key)
    if (subkey === undefined) return this.#markStringItemDirty(item, delta)
    const { key, tag, field } = subkey
    if (tag === 't') return
    // A mere slice would keep the whole subkey in memory.
    const id = tag === 'e' ? copyBinaryString(field) : keyIncarnationIdOf(item)
    const incarnation = this.#getOrCreateForUpdate(key, id)
    if (tag === 'e') incarnation.records += delta
    else this.#updateElementStats(incarnation, item, tag, delta)
  }

  /**
   * Marks the key incarnation of a string or counter item as dirty, without updating its counts. A
   * key has few siblings or a summary of them, so `recomputeDirty` simply recounts them.
   */
  #markStringItemDirty(item: Item, delta: 1 | -1): void {
    const incarnation = this.of(item)
    if (item.incarnation !== undefined) this.#loneCount += delta
    if (incarnation !== undefined) return void this.#getOrCreateForUpdate(item.key, incarnation.id)
    if (item.incarnation === undefined) return
    // A removed item without an entry was lone. A lone item needs none, not even until the commit ends.
    if (delta < 0) return
    if (item.deadline() === NEVER && this.#primaryIndex.siblingCount(item.key) === 1) return
    this.#getOrCreateForUpdate(item.key, keyIncarnationIdOf(item))
  }

  #updateElementStats(incarnation: KeyIncarnation, item: Item, tag: PartTag, delta: 1 | -1): void {
    if (incarnation.subkeys === undefined) {
      incarnation.subkeys = new ElementStats()
      this.#collectionCount++
      this.#table.updateHasElementsIndex(incarnation)
    }
    const { subkeys } = incarnation
    subkeys.recordItemChange(item, tag, delta)
    if (!expiresWithKeyIncarnation(item)) return
    subkeys.lastWrittenAt = Math.max(subkeys.lastWrittenAt, item.ms)
    subkeys.itemCount += delta
    subkeys.bytes += delta * estimateItemBytes(item)
    const deadline = item.deadline()
    if (deadline > subkeys.latest && delta > 0)
      Object.assign(subkeys, { latest: deadline, atLatest: 1 })
    else if (deadline === subkeys.latest) subkeys.atLatest += delta
  }

  #getOrCreateForUpdate(key: string, id: string): KeyIncarnation {
    const lone = this.#loneCollections.take(key)
    if (lone !== undefined) {
      this.#table.add(lone)
      this.#collectionCount++
      this.#markDirty(lone)
    }
    let incarnation = this.#table.get(key, id)
    if (incarnation === undefined) this.#table.add((incarnation = new KeyIncarnation(key, id)))
    this.#markDirty(incarnation)
    return incarnation
  }

  #markDirty(incarnation: KeyIncarnation): void {
    if (this.#dirty.has(incarnation)) return
    this.#dirty.add(incarnation)
    if (this.#withoutValues.delete(incarnation))
      this.#updateLeftoverExpiryRecordTotals(incarnation, -1)
    else if (incarnation.deadline !== NEVER) this.#byDeadline.delete(incarnation)
  }

  #updateLeftoverExpiryRecordTotals({ records, bytes }: KeyIncarnation, delta: 1 | -1): void {
    this.#withoutValuesSize.items += delta * records
    this.#withoutValuesSize.bytes += delta * bytes
  }

  /** Recomputes the size and deadline of each key incarnation that the commit has changed. */
  recomputeDirty(): void {
    if (this.#dirty.size === 0) return
    this.version++
    for (const incarnation of this.#dirty) {
      if (incarnation.subkeys?.isEmpty === true) this.#dropElementStats(incarnation)
      this.#onChange(incarnation)
      this.#loneCount += incarnation.stringsWithId
      this.#recomputeSizeAndDeadline(incarnation)
      if (incarnation.isLone) {
        this.#table.delete(incarnation)
        continue
      }
      this.#loneCount -= incarnation.stringsWithId
      const { valueCount, records, deadline, subkeys } = incarnation
      if (valueCount > 0) {
        this.#earliestChangedDeadline = Math.min(this.#earliestChangedDeadline, deadline)
        if (deadline !== NEVER) this.#byDeadline.insert(incarnation)
        else if (subkeys !== undefined) this.#dropEntryIfLoneCollection(incarnation)
      } else if (records > 0) {
        this.#withoutValues.set(incarnation, this.#expiryRecordsOf(incarnation)[0]!.ms)
        this.#updateLeftoverExpiryRecordTotals(incarnation, 1)
      } else if (subkeys === undefined) this.#table.delete(incarnation)
    }
    // A new Set, because V8 would promote all entries that pass through an old one.
    this.#dirty = new Set()
  }

  #dropEntryIfLoneCollection(incarnation: KeyIncarnation): void {
    if (this.#table.listWithElements(incarnation.key).length > 1) return
    if (!this.#loneCollections.tryAdd(incarnation)) return
    this.#table.delete(incarnation)
    this.#collectionCount--
  }

  #dropElementStats(incarnation: KeyIncarnation): void {
    incarnation.subkeys = undefined
    this.#collectionCount--
    this.#table.updateHasElementsIndex(incarnation)
  }

  #stringItemsOf(incarnation: KeyIncarnation): Item[] {
    const { key, id } = incarnation
    return this.#siblingsFor(key, id).filter((item) => incarnation.hasItem(item))
  }

  /** The siblings of a key that include those of one incarnation, some of them as a `SumItem`. */
  #siblingsFor(key: string, id: string): readonly Item[] {
    return this.#counters.get(key)?.condenseIncarnation(id) ?? this.#primaryIndex.findSiblings(key)
  }

  #expiryRecordsOf(incarnation: KeyIncarnation): readonly Item[] {
    return incarnation.records === 0 ? [] : this.#primaryIndex.findSiblings(incarnation.name)
  }

  #recomputeSizeAndDeadline(incarnation: KeyIncarnation): void {
    const { subkeys } = incarnation
    const strings = this.#stringItemsOf(incarnation)
    const records = this.#expiryRecordsOf(incarnation)
    incarnation.changedInVersion = this.version
    incarnation.stringsWithId = 0
    incarnation.valueCount = subkeys?.itemCount ?? 0
    incarnation.bytes = bytesWithElements(subkeys)
    for (const item of strings) {
      const total = item instanceof SumItem ? item.total : undefined
      if (item.incarnation !== undefined) incarnation.stringsWithId += total?.itemCount ?? 1
      incarnation.valueCount += total?.itemCount ?? 1
      incarnation.bytes += total?.itemBytes ?? estimateItemBytes(item)
    }
    for (const item of records) incarnation.bytes += estimateItemBytes(item)
    if (records.length > 0) incarnation.deadline = latestDeadline(records)
    else if (incarnation.valueCount === 0) incarnation.deadline = NEVER
    else
      incarnation.deadline = Math.max(
        latestDeadline(strings),
        this.#latestElementDeadline(incarnation),
      )
  }

  /**
   * The greatest deadline among a key incarnation's collection elements. The result is cached, and
   * the elements are rescanned only if none with the cached deadline is left.
   *
   * A rescan is rare. Each element stores the deadline that the key had when it was written, so the
   * deadlines normally differ only after EXPIRE or PERSIST. But those commands write an expiry
   * record, and an incarnation that has one takes its deadline from there, not from this method.
   */
  #latestElementDeadline(incarnation: KeyIncarnation): number {
    const { subkeys, key } = incarnation
    if (subkeys === undefined || subkeys.itemCount === 0) return 0
    if (subkeys.atLatest > 0) return subkeys.latest
    subkeys.latest = 0
    for (const prefix of PART_TAGS.map((tag) => subkeyPrefix(key, tag))) {
      for (const item of this.#primaryIndex.fromKey(prefix)) {
        if (!item.key.startsWith(prefix)) break
        const deadline = incarnation.hasItem(item) ? item.deadline() : -1
        if (deadline > subkeys.latest) Object.assign(subkeys, { latest: deadline, atLatest: 1 })
        else if (deadline === subkeys.latest) subkeys.atLatest++
      }
    }
    return subkeys.latest
  }
}
