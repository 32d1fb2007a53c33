/**
 * The generations of a replica (`generation.ts`), by key and by deadline. So no command, watcher or collector reads the members
 * of a key to learn when it expires (E3).
 *
 * A plain string without a TTL has no entry until something else joins its generation.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { NEVER, sizeOf } from '../map/item.ts'
import type { Item } from '../map/item.ts'
import { compareText } from '../dots/bytes.ts'
import { RangeIndex } from '../map/range-index.ts'
import type { Cursor } from '../map/range-index.ts'
import { cellPrefix, keyOfCell, parseCell } from '../data-types/cells/cells.ts'
import { PART_TAGS } from '../../api/data-types.ts'
import type { PartTag } from '../../api/data-types.ts'
import {
  CellCounts,
  followsGeneration,
  generationOf,
  latestDeadline,
  recordName,
} from './generation.ts'
import { GenerationTable } from './generation-table.ts'

/** What an entry takes in memory, about. */
const ENTRY_BYTES = 200
/** What a collection takes besides: its counts here and in `CellCounter`. */
const CELLS_BYTES = 400
/** The index adds up sizes in 32 bits, so it counts them in this unit. */
const SIZE_UNIT = 64

interface HeldItems {
  findSiblings(name: string): readonly Item[]
  fromKey(name: string): Iterable<Item>
}

/** The fields and members of a generation. */
class Cells extends CellCounts {
  /** The items that expire with the generation: their number, their memory, their latest deadline, and how many have that deadline. */
  items = 0
  bytes = 0
  latest = 0
  atLatest = 0
  /** The greatest timestamp that these items have had, milliseconds. */
  writtenAt = 0
}

export class Generation {
  readonly key: string
  readonly id: string
  /** Wall-clock milliseconds. */
  deadline = NEVER
  /** How many items it has besides its records. */
  values = 0
  records = 0
  /** Memory of its items and of this entry. */
  bytes = 0
  /** `GenerationIndex.version` at its latest change. */
  changedAt = 0
  cells: Cells | undefined = undefined

  constructor(key: string, id: string) {
    this.key = key
    this.id = id
  }

  /** The name of the cell with its expiry records. */
  get name(): string {
    return recordName(this.key, this.id)
  }

  /** Its deadline, as `KeyCounts` reads it. */
  get expiry(): number {
    return this.deadline
  }

  has(item: Item): boolean {
    return followsGeneration(item) && generationOf(item) === this.id
  }

  // What the index by deadline adds up.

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
  /** Grows with each commit that changes a generation. */
  version = 0
  readonly #held: HeldItems
  readonly #table = new GenerationTable<Generation>()
  /** How many have fields or members. */
  #collections = 0
  /** The generations with values and a deadline. */
  readonly #byDeadline = new RangeIndex<Generation>({
    compare: (a, b) =>
      a.deadline - b.deadline || compareText(a.key, b.key) || compareText(a.id, b.id),
    lanes: true,
  })
  /** The generations with only records, and their size. */
  readonly #empty = new Set<Generation>()
  readonly #emptySize: Garbage = { items: 0, bytes: 0 }
  /** The generations that have changed since `settle`. Until the next one they are in neither `#byDeadline` nor `#empty`. */
  readonly #changed = new Set<Generation>()

  readonly #onChange: (generation: Generation) => void

  /** @param onChange is called while a changed generation still has its old deadline */
  constructor(held: HeldItems, onChange: (generation: Generation) => void) {
    this.#onChange = onChange
    this.#held = held
  }

  get bytes(): number {
    return this.#table.size * ENTRY_BYTES + this.#collections * CELLS_BYTES
  }

  /** Whether anything is garbage, or will be. */
  get expires(): boolean {
    return this.#byDeadline.size > 0 || this.#empty.size > 0
  }

  all(): Iterable<Generation> {
    return this.#table.all()
  }

  get(key: string, id: string): Generation | undefined {
    return this.#table.get(key, id)
  }

  /** The generation that decides when a value expires, if it has an entry. */
  of(item: Item): Generation | undefined {
    if (this.#table.size === 0 || !followsGeneration(item)) return undefined
    const key = keyOfCell(item.key)
    // The id of a plain string takes time to make, and few of them have an entry.
    if (item.generation === undefined && !this.#table.has(key)) return undefined
    return this.#table.get(key, generationOf(item))
  }

  withCells(key: string): readonly Generation[] {
    return this.#table.withCells(key)
  }

  /** The greatest timestamp of its items, milliseconds. */
  writtenAt(generation: Generation): number {
    const items = [...this.#stringsOf(generation), ...this.#recordsOf(generation)]
    return items.reduce((latest, { ms }) => Math.max(latest, ms), generation.cells?.writtenAt ?? 0)
  }

  /** The generations with values and a deadline after this moment, the earliest first. */
  endingAfter(wall: number): Cursor<Generation> {
    return this.#byDeadline.from(({ deadline }) => deadline - wall, { inclusive: false })
  }

  /** Generations that have expired, the earliest first; then those that have only records. */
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

  /** An item is held from now on (1), or not any more (-1). Call `settle` before the next read. */
  count(item: Item, by: 1 | -1): void {
    const cell = parseCell(item.key)
    if (cell === undefined) return this.#countString(item)
    const { key, tag, field } = cell
    if (tag === 't') return
    const generation = this.#entryToChange(key, tag === 'e' ? field : generationOf(item))
    if (tag === 'e') generation.records += by
    else this.#countCell(generation, item, tag, by)
  }

  /** A key has few items under its own name, so `settle` counts them. */
  #countString(item: Item): void {
    const generation =
      item.generation === undefined
        ? this.of(item)
        : this.#entryToChange(item.key, generationOf(item))
    if (generation === undefined) return
    this.#markChanged(generation)
    share(generation, item)
  }

  #countCell(generation: Generation, item: Item, tag: PartTag, by: 1 | -1): void {
    if (generation.cells === undefined) {
      generation.cells = new Cells()
      this.#collections++
      this.#table.cellsChanged(generation)
    }
    const { cells } = generation
    cells.count(item, tag, by)
    if (!followsGeneration(item)) return
    share(generation, item)
    cells.writtenAt = Math.max(cells.writtenAt, item.ms)
    cells.items += by
    cells.bytes += by * sizeOf(item)
    const deadline = item.deadline()
    if (deadline > cells.latest && by > 0) Object.assign(cells, { latest: deadline, atLatest: 1 })
    else if (deadline === cells.latest) cells.atLatest += by
  }

  #entryToChange(key: string, id: string): Generation {
    let generation = this.#table.get(key, id)
    if (generation === undefined) this.#table.add((generation = new Generation(key, id)))
    this.#markChanged(generation)
    return generation
  }

  #markChanged(generation: Generation): void {
    if (this.#changed.has(generation)) return
    this.#changed.add(generation)
    if (this.#empty.delete(generation)) this.#addUpEmpty(generation, -1)
    else if (generation.deadline !== NEVER) this.#byDeadline.delete(generation)
  }

  #addUpEmpty({ records, bytes }: Generation, by: 1 | -1): void {
    this.#emptySize.items += by * records
    this.#emptySize.bytes += by * bytes
  }

  /** Brings the deadlines up to date after a commit. */
  settle(): void {
    if (this.#changed.size === 0) return
    this.version++
    for (const generation of this.#changed) {
      if (generation.cells?.isEmpty === true) this.#dropCells(generation)
      this.#onChange(generation)
      this.#measure(generation)
      const { values, records, deadline, cells } = generation
      if (values > 0) {
        if (deadline !== NEVER) this.#byDeadline.insert(generation)
      } else if (records > 0) {
        this.#empty.add(generation)
        this.#addUpEmpty(generation, 1)
      } else if (cells === undefined) this.#table.delete(generation)
    }
    this.#changed.clear()
  }

  #dropCells(generation: Generation): void {
    generation.cells = undefined
    this.#collections--
    this.#table.cellsChanged(generation)
  }

  #stringsOf(generation: Generation): Item[] {
    return this.#held.findSiblings(generation.key).filter((item) => generation.has(item))
  }

  #recordsOf(generation: Generation): readonly Item[] {
    return generation.records === 0 ? [] : this.#held.findSiblings(generation.name)
  }

  #measure(generation: Generation): void {
    const { cells } = generation
    const strings = this.#stringsOf(generation)
    const records = this.#recordsOf(generation)
    generation.changedAt = this.version
    generation.values = strings.length + (cells?.items ?? 0)
    generation.bytes = ENTRY_BYTES + (cells === undefined ? 0 : CELLS_BYTES + cells.bytes)
    for (const item of [...strings, ...records]) generation.bytes += sizeOf(item)
    if (records.length > 0) generation.deadline = latestDeadline(records)
    else if (generation.values === 0) generation.deadline = NEVER
    else generation.deadline = Math.max(latestDeadline(strings), this.#latestOfCells(generation))
  }

  /** Reads the cells only if there is no record, and all that had the latest deadline are gone. That is rare. */
  #latestOfCells(generation: Generation): number {
    const { cells, key } = generation
    if (cells === undefined || cells.items === 0) return 0
    if (cells.atLatest > 0) return cells.latest
    cells.latest = 0
    for (const prefix of PART_TAGS.map((tag) => cellPrefix(key, tag))) {
      for (const item of this.#held.fromKey(prefix)) {
        if (!item.key.startsWith(prefix)) break
        const deadline = generation.has(item) ? item.deadline() : -1
        if (deadline > cells.latest) Object.assign(cells, { latest: deadline, atLatest: 1 })
        else if (deadline === cells.latest) cells.atLatest++
      }
    }
    return cells.latest
  }
}

/** All items of a generation share one string. */
function share({ id }: Generation, item: Item): void {
  if (item.generation !== undefined) item.generation = id
}
