/**
 * A marker records under a key that a multi-commit write is unfinished (K20 rename-marker, K21
 * whole-key, K25 hide-first).
 *
 * It is a counter tombstone that cancels nothing. So every daemon replicates it, hides it
 * from clients, and drops it after `TOMBSTONE_RETENTION_MS`.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { KIND_COUNTER } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { newTombstoneExpiry } from '../keys/subkey-items.ts'
import { isTombstone } from '../counter/item-state.ts'
import { NO_SHARDS, shardId } from '../counter/shards.ts'
import type { WriteTransaction } from './transaction.ts'

export function writeMarker(
  txn: WriteTransaction,
  key: string,
  value: Uint8Array,
  superseded: readonly Item[] = [],
): void {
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
  txn.replaceItems(key, superseded, {
    kind: KIND_COUNTER,
    value,
    counts,
    expiry: newTombstoneExpiry(txn, []),
  })
}

/** A marker is a counter tombstone with a value; a real counter tombstone has none. */
export function findMarkers(txn: WriteTransaction, key: string): Item[] {
  return txn.siblings(key).filter((item) => isTombstone(item) && item.value().length > 0)
}
