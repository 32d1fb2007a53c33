/**
 * Strings, counters, hashes and sets, as commands on a draft. docs/kinds.md explains the rules K1 to K10.
 *
 * Each command checks everything that it needs before it changes anything. So one of several commands can be refused while
 * the others stay.
 *
 * Rules: docs/protocol.md#the-rules
 */
import { KIND_PART, KIND_REGISTER } from '../map/item.ts'
import type { Dot, Item } from '../map/item.ts'
import { cellsAfter, endOfTrace, FIELD_LETTERS, isPartOf, itemsOf, visible } from './cell-items.ts'
import { cellName, keyOfCell } from './cells.ts'
import { RefusedWrite, Unfinished } from './draft.ts'
import type { Draft } from './draft.ts'
import {
  endLife,
  endLifeOfNothing,
  hasEnd,
  lifeForWrite,
  livesOf,
  writeEnd,
} from './format1/life-writes.ts'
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
} from './format1/life.ts'
import { counted } from './own-counts.ts'
import { integerOf, kindOf, readCell, readCellOf } from './reading.ts'
import type { KeyKind } from './reading.ts'
import { renew } from './renewing.ts'
import { isWithinBounds, NO_TALLY, OWN_LANES_MAX, together } from './tallies.ts'
import { countsOf, isTrace } from './trace.ts'

/** Adds to a number in a string or in a field of a hash. Returns the sum as this daemon knows it. */
export function increment(draft: Draft, key: string, by: bigint, field?: string): bigint {
  needKind(draft, key, field === undefined ? ['string', 'counter'] : ['hash'])
  const name = field === undefined ? key : cellName(key, 'f', field)
  const shown = readCellOf(draft, key, name, draft.wall)
  const base = shown?.register === undefined ? 0n : integerOf(shown.register.value())
  if (base === undefined) {
    const what = field === undefined ? 'the value' : 'the field'
    throw new RefusedWrite('NOT_AN_INTEGER', `${what} is not a whole number of at most 64 bits`)
  }
  const value = (shown?.number ?? base) + by
  if (!isWithinBounds(value) || !isWithinBounds(by)) {
    const message = 'the result would need more than 64 bits: nothing was changed'
    throw new RefusedWrite('OUT_OF_RANGE', message)
  }
  const { expiry, isNew } = lifeForWrite(draft, key)
  const items = isNew ? [] : visible(draft, name)
  const counts = together(items.map(countsOf))
  const gone = items.filter((item) => isPartOf(item, draft.peer))
  const end = lifeOf(draft, key) === undefined ? endOf(items) : expiry
  const after = counted(draft, name, counts, by)
  // In a new life there are none, so nothing was written before this refusal.
  if (after.plus.size > OWN_LANES_MAX) throw tooManyStarts()
  draft.count(name)
  draft.mutate(name, gone, { kind: KIND_PART, counts: after, expiry: end })
  return value
}

function tooManyStarts(): RefusedWrite {
  const message = `this daemon has started ${OWN_LANES_MAX} times and counted here each time. It adds these counts up two weeks after its clock was compared: until then, use another key`
  return new RefusedWrite('VALUE_TOO_LARGE', message)
}

/** What a command has already done that continues in the next commit. */
export interface Progress {
  /** The string. */
  written?: Dot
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

/**
 * SET: a register that replaces everything, and says how much had been counted (K1). It is written first, and hides the
 * rest of a large hash or set. Returns its dot.
 */
export function setString(
  draft: Draft,
  key: string,
  value: Uint8Array,
  until: number,
  progress: Progress,
): Dot {
  if (progress.written === undefined) {
    // In a map of plain strings there is nothing to look for.
    if (!draft.hasKinds) {
      const dot = nextDot(draft)
      draft.replace(key, { value, expiry: until })
      return dot
    }
    progress.written = replaceString(draft, key, value, until)
  }
  clearFields(draft, key)
  return progress.written
}

function nextDot({ actor, next }: Draft): Dot {
  return { actor, counter: next }
}

/** Puts a string in the place of some of the values that the key has as a string. Returns its dot. */
export function replaceString(
  draft: Draft,
  key: string,
  value: Uint8Array,
  until: number,
  observed?: readonly Item[],
): Dot {
  const shown = isOver(draft, key, draft.wall) ? [] : visible(draft, key)
  const items = observed ?? itemsOf(draft, key)
  const minus = together(shown.map(countsOf)).plus
  const counts = { plus: NO_TALLY, minus }
  const hasLife = hasEnd(draft, key)
  const { over } = livesOf(draft, key)
  const dot = nextDot(draft)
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
export function setField(draft: Draft, key: string, field: string, value: Uint8Array): boolean {
  needKind(draft, key, ['hash'])
  const { expiry } = lifeForWrite(draft, key)
  const name = cellName(key, 'f', field)
  const shown = visible(draft, name)
  const isNew = readCell(shown, draft.wall) === undefined
  const minus = together(shown.map(countsOf)).plus
  const counts = { plus: NO_TALLY, minus }
  draft.mutate(name, itemsOf(draft, name), { value, expiry, counts })
  return isNew
}

/** SADD of one member. It gets a new dot even if it is there already (K8). Returns whether it is new. */
export function addMember(draft: Draft, key: string, member: string): boolean {
  needKind(draft, key, ['set'])
  const { expiry } = lifeForWrite(draft, key)
  const name = cellName(key, 'm', member)
  const isNew = readCell(visible(draft, name), draft.wall) === undefined
  draft.mutate(name, itemsOf(draft, name), { expiry })
  return isNew
}

/** HDEL or SREM of one field or member. Returns whether it was there. */
export function removeCell(draft: Draft, key: string, letter: 'f' | 'm', field: string): boolean {
  needKind(draft, key, [letter === 'f' ? 'hash' : 'set'])
  if (isOver(draft, key, draft.wall)) return false
  const name = cellName(key, letter, field)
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

function clearFields(draft: Draft, key: string): void {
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

function needKind(draft: Draft, key: string, kinds: readonly KeyKind[]): void {
  const kind = kindOf(draft, key, draft.wall)
  if (kind === undefined || kinds.includes(kind)) return
  throw new RefusedWrite(
    'WRONG_KIND',
    `the key is a ${kind}, and this command is for a ${kinds[0]}`,
  )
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
