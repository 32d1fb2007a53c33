/** Migrates the records of a store to another cluster. */
import { toBinary, toHex } from '../../dots/bytes.ts'
import type { Hash } from '../item.ts'
import { Loader } from './loader.ts'
import type { RawBatch, RawRecord } from './raw-batch.ts'
import {
  decodeMeta,
  encodeMeta,
  isIdentityRecord,
  ITEM,
  decodeStoredItem,
  encodeItemValue,
  MAP,
  META,
} from './record-layout.ts'
import type { Meta } from './record-layout.ts'

/**
 * Converts the records of an intact store for use in another cluster. Item hashes are keyed per
 * cluster, so every item is rehashed. The replica gets the new cluster's map id, and must repeat
 * its initial sync.
 *
 * Dots, contents and the causal context are preserved, so no item appears new or removed. So is
 * `SecondHandRemovals`. The record of `MapIdentity` is deleted, because only a map without a
 * network key needs it. Only the context is kept in memory.
 */
export class Rehash {
  readonly #from: Hash
  readonly #to: Hash
  /** Accumulates the checksums of the new records. */
  readonly #written: Loader
  #meta: Meta | undefined

  constructor(from: Hash, to: Hash) {
    this.#from = from
    this.#to = to
    this.#written = new Loader(to, false)
  }

  /** Converts records, which must come in ascending key order. Throws if one is unreadable. */
  add(records: readonly RawRecord[]): RawBatch {
    const puts: RawRecord[] = []
    const deletes: Uint8Array[] = []
    for (const record of records) {
      const { key, value } = record
      if (key[0] === META) this.#meta = decodeMeta(value, this.#from)?.meta
      else if (isIdentityRecord(record)) deletes.push(key)
      else if (key[0] !== MAP) puts.push(key[0] === ITEM ? this.#rehashItem(record) : record)
    }
    this.#written.add(puts)
    return { puts, deletes }
  }

  /**
   * Returns the final batch, after all records were added. Throws if the metadata record was
   * missing.
   */
  finish(map: Uint8Array): RawBatch {
    if (this.#meta === undefined) throw new Error('the metadata record cannot be read')
    const meta = { ...this.#meta, completeAsOf: 0 }
    const puts = [
      { key: Uint8Array.of(MAP), value: map },
      { key: Uint8Array.of(META), value: encodeMeta(meta, this.#written.sums, this.#to) },
    ]
    return { puts, deletes: [] }
  }

  #rehashItem({ key, value }: RawRecord): RawRecord {
    const item = decodeStoredItem(value, this.#to)
    if (item === undefined) throw new Error(`item ${toHex(toBinary(key))} cannot be read`)
    return { key, value: encodeItemValue(item) }
  }
}
