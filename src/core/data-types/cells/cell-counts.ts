/**
 * How many cells each key has. So a key with a million members is counted as one, and its members can be counted without
 * reading them.
 *
 * Invariant: it has exactly the keys that have a held cell with another name than their own. Expiry records do not count.
 */
import type { Item } from '../../map/item.ts'
import { isCell, keyOfCell, parseCell, sumByTag, zeroByTag } from './cells.ts'
import type { ByTag } from './cells.ts'

/** Cells with a held item, by tag. */
export interface CellCounts extends ByTag {
  t: number
  /** Cells in which a tombstone may cancel the items beside it. Readers drop those where it does not. */
  doubtful?: Set<string>
  /** No field or member expires before this moment, wall-clock milliseconds. */
  endsFrom: number
  /** A cell that readers have seen last, while others are hidden. It may be gone. */
  shown?: string
  /** The cell at which a delete has stopped. Those before it have probably only tombstones. */
  cleared?: string
}

export class CellCounter {
  readonly #keys = new Map<string, CellCounts>()
  /** Cells, without those that have the name of a key. */
  #cells = 0
  /** Plain names that look like the name of a cell. */
  #lookalikes = 0

  get keys(): number {
    return this.#keys.size
  }

  get cells(): number {
    return this.#cells
  }

  get hasLookalikes(): boolean {
    return this.#lookalikes > 0
  }

  names(): Iterable<string> {
    return this.#keys.keys()
  }

  of(key: string): Readonly<CellCounts> | undefined {
    return this.#keys.get(key)
  }

  /**
   * An item is held from now on. `isFirst`: it is the first one of its cell. Returns the name of the key if this is its
   * first cell.
   */
  add(item: Item, isFirst: boolean): string | undefined {
    if (!isCell(item.key)) return undefined
    const cell = parseCell(item.key)
    if (cell === undefined) {
      if (isFirst) this.#lookalikes++
      return undefined
    }
    if (cell.tag === 'e') return undefined
    const known = this.#keys.get(cell.key)
    const counts = known ?? { ...zeroByTag(), t: 0, endsFrom: Infinity }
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
   * An item is not held any more. `isLast`: it was the last one of its cell. Returns the name of the key if this was its
   * last cell.
   */
  remove(item: Item, isLast: boolean): string | undefined {
    if (!isCell(item.key)) return undefined
    const cell = parseCell(item.key)
    if (cell === undefined) {
      if (isLast) this.#lookalikes--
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

  /** A cell with a tombstone has changed. `isDoubtful`: it has one now, beside other items. */
  doubt(name: string, isDoubtful: boolean): void {
    const counts = this.#keys.get(keyOfCell(name))
    if (counts === undefined) return
    if (isDoubtful) (counts.doubtful ??= new Set()).add(name)
    else counts.doubtful?.delete(name)
  }

  stoppedClearing(key: string, name: string): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) counts.cleared = name
  }

  /** So the next look at the key can begin with this cell. */
  shows(key: string, name: string): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) counts.shown = name
  }

  /** The items that expired first may be gone, or have another expiry. */
  endsFrom(key: string, moment: number): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) counts.endsFrom = moment
  }
}
