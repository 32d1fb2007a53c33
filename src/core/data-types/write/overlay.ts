/**
 * The map as a write transaction sees it: its own mutations, over the commit that is being made, over the committed map.
 *
 * The overlay changes nothing below it. So a refused write leaves nothing behind.
 */
import { CountChanges } from '../../expiry/generation.ts'
import type { CountChange } from '../../expiry/generation.ts'
import type { Change } from '../../map/change.ts'
import type { OrderVerdict } from '../../order/watermarks.ts'
import { winnerFirst } from '../../map/item.ts'
import type { Dot, Format, Item } from '../../map/item.ts'
import type { Replica } from '../../map/replica.ts'
import { CellNames, cellPrefix, isCell, isRecordName } from '../cells/cells.ts'
import type { Tag } from '../cells/cells.ts'
import type { EmptyCollections, MapView } from '../cells/map-view.ts'
import { PART_TAGS } from '../../../api/data-types.ts'

/** One dot: it removes the items `gone` from the cell `name`, and adds `item` unless it is a delete. */
export interface Mutation {
  name: string
  dot: Dot
  item: Item | undefined
  gone: readonly Item[]
  isIncrement: boolean
}

const NONE: readonly Item[] = []

export class Overlay implements MapView {
  readonly format: Format
  readonly empty: EmptyCollections = {}
  readonly #change: Change
  readonly #mutations: Mutation[] = []
  /** The items of each cell that a mutation has changed. */
  readonly #cells = new Map<string, readonly Item[]>()
  readonly #names = new CellNames()
  readonly #counts = new CountChanges()
  /** A write asks for its cell several times in a row, and each search of the map is slow. */
  #lastLookup: { name: string; items: readonly Item[] } | undefined
  #hasKinds = false

  constructor(change: Change) {
    this.#change = change
    this.format = change.format
  }

  /** Whether this view shows the writes of other daemons whole and in order. */
  get order(): OrderVerdict {
    return this.#change.watermarks.verdict
  }

  /** The mutations so far, in the order of their dots. */
  get mutations(): readonly Mutation[] {
    return this.#mutations
  }

  get committed(): Replica {
    return this.#change.replica
  }

  get hasKinds(): boolean {
    return this.#hasKinds || this.#change.cells.hasKinds
  }

  siblings(name: string): readonly Item[] {
    const changed = this.#cells.get(name)
    if (changed !== undefined) return changed
    // A map of plain strings has no cells to search for, and every write asks for some.
    if (isCell(name) && !this.#change.cells.hasKinds) return NONE
    if (this.#lastLookup?.name !== name) {
      this.#lastLookup = { name, items: this.#change.siblings(name) }
    }
    return this.#lastLookup.items
  }

  /** The item of a dot, as it was before this transaction. */
  held({ actor, counter }: Dot): Item | undefined {
    return this.#change.held(actor, counter)
  }

  *cells(key: string, tag: Tag, after = ''): Generator<string> {
    const change = this.#change
    // The change also names cells that an earlier write of the same commit has emptied.
    const yielded = new Set<string>()
    if (change.cells.hasKinds) {
      for (const name of change.cells.names(key, tag, after)) {
        if (this.#cells.has(name)) yielded.add(name)
        yield name
      }
    }
    if (this.#cells.size === 0) return
    for (const name of this.#names.with(cellPrefix(key, tag))) {
      if (name > after && !yielded.has(name) && change.siblings(name).length === 0) yield name
    }
  }

  changed(key: string, tag: Tag): readonly ReadonlySet<string>[] {
    // The two sets are not merged: this is asked for every member that is added, and one commit can have very many.
    return [this.#change.cells.changed(key, tag), this.#names.with(cellPrefix(key, tag))]
  }

  logs(key: string, tag: Tag): readonly (readonly string[])[] {
    const prefix = cellPrefix(key, tag)
    return [this.#change.cells.log(prefix), this.#names.log(prefix)].filter(
      (log) => log !== undefined,
    )
  }

  countChanges(key: string): readonly (ReadonlyMap<string, CountChange> | undefined)[] {
    return [this.#change.cells.counts.of(key), this.#counts.of(key)]
  }

  /** The names of all cells that may differ from the committed ones. */
  *namesChanged(): Generator<string> {
    const { added, removed } = this.#change
    for (const { key } of added) yield key
    for (const { key } of removed) if (!isRecordName(key)) yield key
    yield* this.#cells.keys()
  }

  /** Appends a mutation. `setCell` must follow the last one of a cell. */
  protected append(mutation: Mutation): void {
    this.#mutations.push(mutation)
    const { item, gone } = mutation
    for (const one of gone) this.#counts.count(one, -1)
    if (item === undefined) return
    this.#counts.count(item, 1)
    if (item.hasCounts) this.#hasKinds = true
  }

  protected setCell(name: string, items: readonly Item[]): void {
    this.#cells.set(name, items.length > 1 ? items.toSorted(winnerFirst) : items)
    if (!isCell(name)) return
    this.#hasKinds = true
    this.#names.add(name)
    this.#forgetEmpty(name)
  }

  /** Undoes all mutations but the first `count`. The logs record this as further changes, so indexes that follow them stay right. */
  protected truncate(count: number): void {
    for (const { name, item, gone } of this.#mutations.splice(count).reverse()) {
      if (item !== undefined) this.#counts.count(item, -1)
      for (const one of gone) this.#counts.count(one, 1)
      const others = this.siblings(name).filter((one) => one !== item && !gone.includes(one))
      this.setCell(name, others.concat(gone))
    }
  }

  /** A changed part can make its collection visible. So can a changed TTL of its key. */
  #forgetEmpty(name: string): void {
    const { empty } = this
    for (const tag of PART_TAGS) {
      const prefix = empty[tag]
      if (prefix === undefined) continue
      const ofKey = prefix.slice(0, -tag.length)
      const isTtl = name === `${ofKey}t` || name.startsWith(`${ofKey}e`)
      if (isTtl || name.startsWith(prefix)) empty[tag] = undefined
    }
  }
}
