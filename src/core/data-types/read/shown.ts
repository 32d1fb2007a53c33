/**
 * The visible values of a key: one for a string or a counter, and one for a whole collection.
 *
 * Concurrent writes can leave several: sibling strings, or values of different types. All are
 * returned, the winner first.
 */
import { KIND_PART, KIND_REGISTER, NEVER } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import type { Replica } from '../../map/replica.ts'
import { cellName, parseCell } from '../cells/cells.ts'
import { deadlineOfItem, unexpiredCellItems } from '../../expiry/expiring.ts'
import {
  entriesInOrder,
  keyExpiryTime,
  isVisible,
  encodeNumberAsText,
  applyIncrementsToBase,
  readCell,
  createCommittedView,
} from './reading.ts'
import type { CellValue } from './reading.ts'
import type { SnapshotView } from './past-view.ts'
import { hasLiveIncrements } from '../counter/shards.ts'
import { COLLECTION_TYPES } from '../../../api/data-types.ts'
import type { ValueKind } from '../../../api/data-types.ts'
import { countVisibleElements } from '../cells/user-keys.ts'

export interface VisibleValue {
  kind: ValueKind
  /** The item whose dot, time and writer are reported. A collection uses its first element. */
  item: Item
  value: Uint8Array
  /** Wall-clock milliseconds; 0 for none. */
  expiry: number
  /** The number of elements of a collection. */
  size?: number
}

const NO_BYTES = new Uint8Array(0)

/**
 * Returns the visible values of a key. `past` is the snapshot to read, if the key has changed
 * since.
 */
export function readVisibleValues(
  replica: Replica,
  key: string,
  wallMs: number,
  past?: SnapshotView,
): VisibleValue[] {
  // A client may guess the internal name of a cell, but must not read it as a key.
  if (replica.hasKinds && parseCell(key) !== undefined) return []
  const view = past ?? createCommittedView(replica)
  const held = unexpiredCellItems(view, key, key, wallMs)
  const withExpiry = (one: VisibleValue): VisibleValue => {
    const isValue = one.kind === 'register' || one.kind === 'unknown'
    const expiry = isValue ? deadlineOfItem(view, key, one.item) : keyExpiryTime(view, key, wallMs)
    one.expiry = expiry === NEVER ? 0 : expiry
    return one
  }
  const hasCells = view.hasKinds && (past ?? replica.cellCounts.of(key)) !== undefined
  if (!hasCells && !held.some(({ hasCounts }) => hasCounts)) {
    return held
      .filter((item) => isVisible(item, wallMs))
      .map((item) => withExpiry(toVisibleValue(item)))
  }
  const all = readVisibleCellValues(held, wallMs)
  for (const { tag, kind } of COLLECTION_TYPES) {
    const size = past?.sizeOf(key, tag, wallMs) ?? countVisibleElements(replica, key, tag, wallMs)
    const [first] = size === 0 ? [] : entriesInOrder(view, key, tag, wallMs)
    const cell = first && unexpiredCellItems(view, key, cellName(key, tag, first.field), wallMs)
    const item = cell?.find((one) => isVisible(one, wallMs))
    if (item !== undefined) all.push({ kind, item, value: NO_BYTES, expiry: 0, size })
  }
  return all.map(withExpiry)
}

/**
 * The visible values of a string, a counter or a hash field, without expiry times. The caller must
 * first remove from `held` the items that the key's TTL hides.
 */
export function readVisibleCellValues(held: readonly Item[], wallMs: number): VisibleValue[] {
  const visible = held.filter((item) => isVisible(item, wallMs))
  const unknown = visible.filter((item) => item.kind !== KIND_PART && item.kind !== KIND_REGISTER)
  const cell = readCell(held, wallMs)
  if (cell === undefined) return unknown.map(toVisibleValue)
  const registers = cell.registers.map(toVisibleValue)
  const counter = visibleCounterValue(cell, visible)
  if (counter === undefined) return [...registers, ...unknown.map(toVisibleValue)]
  // A counter's value includes its numeric base string. A non-numeric string wins over the counter.
  const rest = cell.number === undefined ? registers : registers.slice(1)
  const isFirst = cell.number !== undefined
  return [...(isFirst ? [counter, ...rest] : [...rest, counter]), ...unknown.map(toVisibleValue)]
}

function visibleCounterValue(cell: CellValue, visible: readonly Item[]): VisibleValue | undefined {
  if (!hasLiveIncrements(cell.counts)) return undefined
  const item = visible[0]!
  const value = encodeNumberAsText(cell.number ?? applyIncrementsToBase(undefined, cell.counts)!)
  return { kind: 'counter', item, value, expiry: 0 }
}

function toVisibleValue(item: Item): VisibleValue {
  const isRegister = item.kind === KIND_REGISTER && item.field === ''
  const kind = isRegister ? 'register' : 'unknown'
  return { kind, item, value: isRegister ? item.value() : NO_BYTES, expiry: 0 }
}
