/**
 * Strings: a multi-value register in the cell with the key's own name. Concurrent values stay as siblings.
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import { NEVER, newLifetime, OWN_GENERATION } from '../../map/item.ts'
import type { Dot, Item } from '../../map/item.ts'
import { leaveTombstones } from '../counter/resets.ts'
import { generationsOf, hasEnd } from '../format1/expiry-writes.ts'
import { momentFor } from '../format1/expiry.ts'
import * as format1 from '../format1/writing.ts'
import { expiryOf, kindOf } from '../read/reading.ts'
import { clearCells, joined, needLooseTtl } from '../write/key-writes.ts'
import type { Progress } from '../write/key-writes.ts'
import type { NewItem, WriteTransaction } from '../write/transaction.ts'
import { checkValueSize } from '../write/refusals.ts'
import { dotOf } from '../../dots/dot.ts'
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
  if (txn.format > 1 && txn.hasKinds && until !== 0 && until !== 'keep') {
    checkValueSize(value, txn.limits)
    clearCells(txn, key)
    progress.written = replaceString(txn, key, value, until)
    return
  }
  progress.written ??= replaceString(txn, key, value, until)
  // In a map of plain strings there is nothing to look for.
  if (!txn.hasKinds) return
  if (txn.format === 1) format1.clearFields(txn, key)
  else clearCells(txn, key)
}

/** Puts a string in the place of the values that the key has as a string, or of some of them. Returns its dot. */
export function replaceString(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  until: Until,
  observed?: readonly Item[],
): Dot {
  if (typeof until === 'object') return putFixed(txn, key, value, until.fixed, observed)
  if (until === 'keep') needLooseTtl(txn, key)
  else if (until !== 0 && hasFixedPrefix(txn, key))
    return putFixed(txn, key, value, until, observed)
  if (txn.format === 1) {
    const end = until === 'keep' ? expiryOf(txn, key, txn.wall) : until
    return format1.replaceString(txn, key, value, { until: end, isFixed: false }, observed)
  }
  const lifetime =
    until === 'keep'
      ? joined(txn, key, kindOf(txn, key, txn.wall) !== undefined)
      : newLifetime(until)
  // A plain string is the same in both formats, unless a TTL of format 1 could hide it.
  const isPlain =
    lifetime.generation === OWN_GENERATION && lifetime.deadline === NEVER && !hasEnd(txn, key)
  return put(txn, key, isPlain ? { value } : { value, lifetime }, observed)
}

/** Whether the settings make every TTL of a put of this key a fixed one. */
function hasFixedPrefix({ fixedPrefixes }: WriteTransaction, key: string): boolean {
  return fixedPrefixes?.some((prefix) => nameInDatabase(key).startsWith(prefix)) === true
}

/** An item with an expiry of its own, in no generation (E18). */
function putFixed(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  until: number,
  observed?: readonly Item[],
): Dot {
  if (txn.format === 1)
    return format1.replaceString(txn, key, value, { until, isFixed: true }, observed)
  // What is left of a TTL of format 1 hides items by the last digits of their expiry.
  const expiry = hasEnd(txn, key)
    ? momentFor(until, undefined, generationsOf(txn, key).over)
    : until
  return put(txn, key, { value, expiry, isFixed: true }, observed)
}

function put(
  txn: WriteTransaction,
  key: string,
  cell: NewItem & { value: Uint8Array },
  observed?: readonly Item[],
): Dot {
  // Checked first, because tombstones are written before the string.
  checkValueSize(cell.value, txn.limits)
  const gone = leaveTombstones(txn, key, key, observed ?? txn.siblings(key))
  return dotOf(txn.mutate(key, gone, cell)!)
}
