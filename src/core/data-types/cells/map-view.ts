/** The map as the data types read it. */
import type { Format, Item } from '../../map/item.ts'
import type { Replica } from '../../map/replica.ts'
import { cellPrefix, cellsOf, isCell } from './cells.ts'
import type { Tag } from './cells.ts'
import type { PartTag } from '../../../api/data-types.ts'
import type { CountChange } from '../../expiry/generation.ts'

/** The prefix that all cells of one key and tag have, where they were last found to have nothing to show. */
export type EmptyCollections = { [Tag in PartTag]?: string | undefined }

/** A view of the map: a replica, a change, or a write that is being prepared. */
export interface MapView {
  /** Held items of a cell, the winner first. */
  siblings(name: string): readonly Item[]
  /** Names of the key's cells with one tag, after `after`. Some may have no items any more. */
  cells(key: string, tag: Tag, after?: string): Iterable<string>
  /** The map without what is not on the disk yet. */
  readonly committed: Replica
  /** Names of the key's cells with one tag that may differ from the committed ones. */
  changed(key: string, tag: Tag): readonly ReadonlySet<string>[]
  /** The names of `changed` in the order of the changes (`CellNames.log`). */
  logs(key: string, tag: Tag): readonly (readonly string[])[]
  /** How the counts of the key's generations differ from the committed ones. */
  countChanges(key: string): readonly (ReadonlyMap<string, CountChange> | undefined)[]
  /** In a view of the past: the deadlines that the generations of a changed key had. */
  pastDeadlines?(key: string): ReadonlyMap<string, number> | undefined
  /** Whether anything may be more than a plain string. */
  readonly hasKinds: boolean
  readonly format: Format
  /** A cache of collections that show nothing. Only a view that knows when it changes has one. */
  readonly empty?: EmptyCollections
}

const NONE: readonly never[] = []

/** The view of the committed map. One is made for each read: it costs nothing but its field. */
export class CommittedView implements MapView {
  readonly committed: Replica

  constructor(replica: Replica) {
    this.committed = replica
  }

  get hasKinds(): boolean {
    return this.committed.hasKinds
  }

  get format(): Format {
    return this.committed.format
  }

  siblings(name: string): readonly Item[] {
    // A map of plain strings has no cells to search for.
    return isCell(name) && !this.hasKinds ? NONE : this.committed.siblings(name)
  }

  cells(key: string, tag: Tag, after?: string): Iterable<string> {
    return cellsOf(this.committed, cellPrefix(key, tag), after)
  }

  changed(): readonly never[] {
    return NONE
  }

  logs(): readonly never[] {
    return NONE
  }

  countChanges(): readonly never[] {
    return NONE
  }
}

export function viewOf(replica: Replica): MapView {
  return new CommittedView(replica)
}

/** So many items are skipped for each key that is read: this takes several times as long as to read an expiry. */
const SKIPPED_MAX = 100

/** The cells of a key with one tag, after the name `after`. */
interface CellRange {
  key: string
  tag: Tag
  after?: string | undefined
}

type Wanted = (item: Item) => boolean

/**
 * Names of the cells with an item that is wanted, and of all that the view has changed. New ones come last, in any order: a write
 * often needs only the first name, and to sort them for each write of a commit would take quadratic time.
 */
export function* cellsWith(view: MapView, range: CellRange, isWanted: Wanted): Generator<string> {
  yield* committedCells(view, range, isWanted)
  yield* newCells(view, range)
}

/** The names of `cellsWith`, all in the order of their bytes. */
export function* cellsInOrder(
  view: MapView,
  range: CellRange,
  isWanted: Wanted,
): Generator<string> {
  const added = [...newCells(view, range)].sort()
  let next = 0
  for (const name of committedCells(view, range, isWanted)) {
    while (next < added.length && added[next]! < name) yield added[next++]!
    yield name
  }
  yield* added.slice(next)
}

/** A key can have a million cells of which few are wanted. So this reads as little as possible of the others. */
function* committedCells(
  view: MapView,
  { key, tag, after = '' }: CellRange,
  isWanted: Wanted,
): Generator<string> {
  const { committed } = view
  const prefix = cellPrefix(key, tag)
  const changed = view.changed(key, tag)
  const isChanged = (name: string): boolean => changed.some((names) => names.has(name))
  const skippedMax = changed.every(({ size }) => size === 0) ? SKIPPED_MAX : 0
  let skipped = 0
  let last = ''
  for (const item of committed.fromKey(after >= prefix ? `${after}\0` : prefix)) {
    const isOne = isWanted(item)
    if (!isOne && skipped++ < skippedMax) continue
    skipped = 0
    const name = item.key
    if (!name.startsWith(prefix)) break
    if (name === last || (!isOne && !isChanged(name))) continue
    last = name
    yield name
  }
}

function* newCells(view: MapView, { key, tag, after = '' }: CellRange): Generator<string> {
  const changed = view.changed(key, tag)
  for (const [at, names] of changed.entries()) {
    for (const name of names) {
      const isNew =
        name > after && !changed.some((others, before) => before < at && others.has(name))
      if (isNew && view.committed.siblings(name).length === 0) yield name
    }
  }
}
