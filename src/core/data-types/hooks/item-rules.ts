/**
 * Predicates on items that replication needs, but that depend on the data types.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { compareStamps, KIND_PART, KIND_RECORD, KIND_REGISTER } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { isNonStringItem, isExpiryRecordName } from '../cells/cells.ts'
import { decodeItemCounts, isTombstone } from '../counter/item-counts.ts'
import { coversAllShards, mergeCounts } from '../counter/shards.ts'

/** Whether the item is a plain string value, and not part of a counter or a collection. */
export function isPlainString(item: Item): boolean {
  return item.kind === KIND_REGISTER && !isNonStringItem(item)
}

/** Whether the item is an expiry record, which readers never see. */
export function isMetadata({ key }: Item): boolean {
  return isExpiryRecordName(key)
}

/**
 * Whether a peer's item must be accepted even above the memory limit. `replaced` returns the items
 * that it supersedes. Expiry records are exempt, because without one a generation would expire at
 * the wrong time (E11 collect-then-evict). So is a tombstone that supersedes something, because it
 * deletes a counter.
 */
export function isExemptFromMemoryLimit(item: Item, replaced: () => readonly Item[]): boolean {
  return item.kind === KIND_RECORD || (isTombstone(item) && replaced().length > 0)
}

/**
 * Whether the local item `own`, which a peer no longer holds, is superseded by `shown`, the peer's
 * items of that cell.
 *
 * A register counts as superseded by any later value, possibly through intermediate values that no
 * replica still holds. An increment supersedes neither a register nor other daemons' increments. A
 * counter part is superseded only by items that include all its counts.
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
