/**
 * The writes that all data types share: deletes, TTLs, and the check of a key's type.
 *
 * Each write validates before it mutates, so one command of a script or MULTI can fail without
 * affecting the others.
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import { encodeSubkey } from '../keys/subkeys.ts'
import type { RankedElement, ReadonlyRankIndex } from '../keys/rank-indexes.ts'
import { getRankIndex } from '../read/rank-access.ts'
import { hasFixedTtl, visibleKeyType } from '../read/reading.ts'
import type { KeyType } from '../read/reading.ts'
import { BY_TAG, labelOf } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import { decideOnce } from './transaction.ts'
import type { Command, WriteTransaction } from './transaction.ts'
import { RefusedWrite } from './refusals.ts'
import { STEP_MUTATIONS_MAX } from './commit-work-limit.ts'
import {
  makeSetDeadlineCommand,
  removeElement,
  removeItems,
  removeKey,
  getCachedTypeAndLifetime,
} from './item-writes.ts'

/**
 * Removes one element of a collection, even an expired one (E4 delete-includes-expired). Returns
 * whether it was visible.
 */
export function removeCollectionElement(
  txn: WriteTransaction,
  key: string,
  tag: PartTag,
  field: string,
): boolean {
  checkKeyType(txn, key, [BY_TAG[tag].kind])
  return removeElement(txn, key, encodeSubkey(key, tag, field))
}

/**
 * Removes the sorted set members or list elements that `select` returns, and returns their number.
 * A large removal takes several commits; a member whose score changes in between is kept.
 */
export function makeRemoveByRankCommand(
  key: string,
  tag: PartTag,
  select: (ranks: ReadonlyRankIndex, txn: WriteTransaction) => readonly RankedElement[],
): Command<number> {
  return decideOnce((start) => {
    if (!checkKeyType(start, key, [BY_TAG[tag].kind])) return 0
    const selected = select(getRankIndex(start, key, tag, start.wall), start)
    // Never interrupt a small removal, even if earlier commands of a pipeline have filled the commit.
    // The pipeline would have to roll the removal back and rerun it in the next commit.
    const isLarge = selected.length > STEP_MUTATIONS_MAX
    let [at, removed] = [0, 0]
    return (txn) => {
      const ranks = getRankIndex(txn, key, tag, txn.wall)
      txn.step.allowMultipleCommitsIfLarge(selected.length)
      for (; at < selected.length; at++) {
        if (isLarge) txn.step.yieldIfFull()
        const { field, score } = selected[at]!
        if (ranks.get(field)?.score !== score) continue
        removeItems(txn, key, encodeSubkey(key, tag, field))
        removed++
      }
      return removed
    }
  })
}

/** Implements EXPIRE, or PERSIST if `until` is 0. The command returns whether the key exists. */
export function makeExpireCommand(key: string, until: number): Command<boolean> {
  const expire = makeSetDeadlineCommand(key, until)
  return (txn) => {
    if (until === 0 || until > txn.wall) requireChangeableTtl(txn, key)
    else if (hasFixedTtl(txn, key, txn.wall)) return removeKey(txn, key)
    return expire(txn)
  }
}

/**
 * Throws if the key has a fixed TTL. No command may change such a TTL, or pass it on to a new value
 * as SET with KEEPTTL would (E18 fixed-ttl).
 */
export function requireChangeableTtl(txn: WriteTransaction, key: string): void {
  if (!hasFixedTtl(txn, key, txn.wall)) return
  throw new RefusedWrite('FIXED_TTL', 'the key has a fixed TTL: it can only be replaced or deleted')
}

/** Rejects the write if the key has a type other than `allowedTypes`. Returns whether it exists. */
export function checkKeyType(
  txn: WriteTransaction,
  key: string,
  allowedTypes: readonly KeyType[],
): boolean {
  const kind = getCachedTypeAndLifetime(txn, key)?.kind ?? visibleKeyType(txn, key, txn.wall)
  if (kind === undefined || allowedTypes.includes(kind)) return kind !== undefined
  throw new RefusedWrite(
    'WRONG_KIND',
    `the key is a ${labelOf(kind)}, and this command is for a ${labelOf(allowedTypes[0]!)}`,
  )
}
