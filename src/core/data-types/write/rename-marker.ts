/**
 * A marker that records an unfinished multi-commit RENAME (K20 rename-marker).
 *
 * RENAME normally clears the destination first. After a crash, that would lose the elements already
 * moved. So a retried RENAME that finds the marker keeps the destination.
 *
 * The marker stores the incarnation ids of both keys. A key gets a new id whenever it is recreated,
 * so recreating either key invalidates the marker.
 *
 * The marker is stored under the source key, as a counter tombstone that cancels nothing. Older
 * versions of hearsay therefore handle it too: they replicate it, hide it from clients, and drop it
 * after `TOMBSTONE_RETENTION_MS`.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { fromBinaryString, toBinaryString } from '../../dots/bytes.ts'
import { INCARNATION_ZERO } from '../../expiry/key-incarnation.ts'
import { INCARNATION_BYTES, KIND_COUNTER } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { newTombstoneExpiry } from '../keys/subkey-items.ts'
import { isTombstone } from '../counter/item-state.ts'
import { NO_SHARDS, shardId } from '../counter/shards.ts'
import { expiryTimesByIncarnation } from '../read/reading.ts'
import type { WriteTransaction } from './transaction.ts'

/** Whether an interrupted RENAME has already moved part of `from` to `to`. */
export function isRenameUnfinished(txn: WriteTransaction, from: string, to: string): boolean {
  return findMarkersOfUnfinishedRename(txn, from).some((marker) => {
    const incarnationIds = decodeRenameMarker(marker)
    const hasVisibleIncarnation = (key: string, incarnations: string[]): boolean =>
      [...expiryTimesByIncarnation(txn, key, txn.wall).keys()].some((id) =>
        incarnations.includes(id),
      )
    return (
      hasVisibleIncarnation(to, incarnationIds.slice(0, 1)) &&
      hasVisibleIncarnation(from, incarnationIds.slice(1))
    )
  })
}

/**
 * Records that a RENAME has moved only part of `from` to `to`. Does nothing if that is already
 * recorded, or if nothing has moved yet. Also does nothing in data format 1, which has no ids for
 * the lifetimes of a key.
 */
export function markRenameUnfinished(txn: WriteTransaction, from: string, to: string): void {
  const [target] = expiryTimesByIncarnation(txn, to, txn.wall).keys()
  if (target === undefined || target === INCARNATION_ZERO || isRenameUnfinished(txn, from, to))
    return
  const value = fromBinaryString(
    [target, ...expiryTimesByIncarnation(txn, from, txn.wall).keys()].join(''),
  )
  if (value.length > txn.limits.valueBytes) return
  // Reads take a counter item without shards for an unknown kind from a newer release
  // (`isUnknownItemKind`). So give the marker one shard, whose sum of 0 cancels nothing.
  const shard = {
    actor: txn.actor,
    start: txn.nextCounter,
    at: txn.nextCounter,
    sum: 0n,
    ms: Infinity,
  }
  const counts = { plus: NO_SHARDS, minus: new Map([[shardId(shard), shard]]) }
  txn.replaceItems(from, [], {
    kind: KIND_COUNTER,
    value,
    counts,
    expiry: newTombstoneExpiry(txn, []),
  })
}

export function removeMarkersOfUnfinishedRename(txn: WriteTransaction, from: string): void {
  const markers = findMarkersOfUnfinishedRename(txn, from)
  if (markers.length > 0) txn.replaceItems(from, markers)
}

/**
 * Finds the markers of unfinished RENAMEs of `key`. A marker is a counter tombstone with a value; a
 * real counter tombstone has none.
 */
function findMarkersOfUnfinishedRename(txn: WriteTransaction, key: string): Item[] {
  return txn.siblings(key).filter((item) => isTombstone(item) && item.value().length > 0)
}

/** Returns the key incarnation ids in a RENAME marker: the destination's, then the source's. */
function decodeRenameMarker(marker: Item): string[] {
  const ids = toBinaryString(marker.value())
  return Array.from({ length: ids.length / INCARNATION_BYTES }, (_, at) =>
    ids.slice(at * INCARNATION_BYTES, (at + 1) * INCARNATION_BYTES),
  )
}
