/**
 * Sets: an observed-remove set with one subkey for each member. An add wins over a concurrent
 * remove.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { toBinaryString } from '../../dots/bytes.ts'
import { encodeSubkey } from '../keys/subkeys.ts'
import { checkKeyType, removeCollectionElement } from '../write/key-writes.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import type { CollectionModule, TypedWriteHandlers } from './module.ts'
import { addElement } from '../write/item-writes.ts'

export const SET: CollectionModule = { copyElement: addMember }

export const SET_OPERATIONS: TypedWriteHandlers<'sadd' | 'srem'> = {
  sadd: (txn, key, { member }) => ({ added: addMember(txn, key, toBinaryString(member)) }),
  srem: (txn, key, { member }) => ({
    foundNothing: !removeCollectionElement(txn, key, 'm', toBinaryString(member)),
  }),
}

/**
 * SADD of one member. An existing member is rewritten too, so that the add wins over a concurrent
 * remove (K8 add-wins). Returns whether the member is new.
 */
export function addMember(txn: WriteTransaction, key: string, member: string): boolean {
  const exists = checkKeyType(txn, key, ['set'])
  return addElement(txn, { key, name: encodeSubkey(key, 'm', member), exists }, 'set')
}
