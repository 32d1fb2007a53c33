/**
 * In-memory rank indexes of large sorted sets and lists. They are never stored, and
 * `read/rank-access.ts` keeps them up to date.
 */
import type { Item } from '../../map/item.ts'
import { RangeIndex } from '../../map/range-index.ts'
import { isOrderedPartTag } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import { parseSubkey, prefixOfSubkey } from './subkeys.ts'

/** The approximate memory of one element in an index. */
export const RANKED_BYTES = 130

/** A visible element. All elements of a list have the score 0, so they sort by `field`. */
export interface Ranked {
  readonly field: string
  readonly score: number
}

export function compareRanked(a: Ranked, b: Ranked): number {
  if (a.score !== b.score) return a.score < b.score ? -1 : 1
  return a.field === b.field ? 0 : a.field < b.field ? -1 : 1
}

/**
 * The visible elements of one key, ordered by (score, field), with ranks from 0. Valid until the
 * next read or write of the key.
 */
export interface Ranks {
  readonly size: number
  at(rank: number): Ranked | undefined
  get(field: string): Ranked | undefined
  rankOf(field: string): number | undefined
  /** The number of elements before the first one for which `isBefore` is false. */
  countWhile(isBefore: (part: Ranked) => boolean): number
  /** The elements with ranks in the half-open range [`start`, `end`). */
  slice(start: number, end: number): Ranked[]
}

export class Order implements Ranks {
  /** The internal keys of the elements that have changed since they were indexed. */
  readonly stale = new Set<string>()
  /** Whether each key generation (one lifetime of the key) was unexpired at the last update. */
  alive: ReadonlyMap<string, boolean> = new Map()
  /**
   * The uncommitted writes that this index reflects. Each `log` lists modified elements in write
   * order (`MapView.logs`), and its first `length` entries have been applied.
   */
  included: { log: readonly string[]; length: number }[] = []
  readonly #tree = new RangeIndex<Ranked>({ compare: compareRanked })
  readonly #byField = new Map<string, Ranked>()
  /** The wall-clock interval in which the indexed scores are valid. */
  #from = -Infinity
  #until = Infinity

  get size(): number {
    return this.#tree.size
  }

  at(rank: number): Ranked | undefined {
    return this.#tree.at(rank)
  }

  get(field: string): Ranked | undefined {
    return this.#byField.get(field)
  }

  rankOf(field: string): number | undefined {
    const part = this.#byField.get(field)
    return part && this.#tree.rank((one) => compareRanked(one, part))
  }

  countWhile(isBefore: (part: Ranked) => boolean): number {
    return this.#tree.rank((part) => (isBefore(part) ? -1 : 1))
  }

  slice(start: number, end: number): Ranked[] {
    const first = this.#tree.at(start)
    if (first === undefined) return []
    const cursor = this.#tree.from((part) => compareRanked(part, first))
    const parts: Ranked[] = []
    for (let left = Math.min(end, this.size) - start; left > 0; left--) parts.push(cursor.take()!)
    return parts
  }

  isValidAt(wallMs: number): boolean {
    return this.#from <= wallMs && wallMs < this.#until
  }

  /**
   * Records that a score changes at `scoreChangesAt` without a write. The index is then valid only
   * on the side of that time on which the current time `wallMs` lies.
   */
  limitValidity(moment: number, wallMs: number): void {
    if (moment > wallMs) this.#until = Math.min(this.#until, moment)
    else this.#from = Math.max(this.#from, moment)
  }

  /** Sets the score of an element, or removes the element if `score` is undefined. */
  set(field: string, score: number | undefined): void {
    const old = this.#byField.get(field)
    if (old?.score === score) return
    if (old !== undefined) this.#tree.delete(old)
    this.#byField.delete(field)
    if (score === undefined) return
    const part = { field, score }
    this.#byField.set(field, part)
    this.#tree.insert(part)
  }
}

export class Orders {
  /** The rank index of each large collection, by the subkey prefix of its elements. */
  readonly kept = new Map<string, Order>()
  /** The collections whose rank index must be updated or dropped after the next commit. */
  readonly touched = new Map<string, { key: string; tag: PartTag }>()
  #items = 0

  /**
   * The estimated memory of the indexes. Small keys have no index but are counted as if they had
   * one, so that every daemon computes the same size for a map.
   */
  get bytes(): number {
    return this.#items * RANKED_BYTES
  }

  /**
   * Records an added (1) or removed (-1) item of a sorted set or list: updates the memory estimate,
   * and marks the element as stale in its rank index.
   */
  count({ key: name }: Item, by: 1 | -1): void {
    const subkey = parseSubkey(name)
    if (subkey === undefined || !isOrderedPartTag(subkey.tag)) return
    const prefix = prefixOfSubkey(name, subkey)
    this.#items += by
    this.touched.set(prefix, { key: subkey.key, tag: subkey.tag })
    this.kept.get(prefix)?.stale.add(name)
  }
}
