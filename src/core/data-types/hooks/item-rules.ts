/**
 * Predicates on items that replication needs, but that depend on the data types.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { compareStamps, KIND_COUNTER, KIND_EXPIRY_RECORD, KIND_REGISTER } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { isNonStringItem, isExpiryRecordSubkey } from '../keys/subkeys.ts'
import { counterStateOfItem, isTombstone, peersOfItem } from '../counter/item-state.ts'
import { includesAllIncrements, mergeCounterStates, resetsAffecting } from '../counter/shards.ts'
import type { CounterState } from '../counter/shards.ts'

export { isTombstone }

/** The daemon whose increments or resets are all that the item holds, if there is one. */
export function soleCountingPeerOf(item: Item): string | undefined {
  const [peer, other] = item.kind === KIND_COUNTER ? peersOfItem(item) : []
  return other === undefined ? peer : undefined
}

/**
 * Whether the item holds a plain string value. False for counters, and for all internal keys that
 * begin with `00 FF`: collection elements, TTL items, and the keys of Redis databases 1 to 15.
 */
export function isStringValue(item: Item): boolean {
  return item.kind === KIND_REGISTER && !isNonStringItem(item)
}

/**
 * Whether a counter item can stand beside these siblings without hiding one. A counter takes the
 * latest state of each shard, but the resets that an item repeats end with its key incarnation.
 */
export function isPlainIncrementOf(item: Item, siblings: readonly Item[]): boolean {
  if (![item, ...siblings].every(({ kind }) => kind === KIND_COUNTER)) return false
  return (
    isTombstone(item) ||
    counterStateOfItem(item).minus.size === 0 ||
    siblings.every((one) => one.incarnation === item.incarnation || isTombstone(one))
  )
}

/** Whether the item only stores a TTL, written by EXPIRE or PERSIST. Reads never return it. */
export function isExpiryRecord({ key }: Item): boolean {
  return isExpiryRecordSubkey(key)
}

/**
 * Whether a peer's item is accepted even somewhat above the memory limit. Two kinds are exempt:
 *
 * - An item written by EXPIRE or PERSIST. Without it, the key would expire at the wrong time
 *   (E11 collect-then-evict).
 * - A tombstone that supersedes stored items. Deleting a counter writes such a tombstone, and a
 *   full replica must still accept deletes.
 */
export function isExemptFromMemoryLimit(
  item: Item,
  getSupersededItems: () => readonly Item[],
): boolean {
  return item.kind === KIND_EXPIRY_RECORD || (isTombstone(item) && getSupersededItems().length > 0)
}

/** Whether an item is a tombstone that replaces more than other tombstones, and so makes room. */
export function isDeleteOfCounter(item: Item, getSupersededItems: () => readonly Item[]): boolean {
  return isTombstone(item) && !getSupersededItems().every(isTombstone)
}

/**
 * Returns a test of whether a peer's items explain why that peer no longer stores a local item: they
 * supersede it. All the items have the same internal key.
 *
 * A register counts as superseded if the peer has an item with a later timestamp, other than an
 * increment. That item need not be the direct successor, which may have been overwritten too.
 *
 * A counter item is superseded only if the peer's items include all its increments and resets.
 */
export function createSupersededTest(peerItems: readonly Item[]): (localItem: Item) => boolean {
  let peerCounts: CounterState | undefined
  return (localItem) => {
    if (localItem.kind === KIND_COUNTER) {
      peerCounts ??= mergeCounterStates(peerItems.map(counterStateOfItem))
      const { plus, minus } = counterStateOfItem(localItem)
      return (
        includesAllIncrements(peerCounts.plus, plus) &&
        includesAllIncrements(peerCounts.minus, minus)
      )
    }
    return peerItems.some(
      (peerItem) =>
        peerItem.field === localItem.field &&
        compareStamps(peerItem, localItem) > 0 &&
        !isIncrement(peerItem),
    )
  }
}

/**
 * Returns a test of whether an item's expiry can change what readers see. A tombstone's expiry can
 * only if its counter has a reset that is recorded in tombstones alone (K3 repeat-resets). That
 * result is cached per key, because a counter can have many tombstones, one per daemon.
 */
export function createVisibleExpiryTest(replica: {
  condensedSiblings(key: string): readonly Item[]
}): (item: Item) => boolean {
  const results = new Map<string, boolean>()
  return (item) => {
    if (!isTombstone(item)) return true
    const result = results.get(item.key) ?? dependsOnTombstones(replica.condensedSiblings(item.key))
    results.set(item.key, result)
    return result
  }
}

/** Whether a counter has increments that only its tombstones cancel. */
function dependsOnTombstones(siblings: readonly Item[]): boolean {
  const liveItems = siblings.filter((item) => item.hasCounts && !isTombstone(item))
  if (liveItems.length === 0) return false
  const cancelled = mergeCounterStates(siblings.filter(isTombstone).map(counterStateOfItem)).minus
  return liveItems
    .map(counterStateOfItem)
    .some(({ plus, minus }) => !includesAllIncrements(minus, resetsAffecting(plus, cancelled)))
}

function isIncrement(item: Item): boolean {
  return item.kind === KIND_COUNTER && !isTombstone(item)
}
