/**
 * Rehashes the items of a local store when its daemon joins another cluster. Item hashes are keyed
 * per cluster, so the old hashes would not match those of the new peers.
 */
import { toBinaryString, toHex } from '../../dots/bytes.ts'
import type { Hash } from '../../items/item.ts'
import { Loader } from './loader.ts'
import type { RawBatch, RawRecord } from './raw-batch.ts'
import {
  decodeMeta,
  encodeMeta,
  isIdentityRecord,
  ITEM_RECORD,
  decodeStoredItem,
  encodeItemRecordValue,
  MAP_ID_RECORD,
  META_RECORD,
} from './record-layout.ts'
import type { ReplicaMeta } from './record-layout.ts'

/**
 * Converts the records of an intact store for use in another cluster, batch by batch. Items are not
 * kept in memory.
 *
 * - Every item is rehashed, because item hashes are keyed per cluster.
 * - The map id is replaced. The new id derives from the new cluster's network key.
 * - The random `MapIdentity` is deleted, because only a cluster without a network key needs it.
 * - The replica must repeat its initial sync.
 *
 * Dots, values, the causal context and all other records stay the same, so no item appears new or
 * removed.
 */
export class StoreRehasher {
  readonly #oldHash: Hash
  readonly #newHash: Hash
  /** Accumulates the checksums of the new records. */
  readonly #newStoreLoader: Loader
  #meta: ReplicaMeta | undefined

  constructor(oldHash: Hash, newHash: Hash) {
    this.#oldHash = oldHash
    this.#newHash = newHash
    this.#newStoreLoader = new Loader(newHash, false)
  }

  /** Converts records, which must come in ascending key order. Throws if one is unreadable. */
  rehashRecords(records: readonly RawRecord[]): RawBatch {
    const puts: RawRecord[] = []
    const deletes: Uint8Array[] = []
    for (const record of records) {
      const { key, value } = record
      if (key[0] === META_RECORD) this.#meta = decodeMeta(value, this.#oldHash)?.meta
      else if (isIdentityRecord(record)) deletes.push(key)
      else if (key[0] !== MAP_ID_RECORD)
        puts.push(key[0] === ITEM_RECORD ? this.#rehashItem(record) : record)
    }
    this.#newStoreLoader.add(puts)
    return { puts, deletes }
  }

  /**
   * Returns the final batch, after all records were added. Throws if the metadata record was
   * missing.
   */
  buildFinalBatch(newMapId: Uint8Array): RawBatch {
    if (this.#meta === undefined) throw new Error('the metadata record cannot be read')
    const meta = { ...this.#meta, completeAsOf: 0 }
    const puts = [
      { key: Uint8Array.of(MAP_ID_RECORD), value: newMapId },
      {
        key: Uint8Array.of(META_RECORD),
        value: encodeMeta(meta, this.#newStoreLoader.sums, this.#newHash),
      },
    ]
    return { puts, deletes: [] }
  }

  #rehashItem({ key, value }: RawRecord): RawRecord {
    const item = decodeStoredItem(value, this.#newHash)
    if (item === undefined) throw new Error(`item ${toHex(toBinaryString(key))} cannot be read`)
    return { key, value: encodeItemRecordValue(item) }
  }
}
