/**
 * Strings: a multi-value register in the cell with the key's own name. Concurrent values stay as siblings.
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import type { Dot, Item } from '../../map/item.ts'
import { refuseIfFixedTtl } from '../write/key-writes.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { checkValueSize } from '../write/refusals.ts'
import type { Progress } from '../write/progress.ts'
import { nameInDatabase } from '../cells/databases.ts'

/** The TTL of a new string: a moment in wall-clock milliseconds, 0 for none, the one that the key has, or a fixed one. */
export type Until = number | 'keep' | { fixed: number }

/**
 * SET: a register that replaces everything, also what has expired (E4). It is written first, and hides the rest of a large
 * collection. With a TTL it is written last: after a crash between the commits, that rest would show again when the string expires.
 */
export function setString(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  until: Until,
  progress: Progress,
): void {
  if (txn.hasKinds && until !== 0 && until !== 'keep' && txn.rules.writesExpiringStringLast) {
    checkValueSize(value, txn.limits)
    txn.rules.removeAllParts(txn, key)
    progress.written = replaceString(txn, key, value, until)
    return
  }
  progress.written ??= replaceString(txn, key, value, until)
  // In a map of plain strings there is nothing to look for.
  if (txn.hasKinds) txn.rules.removeAllParts(txn, key)
}

/** Puts a string in the place of the values that the key has as a string, or of some of them. Returns its dot. */
export function replaceString(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  until: Until,
  observed?: readonly Item[],
): Dot {
  const { rules } = txn
  if (typeof until === 'object') return rules.putFixedString(txn, key, value, until.fixed, observed)
  if (until === 'keep') refuseIfFixedTtl(txn, key)
  else if (until !== 0 && hasFixedPrefix(txn, key)) {
    return rules.putFixedString(txn, key, value, until, observed)
  }
  return rules.putString(txn, key, value, until, observed)
}

/** Whether the settings make every TTL of a put of this key a fixed one. */
function hasFixedPrefix({ fixedPrefixes }: WriteTransaction, key: string): boolean {
  return fixedPrefixes?.some((prefix) => nameInDatabase(key).startsWith(prefix)) === true
}
