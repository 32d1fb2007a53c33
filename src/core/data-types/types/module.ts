/** The interface of a data type module. `registry.ts` lists the modules. */
import type { KindMutation, KindWritten, OperationName } from '../../../api/data-types.ts'
import type { MergedValue } from '../read/reading.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import type { WriteProgress } from '../write/progress.ts'

export interface TypedWriteResult extends KindWritten {
  /** Whether a removal found nothing visible. It may still have removed expired items. */
  foundNothing?: boolean
  /** The popped element. */
  element?: Uint8Array
}

/**
 * The write handlers of a data type, by their names in `OPERATIONS`. A write that spans several
 * commits gets the same `progress` object each time.
 */
export type TypedWriteHandlers<Op extends OperationName> = {
  [One in Op]: (
    txn: WriteTransaction,
    key: string,
    write: KindMutation & { op: One },
    progress: WriteProgress,
  ) => TypedWriteResult
}

export interface CollectionModule {
  /**
   * Merges the concurrent values of one element into the value that clients see. Omitted by sets,
   * whose members have no value, and by hashes, whose fields show their siblings.
   */
  merged?(subkey: MergedValue): Uint8Array
  /** Adds to `key` an element that was read from another key. */
  copyElement(txn: WriteTransaction, key: string, name: string, subkey: MergedValue): void
}
