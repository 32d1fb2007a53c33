/**
 * The questions that replication asks about single items, and that only the data types can answer.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { compareStamps, KIND_PART, KIND_RECORD, KIND_REGISTER } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { isOfKinds, isRecordName } from '../cells/cells.ts'
import { countsOf, isTombstone } from '../counter/item-counts.ts'
import { includes, mergeCounts } from '../counter/shards.ts'

/** Whether no index counts the item as a part of a counter or a collection. */
export function isPlainString(item: Item): boolean {
  return item.kind === KIND_REGISTER && !isOfKinds(item)
}

/** Whether no reader sees the item itself: it is an expiry record. */
export function isMetadata({ key }: Item): boolean {
  return isRecordName(key)
}

/**
 * Whether a full replica must still accept an item of a peer, which replaces `replaced`. Without its record, a generation would
 * expire at the wrong time (E11). A tombstone that replaces something is the delete of a counter.
 */
export function isExemptFromMemoryLimit(item: Item, replaced: () => readonly Item[]): boolean {
  return item.kind === KIND_RECORD || (isTombstone(item) && replaced().length > 0)
}

/**
 * Whether the items that a peer shows of a cell have replaced one that it does not hold any more.
 *
 * A later value has replaced a register, as far as anybody can see: perhaps through others that are gone everywhere. An
 * increment replaces no register, and no increments of other daemons. Those are replaced only by an item that includes all
 * their counts.
 */
export function isReplaced(own: Item, shown: readonly Item[]): boolean {
  if (own.kind === KIND_PART) {
    const known = mergeCounts(shown.map(countsOf))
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
