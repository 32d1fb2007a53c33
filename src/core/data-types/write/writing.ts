/**
 * Strings, counters, hashes and sets, as commands on a draft.
 *
 * Each command checks everything that it needs before it changes anything. So one of several commands can be refused while
 * the others stay.
 *
 * Until the fleet has switched to format 2, `core/data-types/format1/writing.ts` does the writing.
 *
 * Rules: docs/kinds.md#the-rules and docs/expiry.md#the-rules
 */
import { KIND_PART, KIND_RECORD, NEVER, newLifetime, OWN_GENERATION } from '../../map/item.ts'
import type { Dot, Item, Lifetime } from '../../map/item.ts'
import { currentItems, FIELD_LETTERS, isPartOf } from '../cells/cell-items.ts'
import { cellName } from '../cells/cells.ts'
import { RefusedWrite, Unfinished } from './transaction.ts'
import type { Draft } from './transaction.ts'
import { unexpired } from '../../expiry/expiring.ts'
import { convertTimed } from '../format1/converting.ts'
import type { Converting } from '../format1/converting.ts'
import { endLife, hasEnd } from '../format1/expiry-writes.ts'
import * as format1 from '../format1/writing.ts'
import { recordName } from '../../expiry/generation.ts'
import { counted, takenOver } from '../counter/own-counts.ts'
import { expiryOf, integerOf, kindOf, readCellOf, shownGenerations } from '../read/reading.ts'
import type { KeyKind } from '../read/reading.ts'
import { leaveTraces } from '../counter/resets.ts'
import { isWithinBounds, OWN_LANES_MAX, together } from '../counter/shards.ts'
import { countsOf, isTrace } from '../counter/item-counts.ts'

/** What a command has already done that continues in the next commit. */
export interface Progress extends format1.Progress, Converting {
  /** The string. */
  written?: Dot
  /** EXPIRE has written its records, or has turned out to be a DEL. */
  hasRecords?: boolean
  isDelete?: boolean
}

/** Adds to a number in a string or in a field of a hash. Returns the sum as this daemon knows it. */
export function increment(draft: Draft, key: string, by: bigint, field?: string): bigint {
  const exists = needKind(draft, key, field === undefined ? ['string', 'counter'] : ['hash'])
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
  const { items, ...ttl } =
    draft.format === 1
      ? format1.beginIncrement(draft, key, name)
      : beginIncrement(draft, key, name, exists)
  const counts = counted(draft, name, together(items.map(countsOf)), by)
  // A new key has no lanes, so nothing was written before this refusal.
  if (counts.plus.size > OWN_LANES_MAX) throw tooManyStarts()
  // A reset must outlive the generation of this increment (E5).
  const gone = items.filter(
    (item) => isPartOf(item, draft.peer) && (draft.format === 1 || !isTrace(item)),
  )
  draft.count(name)
  draft.mutate(name, gone, { kind: KIND_PART, counts, ...ttl })
  return value
}

function beginIncrement(
  draft: Draft,
  key: string,
  name: string,
  exists: boolean,
): { items: Item[]; lifetime: Lifetime } {
  const lifetime = joined(draft, key, exists)
  return { items: takenOver(draft, currentItems(draft, key, name), lifetime.generation), lifetime }
}

function tooManyStarts(): RefusedWrite {
  const message = `this daemon has started ${OWN_LANES_MAX} times and counted here each time. It adds these counts up two weeks after its clock was compared: until then, use another key`
  return new RefusedWrite('VALUE_TOO_LARGE', message)
}

/** A write joins the visible generation with the latest deadline. If the key shows nothing, it begins one (E1). */
function joined(draft: Draft, key: string, exists: boolean): Lifetime {
  let best = { generation: OWN_GENERATION, deadline: 0 }
  for (const [generation, deadline] of exists ? shownGenerations(draft, key, draft.wall) : []) {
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
  draft: Draft,
  key: string,
  value: Uint8Array,
  until: Until,
  progress: Progress,
): Dot {
  progress.written ??= replaceString(draft, key, value, until)
  // In a map of plain strings there is nothing to look for.
  if (!draft.hasKinds) return progress.written
  if (draft.format === 1) format1.clearFields(draft, key)
  else clearCells(draft, key)
  return progress.written
}

/** Puts a string in the place of the values that the key has as a string, or of some of them. Returns its dot. */
export function replaceString(
  draft: Draft,
  key: string,
  value: Uint8Array,
  until: Until,
  observed?: readonly Item[],
): Dot {
  if (draft.format === 1) {
    const expiry = until === 'keep' ? expiryOf(draft, key, draft.wall) : until
    return format1.replaceString(draft, key, value, expiry, observed)
  }
  const lifetime =
    until === 'keep'
      ? joined(draft, key, kindOf(draft, key, draft.wall) !== undefined)
      : newLifetime(until)
  // A plain string is the same in both formats, unless a TTL of format 1 could hide it.
  const isPlain =
    lifetime.generation === OWN_GENERATION && lifetime.deadline === NEVER && !hasEnd(draft, key)
  // Checked first, because traces are written before the string.
  draft.checkValue(value)
  const gone = leaveTraces(draft, key, key, observed ?? draft.siblings(key))
  const dot = draft.nextDot
  draft.mutate(key, gone, isPlain ? { value } : { value, lifetime })
  return dot
}

/** HSET of one field. Returns whether the field is new. */
export function setField(draft: Draft, key: string, field: string, value: Uint8Array): boolean {
  const exists = needKind(draft, key, ['hash'])
  const name = cellName(key, 'f', field)
  if (draft.format === 1) return format1.setField(draft, key, name, value)
  const isNew = readCellOf(draft, key, name, draft.wall) === undefined
  const lifetime = joined(draft, key, exists)
  draft.checkValue(value)
  const gone = leaveTraces(draft, key, name, replaced(draft, key, name))
  draft.mutate(name, gone, { value, lifetime })
  return isNew
}

/** SADD of one member. It gets a new dot even if it is there already (K8). Returns whether it is new. */
export function addMember(draft: Draft, key: string, member: string): boolean {
  const exists = needKind(draft, key, ['set'])
  const name = cellName(key, 'm', member)
  if (draft.format === 1) return format1.addMember(draft, key, name)
  const isNew = readCellOf(draft, key, name, draft.wall) === undefined
  draft.mutate(name, replaced(draft, key, name), { lifetime: joined(draft, key, exists) })
  return isNew
}

/** Not what has expired: elsewhere, its TTL may have been extended (E1). */
function replaced(draft: Draft, key: string, name: string): readonly Item[] {
  const items = draft.siblings(name)
  return items.length === 0 ? items : items.filter(unexpired(draft, key, draft.wall))
}

/** HDEL or SREM of one field or member, also if it has expired (E4). Returns whether it was there. */
export function removeCell(draft: Draft, key: string, letter: 'f' | 'm', field: string): boolean {
  needKind(draft, key, [letter === 'f' ? 'hash' : 'set'])
  const name = cellName(key, letter, field)
  if (draft.format === 1) return format1.removeCell(draft, key, name)
  const wasThere = readCellOf(draft, key, name, draft.wall) !== undefined
  clearCell(draft, key, name)
  return wasThere
}

/**
 * DEL, also of what has expired (E4). Returns whether the key was there. If the key has very many cells, this continues in the
 * next commit.
 */
export function removeKey(draft: Draft, key: string): boolean {
  if (draft.format === 1) return format1.removeKey(draft, key)
  const wasThere = kindOf(draft, key, draft.wall) !== undefined
  // Last, because it may hide the rest.
  clearCells(draft, key)
  clearCell(draft, key, key)
  return wasThere
}

function clearCells(draft: Draft, key: string): void {
  for (const letter of FIELD_LETTERS) {
    for (const name of draft.cells(key, letter)) {
      // The traces that an earlier commit of this command has left stay as they are.
      if (draft.siblings(name).every(isTrace)) continue
      if (draft.isFull) throw new Unfinished()
      clearCell(draft, key, name)
    }
  }
  endLife(draft, key)
}

/** Removes the items of a cell, or some of them. */
export function clearCell(
  draft: Draft,
  key: string,
  name: string,
  items: readonly Item[] = draft.siblings(name),
): void {
  const gone = leaveTraces(draft, key, name, items)
  if (gone.length > 0) draft.mutate(name, gone)
}

/** EXPIRE, and PERSIST with `until` 0: one record for each visible generation, and no value (E2). Returns whether the key exists. */
export function setLife(draft: Draft, key: string, until: number, progress: Progress): boolean {
  if (draft.format === 1) return format1.setLife(draft, key, until, progress)
  const deadline = until === 0 ? NEVER : until
  if (progress.hasRecords !== true) {
    if (kindOf(draft, key, draft.wall) === undefined) {
      if (deadline <= draft.wall) removeKey(draft, key)
      return false
    }
    if (deadline <= draft.wall) progress.isDelete = true
    else {
      for (const generation of shownGenerations(draft, key, draft.wall).keys()) {
        writeRecord(draft, key, { generation, deadline })
      }
    }
    progress.hasRecords = true
  }
  if (progress.isDelete === true) removeKey(draft, key)
  else convertTimed(draft, key, deadline, progress)
  return true
}

export function writeRecord(draft: Draft, key: string, lifetime: Lifetime): void {
  draft.replace(recordName(key, lifetime.generation), { kind: KIND_RECORD, lifetime })
}

/** Returns whether the key exists. */
function needKind(draft: Draft, key: string, kinds: readonly KeyKind[]): boolean {
  const kind = kindOf(draft, key, draft.wall)
  if (kind === undefined || kinds.includes(kind)) return kind !== undefined
  throw new RefusedWrite(
    'WRONG_KIND',
    `the key is a ${kind}, and this command is for a ${kinds[0]}`,
  )
}
