/** The records of a store, rebuilt for another cluster. */
import { toBinary, toHex } from '../../dots/bytes.ts'
import type { Hash } from '../item.ts'
import { Loader } from './loader.ts'
import type { RawBatch, RawRecord } from './raw-batch.ts'
import {
  decodeMeta,
  encodeMeta,
  isIdentity,
  ITEM,
  itemIn,
  itemValue,
  MAP,
  META,
} from './record-layout.ts'
import type { Meta } from './record-layout.ts'

/**
 * The records of an intact store for another cluster: with the id of its map, hashes made with its key, and a replica that
 * does not know yet what others have there. Dots, contents, context and hearsay stay, so nothing seems new, removed or
 * witnessed. A map of a cluster needs no identity. Only the context of the store is in memory.
 */
export class Rehash {
  readonly #from: Hash
  readonly #to: Hash
  /** Adds up what is written. */
  readonly #written: Loader
  #meta: Meta | undefined

  constructor(from: Hash, to: Hash) {
    this.#from = from
    this.#to = to
    this.#written = new Loader(to, false)
  }

  /** The new records for these ones, which come in ascending order of their keys. Throws if one cannot be read. */
  add(records: readonly RawRecord[]): RawBatch {
    const puts: RawRecord[] = []
    const deletes: Uint8Array[] = []
    for (const record of records) {
      const { key, value } = record
      if (key[0] === META) this.#meta = decodeMeta(value, this.#from)?.meta
      else if (isIdentity(record)) deletes.push(key)
      else if (key[0] !== MAP) puts.push(key[0] === ITEM ? this.#item(record) : record)
    }
    this.#written.add(puts)
    return { puts, deletes }
  }

  /** The last records of the other store, when all records were added. Throws if the record of sums was missing. */
  end(map: Uint8Array): RawBatch {
    if (this.#meta === undefined) throw new Error('the record of sums and count cannot be read')
    const meta = { ...this.#meta, completeAsOf: 0 }
    const puts = [
      { key: Uint8Array.of(MAP), value: map },
      { key: Uint8Array.of(META), value: encodeMeta(meta, this.#written.sums, this.#to) },
    ]
    return { puts, deletes: [] }
  }

  #item({ key, value }: RawRecord): RawRecord {
    const item = itemIn(value, this.#to)
    if (item === undefined) throw new Error(`item ${toHex(toBinary(key))} cannot be read`)
    return { key, value: itemValue(item) }
  }
}
