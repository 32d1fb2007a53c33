/**
 * Writes in format 1, which the releases up to 0.2.0 can read. The caller has checked the type of the key.
 *
 * EXPIRE writes values again under new dots here. So it can undo a concurrent delete, and costs as much as the values.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { KIND_PART, KIND_REGISTER } from '../../map/item.ts'
import type { Dot, Item } from '../../map/item.ts'
import { cellsAfter, tombstoneExpiry, isCurrent } from '../cells/cell-items.ts'
import { PART_TAGS } from '../../../api/data-types.ts'
import { keyOfCell } from '../cells/cells.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { kindOf, readCell } from '../read/reading.ts'
import { renew } from '../write/renewing.ts'
import { NO_SHARDS, mergeCounts } from '../counter/shards.ts'
import { countsOf, isTombstone } from '../counter/item-counts.ts'
import {
  removeKeyTtl,
  removeOrphanTtl,
  hasTtlCell,
  ttlForWrite,
  generationsOf,
  writeTtlCell,
} from './expiry-writes.ts'
import {
  EXPIRY_MAX,
  isExpiryOfGenerations,
  isOver,
  keyTtlOf,
  GENERATIONS_MAX,
  momentFor,
  namesOf,
  ofThisGeneration,
  keyTtlState,
} from './expiry.ts'
import type { Format1Progress } from './progress.ts'

/** The held items of a cell, without those of earlier generations of its key. */
export function itemsOf(txn: WriteTransaction, name: string): readonly Item[] {
  return ofThisGeneration(txn.siblings(name), keyTtlState(txn, keyOfCell(name), txn.wall).hidden)
}

function visible(txn: WriteTransaction, name: string, items = itemsOf(txn, name)): Item[] {
  return items.filter((item) => isCurrent(txn, item))
}

/** The items that an increment adds to, and its expiry. */
export function beginIncrement(
  txn: WriteTransaction,
  key: string,
  name: string,
): { items: Item[]; expiry: number } {
  const { expiry, isNew } = ttlForWrite(txn, key)
  const items = isNew ? [] : visible(txn, name)
  return { items, expiry: keyTtlOf(txn, key) === undefined ? expiryOfRegister(items) : expiry }
}

/** Puts a string in the place of some of the values that the key has as a string. It says how much had been counted (K1). Returns its dot. */
export function replaceString(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  { until, isFixed }: { until: number; isFixed: boolean },
  observed?: readonly Item[],
): Dot {
  const dot = { actor: txn.actor, counter: txn.nextCounter }
  if (!txn.hasKinds) {
    txn.mutate(key, observed ?? txn.siblings(key), { value, expiry: until, isFixed })
    return dot
  }
  const shown = isOver(txn, key, txn.wall) ? [] : visible(txn, key)
  const items = observed ?? itemsOf(txn, key)
  const minus = mergeCounts(shown.map(countsOf)).plus
  const counts = { plus: NO_SHARDS, minus }
  const hasTtl = hasTtlCell(txn, key)
  const { over } = generationsOf(txn, key)
  if (until === 0 || (minus.size === 0 && !hasTtl)) {
    txn.mutate(key, items, { value, expiry: until, isFixed, counts })
    if (hasTtl) writeTtlCell(txn, key, { until, goesOn: [], over })
    return dot
  }
  const expiry = momentFor(cellExpiry(txn, until), undefined, over)
  txn.mutate(key, items, { value, expiry, isFixed, counts })
  writeTtlCell(txn, key, { until, goesOn: [], over }, expiry)
  return dot
}

/** HSET of one field. Returns whether the field is new. */
export function setField(
  txn: WriteTransaction,
  key: string,
  name: string,
  value: Uint8Array,
): boolean {
  const { expiry } = ttlForWrite(txn, key)
  const shown = visible(txn, name)
  const isNew = readCell(shown, txn.wall) === undefined
  const minus = mergeCounts(shown.map(countsOf)).plus
  const counts = { plus: NO_SHARDS, minus }
  txn.mutate(name, itemsOf(txn, name), { value, expiry, counts })
  return isNew
}

/** SADD of one member. It gets a new dot even if it is there already (K8). Returns whether it is new. */
export function addMember(txn: WriteTransaction, key: string, name: string): boolean {
  const { expiry } = ttlForWrite(txn, key)
  const isNew = readCell(visible(txn, name), txn.wall) === undefined
  txn.mutate(name, itemsOf(txn, name), { expiry })
  return isNew
}

/** HDEL or SREM of one field or member. Returns whether it was there. */
export function removeCell(txn: WriteTransaction, key: string, name: string): boolean {
  if (isOver(txn, key, txn.wall)) return false
  const wasThere = readCell(visible(txn, name), txn.wall) !== undefined
  if (!wasThere) return false
  clearCell(txn, name)
  removeOrphanTtl(txn, key)
  return true
}

/**
 * DEL. Returns whether the key was there. The TTL of the key is removed last, because it may hide the rest. If the key has
 * very many cells, this continues in the next commit.
 *
 * A key that has expired is left alone. What it has left goes by itself, and may be alive elsewhere (K9).
 */
export function removeKey(txn: WriteTransaction, key: string): boolean {
  if (isOver(txn, key, txn.wall)) return false
  const wasThere = kindOf(txn, key, txn.wall) !== undefined
  clearFields(txn, key)
  if (itemsOf(txn, key).length > 0) clearCell(txn, key)
  removeKeyTtl(txn, key)
  return wasThere
}

export function clearFields(txn: WriteTransaction, key: string): void {
  const { hidden } = keyTtlState(txn, key, txn.wall)
  for (const tag of PART_TAGS) {
    for (const name of txn.cells(key, tag)) {
      const items = ofThisGeneration(txn.siblings(name), hidden)
      // The tombstones that an earlier commit of this command has left stay as they are.
      if (items.every(isTombstone)) continue
      txn.step.yieldIfFull()
      clearCell(txn, name, items)
    }
  }
}

/** Removes items of a cell. If something was counted, a tombstone stays for a while and then expires. */
export function clearCell(
  txn: WriteTransaction,
  name: string,
  items: readonly Item[] = itemsOf(txn, name),
): void {
  const shown = isOver(txn, keyOfCell(name), txn.wall) ? [] : visible(txn, name)
  const minus = mergeCounts(shown.map(countsOf)).plus
  if (minus.size === 0) return void txn.mutate(name, items)
  const counts = { plus: NO_SHARDS, minus }
  txn.mutate(name, items, { kind: KIND_PART, counts, expiry: tombstoneExpiry(txn, items) })
}

/**
 * EXPIRE, and PERSIST with `until` 0. Returns whether the key exists.
 *
 * The TTL of the key says when it expires. Its cells expire somewhat later by themselves, so that no mutation is needed. A
 * longer TTL writes only those cells again that would expire too early. PERSIST writes all of them again: at the same
 * time, an EXPIRE elsewhere may be setting an end for the cells that have none here (K10).
 */
export function setExpiry(
  txn: WriteTransaction,
  key: string,
  until: number,
  progress: Format1Progress,
): boolean {
  // If it has begun, the key was there, and may have reached its new end since.
  if (kindOf(txn, key, txn.wall) === undefined) return progress.expiry !== undefined
  if (isPlainString(txn, key)) {
    for (const item of visible(txn, key))
      if (!item.isFixed) renew(txn, key, item, { expiry: until })
    return true
  }
  const { goesOn, over } = generationsOf(txn, key)
  // The end is there until the last cell has expired.
  const later = Math.max(progress.expiry ?? cellExpiry(txn, until), ...goesOn)
  const expiry = until === 0 ? 0 : momentFor(later, progress.expiry ?? goesOn[0], over)
  progress.expiry = expiry
  const names = namesOf([...goesOn, expiry])
  // A new generation leaves only cells alone that are known to be of an earlier one.
  const isRight = (held: number): boolean =>
    held >= until && held <= expiry && isExpiryOfGenerations(held, names)
  if (progress.isRenewed !== true) {
    const generations = (progress.generations ??= new Set())
    const writeTtl = (): void => {
      writeTtlCell(txn, key, { until, goesOn: [...goesOn, ...generations], over }, expiry)
      progress.generationsNamed = generations.size
    }
    const beforeYield = (): void => {
      // The old end may pass before the next commit. If the daemon is killed, it renews the other cells after its start.
      if (progress.generationsNamed === undefined) writeTtl()
    }
    renewCells(txn, key, progress, (held) => until !== 0 && isRight(held), beforeYield)
    const named = progress.generationsNamed
    if (named === undefined) {
      writeTtl()
      return true
    }
    if (generations.size > named && keyTtlOf(txn, key)?.until === until) writeTtl()
    progress.isRenewed = true
    progress.cell = undefined
  }
  // What others wrote to the key between the commits has the old end, unless there is another new one already.
  if (keyTtlOf(txn, key)?.until !== until) return true
  renewCells(txn, key, progress, (held) => (until === 0 ? held === 0 : isRight(held)))
  return true
}

/** Gives the cells of a key another expiry, except those whose expiry is right. */
function renewCells(
  txn: WriteTransaction,
  key: string,
  progress: Format1Progress,
  isRight: (held: number) => boolean,
  beforeYield?: () => void,
): void {
  const { expiry = 0, generations = new Set() } = progress
  const { hidden } = keyTtlState(txn, key, txn.wall)
  const isWanted = ({ expiry: held }: Item): boolean =>
    !isRight(held) && !isExpiryOfGenerations(held, hidden)
  for (const name of cellsAfter(txn, key, progress.cell, isWanted)) {
    for (const item of visible(txn, name, ofThisGeneration(txn.siblings(name), hidden))) {
      if (isTombstone(item) || isRight(item.expiry)) continue
      if (txn.step.isFull()) beforeYield?.()
      txn.step.yieldIfFull()
      renew(txn, name, item, { expiry })
      // Elsewhere, this generation may be over, by an end that has not arrived here yet.
      if (item.expiry !== 0 && generations.size < GENERATIONS_MAX) generations.add(item.expiry)
    }
    progress.cell = name
  }
}

/** Whether the key is a string that was never counted. Such a key has its expiry in its own items. */
function isPlainString(txn: WriteTransaction, key: string): boolean {
  if (hasTtlCell(txn, key) || !visible(txn, key).every(isPlainRegister)) return false
  return kindOf(txn, key, txn.wall) === 'string'
}

function isPlainRegister(item: Item): boolean {
  return item.kind === KIND_REGISTER && item.content().tallies === undefined
}

/**
 * The expiry of a string without an end for the whole key: an increment takes that of the register that is shown. It does
 * not take that of other increments: they may have it from a TTL of the key that has not arrived here yet.
 */
function expiryOfRegister(items: readonly Item[]): number {
  return items.find(({ kind }) => kind === KIND_REGISTER)?.expiry ?? 0
}

function cellExpiry(txn: WriteTransaction, until: number): number {
  const later = Math.ceil(until + Math.max(0, until - txn.wall) / 2)
  return Math.min(EXPIRY_MAX, later)
}
