/** Records the deltas of each write where it is made, as the truth for checkers. */
import { WriteTransaction } from '../../../src/core/data-types/write/transaction.ts'
import type { Delta } from '../../../src/core/map/delta.ts'

let writes: (readonly Delta[])[] | undefined

// oxlint-disable-next-line typescript/unbound-method -- called with its receiver below
const { apply } = WriteTransaction.prototype
WriteTransaction.prototype.apply = function (this: WriteTransaction) {
  const applied = apply.call(this)
  if (applied.deltas.length > 0) writes?.push(applied.deltas)
  return applied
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
