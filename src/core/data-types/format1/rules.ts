/**
 * Format 1 behind the interface of `write/format-rules.ts`. `writing.ts` has the longer of its writes.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { GENERATION_ZERO } from '../../expiry/generation.ts'
import { isPartOf } from '../cells/cell-items.ts'
import { expiryOf, kindOf } from '../read/reading.ts'
import type { FormatRules } from '../write/format-rules.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { isOver } from './expiry.ts'
import * as writing from './writing.ts'

export const FORMAT_1: FormatRules<WriteTransaction> = {
  // What an expired key has left may be alive elsewhere (K9).
  removesExpired: false,
  mayCompact: (txn, key) => !isOver(txn, key, txn.wall),

  writesExpiringStringLast: false,
  putString(txn, key, value, until, observed) {
    const end = until === 'keep' ? expiryOf(txn, key, txn.wall) : until
    return writing.replaceString(txn, key, value, { until: end, isFixed: false }, observed)
  },
  putFixedString: (txn, key, value, until, observed) =>
    writing.replaceString(txn, key, value, { until, isFixed: true }, observed),
  stringsOf: writing.itemsOf,
  removeStrings(txn, key, items) {
    if (items.length > 0 && !isOver(txn, key, txn.wall)) writing.clearCell(txn, key, items)
  },

  addPart: (txn, { key, name }, _kind, value) =>
    value === undefined
      ? writing.addMember(txn, key, name)
      : writing.setField(txn, key, name, value),
  removePart: writing.removeCell,
  removeAllParts: writing.clearFields,

  beginIncrement(txn, { key, name }) {
    const { items, expiry } = writing.beginIncrement(txn, key, name)
    return { items, gone: items.filter((item) => isPartOf(item, txn.peer)), ttl: { expiry } }
  },

  removeKey: writing.removeKey,
  setExpiry: writing.setExpiry,

  /**
   * A new member takes the TTL of its key, so that must go first. The whole key can go with it if it is no set, and so no input,
   * or if the write is atomic. The fleet may switch formats between two commits, so each step asks for its rules.
   */
  prepareReplacement(start, key) {
    if (start.step.isAtomic || kindOf(start, key, start.wall) !== 'set') {
      return (txn) => txn.rules.removeKey(txn, key)
    }
    if (expiryOf(start, key, start.wall) === 0) return () => undefined
    const progress = {}
    return (txn) => txn.rules.setExpiry(txn, key, 0, progress)
  },
  putResult(txn, key, { name, lifetime }) {
    writing.addMember(txn, key, name)
    return lifetime
  },
  removeReplaced(txn, key, name, old) {
    if (old.length === txn.siblings(name).length) writing.removeCell(txn, key, name)
  },
  endReplacement: () => undefined,

  generationOf: () => GENERATION_ZERO,
}
