/** The interface of a data type module. `registry.ts` lists the modules. */
import type { KindMutation, KindWritten, OperationName } from '../../../api/data-types.ts'
import type { MergedValue } from '../read/reading.ts'
import type { Command, WriteTransaction } from '../write/transaction.ts'

export interface TypedWriteResult extends KindWritten {
  /**
   * True if a command such as HDEL or LPOP found no visible element to remove. The command may
   * still have removed expired items.
   */
  foundNothing?: boolean
  /** The popped element. */
  element?: Uint8Array
}

/**
 * The write handlers of a data type, by their names in `OPERATIONS`. A write that may take several
 * commits returns a command in place of its result (`decideOnce`).
 */
export type TypedWriteHandlers<Op extends OperationName> = {
  [One in Op]: (
    txn: WriteTransaction,
    key: string,
    write: KindMutation & { op: One },
  ) => TypedWriteResult | Command<TypedWriteResult>
}

export interface CollectionModule {
  /**
   * Merges the concurrent values of one element into the single value that clients see. Sets omit
   * this method, because their members have no value. Hashes omit it, because clients get all
   * concurrent values of a field.
   */
  merged?(subkey: MergedValue): Uint8Array
  /**
   * Adds an element to the collection `key`, for COPY and RENAME. `name` is the element's field or
   * member name in the source collection, and `subkey` is its value there.
   */
  copyElement(txn: WriteTransaction, key: string, name: string, subkey: MergedValue): void
}
