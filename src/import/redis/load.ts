/**
 * Loads the files of Redis as Redis does: a snapshot, then the commands that follow it.
 *
 * Everything is checked before the first key is returned, so nothing of a damaged file is imported. Only the keys that a command
 * names are held in memory. For this a snapshot is read up to three times: to check it, to restore those keys, and to stream
 * all others.
 */
import { read, readSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { promisify } from 'node:util'
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8'

import { oldGenerationLimit } from '../../memory/heap-limit.ts'
import { HearsayError } from '../../errors.ts'
import { latin1Of } from '../../util/latin1.ts'
import { formatByteSize } from '../../text/quantities.ts'
import { BadLine, badFileError } from '../file-key.ts'
import type { FileKey, FileKeys, SkipReport, ReadOptions } from '../file-key.ts'
import type { Chunks } from '../text.ts'
import { IN_PROTOCOL, readCommands } from './command-file.ts'
import type { CommandForm, Unfinished } from './command-file.ts'
import { Converter } from './keys.ts'
import type { RedisKey } from './keys.ts'
import { isRdb, RDB_SIGNATURE_BYTES, RdbParser } from './rdb.ts'
import type { OpenFile } from './rdb-reader.ts'
import { CommandReplay } from './command-replay.ts'
import { keysOf } from './steps.ts'
import type { ReplayStep } from './steps.ts'

/** `name` is for messages, where there are several files. */
export interface RedisFile extends OpenFile {
  name?: string
}

const CHUNK_BYTES = 64 * 1024

/** After so many keys, signals and the progress bar get their turn, and the memory is checked. */
const KEYS_PER_TURN = 4096

/** Share of the heap that a replay may fill. The rest is for garbage and for sorting the keys. */
const HEAP_SHARE_MAX = 0.7

/** A file that has only commands. It is read once, so it may be a pipe. */
export async function loadCommands(
  chunks: Chunks,
  form: CommandForm,
  skipReport: SkipReport,
  options: ReadOptions,
): Promise<FileKeys> {
  const replay = new CommandReplay()
  reportTruncatedFileEnd(
    await readCommands(withMemoryCheck(chunks), form, createReplayStepHandler(replay, skipReport)),
    skipReport,
  )
  const converter = new Converter(skipReport, options)
  function* generateKeysToImport(): Generator<FileKey> {
    for (const { key, line } of replay.keys()) yield* converter.convert(key, line)
  }
  return { form, keys: { [Symbol.iterator]: generateKeysToImport }, isRepeatable: true }
}

export function beginsWithRdb(file: OpenFile): boolean {
  return isRdb(readBytesAt(file, 0, RDB_SIGNATURE_BYTES))
}

/** Files in the order in which Redis loads them. The first may begin with a snapshot. */
export async function loadFiles(
  files: readonly RedisFile[],
  skipReport: SkipReport,
  options: ReadOptions,
): Promise<FileKeys> {
  const [first] = files
  const snapshot = first !== undefined && beginsWithRdb(first) ? first : undefined
  const { size, commandsFrom } =
    snapshot === undefined
      ? { size: 0, commandsFrom: 0 }
      : await withErrorLocation(snapshot, 0, () => verifySnapshot(snapshot, skipReport, options))
  const logs = files.map((file, at) => ({ file, from: at === 0 ? commandsFrom : 0 }))
  const named = new Set<string>()
  const replay = new CommandReplay()
  if (snapshot !== undefined) {
    await readAofFiles(logs, (step) => {
      for (const key of keysOf(step)) named.add(latin1Of(key))
    })
    if (named.size > 0) await restoreSnapshot(snapshot, named, replay)
  }
  reportTruncatedFileEnd(
    await readAofFiles(logs, createReplayStepHandler(replay, skipReport)),
    skipReport,
  )

  const converter = new Converter(skipReport, options)
  async function* generateKeysToImport(): AsyncGenerator<FileKey> {
    let position = 0
    for (const key of snapshot === undefined ? [] : readSnapshotKeys(snapshot)) {
      if (++position % KEYS_PER_TURN === 0) await setImmediate()
      const database = named.has(key.name) ? undefined : replay.databaseAfterSwaps(key.database)
      if (database === undefined) continue
      for (const one of converter.convert({ ...key, database }, position)) yield one
    }
    for (const { key } of replay.keys()) yield* converter.convert(key, ++position)
  }
  const isSnapshot = files.length === 1 && commandsFrom === snapshot?.size
  const form = isSnapshot ? 'a Redis snapshot (RDB)' : 'a Redis append-only file'
  const keys = { [Symbol.asyncIterator]: generateKeysToImport }
  return { form, keys, isRepeatable: true, positions: size + replay.maxKeyCount }
}

/** Reads a snapshot that has passed `verifySnapshot`, so the checksum is skipped. */
function readSnapshotKeys(file: OpenFile): Generator<RedisKey> {
  return new RdbParser(file, { checksum: false }).keys()
}

/** Reads a whole snapshot. Returns its number of keys, and where the commands after it begin. */
async function verifySnapshot(file: OpenFile, skipReport: SkipReport, { onChecked }: ReadOptions) {
  const parser = new RdbParser(file, { checksum: true })
  let size = 0
  for (const _ of parser.keys()) {
    if (++size % KEYS_PER_TURN !== 0) continue
    onChecked?.(size)
    await setImmediate()
  }
  if (parser.functions > 0) skipReport.addLive('script', '', parser.functions)
  const end = parser.position
  const rest = readBytesAt(file, end, 41).toString('latin1')
  // `redis-cli --rdb -` cannot remove the mark that ends a transfer.
  if (/^(?:[0-9a-f]{40})?$/.test(rest)) return { size, commandsFrom: file.size }
  if (parser.isPreamble || /^[*#]/.test(rest)) return { size, commandsFrom: end }
  skipReport.add('byte', ' after the end of the snapshot', file.size - end)
  return { size, commandsFrom: file.size }
}

async function restoreSnapshot(
  file: OpenFile,
  named: ReadonlySet<string>,
  replay: CommandReplay,
): Promise<void> {
  let position = 0
  for (const key of readSnapshotKeys(file)) {
    if (named.has(key.name)) replay.restore(key)
    if (++position % KEYS_PER_TURN !== 0) continue
    throwIfHeapNearlyFull()
    await setImmediate()
  }
}

function createReplayStepHandler(
  replay: CommandReplay,
  skipReport: SkipReport,
): (step: ReplayStep, line: number) => void {
  return (step, line) => {
    if (step.is === 'skip' && step.isScript === true) skipReport.addLive('script')
    replay.run(step, line)
  }
}

/** Each file begins in database 0. Only the last one may end early. */
async function readAofFiles(
  logs: readonly { file: RedisFile; from: number }[],
  run: (step: ReplayStep, line: number) => void,
): Promise<Unfinished | undefined> {
  let unfinished: Unfinished | undefined
  for (const [at, { file, from }] of logs.entries()) {
    run({ is: 'select', database: 0 }, 0)
    await withErrorLocation(file, from, async () => {
      unfinished = await readCommands(withMemoryCheck(readChunks(file, from)), IN_PROTOCOL, run)
      if (unfinished === undefined || at === logs.length - 1) return
      const reason = `the file ends inside this ${unfinished.what}, but more files follow`
      throw new BadLine(unfinished.line, reason)
    })
  }
  return unfinished
}

function reportTruncatedFileEnd(unfinished: Unfinished | undefined, skipReport: SkipReport): void {
  if (unfinished !== undefined)
    skipReport.add(unfinished.what, ' that is truncated at the end of the file')
}

/** Adds the place to an error. Lines count from the byte `from`. */
async function withErrorLocation<T>(
  { name }: RedisFile,
  from: number,
  task: () => Promise<T>,
): Promise<T> {
  try {
    return await task()
  } catch (error) {
    if (!(error instanceof HearsayError)) throw error
    const after = from === 0 ? '' : ` after byte ${from}`
    const line = error instanceof BadLine ? `line ${error.line}${after}` : undefined
    throw badFileError([name, line, error.message].filter((part) => part !== undefined).join(': '))
  }
}

async function* withMemoryCheck(chunks: Chunks): Chunks {
  for await (const chunk of chunks) {
    throwIfHeapNearlyFull()
    yield chunk
  }
}

function throwIfHeapNearlyFull(): void {
  // Keys end in the old generation. Garbage in the young one does not count.
  const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space')
  const used = getHeapStatistics().used_heap_size - (young?.space_used_size ?? 0)
  const limit = oldGenerationLimit()
  if (used <= HEAP_SHARE_MAX * limit) return
  throw badFileError(
    `the keys that its commands name do not fit into a heap of ${formatByteSize(limit)}. ` +
      'Import a snapshot or the running server, or raise the limit with NODE_OPTIONS=--max-old-space-size=MEGABYTES',
  )
}

function readBytesAt({ fd, size }: OpenFile, from: number, count: number): Buffer {
  const bytes = Buffer.alloc(Math.min(count, size - from))
  return bytes.subarray(0, readSync(fd, bytes, 0, bytes.length, from))
}

/** Reads a file in chunks. A stream of Node would close the file when its reader stops early. */
async function* readChunks({ fd, size }: OpenFile, from: number): Chunks {
  for (let at = from; at < size;) {
    const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, size - at))
    const { bytesRead } = await promisify(read)(fd, chunk, 0, chunk.length, at)
    if (bytesRead === 0) return
    at += bytesRead
    yield chunk.subarray(0, bytesRead)
  }
}
