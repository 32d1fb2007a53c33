/**
 * In-memory rank indexes of sorted sets and lists. They are never stored, and
 * `read/rank-access.ts` keeps them up to date.
 */
import { LazyDeleteMap } from '../../base/lazy-delete-map.ts'
import type { Item } from '../../items/item.ts'
import { RangeIndex } from '../../items/range-index.ts'
import { isOrderedPartTag } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import { parseSubkey, prefixOfParsedSubkey } from './subkeys.ts'

/** The approximate memory of one element in an index. */
export const RANKED_ELEMENT_BYTES = 130

/**
 * The index of a collection with at most this many items would take more memory than the items do.
 * So it is built on access, and only the latest are cached.
 */
const SMALL_ITEMS_MAX = 32
const SMALL_INDEX_BYTES = 8 * 1024
const SMALL_INDEXES = { min: 16, max: 4096 }

/** A visible element. All elements of a list have the score 0, so they sort by `field`. */
export interface RankedElement {
  readonly field: string
  readonly score: number
}

export function compareByScoreThenField(a: RankedElement, b: RankedElement): number {
  if (a.score !== b.score) return a.score < b.score ? -1 : 1
  return a.field === b.field ? 0 : a.field < b.field ? -1 : 1
}

/**
 * The visible elements of one key, ordered by (score, field), with ranks from 0. Valid until the
 * next read or write of the key.
 */
export interface ReadonlyRankIndex {
  readonly size: number
  at(rank: number): RankedElement | undefined
  get(field: string): RankedElement | undefined
  rankOf(field: string): number | undefined
  /** The number of elements before the first one for which `isBefore` is false. */
  countWhile(isBefore: (element: RankedElement) => boolean): number
  /** The elements with ranks in the half-open range [`start`, `end`). */
  slice(start: number, end: number): RankedElement[]
}

export class RankIndex implements ReadonlyRankIndex {
  /** The internal keys of the elements that have changed since they were indexed. */
  readonly staleSubkeys = new Set<string>()
  /** Whether each key incarnation (one lifetime of the key) was unexpired at the last update. */
  unexpiredByIncarnation: ReadonlyMap<string, boolean> = new Map()
  /**
   * Which uncommitted writes this index reflects: the first `length` entries of each `log`. A log
   * lists the elements that the running transaction, or the pending commit, has modified.
   */
  appliedLogs: { log: readonly string[]; length: number }[] = []
  /** The items for which `RankIndexes.memoryBytes` counts this index. */
  countedItems = 0
  readonly #tree = new RangeIndex<RankedElement>({ compare: compareByScoreThenField })
  readonly #byField = new LazyDeleteMap<RankedElement>()
  /**
   * The wall-clock interval in which the indexed scores are valid. A score can be a counter, and
   * changes without a write if a tombstone expires and the increments that it reset count again.
   */
  #validFrom = -Infinity
  #validUntil = Infinity

  get size(): number {
    return this.#tree.size
  }

  at(rank: number): RankedElement | undefined {
    return this.#tree.at(rank)
  }

  get(field: string): RankedElement | undefined {
    return this.#byField.get(field)
  }

  rankOf(field: string): number | undefined {
    const element = this.#byField.get(field)
    return element && this.#tree.rank((one) => compareByScoreThenField(one, element))
  }

  countWhile(isBefore: (element: RankedElement) => boolean): number {
    return this.#tree.rank((element) => (isBefore(element) ? -1 : 1))
  }

  slice(start: number, end: number): RankedElement[] {
    const first = this.#tree.at(start)
    if (first === undefined) return []
    const cursor = this.#tree.from((element) => compareByScoreThenField(element, first))
    const elements: RankedElement[] = []
    for (let left = Math.min(end, this.size) - start; left > 0; left--)
      elements.push(cursor.nextItem()!)
    return elements
  }

  isValidAt(wallMs: number): boolean {
    return this.#validFrom <= wallMs && wallMs < this.#validUntil
  }

  /**
   * Records that a score changes at `scoreChangesAt`, because a tombstone expires then. If that
   * time is in the future, the index is valid only until then. If it has passed, the index is valid
   * only from then on, which matters if the clock is set back.
   */
  narrowValidTimeInterval(scoreChangesAt: number, wallMs: number): void {
    if (scoreChangesAt > wallMs) this.#validUntil = Math.min(this.#validUntil, scoreChangesAt)
    else this.#validFrom = Math.max(this.#validFrom, scoreChangesAt)
  }

  /** Sets the score of an element, or removes the element if `score` is undefined. */
  setScore(field: string, score: number | undefined): void {
    const old = this.#byField.get(field)
    if (old?.score === score) return
    if (old !== undefined) this.#tree.delete(old)
    if (score === undefined) return this.#byField.delete(field)
    const element = { field, score }
    this.#byField.set(field, element)
    this.#tree.insert(element)
  }
}

export class RankIndexes {
  /** The rank index of each large collection and of the latest small ones, by the subkey prefix of its elements. */
  readonly byPrefix = new Map<string, RankIndex>()
  /** The collections whose rank index must be updated or dropped after the next commit. */
  readonly dirtyCollections = new Map<string, { key: string; tag: PartTag }>()
  /** The prefixes of the small collections in `byPrefix`, oldest first. */
  readonly #small = new Set<string>()
  #itemCount = 0
  #indexedItemCount = 0

  /** Keeps the index of a collection with this many items. Those of small ones share `cacheBytes`. */
  keep(prefix: string, index: RankIndex, items: number, cacheBytes: number): void {
    if (items === 0) return this.drop(prefix)
    this.#indexedItemCount -= this.byPrefix.get(prefix)?.countedItems ?? 0
    this.#indexedItemCount += index.countedItems = items > SMALL_ITEMS_MAX ? items : 0
    this.byPrefix.set(prefix, index)
    if (items > SMALL_ITEMS_MAX) this.#small.delete(prefix)
    else this.#small.add(prefix)
    const { min, max } = SMALL_INDEXES
    const fitting = Math.min(max, Math.max(min, cacheBytes / SMALL_INDEX_BYTES))
    while (this.#small.size > fitting) this.drop(this.#small.values().next().value!)
  }

  drop(prefix: string): void {
    this.#indexedItemCount -= this.byPrefix.get(prefix)?.countedItems ?? 0
    this.byPrefix.delete(prefix)
    this.#small.delete(prefix)
  }

  /** Whether a commit must bring the index of a collection with this many items up to date. */
  isMaintained(prefix: string, items: number): boolean {
    return items > SMALL_ITEMS_MAX || (items > 0 && this.byPrefix.has(prefix))
  }

  /**
   * The estimated memory of the indexes. Small collections have no index but are counted as if they
   * had one, so that every daemon computes the same size for a map.
   */
  get bytes(): number {
    return this.#itemCount * RANKED_ELEMENT_BYTES
  }

  /** The estimated real memory, without the cache of small indexes. */
  get memoryBytes(): number {
    return this.#indexedItemCount * RANKED_ELEMENT_BYTES
  }

  /** Whether a single collection has this many elements. Quick unless all together have. */
  hasCollectionOf(elements: number): boolean {
    return (
      this.#itemCount >= elements &&
      [...this.byPrefix.values()].some(({ size }) => size >= elements)
    )
  }

  /**
   * Records an added (1) or removed (-1) item of a sorted set or list: updates the memory estimate,
   * and marks the element as stale in its rank index.
   */
  recordItemChange({ key: name }: Item, delta: 1 | -1): void {
    const subkey = parseSubkey(name)
    if (subkey === undefined || !isOrderedPartTag(subkey.tag)) return
    const prefix = prefixOfParsedSubkey(name, subkey)
    this.#itemCount += delta
    this.dirtyCollections.set(prefix, { key: subkey.key, tag: subkey.tag })
    this.byPrefix.get(prefix)?.staleSubkeys.add(name)
  }
}
