/**
 * Checks the checksums in a table of LevelDB, because its binding does not (`verify_checksums`).
 *
 * A damaged table may not only lack records. If keys are in the wrong order, an assertion of LevelDB aborts the process when
 * it next merges that table with others. So the damage must be found before LevelDB opens the store.
 *
 * Source: doc/table_format.md of LevelDB. A table has blocks and a footer. Each block is followed by one byte for its
 * compression and a masked CRC-32C of both. The footer names two blocks, and these name all others.
 */
import { crc32c } from '@node-rs/crc32'
import { uncompress } from 'snappyjs'
import { Cursor, maskCrc } from './level-format.ts'

const FOOTER_BYTES = 48
const MAGIC = 0xdb4775248b80fb57n
const TRAILER_BYTES = 5
const SNAPPY = 1
/** An index needs some 40 bytes for each block of 16 KiB. */
const INDEX_BYTES_MAX = 64 * 1024 * 1024

/** The first damage that was found; undefined if every block is intact. */
export function findTableCorruption(table: Buffer): string | undefined {
  try {
    checkTable(table)
    return undefined
  } catch (error) {
    return (error as Error).message
  }
}

function checkTable(table: Buffer): void {
  const footer = new Cursor(table.subarray(Math.max(table.length - FOOTER_BYTES, 0)))
  const hasMagic = table.length >= FOOTER_BYTES && table.readBigUInt64LE(table.length - 8) === MAGIC
  if (!hasMagic) throw new Error('its footer is damaged')
  // The blocks of the filters, then those of the data.
  for (const index of [readVerifiedBlock(table, footer), readVerifiedBlock(table, footer)]) {
    for (const handle of blockEntries(decompressBlock(index))) readVerifiedBlock(table, handle)
  }
}

interface Block {
  bytes: Buffer
  compression: number
}

/** The block at the offset and size that the cursor is at. */
function readVerifiedBlock(table: Buffer, cursor: Cursor): Block {
  const offset = cursor.readVarint()
  const end = offset + cursor.readVarint()
  if (end + TRAILER_BYTES > table.length) throw new Error('its index is damaged')
  if (table.readUInt32LE(end + 1) !== maskCrc(crc32c(table.subarray(offset, end + 1)))) {
    throw new Error(`the checksum of the block at ${offset} is wrong`)
  }
  return { bytes: table.subarray(offset, end), compression: table[end]! }
}

function decompressBlock({ bytes, compression }: Block): Buffer {
  return compression === SNAPPY ? uncompress(bytes, INDEX_BYTES_MAX) : bytes
}

/** Cursors at the values of a block's entries. */
function* blockEntries(block: Buffer): Generator<Cursor> {
  const restarts = block.readUInt32LE(block.length - 4)
  const cursor = new Cursor(block.subarray(0, block.length - 4 * (restarts + 1)))
  while (!cursor.atEnd) {
    cursor.readVarint()
    const keyBytes = cursor.readVarint()
    const valueBytes = cursor.readVarint()
    cursor.skip(keyBytes)
    yield new Cursor(cursor.skip(valueBytes))
  }
}
