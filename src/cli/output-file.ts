/**
 * A file that a command writes, at the path that the user gave.
 *
 * A regular file appears at its path only when it is complete and on the disk, and only its owner can read it. Links are
 * followed. A pipe or a device at the path is written to, because a new file would replace it.
 */
import { rmSync } from 'node:fs'
import { open, readlink, realpath, rename, rm, stat } from 'node:fs/promises'
import path from 'node:path'

import { reasonOf } from '../config/yaml-file.ts'
import { HearsayError } from '../errors.ts'
import { syncDirectory } from '../store/durable-files.ts'
import { whenInterrupted } from './interrupt.ts'

export type Write = (bytes: string | Uint8Array) => Promise<void>

/** Returns what `fill` returns. Throws BAD_REQUEST when the file cannot be written. */
export async function writeOutputFile<T>(
  file: string,
  fill: (write: Write) => Promise<T>,
): Promise<T> {
  try {
    const { target, regular } = await find(file)
    return await (regular ? writeWhole(target, fill) : writeInto(target, fill))
  } catch (error) {
    if (error instanceof HearsayError) throw error
    throw new HearsayError('BAD_REQUEST', `${file}: ${reasonOf(error)}`, { cause: error })
  }
}

async function find(file: string): Promise<{ target: string; regular: boolean }> {
  try {
    const found = await stat(file)
    if (found.isDirectory()) throw new HearsayError('BAD_REQUEST', `${file}: is a directory`)
    if (!found.isFile()) return { target: file, regular: false }
    return { target: await realpath(file), regular: true }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    const link = await readlink(file).catch(() => undefined)
    if (link === undefined) return { target: file, regular: true }
    // The link leads to a file that does not exist yet. The path is not normalised, because the directory may be a link,
    // too.
    return find(path.isAbsolute(link) ? link : `${path.dirname(file)}/${link}`)
  }
}

async function writeWhole<T>(target: string, fill: (write: Write) => Promise<T>): Promise<T> {
  const part = `${target}.part`
  // A leftover would keep its own mode, and may be a link.
  await rm(part, { force: true })
  const handle = await open(part, 'wx', 0o600)
  const forget = whenInterrupted(() => rmSync(part, { force: true }))
  try {
    const result = await fill((bytes) => handle.appendFile(bytes))
    await handle.sync()
    await rename(part, target)
    // The file is whole. Not every directory can be read, and not every file system can do this.
    await syncDirectory(path.dirname(target)).catch(() => undefined)
    return result
  } catch (error) {
    await rm(part, { force: true })
    throw error
  } finally {
    forget()
    await handle.close()
  }
}

async function writeInto<T>(target: string, fill: (write: Write) => Promise<T>): Promise<T> {
  const handle = await open(target, 'w')
  try {
    return await fill((bytes) => handle.appendFile(bytes))
  } finally {
    await handle.close()
  }
}
