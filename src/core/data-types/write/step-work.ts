/** How much a large command does in one commit. The core has no clock, so time is estimated, in removals of a part. */
import type { Item } from '../../map/item.ts'
import { parseCell } from '../cells/cells.ts'

/**
 * Some 8 ms. While V8 marks the heap, each allocation helps with that, and a step takes several times as long. Shorter steps
 * cost CPU time: a commit with its message takes as long as 200 removals.
 */
export const SHORT_STEP_WORK = 750

/** Of one mutation. The numbers are measured. */
export function workOf({ item, gone }: { item: Item | undefined; gone: readonly Item[] }): number {
  if (item !== undefined) return item.hasCounts ? 5 : 3
  // A string with a TTL has a generation of its own, which ends with it.
  const { key, generation } = gone[0]!
  return generation !== undefined && parseCell(key) === undefined ? 3 : 1
}
