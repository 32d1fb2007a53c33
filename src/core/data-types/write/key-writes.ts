/**
 * The writes that all data types share: which generation a value joins, deletes, and TTLs.
 *
 * Each write checks everything that it needs before it changes anything. So one of several can be refused while the others stay.
 * Until the fleet has switched to format 2, `format1/writing.ts` does the writing.
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import { cellGenerations, unexpired, unexpiredIn } from '../../expiry/expiring.ts'
import { GENERATION_ZERO, recordName } from '../../expiry/generation.ts'
import { KIND_RECORD, NEVER, newLifetime, OWN_GENERATION } from '../../map/item.ts'
import type { Dot, Item, Lifetime } from '../../map/item.ts'
import { cellName, cellPrefix } from '../cells/cells.ts'
import { cellsWith } from '../cells/map-view.ts'
import type { Ranked, Ranks } from '../cells/orders.ts'
import { isTombstone } from '../counter/item-counts.ts'
import { leaveTombstones } from '../counter/resets.ts'
import { convertTimed } from '../format1/converting.ts'
import type { Converting } from '../format1/converting.ts'
import { removeKeyTtl } from '../format1/expiry-writes.ts'
import * as format1 from '../format1/writing.ts'
import { ranksOf } from '../read/ordered.ts'
import { hasFixedTtl, hasValue, kindOf, shownGenerations } from '../read/reading.ts'
import type { KeyKind } from '../read/reading.ts'
import { BY_TAG, labelOf, PART_TAGS } from '../../../api/data-types.ts'
import type { Collection, PartTag } from '../../../api/data-types.ts'
import type { WriteTransaction } from './transaction.ts'
import { RefusedWrite } from './refusals.ts'
import { STEP_MUTATIONS_MAX } from './step-limit.ts'

/** What a command has already done that continues in the next commit. */
export interface Progress extends format1.Progress, Converting {
  /** The string. */
  written?: Dot
  /** A delete found only what had expired. It removes that (E4), but answers that nothing was there. */
  foundNothing?: boolean
  /** EXPIRE has written its records, or has turned out to be a DEL. */
  hasRecords?: boolean
  isDelete?: boolean
  /** Of `removeRanked`: what it has chosen, how far it has come, and how many it has removed. */
  ranked?: { parts: readonly Ranked[]; at: number; removed: number }
}

/** A write joins the visible generation with the latest deadline. If the key shows nothing, it begins one (E1). */
export function joined(txn: WriteTransaction, key: string, exists: boolean): Lifetime {
  let best = { generation: OWN_GENERATION, deadline: 0 }
  for (const [generation, deadline] of exists ? shownGenerations(txn, key, txn.wall) : []) {
    const isLater =
      deadline === best.deadline ? generation > best.generation : deadline > best.deadline
    if (isLater) best = { generation, deadline }
  }
  return best.generation === OWN_GENERATION ? newLifetime(0) : best
}

/** Not what has expired: elsewhere, its TTL may have been extended (E1). */
export function replaced(txn: WriteTransaction, key: string, name: string): readonly Item[] {
  const items = txn.siblings(name)
  return items.length === 0 ? items : items.filter(unexpired(txn, key, txn.wall))
}

/** Writes one part of a collection in the place of what its cell shows. `exists`: whether the key does. */
export function putPart(
  txn: WriteTransaction,
  { key, kind, exists }: { key: string; kind: Collection; exists: boolean },
  name: string,
  value?: Uint8Array,
): void {
  const lifetime = latestPart(txn, key)?.lifetime ?? joined(txn, key, exists)
  const gone = leaveTombstones(txn, key, name, replaced(txn, key, name))
  txn.mutate(name, gone, value === undefined ? { lifetime } : { value, lifetime })
  // The deadline of generation zero depends on which of its items are left.
  if (lifetime.generation === OWN_GENERATION || lifetime.generation === GENERATION_ZERO) return
  txn.latestPart = { key, kind, lifetime, next: txn.next }
}

/** A part changes neither the type of its key nor the generation that the next one joins. So a run of parts looks these up once. */
function latestPart(txn: WriteTransaction, key: string): WriteTransaction['latestPart'] {
  const latest = txn.latestPart
  return latest?.key === key && latest.next === txn.next ? latest : undefined
}

/** Removes one part of a collection, also if it has expired (E4). Returns whether it was there. */
export function removeCell(
  txn: WriteTransaction,
  key: string,
  tag: PartTag,
  field: string,
): boolean {
  needKind(txn, key, [BY_TAG[tag].kind])
  const name = cellName(key, tag, field)
  if (txn.format === 1) return format1.removeCell(txn, key, name)
  const wasThere = hasValue(unexpiredIn(txn, key, name, txn.wall), txn.wall)
  clearCell(txn, key, name)
  return wasThere
}

/**
 * Removes the parts of a sorted set or a list that `choose` gives. Returns how many. Very many take several commits; a member
 * whose score changes meanwhile stays.
 */
export function removeRanked(
  txn: WriteTransaction,
  key: string,
  tag: PartTag,
  progress: Progress,
  choose: (ranks: Ranks) => readonly Ranked[],
): number {
  if (progress.ranked === undefined && !needKind(txn, key, [BY_TAG[tag].kind])) return 0
  const ranks = ranksOf(txn, key, tag, txn.wall)
  const state = (progress.ranked ??= { parts: choose(ranks), at: 0, removed: 0 })
  // Only then: a pipeline that is interrupted takes one commit for each of its commands.
  const isLarge = state.parts.length > STEP_MUTATIONS_MAX
  if (isLarge) txn.step.shorten()
  for (; state.at < state.parts.length; state.at++) {
    if (isLarge) txn.step.yieldIfFull()
    const { field, score } = state.parts[state.at]!
    if (ranks.get(field)?.score !== score) continue
    clearCell(txn, key, cellName(key, tag, field))
    state.removed++
  }
  return state.removed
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

export function clearCells(txn: WriteTransaction, key: string): void {
  const hasCells = cellGenerations(txn, key).length > 0
  for (const tag of hasCells ? PART_TAGS : []) {
    // Tombstones stay, and a delete in steps must not pass all of them again in each commit.
    const counts = txn.committed.cellCounts.of(key)
    const cleared = counts?.cleared
    if (cleared !== undefined || (counts?.[tag] ?? 0) > STEP_MUTATIONS_MAX) txn.step.shorten()
    if (cleared?.startsWith(cellPrefix(key, tag))) clearAfter(txn, key, tag, cleared)
    clearAfter(txn, key, tag, undefined)
  }
  removeKeyTtl(txn, key)
}

function clearAfter(
  txn: WriteTransaction,
  key: string,
  tag: PartTag,
  after: string | undefined,
): void {
  const hasValues = cellGenerations(txn, key).some(
    ({ counts }) => counts.byTag[tag] > 0 || counts.old > 0,
  )
  if (!hasValues) return
  let last: string | undefined
  for (const name of cellsWith(txn, { key, tag, after }, (item) => !isTombstone(item))) {
    const items = txn.siblings(name)
    if (items.every(isTombstone)) continue
    if (txn.step.isFull && last !== undefined) txn.committed.cellCounts.stoppedClearing(key, last)
    txn.step.yieldIfFull()
    clearCell(txn, key, name, items)
    last = name
  }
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
  if (until === 0 || until > txn.wall) needLooseTtl(txn, key)
  else if (hasFixedTtl(txn, key, txn.wall)) return removeKey(txn, key)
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

/** For a write that changes the TTL of a key, or keeps it for another value (E18). */
export function needLooseTtl(txn: WriteTransaction, key: string): void {
  if (!hasFixedTtl(txn, key, txn.wall)) return
  throw new RefusedWrite('FIXED_TTL', 'the key has a fixed TTL: it can only be replaced or deleted')
}

export function writeRecord(txn: WriteTransaction, key: string, lifetime: Lifetime): void {
  const name = recordName(key, lifetime.generation)
  txn.mutate(name, txn.siblings(name), { kind: KIND_RECORD, lifetime })
}

/** Returns whether the key exists. */
export function needKind(txn: WriteTransaction, key: string, kinds: readonly KeyKind[]): boolean {
  const kind = latestPart(txn, key)?.kind ?? kindOf(txn, key, txn.wall)
  if (kind === undefined || kinds.includes(kind)) return kind !== undefined
  throw new RefusedWrite(
    'WRONG_KIND',
    `the key is a ${labelOf(kind)}, and this command is for a ${labelOf(kinds[0]!)}`,
  )
}
