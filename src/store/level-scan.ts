/**
 * Reads what the tables of a store contain, without LevelDB. After an opening that is everything, because LevelDB has moved
 * its log into a table.
 *
 * An iterator of the binding allocates native memory for each key and each value, which takes twice the CPU time
 * of this scan. And LevelDB keeps the tables that it has read mapped until it is closed: a third of the memory of a large map.
 *
 * Source: db/dbformat.h of LevelDB. A table has versions of keys: each key is followed by a type (1 byte) and a sequence
 * number (7, little-endian). The version with the highest number counts, in whichever table it is.
 */
import { closeSync, openSync, readFileSync, readSync } from 'node:fs'
import path from 'node:path'
import { tablesIn } from './level-manifest.ts'
import { dataBlocks, Entries } from './level-table.ts'

const VERSION_BYTES = 8
const DELETION = 0
const VALUE = 1
const KEY_POOL_BYTES = 16 * 1024

export type Entry = [key: Uint8Array, value: Uint8Array]

/**
 * Every key with its value, in ascending order; throws at the first damage. Undefined if the tables cannot be opened: a merge
 * may have just removed one. Once they are open, that does no harm.
 */
export function scanTables(directory: string): Generator<Entry> | undefined {
  const files: number[] = []
  const close = (): void => files.forEach((file) => closeSync(file))
  const tables: Entries[] = []
  try {
    const list = readFileSync(path.join(directory, 'CURRENT'), 'utf8').trimEnd()
    for (const [number, { size, firstKey }] of tablesIn(readFileSync(path.join(directory, list)))) {
      const file = openSync(path.join(directory, `${String(number).padStart(6, '0')}.ldb`), 'r')
      files.push(file)
      const blocks = dataBlocks({ size, read: (from, to) => readPart(file, from, to) })
      tables.push(new Entries(blocks, firstKey))
    }
  } catch {
    close()
    return undefined
  }
  return merge(tables, close)
}

function readPart(file: number, from: number, to: number): Buffer {
  const bytes = Buffer.allocUnsafe(to - from)
  if (readSync(file, bytes, 0, bytes.length, from) < bytes.length)
    throw new Error('a table has become shorter')
  return bytes
}

/** A table begins with the first key that the list names, and no value: it takes no memory until that key is due. */
function* merge(tables: Entries[], close: () => void): Generator<Entry> {
  // Descending, so the next one is at the end.
  tables.sort((a, b) => compareVersions(b, a))
  const keys = new KeyPool()
  // No key of the store is empty.
  let previous: Uint8Array = new Uint8Array(0)
  try {
    for (let table = tables.pop(); table !== undefined; table = tables.pop()) {
      const { key, value } = table
      const length = table.keyLength - VERSION_BYTES
      if (value !== undefined && compareKeys(previous, previous.length, key, length) !== 0) {
        previous = keys.copy(key, length)
        if (key[length] === VALUE) yield [previous, value]
        else if (key[length] !== DELETION) throw new Error('a key in a table has an unknown type')
      }
      if (!table.step()) continue
      let at = tables.length
      for (; at > 0 && compareVersions(tables[at - 1]!, table) < 0; at--)
        tables[at] = tables[at - 1]!
      tables[at] = table
    }
  } finally {
    close()
  }
}

function compareKeys(a: Uint8Array, aLength: number, b: Uint8Array, bLength: number): number {
  const length = Math.min(aLength, bLength)
  for (let i = 0; i < length; i++) if (a[i] !== b[i]) return a[i]! - b[i]!
  return aLength - bLength
}

/** By key, and the latest version first. */
function compareVersions(a: Entries, b: Entries): number {
  let order = compareKeys(a.key, a.keyLength - VERSION_BYTES, b.key, b.keyLength - VERSION_BYTES)
  for (let i = 1; order === 0 && i <= VERSION_BYTES; i++) {
    order = b.key[b.keyLength - i]! - a.key[a.keyLength - i]!
  }
  return order
}

/** Keys share arrays: one for each would cost more than reading them. */
class KeyPool {
  #buffer = new ArrayBuffer(0)
  #used = 0

  copy(key: Uint8Array, length: number): Uint8Array {
    if (this.#used + length > this.#buffer.byteLength) {
      this.#buffer = new ArrayBuffer(Math.max(length, KEY_POOL_BYTES))
      this.#used = 0
    }
    const copy = new Uint8Array(this.#buffer, this.#used, length)
    for (let i = 0; i < length; i++) copy[i] = key[i]!
    this.#used += length
    return copy
  }
}
