/** Decodes the counter state of one item. The replica also uses this to count its keys. */
import { KIND_PART } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { hasLiveIncrements, NO_COUNTS, mergeCounts } from './shards.ts'
import { decodeCounts } from './shard-codec.ts'
import type { Counts } from './shards.ts'

/** A one-entry cache: decoding is slow, and a write reads the same item many times in a row. */
let latest: { item: Item; counts: Counts } | undefined

export function decodeItemCounts(item: Item): Counts {
  if (!item.hasCounts) return NO_COUNTS
  if (latest?.item !== item) {
    const { tallies } = item.content()
    latest = { item, counts: (tallies && decodeCounts(tallies, item.actor)) ?? NO_COUNTS }
  }
  return latest.counts
}

/** Whether an item is a tombstone: a counter item in which every increment has been reset. */
export function isTombstone(item: Item): boolean {
  return item.kind === KIND_PART && item.isTombstone(isFullyReset)
}

function isFullyReset(item: Item): boolean {
  return !hasLiveIncrements(mergeCounts([decodeItemCounts(item)]))
}
