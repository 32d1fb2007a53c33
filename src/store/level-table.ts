/**
 * Reads a table of LevelDB and checks its checksums, which the binding does not (`verify_checksums`).
 *
 * A damaged table may not only lack records. If keys are in the wrong order, an assertion of LevelDB aborts the process when
 * it next merges that table with others. So the damage must be found before LevelDB opens the store.
 *
 * Source: doc/table_format.md and table/block_builder.cc of LevelDB. A table has blocks and a footer. Each block is followed
 * by one byte for its compression and a masked CRC-32C of both. The footer names two blocks, and these name all others.
 */
import { crc32c } from '@node-rs/crc32'
import { uncompressSync } from 'snappy'
import { Cursor, masked } from './level-format.ts'

const FOOTER_BYTES = 48
const MAGIC = 0xdb4775248b80fb57n
const TRAILER_BYTES = 5
const SNAPPY = 1

export interface Table {
  size: number
  read(from: number, to: number): Buffer
}

/** The first damage that was found; undefined if every block is intact. */
export function tableFault(bytes: Buffer): string | undefined {
  try {
    const table: Table = { size: bytes.length, read: (from, to) => bytes.subarray(from, to) }
    for (const _block of dataBlocks(table)) continue
    return undefined
  } catch (error) {
    return (error as Error).message
  }
}

interface Block {
  bytes: Buffer
  compression: number
}

/** In ascending order of their keys. Throws at the first damage. */
export function* dataBlocks(table: Table): Generator<Block> {
  const footer = table.read(Math.max(table.size - FOOTER_BYTES, 0), table.size)
  if (footer.length < FOOTER_BYTES || footer.readBigUInt64LE(FOOTER_BYTES - 8) !== MAGIC) {
    throw new Error('its footer is damaged')
  }
  const handles = new Cursor(footer)
  const [filters, data] = [blockAt(table, handles), blockAt(table, handles)]
  for (const _filter of blocksIn(table, filters)) continue
  yield* blocksIn(table, data)
}

function* blocksIn(table: Table, index: Block): Generator<Block> {
  const entries = new Entries([index].values())
  while (entries.step()) yield blockAt(table, new Cursor(entries.value!))
}

/** The block at the offset and size that the cursor is at. */
function blockAt(table: Table, cursor: Cursor): Block {
  const offset = cursor.varint()
  const size = cursor.varint()
  if (offset + size + TRAILER_BYTES > table.size) throw new Error('its index is damaged')
  const bytes = table.read(offset, offset + size + TRAILER_BYTES)
  if (bytes.readUInt32LE(size + 1) !== masked(crc32c(bytes.subarray(0, size + 1)))) {
    throw new Error(`the checksum of the block at ${offset} is wrong`)
  }
  return { bytes: bytes.subarray(0, size), compression: bytes[size]! }
}

/**
 * Walks the entries of blocks. An entry has only the part of its key that differs from the previous one, so the key is
 * changed in place.
 */
export class Entries {
  /** The first `keyLength` bytes count, until the next step. */
  key: Uint8Array
  keyLength: number
  /** Undefined before the first step. */
  value: Uint8Array | undefined
  readonly #blocks: Iterator<Block>
  #cursor = new Cursor(new Uint8Array(0))

  /** @param firstKey is the key until the first step, which reads the first block */
  constructor(blocks: Iterator<Block>, firstKey: Uint8Array = new Uint8Array(0)) {
    this.key = new Uint8Array(firstKey)
    this.keyLength = firstKey.length
    this.#blocks = blocks
  }

  /** False at the end. Throws at the first damage. */
  step(): boolean {
    while (this.#cursor.atEnd) {
      const block = this.#blocks.next()
      if (block.done === true) return false
      this.#cursor = new Cursor(contentsOf(block.value))
    }
    const cursor = this.#cursor
    const shared = cursor.varint()
    this.keyLength = shared + cursor.varint()
    const valueBytes = cursor.varint()
    if (this.keyLength > this.key.length) this.key = grown(this.key, this.keyLength)
    for (let i = shared; i < this.keyLength; i++) this.key[i] = cursor.byte()
    this.value = cursor.skip(valueBytes)
    return true
  }
}

/** Without the list of offsets at its end. */
function contentsOf({ bytes, compression }: Block): Uint8Array {
  const block = compression === SNAPPY ? (uncompressSync(bytes) as Buffer) : bytes
  const offsets = block.readUInt32LE(block.length - 4)
  return new Uint8Array(block.buffer, block.byteOffset, block.length - 4 * (offsets + 1))
}

function grown(bytes: Uint8Array, length: number): Uint8Array {
  const larger = new Uint8Array(length)
  larger.set(bytes)
  return larger
}
