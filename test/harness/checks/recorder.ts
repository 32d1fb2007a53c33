/** Records the deltas of each write where it is made, as the truth for checkers. */
import { WriteTransaction } from '../../../src/core/data-types/write/transaction.ts'
import type { Delta } from '../../../src/core/map/delta.ts'
import { LocalWrites } from '../../../src/core/writes/local-writes.ts'

let writes: (readonly Delta[])[] | undefined
/** The transactions that the core has begun by itself, and their deltas. */
const upkeep = new WeakSet<object>()

// oxlint-disable-next-line typescript/unbound-method -- called with its receiver below
const { submitMaintenanceWrite } = LocalWrites.prototype
LocalWrites.prototype.submitMaintenanceWrite = function (this: LocalWrites, run, done) {
  const marking: typeof run = (txn) => {
    upkeep.add(txn)
    return run(txn)
  }
  submitMaintenanceWrite.bind(this)(marking, done)
}

// oxlint-disable-next-line typescript/unbound-method -- called with its receiver below
const { apply } = WriteTransaction.prototype
WriteTransaction.prototype.apply = function (this: WriteTransaction) {
  const applied = apply.call(this)
  if (applied.deltas.length > 0) writes?.push(applied.deltas)
  if (upkeep.has(this)) upkeep.add(applied.deltas)
  return applied
}

/** Whether no client has asked for this write. */
export function isUpkeep(deltas: readonly Delta[]): boolean {
  return upkeep.has(deltas)
}

/** Runs `handle`, and adds the writes that it makes to `into`. */
export function recordWrites<T>(into: (readonly Delta[])[], handle: () => T): T {
  writes = into
  try {
    return handle()
  } finally {
    writes = undefined
  }
}
