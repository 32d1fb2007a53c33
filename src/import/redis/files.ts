/** Opens the files of Redis: a snapshot, or the directory of a multi-part append-only file. */
import { closeSync, fstatSync, mkdtempSync, openSync, readdirSync } from 'node:fs'
import { readFileSync, rmSync, statSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

import { describeFileError } from '../../config/yaml-file.ts'
import { HearsayError } from '../../errors.ts'
import { splitInline } from '../../redis/resp/inline.ts'
import { badFileError } from '../file-key.ts'
import type { FileKeys, SkipReport, ReadOptions } from '../file-key.ts'
import type { Chunks } from '../text.ts'
import { beginsWithRdb, loadFiles } from './load.ts'
import type { RedisFile } from './load.ts'

/** A manifest has one short line for each file. */
const MANIFEST_BYTES_MAX = 1024 * 1024

/** Undefined if the file does not begin with a snapshot. */
export async function readSnapshot(
  file: string,
  skipReport: SkipReport,
  options: ReadOptions,
): Promise<FileKeys | undefined> {
  const opened = openRedisFile(file)
  if (beginsWithRdb(opened)) return loadRedisFiles([opened], skipReport, options)
  closeSync(opened.fd)
  return undefined
}

/** A snapshot is read more than once, so one from a pipe or from gzip is copied to a temporary file. */
export async function readPipedSnapshot(
  chunks: Chunks,
  skipReport: SkipReport,
  options: ReadOptions,
): Promise<FileKeys> {
  const file = { fd: translateTempFileErrors(openUnlinkedTempFile), size: 0 }
  try {
    for await (const chunk of chunks) {
      for (let at = 0; at < chunk.length;) {
        at += translateTempFileErrors(() => writeSync(file.fd, chunk, at))
      }
      file.size += chunk.length
    }
  } catch (error) {
    closeSync(file.fd)
    throw error
  }
  return loadRedisFiles([file], skipReport, options)
}

/** The file has no name, so nothing of it remains, however the process ends. */
function openUnlinkedTempFile(): number {
  const directory = mkdtempSync(path.join(tmpdir(), 'hearsay-import-'))
  try {
    return openSync(path.join(directory, 'snapshot'), 'wx+', 0o600)
  } finally {
    rmSync(directory, { recursive: true })
  }
}

function translateTempFileErrors<T>(task: () => T): T {
  try {
    return task()
  } catch (cause) {
    const message = `cannot copy the snapshot to ${tmpdir()}: ${describeFileError(cause)}. Set TMPDIR, or import the unpacked file by its name`
    throw new HearsayError('BAD_REQUEST', message, { cause })
  }
}

/** Undefined if the directory has nothing of Redis. */
export function findAofManifest(directory: string): string | undefined {
  const names = readdirSync(directory)
  const manifests = names.filter((name) => name.endsWith('.manifest') && !name.startsWith('temp-'))
  if (manifests.length === 1) return path.join(directory, manifests[0]!)
  const choices =
    manifests.length > 0
      ? manifests
      : ['appendonlydir', 'appendonly.aof', 'dump.rdb'].filter((name) => names.includes(name))
  if (choices.length > 0) {
    const paths = choices.map((name) => path.join(directory, name))
    throw new HearsayError('BAD_REQUEST', `is a directory: import ${paths.join(' or ')}`)
  }
  if (!names.some(isMultiPartAofFile)) return undefined
  throw badFileError('its manifest is missing, which says what the current files are')
}

/** Whether Redis gave it this name as one of several files. */
export function isMultiPartAofFile(file: string): boolean {
  return /\.\d+\.(?:base\.(?:aof|rdb)|incr\.aof)$/.test(file)
}

export async function readAppendOnlyDirectory(
  manifest: string,
  skipReport: SkipReport,
  options: ReadOptions,
): Promise<FileKeys> {
  // All are opened first: a running server appends to the last one, and deletes them after a rewrite.
  const files: RedisFile[] = []
  for (const name of aofFilesInOrder(manifest)) {
    try {
      files.push({ ...openRedisFile(path.join(path.dirname(manifest), name)), name })
    } catch (error) {
      closeFiles(files)
      throw badFileError(`${name}, which the manifest lists: ${describeFileError(error)}`)
    }
  }
  return {
    ...(await loadRedisFiles(files, skipReport, options)),
    form: 'a Redis append-only directory',
  }
}

/** The base file, then the incremental ones. Files of the type `h` are history. */
function aofFilesInOrder(manifest: string): string[] {
  const own = path.basename(manifest)
  if (statSync(manifest).size > MANIFEST_BYTES_MAX) {
    throw badFileError(`${own} is larger than ${MANIFEST_BYTES_MAX} bytes, so it is no manifest`)
  }
  const files: Record<'b' | 'i' | 'h', string[]> = { b: [], i: [], h: [] }
  let lastSequence = 0
  for (const [at, line] of readFileSync(manifest, 'latin1').split('\n').entries()) {
    if (/^\s*(?:#|$)/.test(line)) continue
    const bad = (reason: string) => badFileError(`${own}: line ${at + 1}: ${reason}`)
    const words = splitInline(line.trim()) ?? []
    const field = (name: string): string =>
      words.find((_, index) => index % 2 === 1 && words[index - 1] === name) ?? ''
    const name = Buffer.from(field('file'), 'latin1').toString()
    const [type, sequence] = [field('type'), Number(field('seq'))]
    if (name === '' || !(sequence > 0) || (type !== 'b' && type !== 'i' && type !== 'h')) {
      throw bad('expected "file NAME seq NUMBER type b|i|h"')
    }
    if (name !== path.basename(name)) throw bad('the file is not in this directory')
    if (type === 'b' && files.b.length > 0) throw bad('a second base file')
    if (type === 'i' && sequence <= lastSequence) throw bad('the files are out of order')
    if (type === 'i') lastSequence = sequence
    files[type].push(name)
  }
  if (files.b.length + files.i.length === 0) throw badFileError(`${own} lists no file`)
  return [...files.b, ...files.i]
}

function openRedisFile(file: string): RedisFile {
  const fd = openSync(file, 'r')
  return { fd, size: fstatSync(fd).size }
}

function closeFiles(files: readonly RedisFile[]): void {
  for (const { fd } of files) closeSync(fd)
}

async function loadRedisFiles(
  files: RedisFile[],
  skipReport: SkipReport,
  options: ReadOptions,
): Promise<FileKeys> {
  try {
    return { ...(await loadFiles(files, skipReport, options)), close: () => closeFiles(files) }
  } catch (error) {
    closeFiles(files)
    throw error
  }
}
