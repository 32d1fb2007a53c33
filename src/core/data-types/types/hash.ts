/**
 * Hashes: one subkey for each field, which merges as a string or a counter does.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { toBinaryString } from '../../dots/bytes.ts'
import type { Item, Stamp } from '../../items/item.ts'
import { encodeSubkey } from '../keys/subkeys.ts'
import { mergedValueBytes, counterStateOfItem, readMergedValue } from '../read/reading.ts'
import { checkKeyType, removeCollectionElement } from '../write/key-writes.ts'
import { keyLifetimeForRewrite } from '../write/item-rewrite.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { RefusedWrite } from '../write/refusals.ts'
import { increment, incrementFloat } from './counter.ts'
import type { CollectionModule, TypedWriteHandlers } from './module.ts'
import { addElement } from '../write/item-writes.ts'

export const HASH: CollectionModule = {
  copyElement: (txn, key, field, subkey) => setField(txn, key, field, mergedValueBytes(subkey)),
}

export const HASH_OPERATIONS: TypedWriteHandlers<'hset' | 'hdel' | 'hincr' | 'hincrfloat'> = {
  hset: (txn, key, { field, value, beside = false, anySiblings = false }) => ({
    added: beside
      ? addFieldSibling(txn, key, toBinaryString(field), { value, anySiblings })
      : setField(txn, key, toBinaryString(field), value),
  }),
  hdel: (txn, key, { field }) => ({
    foundNothing: !removeCollectionElement(txn, key, 'f', toBinaryString(field)),
  }),
  hincr: (txn, key, { field, by = 1n }) => ({
    value: String(increment(txn, key, by, toBinaryString(field))),
  }),
  hincrfloat: (txn, key, { field, by }) => ({
    value: incrementFloat(txn, key, by, toBinaryString(field)),
  }),
}

/** HSET of one field. Returns whether the field is new. */
export function setField(
  txn: WriteTransaction,
  key: string,
  field: string,
  value: Uint8Array,
): boolean {
  const exists = checkKeyType(txn, key, ['hash'])
  return addElement(txn, { key, name: encodeSubkey(key, 'f', field), exists }, 'hash', value)
}

/**
 * Like HSET, but adds the value as a sibling instead of overwriting the field. An import uses this
 * to restore a field that had several concurrent values. Returns whether the field is new.
 */
function addFieldSibling(
  txn: WriteTransaction,
  key: string,
  field: string,
  { value, anySiblings }: { value: Uint8Array; anySiblings: boolean },
): boolean {
  const name = encodeSubkey(key, 'f', field)
  const kept = readMergedValue(txn, key, name, txn.wall)?.registers ?? []
  if (kept.length >= txn.limits.siblings && !anySiblings) {
    const message = `the field would have more than ${txn.limits.siblings} concurrent values`
    throw new RefusedWrite('TOO_MANY_SIBLINGS', message)
  }
  const isNew = setField(txn, key, field, value)
  for (const item of kept) {
    const lifetime = keyLifetimeForRewrite(txn, item)
    txn.replaceItems(name, [], {
      value: item.value(),
      expiry: item.expiry,
      counts: counterStateOfItem(item),
      stampAfter: timestampOneTickBefore(item),
      ...(lifetime && { lifetime }),
    })
  }
  return isNew
}

/** The `stampAfter` that preserves this item's timestamp: `replaceItems` adds one tick to it. */
function timestampOneTickBefore({ ms, tick }: Item): Stamp {
  return { ms, tick: tick - 1 }
}
