/** The order in which anti-entropy compares ranges of items. */
import type { ActorId } from '../dots/bytes.ts'
import { compareDots, compareStamps } from './item.ts'
import type { Item } from './item.ts'

/**
 * A position in the sort order of range-based set reconciliation. The order has two partitions
 * (`space`). Partition 0 has the items without an expiry, by (timestamp, dot). Partition 1 has the
 * others, by (expiry, dot). So expired items form a prefix of partition 1, which a comparison can
 * exclude with one bound.
 */
export interface RangeBound {
  space: number
  ms: number
  tick: number
  actor: ActorId
  counter: number
}

export function itemToBound(item: Item): RangeBound {
  return item.expiry === 0
    ? { space: 0, ms: item.ms, tick: item.tick, actor: item.actor, counter: item.counter }
    : { space: 1, ms: item.expiry, tick: 0, actor: item.actor, counter: item.counter }
}

/**
 * The lower bound of a reconciliation range that starts at the time `ms`.
 *
 * @param partition 0 for the items that never expire, where `ms` is a write timestamp. 1 for the
 * items that expire, where `ms` is an expiry time.
 */
export function rangeBoundAtTime(partition: number, ms: number): RangeBound {
  return { space: partition, ms, tick: 0, actor: '', counter: 0 }
}

export function compareBounds(a: RangeBound, b: RangeBound): number {
  return a.space - b.space || compareStamps(a, b) || compareDots(a, b)
}
