import { counterStateOfItem } from '../../../src/core/data-types/counter/item-state.ts'
import {
  counterFloatPart,
  counterValue,
  hasLiveIncrements,
  mergeCounterStates,
} from '../../../src/core/data-types/counter/shards.ts'
import type { Item } from '../../../src/core/items/item.ts'

/** Whether a counter's condensed siblings have the same value as its items, whichever incarnation has expired. */
export function isSummaryExact(condensed: readonly Item[], items: readonly Item[]): boolean {
  const valueWithout = (siblings: readonly Item[], expired: string | undefined): string => {
    const unexpired = siblings.filter(({ incarnation }) => (incarnation ?? '') !== expired)
    const state = mergeCounterStates(unexpired.map(counterStateOfItem))
    return [hasLiveIncrements(state), counterValue(state), counterFloatPart(state)].join()
  }
  const cases = new Set([undefined, ...items.map(({ incarnation }) => incarnation)])
  return [...cases].every((id) => valueWithout(condensed, id) === valueWithout(items, id))
}
