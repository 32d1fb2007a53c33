/**
 * The marker of a RENAME that has moved only part of its key (K20 rename-marker).
 *
 * When a client retries the RENAME after a crash, the destination must not be cleared, because it
 * holds the only copy of the moved part. The marker distinguishes such a retry from an ordinary
 * RENAME. It lists the generations of both keys, so recreating either key invalidates it.
 *
 * The marker is an empty counter tombstone under the source key. So every release replicates it,
 * hides it from clients, and drops it after some days.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { fromBinary, toBinary } from '../../dots/bytes.ts'
import { GENERATION_ZERO } from '../../expiry/generation.ts'
import { GENERATION_BYTES, KIND_PART } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { tombstoneExpiry } from '../keys/subkey-items.ts'
import { isTombstone } from '../counter/item-counts.ts'
import { NO_SHARDS, shardId } from '../counter/shards.ts'
import { visibleGenerations } from '../read/reading.ts'
import type { WriteTransaction } from './transaction.ts'

/** Whether an interrupted RENAME has already moved part of `from` to `to`. */
export function isHalfRenamed(txn: WriteTransaction, from: string, to: string): boolean {
  return findRenameMarkers(txn, from).some((marker) => {
    const named = decodeMarkerGenerations(marker)
    const shows = (key: string, generations: string[]): boolean =>
      [...visibleGenerations(txn, key, txn.wall).keys()].some((id) => generations.includes(id))
    return shows(to, named.slice(0, 1)) && shows(from, named.slice(1))
  })
}

/**
 * Writes the marker, unless it exists or nothing has moved yet. Format 1 has no generation ids, so
 * it gets no marker.
 */
export function markHalfRenamed(txn: WriteTransaction, from: string, to: string): void {
  const [target] = visibleGenerations(txn, to, txn.wall).keys()
  if (target === undefined || target === GENERATION_ZERO || isHalfRenamed(txn, from, to)) return
  const value = fromBinary([target, ...visibleGenerations(txn, from, txn.wall).keys()].join(''))
  if (value.length > txn.limits.valueBytes) return
  // A dummy shard: without one, readers would treat the item as a value from a newer release.
  const shard = {
    actor: txn.actor,
    start: txn.nextCounter,
    at: txn.nextCounter,
    sum: 0n,
    ms: Infinity,
  }
  const counts = { plus: NO_SHARDS, minus: new Map([[shardId(shard), shard]]) }
  txn.mutate(from, [], { kind: KIND_PART, value, counts, expiry: tombstoneExpiry(txn, []) })
}

export function removeRenameMarkers(txn: WriteTransaction, from: string): void {
  const markers = findRenameMarkers(txn, from)
  if (markers.length > 0) txn.mutate(from, markers)
}

/** A marker is a tombstone with a value. The tombstone of a reset has none. */
function findRenameMarkers(txn: WriteTransaction, key: string): Item[] {
  return txn.siblings(key).filter((item) => isTombstone(item) && item.value().length > 0)
}

/** The destination's generation, followed by those of the source. */
function decodeMarkerGenerations(marker: Item): string[] {
  const ids = toBinary(marker.value())
  return Array.from({ length: ids.length / GENERATION_BYTES }, (_, at) =>
    ids.slice(at * GENERATION_BYTES, (at + 1) * GENERATION_BYTES),
  )
}
