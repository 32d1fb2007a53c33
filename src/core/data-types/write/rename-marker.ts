/**
 * The marker of a RENAME that has moved only a part of its key (K20).
 *
 * After a crash, a client repeats the RENAME. The new key must then stay, because it has the only copy of that part. The marker
 * tells this from a RENAME onto any other key. It names the generations of both keys, so it ends when one of them is made anew.
 *
 * It is a tombstone of no counts under the name of the old key. So every release replicates it, shows it to nobody, and drops it
 * after some days.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { fromBinary, toBinary } from '../../dots/bytes.ts'
import { GENERATION_ZERO } from '../../expiry/generation.ts'
import { GENERATION_BYTES, KIND_PART } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { tombstoneExpiry } from '../cells/cell-items.ts'
import { isTombstone } from '../counter/item-counts.ts'
import { NO_SHARDS, shardId } from '../counter/shards.ts'
import { shownGenerations } from '../read/reading.ts'
import type { WriteTransaction } from './transaction.ts'

/** Whether `to` has what an earlier RENAME has moved from `from`. */
export function isHalfRenamed(txn: WriteTransaction, from: string, to: string): boolean {
  return markersOf(txn, from).some((marker) => {
    const named = generationsIn(marker)
    const shows = (key: string, generations: string[]): boolean =>
      [...shownGenerations(txn, key, txn.wall).keys()].some((id) => generations.includes(id))
    return shows(to, named.slice(0, 1)) && shows(from, named.slice(1))
  })
}

/** Writes the marker, unless it is there or nothing has moved yet. Format 1 has no generations, and gets none. */
export function markHalfRenamed(txn: WriteTransaction, from: string, to: string): void {
  const [target] = shownGenerations(txn, to, txn.wall).keys()
  if (target === undefined || target === GENERATION_ZERO || isHalfRenamed(txn, from, to)) return
  const value = fromBinary([target, ...shownGenerations(txn, from, txn.wall).keys()].join(''))
  if (value.length > txn.limits.valueBytes) return
  // Without a shard, readers would take the item for a value of a later version.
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
  const markers = markersOf(txn, from)
  if (markers.length > 0) txn.mutate(from, markers)
}

/** The tombstone of a reset has no value. */
function markersOf(txn: WriteTransaction, key: string): Item[] {
  return txn.siblings(key).filter((item) => isTombstone(item) && item.value().length > 0)
}

/** The generation of the new key, and then those of the old one. */
function generationsIn(marker: Item): string[] {
  const ids = toBinary(marker.value())
  return Array.from({ length: ids.length / GENERATION_BYTES }, (_, at) =>
    ids.slice(at * GENERATION_BYTES, (at + 1) * GENERATION_BYTES),
  )
}
