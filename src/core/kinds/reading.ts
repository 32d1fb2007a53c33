/**
 * The value of a key, read from its cells (docs/kinds.md).
 *
 * Concurrent writes can leave cells of several kinds for one key. Then the string or counter is shown, otherwise the hash,
 * otherwise the set. Nothing is dropped.
 */
import { KIND_REGISTER } from '../map/item.ts'
import type { Item } from '../map/item.ts'
import { cellName, cellPrefix } from './cells.ts'
import { ofThisLife, stateOf, withName } from './format1/life.ts'
import { cellsInOrder, cellsWith } from './map-view.ts'
import type { MapView } from './map-view.ts'
import { clamp, isCounted, NO_COUNTS, together, valueOf } from './tallies.ts'
import type { Counts } from './tallies.ts'
import { countsOf } from './trace.ts'

export { isOver, lifeOf } from './format1/life.ts'
export { viewOf } from './map-view.ts'
export type { MapView } from './map-view.ts'
export { countsOf, isTrace } from './trace.ts'

export type KeyKind = 'string' | 'counter' | 'hash' | 'set'

/** What a string or a field of a hash is. */
export interface CellValue {
  /** The register that is shown; absent if there are only increments. */
  register: Item | undefined
  /** All visible ones, the winner first. */
  registers: readonly Item[]
  counts: Counts
  /** For a counter. Absent if nothing was counted, or if the register is not a number. */
  number: bigint | undefined
}

const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/

export function isVisible({ expiry }: Item, wallMs: number): boolean {
  return expiry === 0 || expiry > wallMs
}

/** Absent if nothing of the cell is visible, even if the key has not expired. */
export function readCell(items: readonly Item[], wallMs: number): CellValue | undefined {
  const [only] = items
  if (only === undefined) return undefined
  // Nearly every cell is a plain string, and this runs with every read.
  if (items.length === 1 && only.kind === KIND_REGISTER && !only.hasTallies) {
    if (!isVisible(only, wallMs)) return undefined
    return { register: only, registers: items, counts: NO_COUNTS, number: undefined }
  }
  const visible = items.filter((item) => isVisible(item, wallMs))
  const [register] = visible.filter(({ kind }) => kind === KIND_REGISTER)
  if (visible.every(({ kind }) => kind === KIND_REGISTER) && register === undefined)
    return undefined
  const counts = together(visible.map(countsOf))
  const isCounter = isCounted(counts)
  if (register === undefined && !isCounter) return undefined
  const base = register === undefined ? 0n : integerOf(register.value())
  const number = isCounter && base !== undefined ? base + valueOf(counts) : undefined
  const registers = visible.filter(({ kind }) => kind === KIND_REGISTER)
  return { register, registers, counts, number }
}

/** A whole number in the form that Redis accepts: no sign before a positive one, no zeros before it, at most 64 bits. */
export function integerOf(value: Uint8Array): bigint | undefined {
  if (value.length > 20) return undefined
  const text = String.fromCharCode(...value)
  if (!INTEGER.test(text)) return undefined
  const number = BigInt(text)
  return BigInt.asIntN(64, number) === number ? number : undefined
}

/** What the key shows in one of its cells. `undefined` also if the key has expired. */
export function readCellOf(
  view: MapView,
  key: string,
  name: string,
  wallMs: number,
): CellValue | undefined {
  const { isOver, hidden } = stateOf(view, key, wallMs)
  return isOver ? undefined : readCell(ofThisLife(view.siblings(name), hidden), wallMs)
}

/** `undefined` if the key does not exist. */
export function kindOf(view: MapView, key: string, wallMs: number): KeyKind | undefined {
  const { isOver, hidden } = stateOf(view, key, wallMs)
  if (isOver) return undefined
  const string = readCell(ofThisLife(view.siblings(key), hidden), wallMs)
  if (string !== undefined) return string.number === undefined ? 'string' : 'counter'
  if (hasShown(view, key, 'f', wallMs)) return 'hash'
  return hasShown(view, key, 'm', wallMs) ? 'set' : undefined
}

/**
 * Whether a hash or a set has anything to show. This is asked for every command, so it reads as few cells as possible: a
 * hash can have very many that only say what was deleted.
 */
function hasShown(view: MapView, key: string, letter: 'f' | 'm', wallMs: number): boolean {
  const prefix = cellPrefix(key, letter)
  if (view.empty?.[letter] === prefix) return false
  if (searchShown(view, key, letter, wallMs)) return true
  if (view.empty !== undefined) view.empty[letter] = prefix
  return false
}

function searchShown(view: MapView, key: string, letter: 'f' | 'm', wallMs: number): boolean {
  const { census } = view.committed
  const counts = census.of(key)
  const changed = view.changed(key, letter)
  const held = counts?.[letter] ?? 0
  const { hidden } = stateOf(view, key, wallMs)
  if (counts !== undefined && hidden.size === 0 && wallMs < counts.endsFrom) {
    const most = changed.reduce((sum, { size }) => sum + size, 0)
    if (held > most + counts.traced) return true
  }
  const isShown = (name: string): boolean =>
    readCell(ofThisLife(view.siblings(name), hidden), wallMs) !== undefined
  const shows = (name: string | undefined): boolean => {
    if (name !== undefined) census.shows(key, name)
    return name !== undefined
  }
  const nextAfter = (after?: string): string | undefined => {
    const next = entriesOf(view, key, letter, wallMs, after).next().value
    return next && cellName(key, letter, next.field)
  }
  const prefix = cellPrefix(key, letter)
  if (counts?.shown?.startsWith(prefix) === true) {
    if (isShown(counts.shown)) return true
    // A command that removes very many must not come across all of them again for each one.
    if (shows(nextAfter(counts.shown.slice(prefix.length)))) return true
  }
  for (const names of changed) for (const name of names) if (isShown(name)) return shows(name)
  return held > 0 && shows(nextAfter())
}

/** The fields of a hash, or the members of a set, after the given one. Those that are not on the disk yet come last, in any order. */
export const entriesOf = entriesBy(cellsWith)

/** The same, all in the order of their bytes, as a scan needs them. */
export const entriesInOrder = entriesBy(cellsInOrder)

function entriesBy(cells: typeof cellsWith) {
  return function* (
    view: MapView,
    key: string,
    letter: 'f' | 'm',
    wallMs: number,
    after?: string,
  ): Generator<{ field: string; value: CellValue }, undefined> {
    const last = after === undefined ? undefined : cellName(key, letter, after)
    const start = cellPrefix(key, letter).length
    const { hidden } = stateOf(view, key, wallMs)
    const mayShow = (item: Item): boolean => isVisible(item, wallMs) && !withName(item, hidden)
    for (const name of cells(view, { key, letter, after: last }, mayShow)) {
      const value = readCell(ofThisLife(view.siblings(name), hidden), wallMs)
      if (value !== undefined) yield { field: name.slice(start), value }
    }
    return undefined
  }
}

/** The text of a string or a field: the number of a counter, or the bytes of the register that is shown. */
export function bytesOf({ number, register }: CellValue): Uint8Array {
  if (number !== undefined) return new TextEncoder().encode(String(clamp(number)))
  return register?.value() ?? new Uint8Array(0)
}
