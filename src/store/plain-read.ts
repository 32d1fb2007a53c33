/**
 * Reads the files of a store as plain bytes before LevelDB reads its tables through a memory mapping. There, a sector that
 * the disk cannot read, or a table that became shorter, kills the process with a signal. Here it is an error that can be
 * reported. A damaged table may abort the process as well, so the checksums of the tables are checked, too
 * (`table-check.ts`).
 *
 * After that the files are in the page cache, so the next reading does not need the disk.
 */
import { readdir, readFile } from 'node:fs/promises'
import path from 'node:path'
import { errorCodeOf } from './durable-files.ts'
import { parseManifestTables } from './level-manifest.ts'
import { findTableCorruption } from './table-check.ts'

const TABLE = /^(\d+)\.(?:ldb|sst)$/
const READ_BY_LEVELDB = /^(\d+\.(ldb|sst|log)|MANIFEST-\d+|CURRENT)$/

interface DamageListener {
  /** A file cannot be read. */
  unreadable(what: string, error: unknown): void
  /** A table, or the list of tables, is damaged. */
  damaged(name: string, fault: string): void
}

/**
 * Yields the number of bytes that were read since the last time. Tables that are in no list do not belong to the store, and
 * are skipped.
 */
export async function* scanFilesForDamage(
  directory: string,
  listener: DamageListener,
): AsyncGenerator<number> {
  const listed = await readManifestTables(directory, listener)
  for (const name of await readdir(directory)) {
    if (!READ_BY_LEVELDB.test(name)) continue
    const number = TABLE.exec(name)?.[1]
    const size = number === undefined ? undefined : listed?.get(Number(number))
    if (number !== undefined && listed !== undefined && size === undefined) continue
    let bytes: Buffer
    try {
      bytes = await readFile(path.join(directory, name))
    } catch (error) {
      // A compaction may remove files at any moment.
      if (errorCodeOf(error) === 'ENOENT') continue
      listener.unreadable(`${name} cannot be read: ${(error as Error).message}`, error)
      continue
    }
    if (bytes.length > 0) yield bytes.length
    if (number === undefined) continue
    const fault =
      size === undefined || size === bytes.length
        ? findTableCorruption(bytes)
        : `it has ${bytes.length} bytes, and had ${size}`
    if (fault !== undefined) listener.damaged(name, fault)
  }
}

/**
 * The size of each table of the store, by its number. Undefined if the list is missing or damaged: then LevelDB rebuilds
 * the store from everything that it finds.
 */
async function readManifestTables(
  directory: string,
  listener: DamageListener,
): Promise<ReadonlyMap<number, number> | undefined> {
  let name = 'CURRENT'
  try {
    name = (await readFile(path.join(directory, name), 'utf8')).trimEnd()
    return parseManifestTables(await readFile(path.join(directory, name)))
  } catch (error) {
    // Missing and unreadable files are reported when all files are read.
    if (errorCodeOf(error) === undefined) listener.damaged(name, (error as Error).message)
    return undefined
  }
}
