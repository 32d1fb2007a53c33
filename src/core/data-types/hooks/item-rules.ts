/**
 * Predicates on items that replication needs, but that depend on the data types.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { compareStamps, KIND_PART, KIND_RECORD, KIND_REGISTER } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { isNonStringItem, isExpiryRecordName } from '../keys/subkeys.ts'
import { decodeItemCounts, isTombstone } from '../counter/item-counts.ts'
import { coversAllShards, mergeCounts } from '../counter/shards.ts'

/** Whether the item is the value of a string in database 0: no counter, element or TTL. */
export function isPlainString(item: Item): boolean {
  return item.kind === KIND_REGISTER && !isNonStringItem(item)
}

/** Whether the item only stores a TTL, written by EXPIRE or PERSIST. Reads never return it. */
export function isMetadata({ key }: Item): boolean {
  return isExpiryRecordName(key)
}

/**
 * Whether a peer's item must be accepted even above the memory limit. Two kinds are exempt:
 *
 * - An item written by EXPIRE or PERSIST. Without it, the key would expire at the wrong time
 *   (E11 collect-then-evict).
 * - A tombstone that supersedes stored items. Deleting a counter writes such a tombstone, and a
 *   full replica must still accept deletes.
 */
export function isExemptFromMemoryLimit(item: Item, replaced: () => readonly Item[]): boolean {
  return item.kind === KIND_RECORD || (isTombstone(item) && replaced().length > 0)
}

/**
 * Whether `peerItems` supersede `localItem`, which the peer no longer stores. All these items have
 * the same internal key.
 *
 * A register is superseded by any later item except an increment, possibly through intermediate
 * values that no replica still stores. A counter item is superseded only by items that include all
 * of its increments and resets.
 */
export function isSupersededBy(own: Item, shown: readonly Item[]): boolean {
  if (own.kind === KIND_PART) {
    const known = mergeCounts(shown.map(decodeItemCounts))
    const { plus, minus } = decodeItemCounts(own)
    return coversAllShards(known.plus, plus) && coversAllShards(known.minus, minus)
  }
  return shown.some(
    (one) => one.field === own.field && compareStamps(one, own) > 0 && !isIncrement(one),
  )
}

function isIncrement(item: Item): boolean {
  return item.kind === KIND_PART && !isTombstone(item)
}
