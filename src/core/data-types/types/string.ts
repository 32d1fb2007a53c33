/**
 * Strings: a multi-value register, stored under the key itself. Concurrent values stay as siblings.
 *
 * Rules: docs/internals/data-types.md#the-rules and docs/internals/expiry.md#the-rules
 */
import type { Dot, Item } from '../../items/item.ts'
import { requireChangeableTtl } from '../write/key-writes.ts'
import type { Command, WriteTransaction } from '../write/transaction.ts'
import { stripDatabasePrefix } from '../keys/databases.ts'
import { putString, putStringWithFixedTtl, removeAllElements } from '../write/item-writes.ts'

/**
 * The TTL of a new string: a deadline in wall-clock milliseconds, 0 for none, `keep` for the key's
 * current TTL, or `fixed` for a deadline that can never be changed.
 */
export type StringTtl = number | 'keep' | { fixed: number }

/**
 * SET: writes a register that replaces all of the key's items, including expired ones
 * (E4 delete-includes-expired).
 *
 * If the key holds a large collection, deleting the elements takes several commits. The string is
 * in the first, so that the command is whole from then on (K25 hide-first).
 * `onWritten` gets the string's dot, in the step that writes it.
 */
export function makeSetStringCommand(
  key: string,
  value: Uint8Array,
  until: StringTtl,
  onWritten?: (dot: Dot) => void,
): Command<void> {
  let isWritten = false
  return (txn) => {
    if (!isWritten) {
      const dot = replaceString(txn, key, value, until)
      isWritten = true
      onWritten?.(dot)
    }
    // A map of only plain strings has no collection subkeys to remove.
    if (txn.hasKinds) removeAllElements(txn, key)
  }
}

/**
 * Writes a string that supersedes the items in `observed`, by default all string values of the key.
 * Returns the string's dot.
 */
export function replaceString(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  until: StringTtl,
  observed?: readonly Item[],
): Dot {
  if (typeof until === 'object')
    return putStringWithFixedTtl(txn, key, value, until.fixed, observed)
  if (until === 'keep') requireChangeableTtl(txn, key)
  else if (until !== 0 && hasFixedTtlPrefix(txn, key)) {
    return putStringWithFixedTtl(txn, key, value, until, observed)
  }
  return putString(txn, key, value, until, observed)
}

/**
 * Whether the key matches the setting `expiry.fixedPrefixes`. The TTL of such a key can never be
 * changed or removed.
 */
function hasFixedTtlPrefix({ fixedPrefixes }: WriteTransaction, key: string): boolean {
  return fixedPrefixes?.some((prefix) => stripDatabasePrefix(key).startsWith(prefix)) === true
}
