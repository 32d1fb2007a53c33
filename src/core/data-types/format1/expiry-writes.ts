/**
 * Begins and ends the life of a key (`expiry.ts`): writes the cell with its end, and deletes what an earlier life has left.
 *
 * Rules: docs/kinds.md#the-rules
 */
import { KIND_PART } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { cellsAfter, endOfTrace } from '../cells/cell-items.ts'
import { cellName } from '../cells/cells.ts'
import { Unfinished } from '../write/transaction.ts'
import type { Draft } from '../write/transaction.ts'
import {
  encodeEnd,
  isOver,
  lastMoment,
  lifeOf,
  LIVES_MAX,
  livesIn,
  momentFor,
  namesOf,
  withName,
} from './expiry.ts'
import type { End, Lives } from './expiry.ts'
import { isVisible, kindOf } from '../read/reading.ts'
import { renew } from '../write/renewing.ts'
import { MEMORY_MS } from '../counter/shards.ts'
import { isTrace } from '../counter/item-counts.ts'

/** A value that is written to a key expires with the key. If the key has expired, a new life begins. */
export function lifeForWrite(draft: Draft, key: string): { expiry: number; isNew: boolean } {
  const isNew = isOver(draft, key, draft.wall)
  if (isNew) beginLife(draft, key)
  // Only the trace of an earlier life is left.
  else if (hasEnd(draft, key) && lifeOf(draft, key) === undefined) {
    writeEnd(draft, key, { until: 0, goesOn: [], over: livesOf(draft, key).over })
  }
  return { expiry: lifeOf(draft, key)?.item.expiry ?? 0, isNew }
}

/**
 * What an expired key has left is hidden, and not removed: elsewhere, its life may have become longer (K9). Cells whose
 * writers did not know of the end get one. It is late: the cell with the longer life may arrive after them.
 */
function beginLife(draft: Draft, key: string): void {
  const { over } = livesOf(draft, key)
  if (over.length > LIVES_MAX) {
    sweep(draft, key, true)
    return writeEnd(draft, key, { until: 0, goesOn: [], over: [] })
  }
  const life = over[0] ?? lastMoment(draft.siblings(cellName(key, 't')))
  const names = namesOf([...over, life])
  const expiry = momentFor(draft.wall + MEMORY_MS, life, over)
  const lives = new Set(over)
  const isUnaware = (item: Item): boolean =>
    isVisible(item, draft.wall) && !withName(item, names) && !isTrace(item)
  for (const name of cellsAfter(draft, key, undefined, isUnaware)) {
    for (const item of draft.siblings(name).filter(isUnaware)) {
      if (draft.isFull) throw new Unfinished()
      renew(draft, name, item, { expiry })
      lives.add(expiry)
    }
  }
  writeEnd(draft, key, { until: 0, goesOn: [], over: [...lives] })
}

/**
 * A key without a value has no end either. What is left is a trace, as long as another daemon may hold an earlier end, at
 * most some days: this would apply to the next key of that name.
 */
export function endLife(draft: Draft, key: string): void {
  if (lifeOf(draft, key) === undefined) return
  const name = cellName(key, 't')
  const old = draft.siblings(name)
  const expiry = Math.min(lastMoment(old), endOfTrace(draft, old))
  if (expiry === 0) return draft.mutate(name, old)
  const value = encodeEnd({ goesOn: [], over: livesOf(draft, key).over }, expiry)
  draft.mutate(name, old, { kind: KIND_PART, value, expiry })
}

/** Without its last value, field or member a key does not exist any more. */
export function endLifeOfNothing(draft: Draft, key: string): void {
  // What an expired key has left may be alive elsewhere (K9).
  if (!hasEnd(draft, key) || isOver(draft, key, draft.wall)) return
  if (kindOf(draft, key, draft.wall) === undefined) endLife(draft, key)
}

export function hasEnd(draft: Draft, key: string): boolean {
  return draft.hasKinds && draft.siblings(cellName(key, 't')).length > 0
}

export function livesOf(draft: Draft, key: string): Lives {
  return livesIn(draft.siblings(cellName(key, 't')), draft.wall)
}

/** `expiry` is that of the cells. */
export function writeEnd(draft: Draft, key: string, end: End, expiry = 0): void {
  const name = cellName(key, 't')
  const old = draft.siblings(name)
  // Without an expiry, it still says how long its trace must stay.
  const last = expiry === 0 ? lastMoment(old) : 0
  const over = last > Math.max(0, ...end.over) ? [...end.over, last] : end.over
  draft.mutate(name, old, { value: encodeEnd({ ...end, over }, expiry), expiry })
}

/**
 * Deletes what a key has left when its cells have expired, too: those whose writers did not know of its end. `all`: deletes
 * the others as well.
 */
export function sweep(draft: Draft, key: string, all = false): void {
  const { goesOn, over } = livesOf(draft, key)
  const names = namesOf([...goesOn, ...over])
  const isLeft = (item: Item): boolean =>
    item.generation === undefined &&
    (all || (isVisible(item, draft.wall) && !withName(item, names))) &&
    !isTrace(item)
  for (const name of cellsAfter(draft, key, undefined, isLeft)) {
    const left = draft.siblings(name).filter(isLeft)
    if (left.length === 0) continue
    if (draft.isFull) throw new Unfinished()
    draft.mutate(name, left)
  }
}

/**
 * The cells of the life that an end was made for have expired. If the end also says that longer lives are over, only this is
 * left of it, because elsewhere one of them may go on. What else the key has is deleted first.
 */
export function endEnd(draft: Draft, key: string, end: Item): void {
  if (isOver(draft, key, draft.wall)) sweep(draft, key)
  const name = cellName(key, 't')
  const { over } = livesIn([end], draft.wall)
  if (over.length === 0 || !draft.siblings(name).includes(end)) return
  const expiry = Math.max(...over)
  const value = encodeEnd({ goesOn: [], over }, expiry)
  draft.mutate(name, [end], { kind: KIND_PART, value, expiry })
}
