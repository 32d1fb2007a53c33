/** The binary key-value records and write batches that the core exchanges with a store. */
import { toBinaryString } from '../../dots/bytes.ts'

export interface RawRecord {
  key: Uint8Array
  value: Uint8Array
}

export interface RawBatch {
  puts: RawRecord[]
  deletes: Uint8Array[]
}

/** Merges batches into one that has the same effect as applying them in order. */
export function mergeBatches(batches: readonly RawBatch[]): RawBatch {
  if (batches.length === 1) return batches[0]!
  const puts = new Map<string, RawRecord>()
  const deletes: Uint8Array[] = []
  for (const batch of batches) {
    for (const key of batch.deletes) {
      puts.delete(toBinaryString(key))
      deletes.push(key)
    }
    for (const record of batch.puts) puts.set(toBinaryString(record.key), record)
  }
  // A key that was deleted and then put again is in both lists. The put wins, because a store
  // applies a batch's deletes first.
  return { puts: [...puts.values()], deletes }
}
