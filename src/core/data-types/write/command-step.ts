/** Runs one step (one commit's share) of a write command, in a transaction of its own. */
import type { Delta } from '../../map/delta.ts'
import type { Dot } from '../../items/item.ts'
import type { WriteRejection } from '../../memory/write-rejection.ts'
import { RefusedWrite } from './refusals.ts'
import { runStep, UNFINISHED } from './commit-work-limit.ts'
import { WriteTransaction } from './transaction.ts'
import type { Command, TransactionHost } from './transaction.ts'

/** The result of one step: refused, done, or to be continued in the next commit. */
export type CommandStepResult<T> =
  | { refusal: WriteRejection }
  | ({ isDone: true; value: T } & StepChanges)
  | ({ isDone: false } & StepChanges)

interface StepChanges {
  deltas: readonly Delta[]
  removed: Dot[]
}

/**
 * Runs a command until it ends or yields, and adds its mutations to the commit. A rejected command
 * adds nothing.
 */
export function runCommandStep<T>(
  host: TransactionHost,
  command: Command<T>,
): CommandStepResult<T> {
  const txn = new WriteTransaction(host)
  try {
    const value = runStep(command, txn)
    const { deltas, removed } = txn.apply()
    if (value === UNFINISHED) return { isDone: false, deltas, removed }
    return { isDone: true, value, deltas, removed }
  } catch (error) {
    if (error instanceof RefusedWrite) return { refusal: error.refusal }
    throw error
  }
}
