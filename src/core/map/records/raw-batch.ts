/** What the core hands to a store, and gets back: bytes under bytes. */

export interface RawRecord {
  key: Uint8Array
  value: Uint8Array
}

export interface RawBatch {
  puts: RawRecord[]
  deletes: Uint8Array[]
}
