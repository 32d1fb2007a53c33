/**
 * Writes in format 1, which the releases up to 0.2.0 can read. `../writing.ts` has checked the kind of the key.
 *
 * EXPIRE writes values again under new dots here. So it can undo a concurrent delete, and costs as much as the values.
 *
 * Rules: docs/kinds.md#the-rules
 */
import { KIND_PART, KIND_REGISTER } from '../../map/item.ts'
import type { Dot, Item } from '../../map/item.ts'
import { cellsAfter, endOfTrace, FIELD_LETTERS, isCurrent } from '../cells/cell-items.ts'
import { keyOfCell } from '../cells/cells.ts'
import { Unfinished } from '../write/transaction.ts'
import type { Draft } from '../write/transaction.ts'
import { kindOf, readCell } from '../read/reading.ts'
import { renew } from '../write/renewing.ts'
import { NO_TALLY, together } from '../counter/shards.ts'
import { countsOf, isTrace } from '../counter/item-counts.ts'
import {
  endLife,
  endLifeOfNothing,
  hasEnd,
  lifeForWrite,
  livesOf,
  writeEnd,
} from './expiry-writes.ts'
import {
  EXPIRY_MAX,
  isNamed,
  isOver,
  lifeOf,
  LIVES_MAX,
  momentFor,
  namesOf,
  ofThisLife,
  stateOf,
} from './expiry.ts'

/** The held items of a cell, without those of earlier lives of its key. */
export function itemsOf(draft: Draft, name: string): readonly Item[] {
  return ofThisLife(draft.siblings(name), stateOf(draft, keyOfCell(name), draft.wall).hidden)
}

function visible(draft: Draft, name: string, items = itemsOf(draft, name)): Item[] {
  return items.filter((item) => isCurrent(draft, item))
}

/** The items that an increment adds to, and its expiry. */
export function beginIncrement(
  draft: Draft,
  key: string,
  name: string,
): { items: Item[]; expiry: number } {
  const { expiry, isNew } = lifeForWrite(draft, key)
  const items = isNew ? [] : visible(draft, name)
  return { items, expiry: lifeOf(draft, key) === undefined ? endOf(items) : expiry }
}

/** What an EXPIRE has already done that continues in the next commit. */
export interface Progress {
  /** With which cells are written again. */
  expiry?: number
  /** The last cell that it has changed. */
  cell?: string | undefined
  /** The expiries of cells that it has written again. */
  lives?: Set<number>
  /** How many of these the new end of the key names; absent while the key has its old end. */
  said?: number
  /** All cells that the key had are written again. */
  isRenewed?: boolean
}

/** Puts a string in the place of some of the values that the key has as a string. It says how much had been counted (K1). Returns its dot. */
export function replaceString(
  draft: Draft,
  key: string,
  value: Uint8Array,
  until: number,
  observed?: readonly Item[],
): Dot {
  if (!draft.hasKinds) {
    const dot = draft.nextDot
    draft.mutate(key, observed ?? draft.siblings(key), { value, expiry: until })
    return dot
  }
  const shown = isOver(draft, key, draft.wall) ? [] : visible(draft, key)
  const items = observed ?? itemsOf(draft, key)
  const minus = together(shown.map(countsOf)).plus
  const counts = { plus: NO_TALLY, minus }
  const hasLife = hasEnd(draft, key)
  const { over } = livesOf(draft, key)
  const dot = draft.nextDot
  if (until === 0 || (minus.size === 0 && !hasLife)) {
    draft.mutate(key, items, { value, expiry: until, counts })
    if (hasLife) writeEnd(draft, key, { until, goesOn: [], over })
    return dot
  }
  const expiry = momentFor(cellEnd(draft, until), undefined, over)
  draft.mutate(key, items, { value, expiry, counts })
  writeEnd(draft, key, { until, goesOn: [], over }, expiry)
  return dot
}

/** HSET of one field. Returns whether the field is new. */
export function setField(draft: Draft, key: string, name: string, value: Uint8Array): boolean {
  const { expiry } = lifeForWrite(draft, key)
  const shown = visible(draft, name)
  const isNew = readCell(shown, draft.wall) === undefined
  const minus = together(shown.map(countsOf)).plus
  const counts = { plus: NO_TALLY, minus }
  draft.mutate(name, itemsOf(draft, name), { value, expiry, counts })
  return isNew
}

/** SADD of one member. It gets a new dot even if it is there already (K8). Returns whether it is new. */
export function addMember(draft: Draft, key: string, name: string): boolean {
  const { expiry } = lifeForWrite(draft, key)
  const isNew = readCell(visible(draft, name), draft.wall) === undefined
  draft.mutate(name, itemsOf(draft, name), { expiry })
  return isNew
}

/** HDEL or SREM of one field or member. Returns whether it was there. */
export function removeCell(draft: Draft, key: string, name: string): boolean {
  if (isOver(draft, key, draft.wall)) return false
  const wasThere = readCell(visible(draft, name), draft.wall) !== undefined
  if (!wasThere) return false
  clearCell(draft, name)
  endLifeOfNothing(draft, key)
  return true
}

/**
 * DEL. Returns whether the key was there. The end of the key is removed last, because it may hide the rest. If the key has
 * very many cells, this continues in the next commit.
 *
 * A key that has expired is left alone. What it has left goes by itself, and may be alive elsewhere (K9).
 */
export function removeKey(draft: Draft, key: string): boolean {
  if (isOver(draft, key, draft.wall)) return false
  const wasThere = kindOf(draft, key, draft.wall) !== undefined
  clearFields(draft, key)
  if (itemsOf(draft, key).length > 0) clearCell(draft, key)
  endLife(draft, key)
  return wasThere
}

export function clearFields(draft: Draft, key: string): void {
  const { hidden } = stateOf(draft, key, draft.wall)
  for (const letter of FIELD_LETTERS) {
    for (const name of draft.cells(key, letter)) {
      const items = ofThisLife(draft.siblings(name), hidden)
      // The traces that an earlier commit of this command has left stay as they are.
      if (items.every(isTrace)) continue
      if (draft.isFull) throw new Unfinished()
      clearCell(draft, name, items)
    }
  }
}

/** If something was counted, a trace stays for a while and then expires. */
export function clearCell(
  draft: Draft,
  name: string,
  items: readonly Item[] = itemsOf(draft, name),
): void {
  const shown = isOver(draft, keyOfCell(name), draft.wall) ? [] : visible(draft, name)
  const minus = together(shown.map(countsOf)).plus
  if (minus.size === 0) return draft.mutate(name, items)
  const counts = { plus: NO_TALLY, minus }
  draft.mutate(name, items, { kind: KIND_PART, counts, expiry: endOfTrace(draft, items) })
}

/**
 * EXPIRE, and PERSIST with `until` 0. Returns whether the key exists.
 *
 * The end of the key says when it expires. Its cells expire somewhat later by themselves, so that no mutation is needed. A
 * longer life writes only those cells again that would expire too early. PERSIST writes all of them again: at the same
 * time, an EXPIRE elsewhere may be setting an end for the cells that have none here (K10).
 */
export function setLife(draft: Draft, key: string, until: number, progress: Progress): boolean {
  if (kindOf(draft, key, draft.wall) === undefined) return false
  if (isPlainString(draft, key)) {
    for (const item of visible(draft, key)) renew(draft, key, item, { expiry: until })
    return true
  }
  const { goesOn, over } = livesOf(draft, key)
  // The end is there until the last cell has expired.
  const later = Math.max(progress.expiry ?? cellEnd(draft, until), ...goesOn)
  const expiry = until === 0 ? 0 : momentFor(later, progress.expiry ?? goesOn[0], over)
  progress.expiry = expiry
  const names = namesOf([...goesOn, expiry])
  // A new life leaves only cells alone that are known to be of an earlier one.
  const isRight = (held: number): boolean => held >= until && held <= expiry && isNamed(held, names)
  if (progress.isRenewed !== true) {
    const lives = (progress.lives ??= new Set())
    const say = (): void => {
      writeEnd(draft, key, { until, goesOn: [...goesOn, ...lives], over }, expiry)
      progress.said = lives.size
    }
    try {
      renewCells(draft, key, progress, (held) => until !== 0 && isRight(held))
    } catch (error) {
      // The old end may pass before the next commit. If the daemon is killed, it renews the other cells after its start.
      if (error instanceof Unfinished && progress.said === undefined) say()
      throw error
    }
    const { said } = progress
    if (said === undefined) {
      say()
      return true
    }
    if (lives.size > said && lifeOf(draft, key)?.until === until) say()
    progress.isRenewed = true
    progress.cell = undefined
  }
  // What others wrote to the key between the commits has the old end, unless there is another new one already.
  if (lifeOf(draft, key)?.until !== until) return true
  renewCells(draft, key, progress, (held) => (until === 0 ? held === 0 : isRight(held)))
  return true
}

/** Gives the cells of a key another expiry, except those whose expiry is right. */
function renewCells(
  draft: Draft,
  key: string,
  progress: Progress,
  isRight: (held: number) => boolean,
): void {
  const { expiry = 0, lives = new Set() } = progress
  const { hidden } = stateOf(draft, key, draft.wall)
  const isWanted = ({ expiry: held }: Item): boolean => !isRight(held) && !isNamed(held, hidden)
  for (const name of cellsAfter(draft, key, progress.cell, isWanted)) {
    for (const item of visible(draft, name, ofThisLife(draft.siblings(name), hidden))) {
      if (isTrace(item) || isRight(item.expiry)) continue
      if (draft.isFull) throw new Unfinished()
      renew(draft, name, item, { expiry })
      // Elsewhere, this life may be over, by an end that has not arrived here yet.
      if (item.expiry !== 0 && lives.size < LIVES_MAX) lives.add(item.expiry)
    }
    progress.cell = name
  }
}

/** A string that was never counted has its expiry in its own items. */
function isPlainString(draft: Draft, key: string): boolean {
  if (hasEnd(draft, key) || !visible(draft, key).every(isPlainRegister)) return false
  return kindOf(draft, key, draft.wall) === 'string'
}

function isPlainRegister(item: Item): boolean {
  return item.kind === KIND_REGISTER && item.content().tallies === undefined
}

/**
 * The expiry of a string without an end for the whole key: an increment takes that of the register that is shown. It does
 * not take that of other increments: they may have it from an end of the key that has not arrived here yet.
 */
function endOf(items: readonly Item[]): number {
  return items.find(({ kind }) => kind === KIND_REGISTER)?.expiry ?? 0
}

function cellEnd(draft: Draft, until: number): number {
  const later = Math.ceil(until + Math.max(0, until - draft.wall) / 2)
  return Math.min(EXPIRY_MAX, later)
}
