/**
 * What the durable store writes into LevelDB.
 *
 * | key                     | value                                      |
 * |-------------------------|--------------------------------------------|
 * | 0x01, the record's key  | the record's value, CRC-32 of both (4)     |
 * | 0x00, commit number (8) | CRC-32 of the key (4): the commit marker   |
 *
 * Three things are added to LevelDB, because it checks less than its name suggests. Its binding does not check the
 * checksums of table blocks, and it silently skips a damaged block of its log and reads on after it. So the **tables** are
 * checked before LevelDB opens them (`table-check.ts`). Every record has its own **checksum** over key and value. And
 * every commit writes a new **commit marker** and removes the previous one. If no commit is missing in the middle, there
 * is exactly one marker; otherwise there are more. An incomplete last commit, which was never acknowledged, also leaves one.
 * Commits that are lost from the *end* cannot be noticed from inside: the store is then in the state before them, and
 * intact. Peers have what was sent to them.
 */
import { crc32 } from 'node:zlib'
import type { Level } from './level-open.ts'
import type { StoreRecord } from './store.ts'

/** The first byte of every key on disk: to whom the record belongs. */
export const COMMIT_MARKER = 0x00
export const RECORD = 0x01
export const COMMIT_MARKER_KEY_BYTES = 9
export const CRC_BYTES = 4
/** The CRC-32 of any bytes followed by their own CRC-32, least significant byte first. */
export const CRC_RESIDUE = 0x2144df1c

/** Commit markers sort before all records, so the first two keys show whether there is exactly one. */
export function readFirstTwoKeys(level: Level): Promise<Uint8Array[]> {
  return level.keys({ limit: 2, fillCache: false }).all()
}

/** `subarray` would take twice as long on the Buffers of LevelDB, and this runs for every record at the start. */
export function stripChecksum(key: Uint8Array, sealed: Uint8Array): StoreRecord {
  return {
    key: new Uint8Array(key.buffer, key.byteOffset + 1, key.length - 1),
    value: new Uint8Array(sealed.buffer, sealed.byteOffset, sealed.length - CRC_BYTES),
  }
}

export function addRecordKeyPrefix(key: Uint8Array): Uint8Array {
  const ours = Buffer.allocUnsafe(1 + key.length)
  ours[0] = RECORD
  ours.set(key, 1)
  return ours
}

export function commitMarkerKey(commitNumber: number): Uint8Array {
  const key = Buffer.alloc(COMMIT_MARKER_KEY_BYTES)
  key[0] = COMMIT_MARKER
  key.writeBigUInt64BE(BigInt(commitNumber), 1)
  return key
}

export function withChecksum(key: Uint8Array, value: Uint8Array): Uint8Array {
  const sealed = Buffer.allocUnsafe(value.length + CRC_BYTES)
  sealed.set(value)
  sealed.writeUInt32LE(checksum(key, value), value.length)
  return sealed
}

export function checksum(key: Uint8Array, value: Uint8Array): number {
  return crc32(value, crc32(key))
}
