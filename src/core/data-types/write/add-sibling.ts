/** Concurrent values of a field that one daemon writes: an import brings them back. */
import type { Item, Stamp } from '../../map/item.ts'
import { cellName } from '../cells/cells.ts'
import { RefusedWrite } from './transaction.ts'
import type { WriteTransaction } from './transaction.ts'
import { bytesOf, countsOf, readCellOf } from '../read/reading.ts'
import type { CellValue } from '../read/reading.ts'
import { lifetimeOf } from './renewing.ts'
import { setField } from './writing.ts'

/** As HSET, but the values that the field has stay beside the new one, which is shown. Returns whether the field is new. */
export function addToField(
  txn: WriteTransaction,
  key: string,
  field: string,
  { value, anySiblings }: { value: Uint8Array; anySiblings: boolean },
): boolean {
  const name = cellName(key, 'f', field)
  const kept = readCellOf(txn, key, name, txn.wall)?.registers ?? []
  if (kept.length >= txn.siblingsMax && !anySiblings) {
    const message = `the field would have more than ${txn.siblingsMax} concurrent values`
    throw new RefusedWrite('TOO_MANY_SIBLINGS', message)
  }
  const isNew = setField(txn, key, field, value)
  for (const item of kept) {
    const { expiry } = item
    const again = { value: item.value(), expiry, counts: countsOf(item), after: before(item) }
    const lifetime = lifetimeOf(txn, item)
    txn.mutate(name, [], { ...again, ...(lifetime && { lifetime }) })
  }
  return isNew
}

/** What is written after this moment has the time of the item. */
function before({ ms, tick }: Item): Stamp {
  return { ms, tick: tick - 1 }
}

/** All values of a field, the one that is shown last. Written in this order, they come back as they are. */
export function valuesOf(cell: CellValue): Uint8Array[] {
  const others = cell.registers.slice(1).map((item) => item.value())
  return [...others.reverse(), bytesOf(cell)]
}
