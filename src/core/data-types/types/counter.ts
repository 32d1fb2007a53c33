/**
 * Counters: a PN-counter with resets (`counter/shards.ts`). If the key or hash field also holds a
 * numeric string, the increments are added to that number.
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import { toBinaryString } from '../../dots/bytes.ts'
import { keyIncarnationsWithElements, deadlineOfItem } from '../incarnations/item-expiry.ts'
import { keyIncarnationIdOf } from '../incarnations/key-incarnation.ts'
import { KIND_COUNTER } from '../../items/item.ts'
import { hasOnlyCounterShardsOf } from '../keys/subkey-items.ts'
import { encodeSubkey } from '../keys/subkeys.ts'
import { counterStateOfItem } from '../counter/item-state.ts'
import { computeIncrementedState, writeIncrementedShare } from '../counter/increments.ts'
import type { Increment } from '../counter/shards.ts'
import { parseDecimal, sumOfDecimals } from '../counter/decimals.ts'
import { counterFloatPart, fitsInt64, counterValue } from '../counter/shards.ts'
import {
  mergedValueBytes,
  parseDecimalBytes,
  parseRedisInteger,
  readMergedValue,
} from '../read/reading.ts'
import { checkKeyType, requireChangeableTtl } from '../write/key-writes.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { RefusedWrite } from '../write/refusals.ts'
import type { WriteTarget } from '../write/item-writes.ts'
import type { TypedWriteHandlers } from './module.ts'
import { chooseKeyLifetime } from '../write/item-writes.ts'

export const COUNTER_OPERATIONS: TypedWriteHandlers<'incr' | 'incrfloat'> = {
  incrfloat: (txn, key, { by }) => ({ value: incrementFloat(txn, key, by) }),
  incr: (txn, key, { by = 1n }) => ({ value: String(increment(txn, key, by)) }),
}

/** INCRBY and HINCRBY. Returns the new value as this replica sees it. */
export function increment(txn: WriteTransaction, key: string, by: bigint, field?: string): bigint {
  const fast = field === undefined ? tryFastIncrement(txn, key, by) : undefined
  if (fast !== undefined) return fast
  const exists = checkKeyType(txn, key, field === undefined ? ['string', 'counter'] : ['hash'])
  const name = field === undefined ? key : encodeSubkey(key, 'f', field)
  const merged = readMergedValue(txn, key, name, txn.wall)
  const current =
    merged === undefined ? 0n : (merged.number ?? parseRedisInteger(mergedValueBytes(merged)))
  if (typeof current !== 'bigint') {
    const what = field === undefined ? 'the value' : 'the field'
    throw new RefusedWrite('NOT_AN_INTEGER', `${what} is not a whole number of at most 64 bits`)
  }
  const value = current + by
  if (!fitsInt64(value) || !fitsInt64(by)) {
    const message = 'the result would need more than 64 bits: nothing was changed'
    throw new RefusedWrite('OUT_OF_RANGE', message)
  }
  writeIncrement(txn, { key, name, exists }, { sum: by })
  return value
}

/**
 * The fast path of `increment`, which reads the key only once. It handles an unexpired counter in
 * data format 2 that is a single item, with only this daemon's increments and no resets. In every
 * other case, and if the increment must be rejected, it writes nothing and returns undefined.
 */
function tryFastIncrement(txn: WriteTransaction, key: string, by: bigint): bigint | undefined {
  if (txn.committed.counters.get(key) !== undefined) return undefined
  const items = txn.siblings(key)
  const [item] = items
  if (items.length !== 1 || item?.incarnation === undefined || item.expiry !== 0) return undefined
  const before = counterStateOfItem(item)
  if (
    !hasOnlyCounterShardsOf(item, txn.localPeerHash) ||
    before.plus.size === 0 ||
    before.minus.size > 0
  )
    return undefined
  const deadline = deadlineOfItem(txn, key, item)
  if (deadline <= txn.wall || keyIncarnationsWithElements(txn, key).length > 0) return undefined
  const value = counterValue(before) + by
  if (counterFloatPart(before) !== undefined || !fitsInt64(value) || !fitsInt64(by))
    return undefined
  const counts = computeIncrementedState(txn, key, before, { sum: by })
  if (counts.plus.size > 1 && counts.plus.size > txn.shardsPerItemMax) return undefined
  const lifetime = { incarnation: keyIncarnationIdOf(item), deadline }
  txn.replaceItems(key, items, { kind: KIND_COUNTER, counts, isIncrement: true, lifetime })
  return value
}

/**
 * INCRBYFLOAT and HINCRBYFLOAT. `by` is in decimal or scientific notation. The sum is exact, and
 * shown with at most 17 decimal places.
 */
export function incrementFloat(
  txn: WriteTransaction,
  key: string,
  by: string,
  field?: string,
): string {
  const exists = checkKeyType(txn, key, field === undefined ? ['string', 'counter'] : ['hash'])
  const name = field === undefined ? key : encodeSubkey(key, 'f', field)
  const merged = readMergedValue(txn, key, name, txn.wall)
  const [current, decimal] = [
    merged === undefined ? '0' : parseDecimalBytes(mergedValueBytes(merged)),
    parseDecimal(by),
  ]
  if (current === undefined || decimal === undefined) {
    const what = decimal === undefined ? 'increment' : field === undefined ? 'value' : 'field'
    throw new RefusedWrite('NOT_A_NUMBER', `the ${what} is not a number`)
  }
  if (![decimal, sumOfDecimals([current, decimal])].every((one) => Number.isFinite(Number(one)))) {
    throw new RefusedWrite(
      'OUT_OF_RANGE',
      'the result would be beyond 1.8e308: nothing was changed',
    )
  }
  writeIncrement(txn, { key, name, exists }, { sum: 0n, decimal })
  return toBinaryString(mergedValueBytes(readMergedValue(txn, key, name, txn.wall)!))
}

/** Adds `by` to this daemon's running total in a counter. */
export function writeIncrement(txn: WriteTransaction, target: WriteTarget, by: Increment): void {
  if (target.name === target.key) requireChangeableTtl(txn, target.key)
  writeIncrementedShare(txn, target, chooseKeyLifetime(txn, target.key, target.exists), by)
}
