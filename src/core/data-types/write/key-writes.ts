/**
 * The writes that all data types share: deletes, TTLs, and the check of a key's type.
 *
 * Each write checks everything that it needs before it changes anything. So a command of a script or of MULTI can fail while the
 * others stay.
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import { cellName } from '../cells/cells.ts'
import type { Ranked, Ranks } from '../cells/orders.ts'
import { ranksOf } from '../read/ordered.ts'
import { hasFixedTtl, kindOf } from '../read/reading.ts'
import type { KeyKind } from '../read/reading.ts'
import { BY_TAG, labelOf } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import type { WriteTransaction } from './transaction.ts'
import { RefusedWrite } from './refusals.ts'
import { STEP_MUTATIONS_MAX } from './step-limit.ts'
import { clearCell, latestPart } from './format2.ts'
import type { Progress } from './progress.ts'

/** Removes one part of a collection, also if it has expired (E4). Returns whether it was there. */
export function removePart(
  txn: WriteTransaction,
  key: string,
  tag: PartTag,
  field: string,
): boolean {
  checkKind(txn, key, [BY_TAG[tag].kind])
  return txn.rules.removePart(txn, key, cellName(key, tag, field))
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
  if (progress.ranked === undefined && !checkKind(txn, key, [BY_TAG[tag].kind])) return 0
  const ranks = ranksOf(txn, key, tag, txn.wall)
  const state = (progress.ranked ??= { parts: choose(ranks), at: 0, removed: 0 })
  // Only then: a pipeline that is interrupted takes one commit for each of its commands.
  const isLarge = state.parts.length > STEP_MUTATIONS_MAX
  txn.step.expect(state.parts.length)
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
  return txn.rules.removeKey(txn, key)
}

/** EXPIRE, and PERSIST with `until` 0. Returns whether the key exists. */
export function setExpiry(
  txn: WriteTransaction,
  key: string,
  until: number,
  progress: Progress,
): boolean {
  if (until === 0 || until > txn.wall) refuseIfFixedTtl(txn, key)
  else if (hasFixedTtl(txn, key, txn.wall)) return removeKey(txn, key)
  return txn.rules.setExpiry(txn, key, until, progress)
}

/** Refuses to change a fixed TTL, or to keep it for another value (E18). */
export function refuseIfFixedTtl(txn: WriteTransaction, key: string): void {
  if (!hasFixedTtl(txn, key, txn.wall)) return
  throw new RefusedWrite('FIXED_TTL', 'the key has a fixed TTL: it can only be replaced or deleted')
}

/** Refuses a key of another type. Returns whether the key exists. */
export function checkKind(txn: WriteTransaction, key: string, kinds: readonly KeyKind[]): boolean {
  const kind = latestPart(txn, key)?.kind ?? kindOf(txn, key, txn.wall)
  if (kind === undefined || kinds.includes(kind)) return kind !== undefined
  throw new RefusedWrite(
    'WRONG_KIND',
    `the key is a ${labelOf(kind)}, and this command is for a ${labelOf(kinds[0]!)}`,
  )
}
