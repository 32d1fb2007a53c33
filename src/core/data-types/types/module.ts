/** What the module of a data type provides. `all.ts` lists the modules. */
import type { KindMutation, KindWritten, OperationName } from '../../../api/data-types.ts'
import type { CellValue } from '../read/reading.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import type { Progress } from '../write/progress.ts'

export interface Outcome extends KindWritten {
  /** Whether a removal found nothing visible. It may still have removed what had expired. */
  foundNothing?: boolean
  /** What a pop has taken. */
  element?: Uint8Array
}

/** The writes of a data type, by their names in `OPERATIONS`. `progress` is the same object when a write continues in the next commit. */
export type Operations<Op extends OperationName> = {
  [One in Op]: (
    txn: WriteTransaction,
    key: string,
    write: KindMutation & { op: One },
    progress: Progress,
  ) => Outcome
}

export interface CollectionModule {
  /** Makes one value of the concurrent ones of a cell. Without it, a part has no value, unless it has siblings or ranks. */
  merged?(cell: CellValue): Uint8Array
  /** Adds a part that was read from another key. */
  copy(txn: WriteTransaction, key: string, name: string, cell: CellValue): void
}
