/** One attempt to run a command in one commit. */
import type { Delta } from '../../map/delta.ts'
import type { Dot } from '../../map/item.ts'
import type { Refusal } from '../../map/refusal.ts'
import { Again, WriteTransaction, RefusedWrite, Unfinished } from './transaction.ts'
import type { Command, TransactionHost } from './transaction.ts'

export type Attempt<T> =
  | { refusal: Refusal }
  /** If it is not done, the command continues in the next commit. */
  | ({ isDone: true; value: T } & Written)
  | ({ isDone: false } & Written)

interface Written {
  deltas: readonly Delta[]
  removed: Dot[]
}

/** Runs the command as far as possible, or changes nothing if it is refused. */
export function attempt<T>(host: TransactionHost, command: Command<T>): Attempt<T> {
  const txn = new WriteTransaction(host)
  try {
    const value = command(txn)
    const { deltas, removed } = txn.apply()
    return { isDone: true, value, deltas, removed }
  } catch (error) {
    return after(error, txn)
  }
}

function after<T>(error: unknown, txn: WriteTransaction): Attempt<T> {
  try {
    if (error instanceof Again) return { isDone: false, deltas: [], removed: [] }
    if (error instanceof Unfinished) return { isDone: false, ...txn.apply() }
    throw error
  } catch (last) {
    if (last instanceof RefusedWrite) return { refusal: last.refusal }
    throw last
  }
}
