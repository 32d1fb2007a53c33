/** Decodes the counter state of one item, and tells whether the item is a tombstone. */
import { KIND_COUNTER } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { isSameItem } from '../../items/item-identity.ts'
import {
  contributingPeers,
  hasLiveIncrements,
  EMPTY_COUNTER_STATE,
  mergeCounterStates,
} from './shards.ts'
import { SumItem } from './sum-item.ts'
import { decodeCounterState } from './shard-codec.ts'
import type { CounterState } from './shards.ts'

/** A one-entry cache: decoding is slow, and a write reads the same item many times in a row. */
let lastDecoded: { item: Item; counts: CounterState } | undefined

export function counterStateOfItem(item: Item): CounterState {
  if (!item.hasCounts) return EMPTY_COUNTER_STATE
  if (item instanceof SumItem) return item.counts
  if (lastDecoded === undefined || !isSameItem(lastDecoded.item, item)) {
    const { tallies } = item.content()
    lastDecoded = {
      item,
      counts: (tallies && decodeCounterState(tallies, item.actor)) ?? EMPTY_COUNTER_STATE,
    }
  }
  return lastDecoded.counts
}

/** The hashes of the daemons whose increments an item adds or cancels. */
export function peersOfItem(item: Item): string[] {
  return [...contributingPeers(counterStateOfItem(item))]
}

/** Whether an item is a tombstone: a counter item in which every increment has been reset. */
export function isTombstone(item: Item): boolean {
  return item.kind === KIND_COUNTER && item.isTombstone(isFullyReset)
}

function isFullyReset(item: Item): boolean {
  return !hasLiveIncrements(mergeCounterStates([counterStateOfItem(item)]))
}

/**
 * A tombstone that waits for the daemon that counted has this much added to its expiry, which is
 * thousands of years (K26 tombstone-waits). Every release then keeps it, and such tombstones sort last, by age.
 */
export const WAITING_TOMBSTONES_FROM = 2 ** 47

export function isWaitingTombstone(item: Item): boolean {
  return item.expiry >= WAITING_TOMBSTONES_FROM && item.hasCounts && isTombstone(item)
}
