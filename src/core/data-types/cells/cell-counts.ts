/**
 * Counts the cells (internal keys, see `cells.ts`) of each user-visible key. So a key with a
 * million members counts as one key, and its size is known without reading the members.
 *
 * Invariant: a key has an entry exactly if an element or a format 1 TTL is stored for it. A string
 * or counter value does not count, nor does a record written by EXPIRE or PERSIST.
 */
import type { Dot, Item } from '../../map/item.ts'
import { isCell, keyOfCell, parseCell, sumByTag, emptyCountsByTag } from './cells.ts'
import type { ByTag } from './cells.ts'
import { DATABASES } from './databases.ts'

/** The number of actors whose latest change of a key is tracked. The least recent is evicted. */
const WRITERS_MAX = 16

/**
 * A class, because V8 stores all fields of an instance inline. An object literal with a spread
 * takes several times the memory.
 */
class KeyCells {
  t = 0
  /**
   * The fields or members that hold both a tombstone and other items, and so may have no visible
   * value. A read that finds one still visible removes it from this set.
   */
  declare doubtful?: Set<string>
  /** A lower bound of the expiry times of all fields and members, in wall-clock milliseconds. */
  endsFrom = Infinity
  /** The internal key of the visible element that was found last. A hint that may be stale. */
  declare shown?: string
  /**
   * Where an interrupted delete of a large collection resumes. The elements before this internal
   * key probably hold only tombstones.
   */
  declare cleared?: string | undefined
  /**
   * Each actor's latest write to the key's elements or TTL, from which version tokens are built.
   * Removals from before the daemon started are not included.
   */
  latest: (Dot & { ms: number })[]

  constructor({ actor, counter, ms }: Item) {
    this.latest = [{ actor, counter, ms }]
  }
}

/** A key's number of stored elements of each collection type, and of format 1 TTLs (`t`). */
export type CellCounts = KeyCells & ByTag

export class CellCounter {
  readonly #keys = new Map<string, CellCounts>()
  /** The total number of stored collection elements and format 1 TTLs, over all keys. */
  #cells = 0
  /**
   * The number of ordinary keys whose names begin with the cell prefix (`00 FF`). Keys of Redis
   * databases other than 0 have that prefix too, but do not count: they sort before all cells.
   */
  #lookalikes = 0

  get keys(): number {
    return this.#keys.size
  }

  get cells(): number {
    return this.#cells
  }

  get hasKeysWithCellPrefix(): boolean {
    return this.#lookalikes > 0
  }

  names(): Iterable<string> {
    return this.#keys.keys()
  }

  of(key: string): Readonly<CellCounts> | undefined {
    return this.#keys.get(key)
  }

  /**
   * Counts an added item. `isFirst`: it is the first item of its cell. Returns the key if this is
   * the key's first cell.
   */
  add(item: Item, isFirst: boolean): string | undefined {
    if (!isCell(item.key)) return undefined
    const cell = parseCell(item.key)
    if (cell === undefined) {
      if (isFirst && !item.key.startsWith(DATABASES)) this.#lookalikes++
      return undefined
    }
    if (cell.tag === 'e') return undefined
    const known = this.#keys.get(cell.key)
    if (known !== undefined) recordLatestChange(known, item, item.ms)
    const counts = known ?? Object.assign(new KeyCells(item), emptyCountsByTag())
    if (isFirst) {
      counts[cell.tag]++
      this.#cells++
    }
    if (cell.tag !== 't' && item.expiry !== 0) {
      counts.endsFrom = Math.min(counts.endsFrom, item.expiry)
    }
    if (known !== undefined) return undefined
    this.#keys.set(cell.key, counts)
    return cell.key
  }

  /**
   * Counts a removed item. `isLast`: it was the last item of its cell. Returns the key if this was
   * the key's last cell.
   */
  remove(item: Item, isLast: boolean): string | undefined {
    if (!isCell(item.key)) return undefined
    const cell = parseCell(item.key)
    if (cell === undefined) {
      if (isLast && !item.key.startsWith(DATABASES)) this.#lookalikes--
      return undefined
    }
    if (!isLast || cell.tag === 'e') return undefined
    const counts = this.#keys.get(cell.key)!
    counts[cell.tag]--
    this.#cells--
    if (sumByTag(counts) + counts.t > 0) return undefined
    this.#keys.delete(cell.key)
    return cell.key
  }

  /** Records a delete or a counter reset of the element `name` as a write to its collection. */
  removedBy(mutation: Dot, name: string, wallMs: number): void {
    const counts = isCell(name) ? this.#keys.get(keyOfCell(name)) : undefined
    if (counts !== undefined) recordLatestChange(counts, mutation, wallMs)
  }

  /** Records whether a changed cell now has both a tombstone and other items. */
  setMayBeCancelled(name: string, isDoubtful: boolean): void {
    const counts = this.#keys.get(keyOfCell(name))
    if (counts === undefined) return
    if (isDoubtful) (counts.doubtful ??= new Set()).add(name)
    else counts.doubtful?.delete(name)
  }

  saveDeleteCursor(key: string, name: string | undefined): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) counts.cleared = name
  }

  /** Caches a visible cell, so that the next search of the key can start there. */
  cacheVisibleCell(key: string, name: string): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) counts.shown = name
  }

  /**
   * Updates the key's cached earliest expiry (`endsFrom`), which goes stale when the item that
   * expires first is removed or gets another expiry.
   */
  setEarliestExpiry(key: string, moment: number): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) counts.endsFrom = moment
  }
}

function recordLatestChange(counts: CellCounts, { actor, counter }: Dot, ms: number): void {
  const known = counts.latest.find((one) => one.actor === actor)
  if (known === undefined) {
    const all = counts.latest.concat({ actor, counter, ms })
    counts.latest = all.sort((a, b) => b.ms - a.ms).slice(0, WRITERS_MAX)
  } else if (counter > known.counter) {
    known.counter = counter
    known.ms = ms
  }
}
