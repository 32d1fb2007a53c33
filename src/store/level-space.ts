/**
 * The disk space of a LevelDB: what its compactions need, and how it gives space back.
 *
 * Rules: docs/internals/store.md#the-disk
 */
import { readdir, readFile, stat, truncate, unlink } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { LEVEL_0_TABLES_MAX, LEVEL_1_BYTES_MAX } from './disk-plan.ts'
import { errorCodeOf } from './durable-files.ts'
import { parseManifest } from './level-manifest.ts'
import type { Table } from './level-manifest.ts'
import type { Level } from './level-open.ts'
import { sum } from '../util/sum.ts'

/** After the key of every record. */
export const BEHIND_RECORDS = Uint8Array.of(0x02)
/** Before the commit marker. No entry has this key. */
const BEFORE_ALL = Uint8Array.of(0x00)

/** One step of `compactionSteps` covers about this much, so that a stop need not wait for long. */
const STEP_BYTES = 16 * 1024 * 1024
const POLL_MS = 20

export function tableBytes(level: Level): Promise<number> {
  return level.approximateSize(BEFORE_ALL, Uint8Array.of(0x03))
}

/** The sizes of the tables, by level. */
function tableSizes(level: Level): number[][] {
  const [, ...levels] = level.getProperty('leveldb.sstables').split(/^--- level \d ---$/m)
  return levels.map((text) => Array.from(text.matchAll(/^ \d+:(\d+)\[/gm), ([, n]) => Number(n)))
}

/** The sizes of the tables, by the names of their files. */
export function listedTableSizes(level: Level): Map<string, number> {
  const tables = level.getProperty('leveldb.sstables').matchAll(/^ (\d+):(\d+)\[/gm)
  return new Map(
    Array.from(tables, ([, number, size]) => [`${number!.padStart(6, '0')}.ldb`, Number(size)]),
  )
}

/** The most that the next compaction of level 0 writes. */
export function topLevelBytes(level: Level): number {
  return sum(tableSizes(level).slice(0, 2).flat())
}

export function isCompactionDue(level: Level): boolean {
  const [top = [], ...lower] = tableSizes(level)
  return (
    top.length >= LEVEL_0_TABLES_MAX ||
    lower.some((sizes, at) => sum(sizes) >= LEVEL_1_BYTES_MAX * 10 ** at)
  )
}

/** Rejects if a compaction has failed. LevelDB tells that only to the next write. */
export function assertWritable(level: Level): Promise<void> {
  return level.del(BEFORE_ALL, { sync: true })
}

/** Resolves when LevelDB has nothing left to compact. A compaction that fails stays due, so `check` must throw then. */
export async function waitForCompactions(level: Level, check: () => Promise<void>): Promise<void> {
  for (let polls = 1; isCompactionDue(level); polls++) {
    await sleep(POLL_MS)
    if (polls % 10 === 0) await check()
  }
}

async function manifestPath(directory: string): Promise<string> {
  return path.join(directory, (await readFile(path.join(directory, 'CURRENT'), 'utf8')).trimEnd())
}

export async function readTables(directory: string): Promise<Map<number, Table>> {
  return parseManifest(await readFile(await manifestPath(directory)))
}

export async function metadataBytes(directory: string): Promise<number> {
  const log = await stat(path.join(directory, 'LOG')).catch(() => undefined)
  return (log?.size ?? 0) + (await stat(await manifestPath(directory))).size
}

/** An opening renames LevelDB's diagnostic log, which nothing reads. */
export async function removePreviousLog(directory: string): Promise<void> {
  await unlink(path.join(directory, 'LOG.old')).catch(() => undefined)
}

export interface CompactionStep {
  from: Uint8Array
  to: Uint8Array
  /** The first key of each table that begins in this range. */
  firstKeys: Uint8Array[]
}

/** Key ranges that together cover the store. */
export async function compactionSteps(directory: string): Promise<CompactionStep[]> {
  const tables = [...(await readTables(directory)).values()]
  tables.sort((a, b) => Buffer.compare(a.firstKey, b.firstKey))
  const steps: CompactionStep[] = [{ from: BEFORE_ALL, to: BEHIND_RECORDS, firstKeys: [] }]
  let bytes = 0
  for (const { firstKey, size } of tables) {
    if (bytes >= STEP_BYTES) {
      steps.at(-1)!.to = firstKey
      steps.push({ from: firstKey, to: BEHIND_RECORDS, firstKeys: [] })
      bytes = 0
    }
    steps.at(-1)!.firstKeys.push(firstKey)
    bytes += size
  }
  return steps
}

/**
 * Deletes the tables that a failed compaction has left, which LevelDB does only after an opening
 * that needs their space. Nobody may be writing a table. Tables that have changed since the time
 * `before` stay, so that this cannot hurt a process that has taken the lock since then. Returns
 * whether there were any.
 */
export async function removeOrphanTables(directory: string, before = Infinity): Promise<boolean> {
  let hasRemoved = false
  const listed = await readTables(directory)
  for (const name of await readdir(directory)) {
    const number = /^(\d+)\.ldb$/.exec(name)?.[1]
    if (number === undefined || listed.has(Number(number))) continue
    const file = path.join(directory, name)
    try {
      if ((await stat(file)).mtimeMs >= before) continue
      // LevelDB may still have the file mapped, and then an unlink alone frees nothing.
      await truncate(file)
      await unlink(file)
      hasRemoved = true
    } catch (error) {
      if (errorCodeOf(error) !== 'ENOENT') throw error
    }
  }
  return hasRemoved
}
