/** Whether the items that a peer shows of a cell have replaced one that it does not hold any more. */
import { compareStamps, KIND_PART } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { countsOf, isTombstone } from '../read/reading.ts'
import { includes, together } from '../counter/shards.ts'

/**
 * A later value has replaced a register, as far as anybody can see: perhaps through others that are gone everywhere. An
 * increment replaces no register, and no increments of other daemons. Those are replaced only by an item that includes all
 * their counts.
 */
export function isReplaced(own: Item, shown: readonly Item[]): boolean {
  if (own.kind === KIND_PART) {
    const known = together(shown.map(countsOf))
    const { plus, minus } = countsOf(own)
    return includes(known.plus, plus) && includes(known.minus, minus)
  }
  return shown.some(
    (one) => one.field === own.field && compareStamps(one, own) > 0 && !isIncrement(one),
  )
}

function isIncrement(item: Item): boolean {
  return item.kind === KIND_PART && !isTombstone(item)
}
