/** The registry of data type modules: one for each row of `api/data-types.ts`. */
import type { Collection, KindMutation, OperationName } from '../../../api/data-types.ts'
import { setExpiry } from '../write/key-writes.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import type { WriteProgress } from '../write/progress.ts'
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
  expire: (txn, key, { expiresAt }, progress) => ({
    foundNothing: !setExpiry(txn, key, Math.floor(expiresAt), progress),
  }),
  persist: (txn, key, _, progress) => {
    setExpiry(txn, key, 0, progress)
    return {}
  },
}

export function applyTypedWrite<Op extends OperationName>(
  txn: WriteTransaction,
  key: string,
  write: KindMutation & { op: Op },
  progress: WriteProgress,
): TypedWriteResult {
  return WRITE_HANDLERS[write.op](txn, key, write, progress)
}
