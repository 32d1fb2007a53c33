/**
 * Implements `FormatRules` for data format 1. The longer methods are in `writing.ts`.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { INCARNATION_ZERO } from '../incarnations/key-incarnation.ts'
import { keyExpiryTime, visibleKeyType } from '../read/reading.ts'
import { expireInCurrentFormat } from '../write/format-rules.ts'
import type { FormatRules } from '../write/format-rules.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { isKeyTtlExpired } from '../keys/ttl-subkey.ts'
import * as writing from './writing.ts'

export const FORMAT_1: FormatRules<WriteTransaction> = {
  // A delete skips items that have expired here. A peer may have extended their TTL, and the delete
  // would remove them there too (K9 hide-expired-subkeys).
  removesExpired: false,
  mayCompact: (txn, key) => !isKeyTtlExpired(txn, key, txn.wall),

  writesStringLast: false,
  putString(txn, key, value, until, observed) {
    const end = until === 'keep' ? keyExpiryTime(txn, key, txn.wall) : until
    return writing.replaceString(txn, key, value, { until: end, isFixed: false }, observed)
  },
  putStringWithFixedTtl: (txn, key, value, until, observed) =>
    writing.replaceString(txn, key, value, { until, isFixed: true }, observed),
  stringSiblings: writing.siblingsOfLiveKeyIncarnations,
  removeStrings(txn, key, items) {
    if (items.length > 0 && !isKeyTtlExpired(txn, key, txn.wall))
      writing.removeItems(txn, key, items)
  },

  addElement: (txn, { key, name }, _kind, value) =>
    value === undefined
      ? writing.addMember(txn, key, name)
      : writing.setField(txn, key, name, value),
  removeElement: writing.removeElement,
  removeAllElements: writing.removeAllElements,

  writeIncrement: writing.writeIncrement,

  removeKey: writing.removeKey,
  makeExpireCommand: writing.makeExpireCommand,

  /**
   * Returns a command that clears the destination key of SUNIONSTORE or a similar operation.
   *
   * Normally the command removes the whole key. But an existing set may also be an input, as in
   * `SUNIONSTORE a a b`. If the write spans several commits, a crash after clearing that set would
   * lose its members. So in that case the command only drops the TTL, which the result must not
   * inherit. The old members are removed at the end.
   *
   * The command calls `txn.rules`, because the data format may change between commits.
   */
  prepareReplacement(start, key) {
    if (start.step.isAtomic || visibleKeyType(start, key, start.wall) !== 'set') {
      return (txn) => txn.rules.removeKey(txn, key)
    }
    if (keyExpiryTime(start, key, start.wall) === 0) return () => undefined
    return expireInCurrentFormat<WriteTransaction>(key, 0)
  },
  putReplacementMember(txn, key, { name, lifetime }) {
    writing.addMember(txn, key, name)
    return lifetime
  },
  removeReplacedItems(txn, key, name, old) {
    if (old.length === txn.siblings(name).length) writing.removeElement(txn, key, name)
  },
  endReplacement: () => undefined,

  incarnationOf: () => INCARNATION_ZERO,
}
