/**
 * Files and directories that survive a power loss. A small file is replaced atomically: it is written under
 * another name, synced, and renamed, and then the directory is synced. So either the old or the new contents are found.
 */
import { chmod, mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises'
import path from 'node:path'

/** Part of the name of every file that is not in its place yet. */
const TEMPORARY = '.tmp-'

export async function writeFileAtomic(
  file: string,
  contents: Uint8Array | string,
  mode: number,
  owner?: { uid: number; gid: number },
): Promise<void> {
  const temporary = `${file}${TEMPORARY}${process.pid}`
  try {
    // A file that an earlier process with the same number left would keep its own mode.
    await rm(temporary, { force: true })
    const handle = await open(temporary, 'wx', mode)
    try {
      if (owner !== undefined) {
        await handle.chown(owner.uid, owner.gid)
        // The umask may have taken the access of the group.
        await handle.chmod(mode)
      }
      await handle.writeFile(contents)
      await handle.sync()
    } finally {
      await handle.close()
    }
    await rename(temporary, file)
  } catch (error) {
    await rm(temporary, { force: true }).catch(() => undefined)
    throw error
  }
  await syncDirectory(path.dirname(file))
}

/** Adds to the end of a file. A missing one is created. */
export async function appendDurably(file: string, text: string, mode: number): Promise<void> {
  const handle = await open(file, 'a', mode)
  try {
    const isNew = (await handle.stat()).size === 0
    await handle.appendFile(text)
    await handle.sync()
    if (isNew) await syncDirectory(path.dirname(file))
  } finally {
    await handle.close()
  }
}

/**
 * Creates a directory and the missing ones above it, and makes their names durable. False if it exists already.
 *
 * `mkdir` with `recursive` cannot be used: it never returns if no directory can be created below an existing one, as in
 * /proc.
 */
export async function makeDirectory(directory: string, mode: number): Promise<boolean> {
  const parent = path.dirname(directory)
  try {
    await mkdir(directory, mode)
  } catch (error) {
    if (errorCodeOf(error) === 'EEXIST' && (await stat(directory)).isDirectory()) return false
    if (errorCodeOf(error) !== 'ENOENT' || parent === directory) throw error
    await makeDirectory(parent, mode)
    await mkdir(directory, mode)
  }
  await syncDirectory(parent)
  return true
}

/** Makes the names in a directory durable. A synced file is lost if its name is lost. */
export async function syncDirectory(directory: string): Promise<void> {
  const handle = await open(directory, 'r')
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** Removes what interrupted writes left. Only for a directory that no other process writes to. */
export async function sweepTemporaryFiles(directory: string): Promise<void> {
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const at = entry.name.lastIndexOf(TEMPORARY)
    if (!entry.isFile() || at < 0 || !/^\d+$/.test(entry.name.slice(at + TEMPORARY.length)))
      continue
    await rm(path.join(directory, entry.name), { force: true })
  }
}

/** False if it belongs to another user. */
export async function chmodIfOwn(file: string, mode: number): Promise<boolean> {
  try {
    await chmod(file, mode)
    return true
  } catch (error) {
    if (errorCodeOf(error) === 'EPERM') return false
    throw error
  }
}

/** The result of an operation on a file, or undefined if there is no such file. */
export function unlessMissing<T>(operation: Promise<T>): Promise<T | undefined> {
  return operation.catch((error: unknown) => {
    if (errorCodeOf(error) === 'ENOENT') return undefined
    throw error
  })
}

/** The error code of the operating system; absent for any other error. */
export function errorCodeOf(error: unknown): string | undefined {
  return error instanceof Error && 'code' in error && typeof error.code === 'string'
    ? error.code
    : undefined
}

export function isPermissionError(error: unknown): boolean {
  return ['EACCES', 'EPERM'].includes(errorCodeOf(error) ?? '')
}

/** What to do if the operating system refuses access. */
export function permissionErrorAdvice(): string {
  return (
    `This process runs as the user ${process.getuid?.()}: run it as the user that owns the files, or change their owner ` +
    'and permissions'
  )
}
