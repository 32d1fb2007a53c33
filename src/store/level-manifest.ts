/**
 * The manifest is LevelDB's list of its tables: it says which of the files that look like tables belong to the store.
 *
 * Some do not. If the store is closed or its process is killed during a merge, a complete or incomplete table is left. The
 * next opening removes it, or writes another table with the same name, because numbers that are in no list are used again.
 * And while the store is open, tables are being written.
 *
 * Source: doc/log_format.md and db/version_edit.cc of LevelDB. The manifest is a log of edits: tables that were added,
 * tables that were removed.
 */
import { crc32c } from '@node-rs/crc32'
import { Cursor, maskCrc } from './level-format.ts'

const BLOCK_BYTES = 32 * 1024
const HEADER_BYTES = 7

const RecordPart = { none: 0, whole: 1, first: 2, middle: 3, last: 4 } as const

const EditTag = {
  comparator: 1,
  logNumber: 2,
  nextFileNumber: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedFile: 6,
  newFile: 7,
  previousLogNumber: 9,
} as const

/** A key in a table ends with its sequence number and type. */
const KEY_TAG_BYTES = 8

export interface Table {
  size: number
  firstKey: Uint8Array
}

/** The size of each table, by its number. Throws as `parseManifest` does. */
export function parseManifestTables(manifest: Buffer): Map<number, number> {
  return new Map(Array.from(parseManifest(manifest), ([number, { size }]) => [number, size]))
}

/** The tables by their numbers. Throws if the manifest is damaged. An incomplete edit at the end counts as not made. */
export function parseManifest(manifest: Buffer): Map<number, Table> {
  const tables = new Map<number, Table>()
  for (const edit of readLogRecords(manifest)) applyEdit(tables, new Cursor(edit))
  return tables
}

function* readLogRecords(log: Buffer): Generator<Buffer> {
  let parts: Buffer[] = []
  for (let at = 0; at + HEADER_BYTES <= log.length;) {
    const room = BLOCK_BYTES - (at % BLOCK_BYTES)
    const from = at + HEADER_BYTES
    const to = from + log.readUInt16LE(at + 4)
    const part = log[at + 6]!
    // A record begins in the last bytes of a block only if its header fits there. Space that was allocated but not written
    // has zeros.
    if (room < HEADER_BYTES || (part === RecordPart.none && to === from)) {
      at += room
      continue
    }
    if (to > at + room) throw new Error(`the length of the record at ${at} is wrong`)
    if (to > log.length) return
    if (log.readUInt32LE(at) !== maskCrc(crc32c(log.subarray(at + 6, to)))) {
      throw new Error(`the checksum of the record at ${at} is wrong`)
    }
    if (part === RecordPart.whole || part === RecordPart.first) parts = []
    parts.push(log.subarray(from, to))
    if (part === RecordPart.whole || part === RecordPart.last) yield Buffer.concat(parts)
    at = to
  }
}

function applyEdit(tables: Map<number, Table>, edit: Cursor): void {
  while (!edit.atEnd) {
    const tag = edit.readVarint()
    switch (tag) {
      case EditTag.comparator:
        skipLengthPrefixedBytes(edit)
        break
      case EditTag.logNumber:
      case EditTag.nextFileNumber:
      case EditTag.lastSequence:
      case EditTag.previousLogNumber:
        edit.readVarint()
        break
      case EditTag.compactPointer:
        edit.readVarint()
        skipLengthPrefixedBytes(edit)
        break
      case EditTag.deletedFile:
        edit.readVarint()
        tables.delete(edit.readVarint())
        break
      case EditTag.newFile: {
        edit.readVarint()
        const number = edit.readVarint()
        const size = edit.readVarint()
        const firstKey = edit.skip(edit.readVarint()).subarray(0, -KEY_TAG_BYTES)
        tables.set(number, { size, firstKey })
        skipLengthPrefixedBytes(edit)
        break
      }
      default:
        throw new Error(`an edit has the unknown tag ${tag}`)
    }
  }
}

function skipLengthPrefixedBytes(edit: Cursor): void {
  edit.skip(edit.readVarint())
}
