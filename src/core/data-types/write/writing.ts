/**
 * Strings, counters, hashes and sets, as commands on a transaction.
 *
 * Each command checks everything that it needs before it changes anything. So one of several commands can be refused while
 * the others stay.
 *
 * Until the fleet has switched to format 2, `core/data-types/format1/writing.ts` does the writing.
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import { KIND_PART, KIND_RECORD, NEVER, newLifetime, OWN_GENERATION } from '../../map/item.ts'
import type { Dot, Item, Lifetime } from '../../map/item.ts'
import { currentItems, FIELD_LETTERS, isPartOf } from '../cells/cell-items.ts'
import { cellName } from '../cells/cells.ts'
import { RefusedWrite, Unfinished } from './transaction.ts'
import type { WriteTransaction } from './transaction.ts'
import { unexpired } from '../../expiry/expiring.ts'
import { convertTimed } from '../format1/converting.ts'
import type { Converting } from '../format1/converting.ts'
import { removeKeyTtl, hasEnd } from '../format1/expiry-writes.ts'
import * as format1 from '../format1/writing.ts'
import { recordName } from '../../expiry/generation.ts'
import { counted, takenOver } from '../counter/own-counts.ts'
import { expiryOf, integerOf, kindOf, readCellOf, shownGenerations } from '../read/reading.ts'
import type { KeyKind } from '../read/reading.ts'
import { leaveTombstones } from '../counter/resets.ts'
import { isWithinBounds, OWN_SHARDS_MAX, together } from '../counter/shards.ts'
import { countsOf, isTombstone } from '../counter/item-counts.ts'

/** What a command has already done that continues in the next commit. */
export interface Progress extends format1.Progress, Converting {
  /** The string. */
  written?: Dot
  /** EXPIRE has written its records, or has turned out to be a DEL. */
  hasRecords?: boolean
  isDelete?: boolean
}

/** Adds to a number in a string or in a field of a hash. Returns the sum as this daemon knows it. */
export function increment(txn: WriteTransaction, key: string, by: bigint, field?: string): bigint {
  const exists = needKind(txn, key, field === undefined ? ['string', 'counter'] : ['hash'])
  const name = field === undefined ? key : cellName(key, 'f', field)
  const shown = readCellOf(txn, key, name, txn.wall)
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
  const { items, ...ttl } =
    txn.format === 1
      ? format1.beginIncrement(txn, key, name)
      : beginIncrement(txn, key, name, exists)
  const counts = counted(txn, name, together(items.map(countsOf)), by)
  // A new key has no shards, so nothing was written before this refusal.
  if (counts.plus.size > OWN_SHARDS_MAX) throw tooManyStarts()
  // A reset must outlive the generation of this increment (E5).
  const gone = items.filter(
    (item) => isPartOf(item, txn.peer) && (txn.format === 1 || !isTombstone(item)),
  )
  txn.count(name)
  txn.mutate(name, gone, { kind: KIND_PART, counts, ...ttl })
  return value
}

function beginIncrement(
  txn: WriteTransaction,
  key: string,
  name: string,
  exists: boolean,
): { items: Item[]; lifetime: Lifetime } {
  const lifetime = joined(txn, key, exists)
  return { items: takenOver(txn, currentItems(txn, key, name), lifetime.generation), lifetime }
}

function tooManyStarts(): RefusedWrite {
  const message = `this daemon has started ${OWN_SHARDS_MAX} times and counted here each time. It adds these counts up two weeks after its clock was compared: until then, use another key`
  return new RefusedWrite('VALUE_TOO_LARGE', message)
}

/** A write joins the visible generation with the latest deadline. If the key shows nothing, it begins one (E1). */
function joined(txn: WriteTransaction, key: string, exists: boolean): Lifetime {
  let best = { generation: OWN_GENERATION, deadline: 0 }
  for (const [generation, deadline] of exists ? shownGenerations(txn, key, txn.wall) : []) {
    const isLater =
      deadline === best.deadline ? generation > best.generation : deadline > best.deadline
    if (isLater) best = { generation, deadline }
  }
  return best.generation === OWN_GENERATION ? newLifetime(0) : best
}

/** The TTL of a new string: a moment in wall-clock milliseconds, 0 for none, or the one that the key has. */
export type Until = number | 'keep'

/**
 * SET: a register that replaces everything, also what has expired (E4). It is written first, and hides the rest of a large hash or
 * set. Returns its dot.
 */
export function setString(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  until: Until,
  progress: Progress,
): Dot {
  progress.written ??= replaceString(txn, key, value, until)
  // In a map of plain strings there is nothing to look for.
  if (!txn.hasKinds) return progress.written
  if (txn.format === 1) format1.clearFields(txn, key)
  else clearCells(txn, key)
  return progress.written
}

/** Puts a string in the place of the values that the key has as a string, or of some of them. Returns its dot. */
export function replaceString(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  until: Until,
  observed?: readonly Item[],
): Dot {
  if (txn.format === 1) {
    const expiry = until === 'keep' ? expiryOf(txn, key, txn.wall) : until
    return format1.replaceString(txn, key, value, expiry, observed)
  }
  const lifetime =
    until === 'keep'
      ? joined(txn, key, kindOf(txn, key, txn.wall) !== undefined)
      : newLifetime(until)
  // A plain string is the same in both formats, unless a TTL of format 1 could hide it.
  const isPlain =
    lifetime.generation === OWN_GENERATION && lifetime.deadline === NEVER && !hasEnd(txn, key)
  // Checked first, because tombstones are written before the string.
  txn.checkValue(value)
  const gone = leaveTombstones(txn, key, key, observed ?? txn.siblings(key))
  const dot = txn.nextDot
  txn.mutate(key, gone, isPlain ? { value } : { value, lifetime })
  return dot
}

/** HSET of one field. Returns whether the field is new. */
export function setField(
  txn: WriteTransaction,
  key: string,
  field: string,
  value: Uint8Array,
): boolean {
  const exists = needKind(txn, key, ['hash'])
  const name = cellName(key, 'f', field)
  if (txn.format === 1) return format1.setField(txn, key, name, value)
  const isNew = readCellOf(txn, key, name, txn.wall) === undefined
  const lifetime = joined(txn, key, exists)
  txn.checkValue(value)
  const gone = leaveTombstones(txn, key, name, replaced(txn, key, name))
  txn.mutate(name, gone, { value, lifetime })
  return isNew
}

/** SADD of one member. It gets a new dot even if it is there already (K8). Returns whether it is new. */
export function addMember(txn: WriteTransaction, key: string, member: string): boolean {
  const exists = needKind(txn, key, ['set'])
  const name = cellName(key, 'm', member)
  if (txn.format === 1) return format1.addMember(txn, key, name)
  const isNew = readCellOf(txn, key, name, txn.wall) === undefined
  txn.mutate(name, replaced(txn, key, name), { lifetime: joined(txn, key, exists) })
  return isNew
}

/** Not what has expired: elsewhere, its TTL may have been extended (E1). */
function replaced(txn: WriteTransaction, key: string, name: string): readonly Item[] {
  const items = txn.siblings(name)
  return items.length === 0 ? items : items.filter(unexpired(txn, key, txn.wall))
}

/** HDEL or SREM of one field or member, also if it has expired (E4). Returns whether it was there. */
export function removeCell(
  txn: WriteTransaction,
  key: string,
  letter: 'f' | 'm',
  field: string,
): boolean {
  needKind(txn, key, [letter === 'f' ? 'hash' : 'set'])
  const name = cellName(key, letter, field)
  if (txn.format === 1) return format1.removeCell(txn, key, name)
  const wasThere = readCellOf(txn, key, name, txn.wall) !== undefined
  clearCell(txn, key, name)
  return wasThere
}

/**
 * DEL, also of what has expired (E4). Returns whether the key was there. If the key has very many cells, this continues in the
 * next commit.
 */
export function removeKey(txn: WriteTransaction, key: string): boolean {
  if (txn.format === 1) return format1.removeKey(txn, key)
  const wasThere = kindOf(txn, key, txn.wall) !== undefined
  // Last, because it may hide the rest.
  clearCells(txn, key)
  clearCell(txn, key, key)
  return wasThere
}

function clearCells(txn: WriteTransaction, key: string): void {
  for (const letter of FIELD_LETTERS) {
    for (const name of txn.cells(key, letter)) {
      // The tombstones that an earlier commit of this command has left stay as they are.
      if (txn.siblings(name).every(isTombstone)) continue
      if (txn.isFull) throw new Unfinished()
      clearCell(txn, key, name)
    }
  }
  removeKeyTtl(txn, key)
}

/** Removes the items of a cell, or some of them. */
export function clearCell(
  txn: WriteTransaction,
  key: string,
  name: string,
  items: readonly Item[] = txn.siblings(name),
): void {
  const gone = leaveTombstones(txn, key, name, items)
  if (gone.length > 0) txn.mutate(name, gone)
}

/** EXPIRE, and PERSIST with `until` 0: one record for each visible generation, and no value (E2). Returns whether the key exists. */
export function setExpiry(
  txn: WriteTransaction,
  key: string,
  until: number,
  progress: Progress,
): boolean {
  if (txn.format === 1) return format1.setExpiry(txn, key, until, progress)
  const deadline = until === 0 ? NEVER : until
  if (progress.hasRecords !== true) {
    if (kindOf(txn, key, txn.wall) === undefined) {
      if (deadline <= txn.wall) removeKey(txn, key)
      return false
    }
    if (deadline <= txn.wall) progress.isDelete = true
    else {
      for (const generation of shownGenerations(txn, key, txn.wall).keys()) {
        writeRecord(txn, key, { generation, deadline })
      }
    }
    progress.hasRecords = true
  }
  if (progress.isDelete === true) removeKey(txn, key)
  else convertTimed(txn, key, deadline, progress)
  return true
}

export function writeRecord(txn: WriteTransaction, key: string, lifetime: Lifetime): void {
  txn.replace(recordName(key, lifetime.generation), { kind: KIND_RECORD, lifetime })
}

/** Returns whether the key exists. */
function needKind(txn: WriteTransaction, key: string, kinds: readonly KeyKind[]): boolean {
  const kind = kindOf(txn, key, txn.wall)
  if (kind === undefined || kinds.includes(kind)) return kind !== undefined
  throw new RefusedWrite(
    'WRONG_KIND',
    `the key is a ${kind}, and this command is for a ${kinds[0]}`,
  )
}
