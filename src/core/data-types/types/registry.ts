/** The registry of data type modules: one for each row of `api/data-types.ts`. */
import type { Collection, KindMutation, OperationName } from '../../../api/data-types.ts'
import { makeExpireCommand } from '../write/key-writes.ts'
import { decideOnce } from '../write/transaction.ts'
import type { Command } from '../write/transaction.ts'
import { COUNTER_OPERATIONS } from './counter.ts'
import { HASH, HASH_OPERATIONS } from './hash.ts'
import { LIST, LIST_OPERATIONS } from './list.ts'
import type { CollectionModule, TypedWriteHandlers, TypedWriteResult } from './module.ts'
import { SET, SET_OPERATIONS } from './set.ts'
import { SORTED_SET, SORTED_SET_OPERATIONS } from './sorted-set.ts'

export const COLLECTION_MODULES: Readonly<Record<Collection, CollectionModule>> = {
  hash: HASH,
  set: SET,
  zset: SORTED_SET,
  list: LIST,
}

const WRITE_HANDLERS: TypedWriteHandlers<OperationName> = {
  ...COUNTER_OPERATIONS,
  ...HASH_OPERATIONS,
  ...SET_OPERATIONS,
  ...SORTED_SET_OPERATIONS,
  ...LIST_OPERATIONS,
  expire(_, key, { expiresAt }) {
    const expire = makeExpireCommand(key, Math.floor(expiresAt))
    return (txn) => ({ foundNothing: !expire(txn) })
  },
  persist(_, key) {
    const persist = makeExpireCommand(key, 0)
    return (txn) => {
      persist(txn)
      return {}
    }
  },
}

export function makeTypedWriteCommand<Op extends OperationName>(
  key: string,
  write: KindMutation & { op: Op },
): Command<TypedWriteResult> {
  return decideOnce((txn) => WRITE_HANDLERS[write.op](txn, key, write))
}
