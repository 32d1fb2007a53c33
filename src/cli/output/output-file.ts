/**
 * A file that a command writes, at the path that the user gave.
 *
 * A regular file appears at its path only when it is complete and on the disk, and by default only its owner can read it. Links are
 * followed. A pipe or a device at the path is written to, because a new file would replace it.
 */
import { randomBytes } from 'node:crypto'
import { fstatSync, rmSync, statSync } from 'node:fs'
import type { Stats } from 'node:fs'
import { open, readlink, realpath, rename, rm, stat } from 'node:fs/promises'
import type { FileHandle } from 'node:fs/promises'
import path from 'node:path'

import { describeFileError } from '../../config/yaml-file.ts'
import { HearsayError } from '../../errors.ts'
import { syncDirectory } from '../../store/durable-files.ts'
import { onInterrupt } from '../interrupt.ts'

export type Write = (bytes: string | Uint8Array) => Promise<void>

interface OutputOptions {
  forOthers?: boolean
  check?: (newFile: string) => Promise<void>
}

/**
 * Returns what `fill` returns. Throws BAD_REQUEST when the file cannot be written.
 *
 * `forOthers`: other programs read the file. It keeps its mode and owner, and a new one follows the umask.
 * `check`: gets the path of the complete new file, and throws to keep the old one.
 */
export async function writeOutputFile<T>(
  file: string,
  fill: (write: Write) => Promise<T>,
  options: OutputOptions = {},
): Promise<T> {
  try {
    const { target, regular } = await resolveOutputTarget(file)
    if (!regular && options.check !== undefined) {
      throw new HearsayError(
        'BAD_REQUEST',
        `${file}: only a regular file can be checked before it is replaced`,
      )
    }
    return await (regular ? replaceAtomically(target, fill, options) : writeInPlace(target, fill))
  } catch (error) {
    if (error instanceof HearsayError) throw error
    throw new HearsayError('BAD_REQUEST', `${file}: ${describeFileError(error)}`, { cause: error })
  }
}

async function resolveOutputTarget(file: string): Promise<{ target: string; regular: boolean }> {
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
    return resolveOutputTarget(path.isAbsolute(link) ? link : `${path.dirname(file)}/${link}`)
  }
}

async function replaceAtomically<T>(
  target: string,
  fill: (write: Write) => Promise<T>,
  { forOthers = false, check }: OutputOptions,
): Promise<T> {
  // Hidden from a reader that includes `DIRECTORY/*`, and not shared with a second writer.
  const hidden = `${path.dirname(target)}/.hearsay-${randomBytes(6).toString('hex')}.part`
  const part = forOthers ? hidden : `${target}.part`
  const old = forOthers ? await stat(target).catch(() => undefined) : undefined
  // A leftover would keep its own mode, and may be a link.
  await rm(part, { force: true })
  const handle = await open(part, 'wx', forOthers && old === undefined ? 0o666 : 0o600)
  // A second command for the same file takes the part for a leftover, and replaces it with its own.
  const isOwn = () => statSync(part, { throwIfNoEntry: false })?.ino === fstatSync(handle.fd).ino
  const discard = () => void (isOwn() && rmSync(part, { force: true }))
  const removeHandler = onInterrupt(discard)
  try {
    if (old !== undefined) await inheritOwnership(handle, old)
    const result = await fill((bytes) => handle.appendFile(bytes))
    await handle.sync()
    await check?.(part)
    if (!isOwn())
      throw new HearsayError('BAD_REQUEST', `${target}: another command has begun to write it`)
    await rename(part, target)
    // The file is whole. Not every directory can be read, and not every file system can do this.
    await syncDirectory(path.dirname(target)).catch(() => undefined)
    return result
  } catch (error) {
    discard()
    throw error
  } finally {
    removeHandler()
    await handle.close()
  }
}

async function inheritOwnership(handle: FileHandle, { uid, gid, mode }: Stats): Promise<void> {
  // Only root may give a file away. Others may still keep its group, if they are in it.
  await handle
    .chown(uid, gid)
    .catch(() => handle.chown(-1, gid))
    .catch(() => undefined)
  await handle.chmod(mode & 0o777)
}

async function writeInPlace<T>(target: string, fill: (write: Write) => Promise<T>): Promise<T> {
  const handle = await open(target, 'w')
  try {
    return await fill((bytes) => handle.appendFile(bytes))
  } finally {
    await handle.close()
  }
}
