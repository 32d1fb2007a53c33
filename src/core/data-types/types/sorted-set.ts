/**
 * Sorted sets: one subkey per member, whose score is a register plus a counter (`read/scores.ts`).
 *
 * Among concurrent ZADDs the latest wins; with GT the greatest, with LT the least. Concurrent
 * increments add up. A removal affects only what it observed: a concurrent ZADD survives, and so
 * does a concurrent increment, without the old score.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { toBinaryString } from '../../dots/bytes.ts'
import { encodeSubkey } from '../keys/subkeys.ts'
import type { MapView } from '../keys/map-view.ts'
import { readMergedValue } from '../read/reading.ts'
import { encodeScore, mergeScores } from '../read/scores.ts'
import type { ScorePolicy } from '../read/scores.ts'
import { formatScore } from '../../../api/data-types.ts'
import { checkKeyType, removeCollectionElement } from '../write/key-writes.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { RefusedWrite } from '../write/refusals.ts'
import { putElement } from '../write/item-writes.ts'
import { writeIncrement } from './counter.ts'
import type { CollectionModule, TypedWriteHandlers } from './module.ts'

export const SORTED_SET: CollectionModule = {
  merged: (subkey) => encodeScore(mergeScores(subkey)),
  copyElement: (txn, key, member, subkey) => setScore(txn, key, member, mergeScores(subkey)),
}

export const SORTED_SET_OPERATIONS: TypedWriteHandlers<'zadd' | 'zincr' | 'zrem'> = {
  zadd: (txn, key, { member, score, greater = false, less = false }) => {
    if (greater && less) throw new RefusedWrite('BAD_ARGUMENT', 'give greater or less, not both')
    const keep = greater ? 'greater' : less ? 'less' : undefined
    const { before, after } = setScore(txn, key, toBinaryString(member), score, keep)
    return { added: before === undefined, value: formatScore(after) }
  },
  zincr: (txn, key, { member, by = 1 }) => ({
    value: formatScore(incrementScore(txn, key, toBinaryString(member), by)),
  }),
  zrem: (txn, key, { member }) => ({
    foundNothing: !removeCollectionElement(txn, key, 'score', toBinaryString(member)),
  }),
}

export function readMemberScore(
  view: MapView,
  key: string,
  member: string,
  wallMs: number,
): number | undefined {
  const subkey = readMergedValue(view, key, encodeSubkey(key, 'score', member), wallMs)
  return subkey && mergeScores(subkey)
}

/**
 * ZADD of one member. Without GT or LT (`keep`), the member is rewritten even if its score is
 * unchanged, so that the add wins over a concurrent remove (K8 add-wins).
 */
export function setScore(
  txn: WriteTransaction,
  key: string,
  member: string,
  score: number,
  keep?: ScorePolicy,
): { before: number | undefined; after: number } {
  const exists = checkKeyType(txn, key, ['zset'])
  const before = readMemberScore(txn, key, member, txn.wall)
  if (before !== undefined && keep !== undefined) {
    if (keep === 'greater' ? score <= before : score >= before) return { before, after: before }
  }
  const name = encodeSubkey(key, 'score', member)
  putElement(txn, { key, name, exists }, 'zset', encodeScore(score, keep))
  return { before, after: score }
}

/** ZINCRBY. Returns the new score as this replica sees it. */
export function incrementScore(
  txn: WriteTransaction,
  key: string,
  member: string,
  by: number,
): number {
  const exists = checkKeyType(txn, key, ['zset'])
  const sum = (readMemberScore(txn, key, member, txn.wall) ?? 0) + by
  if (Number.isNaN(sum)) throw new RefusedWrite('NOT_A_NUMBER', 'the score would not be a number')
  // Counter shards cannot hold infinity, so write an infinite result as a plain score.
  if (!Number.isFinite(sum)) return setScore(txn, key, member, sum).after
  writeIncrement(
    txn,
    { key, name: encodeSubkey(key, 'score', member), exists },
    { sum: 0n, decimal: String(by) },
  )
  return readMemberScore(txn, key, member, txn.wall)!
}
