/**
 * How many cells each key has. So a key with a million members is counted as one, and its members can be counted without
 * reading them.
 *
 * Invariant: it has exactly the keys that have a held cell with another name than their own. Expiry records do not count.
 */
import type { Dot, Item } from '../../map/item.ts'
import { isCell, keyOfCell, parseCell, sumByTag, zeroByTag } from './cells.ts'
import type { ByTag } from './cells.ts'
import { DATABASES } from './databases.ts'

/** Actors whose latest change of one key is remembered. Those that changed it longest ago are forgotten. */
const WRITERS_MAX = 16

/** A class, because V8 gives its instances room for all fields. An object literal with a spread takes several times as much. */
class KeyCells {
  t = 0
  /** Cells in which a tombstone may cancel the items beside it. Readers drop those where it does not. */
  declare doubtful?: Set<string>
  /** No field or member expires before this moment, wall-clock milliseconds. */
  endsFrom = Infinity
  /** A cell that readers have seen last, while others are hidden. It may be gone. */
  declare shown?: string
  /** The cell at which a delete has stopped. Those before it have probably only tombstones. */
  declare cleared?: string | undefined
  /** Each actor's latest change of these cells, for version tokens. Removals from before the start of this daemon are not known. */
  latest: (Dot & { ms: number })[]

  constructor({ actor, counter, ms }: Item) {
    this.latest = [{ actor, counter, ms }]
  }
}

/** Cells with a held item, by tag. */
export type CellCounts = KeyCells & ByTag

export class CellCounter {
  readonly #keys = new Map<string, CellCounts>()
  /** Cells, without those that have the name of a key. */
  #cells = 0
  /** Plain names that look like the name of a cell. Keys of other databases do not count: they sort before all cells. */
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
      if (isFirst && !item.key.startsWith(DATABASES)) this.#lookalikes++
      return undefined
    }
    if (cell.tag === 'e') return undefined
    const known = this.#keys.get(cell.key)
    if (known !== undefined) noteChange(known, item, item.ms)
    const counts = known ?? Object.assign(new KeyCells(item), zeroByTag())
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

  /** A delete, or the tombstone of a reset, has removed an item of a cell. */
  removedBy(mutation: Dot, name: string, wallMs: number): void {
    const counts = isCell(name) ? this.#keys.get(keyOfCell(name)) : undefined
    if (counts !== undefined) noteChange(counts, mutation, wallMs)
  }

  /** A cell with a tombstone has changed. `isDoubtful`: it has one now, beside other items. */
  setDoubtful(name: string, isDoubtful: boolean): void {
    const counts = this.#keys.get(keyOfCell(name))
    if (counts === undefined) return
    if (isDoubtful) (counts.doubtful ??= new Set()).add(name)
    else counts.doubtful?.delete(name)
  }

  stoppedClearing(key: string, name: string | undefined): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) counts.cleared = name
  }

  /** Remembers a visible cell, so that the next search of the key can begin there. */
  rememberVisible(key: string, name: string): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) counts.shown = name
  }

  /** Corrects `endsFrom`: the items that expired first may be gone, or have another expiry. */
  setEndsFrom(key: string, moment: number): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) counts.endsFrom = moment
  }
}

function noteChange(counts: CellCounts, { actor, counter }: Dot, ms: number): void {
  const known = counts.latest.find((one) => one.actor === actor)
  if (known === undefined) {
    const all = counts.latest.concat({ actor, counter, ms })
    counts.latest = all.sort((a, b) => b.ms - a.ms).slice(0, WRITERS_MAX)
  } else if (counter > known.counter) {
    known.counter = counter
    known.ms = ms
  }
}
