/** The held items of a cell, as commands need them. */
import { KIND_PART } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { PART_TAGS } from '../../../api/data-types.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { unexpiredIn } from '../../expiry/expiring.ts'
import { cellsWith } from './map-view.ts'
import type { MapView } from './map-view.ts'
import { isVisible } from '../read/reading.ts'
import { RETENTION_MS, peersOf } from '../counter/shards.ts'
import { countsOf, isTombstone } from '../counter/item-counts.ts'

/** Whether an item counts for a write. A clock in doubt may be fast, so a tombstone counts even if it seems to have expired. */
export function isCurrent(txn: WriteTransaction, item: Item): boolean {
  return isVisible(item, txn.wall) || (txn.clockInDoubt && isTombstone(item))
}

/** The items of a cell that count for a write. */
export function currentItems(txn: WriteTransaction, key: string, name: string): Item[] {
  return unexpiredIn(txn, key, name, txn.wall).filter((item) => isCurrent(txn, item))
}

/**
 * The cells of a key, except those with its TTL, from the place that a command has reached. `isWanted`: only those with such an
 * item, and those that are being changed.
 */
export function* cellsAfter(
  view: MapView,
  key: string,
  last: string | undefined,
  isWanted: (item: Item) => boolean = () => true,
): Generator<string> {
  if (last === undefined) yield key
  const after = last === key ? undefined : last
  for (const tag of PART_TAGS) yield* cellsWith(view, { key, tag, after }, isWanted)
}

/** Whether an item has only shards of this daemon. */
export function isPartOf(item: Item, peer: string): boolean {
  if (item.kind !== KIND_PART) return false
  const peers = peersOf(countsOf(item))
  return peers.size === 0 || (peers.size === 1 && peers.has(peer))
}

/** When a new tombstone expires, by the latest time that this daemon knows. With a slow clock, it would end at once for all others. */
export function tombstoneExpiry({ latestWall }: WriteTransaction, items: readonly Item[]): number {
  return Math.floor(Math.max(latestWall, ...items.map(({ ms }) => ms))) + RETENTION_MS
}
