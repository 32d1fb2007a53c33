/**
 * Tracks which cells and generations one uncommitted change (`map/change.ts`) affects. The change
 * reports each item that it adds or removes.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { CountChanges } from '../../expiry/generation.ts'
import type { Item } from '../../map/item.ts'
import type { Removal } from '../../map/removal-log.ts'
import type { Replica } from '../../map/replica.ts'
import {
  CellNames,
  cellPrefix,
  cellNamesWithPrefix,
  isNonStringItem,
  parseCell,
} from '../cells/cells.ts'
import type { Tag } from '../cells/cells.ts'
import { updateKeyIndexes } from '../read/key-ends.ts'

export { findRenewedCells } from '../write/renewed.ts'

export class CellChanges {
  readonly counts = new CountChanges()
  readonly #replica: Replica
  /** Cells with items that were added or removed. */
  readonly #names = new CellNames()
  #addsKinds = false

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /** Whether the map has any data type other than plain strings, before or after the change. */
  get hasKinds(): boolean {
    return this.#addsKinds || this.#replica.hasKinds
  }

  add(item: Item): void {
    this.#addsKinds ||= isNonStringItem(item)
    this.counts.count(item, 1)
    this.#names.add(item.key)
  }

  remove(item: Item): void {
    this.counts.count(item, -1)
    this.#names.add(item.key)
  }

  /** Names of a key's cells with one tag, after `after`. Some may have no items any more. */
  *names(key: string, tag: Tag, after = ''): Generator<string> {
    const prefix = cellPrefix(key, tag)
    yield* cellNamesWithPrefix(this.#replica, prefix, after)
    for (const name of this.#names.namesWithPrefix(prefix)) {
      if (name > after && this.#replica.siblings(name).length === 0) yield name
    }
  }

  /** Names of a key's cells with one tag that the change has touched. */
  changed(key: string, tag: Tag): ReadonlySet<string> {
    return this.#names.namesWithPrefix(cellPrefix(key, tag))
  }

  /** The name of each touched cell with this prefix, in the order of the changes. */
  log(prefix: string): readonly string[] | undefined {
    return this.#names.changeLogFor(prefix)
  }

  /**
   * Whether readers can observe the removal of a committed item. They were already notified of
   * expiries up to `expiredUntil`, so removing such items is silent (E12 events-follow-visibility).
   */
  isRemovalVisible(item: Item, expiredUntil: number): boolean {
    if (item.isFixed) return item.expiry > expiredUntil
    const { generations } = this.#replica
    const cell = parseCell(item.key)
    const isRecord = cell?.tag === 'e'
    const generation = isRecord ? generations.get(cell.key, cell.field) : generations.of(item)
    // Removing an expiry record matters only if its generation has values, whose deadline may then
    // move earlier.
    if (isRecord && !generation?.values) return false
    return (generation?.deadline ?? Infinity) > expiredUntil
  }

  /** Updates the per-key indexes after the change was applied to the replica. */
  applied(removals: readonly Removal[], wall: number): void {
    updateKeyIndexes(this.#replica, wall)
    for (const removal of removals) this.#replica.cellCounts.removedBy(removal, removal.key, wall)
  }
}
