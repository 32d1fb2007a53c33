/**
 * A marker that records an unfinished multi-commit RENAME (K20 rename-marker).
 *
 * RENAME normally clears the destination first. After a crash, that would lose the elements already
 * moved. So a retried RENAME that finds the marker keeps the destination.
 *
 * The marker stores the incarnation ids of both keys. A key gets a new id whenever it is recreated,
 * so recreating either key invalidates the marker.
 *
 * The marker (`marker.ts`) is stored under the source key.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { fromBinaryString, toBinaryString } from '../../dots/bytes.ts'
import { INCARNATION_ZERO } from '../incarnations/key-incarnation.ts'
import { INCARNATION_BYTES } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { expiryTimesByIncarnation } from '../read/reading.ts'
import { findMarkers, writeMarker } from './marker.ts'
import type { WriteTransaction } from './transaction.ts'

/** Whether an interrupted RENAME has already moved part of `from` to `to`. */
export function isRenameUnfinished(txn: WriteTransaction, from: string, to: string): boolean {
  return findMarkers(txn, from).some((marker) => {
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
 * recorded, or if nothing has moved yet. A key of data format 1 has no incarnation id, and
 * gets no marker.
 */
export function markRenameUnfinished(txn: WriteTransaction, from: string, to: string): void {
  const [target] = expiryTimesByIncarnation(txn, to, txn.wall).keys()
  if (target === undefined || target === INCARNATION_ZERO || isRenameUnfinished(txn, from, to))
    return
  const value = fromBinaryString(
    [target, ...expiryTimesByIncarnation(txn, from, txn.wall).keys()].join(''),
  )
  if (value.length > txn.limits.valueBytes) return
  writeMarker(txn, from, value)
}

export function removeMarkersOfUnfinishedRename(txn: WriteTransaction, from: string): void {
  const markers = findMarkers(txn, from)
  if (markers.length > 0) txn.replaceItems(from, markers)
}

/** Returns the key incarnation ids in a RENAME marker: the destination's, then the source's. */
function decodeRenameMarker(marker: Item): string[] {
  const ids = toBinaryString(marker.value())
  return Array.from({ length: ids.length / INCARNATION_BYTES }, (_, at) =>
    ids.slice(at * INCARNATION_BYTES, (at + 1) * INCARNATION_BYTES),
  )
}
