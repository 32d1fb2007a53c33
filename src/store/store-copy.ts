/**
 * LevelDB writes into the directory of every store that it opens. So a store that must not or cannot
 * change is opened in a temporary directory, with links to its tables and copies of its few small files.
 */
import { constants } from 'node:fs'
import { access, copyFile, mkdtemp, readdir, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { HearsayError } from '../errors.ts'
import { errorCodeOf } from './durable-files.ts'
import { readTables } from './level-space.ts'
import { openLevelStore } from './level-store.ts'
import type { Store } from './store.ts'

export async function shallowCopyStore(from: string, to: string): Promise<void> {
  // LevelDB uses the number of an unlisted table again, and would write through its link.
  const listed = await readTables(from).catch(() => undefined)
  for (const name of await readdir(from)) {
    const file = path.resolve(from, name)
    // Closing any descriptor of `LOCK` would release this process's lock. `lost` has what a salvage has set aside.
    if (name === 'LOCK' || name === 'lost') continue
    if (!name.endsWith('.ldb')) await copyFile(file, path.join(to, name))
    else if (listed?.has(Number.parseInt(name, 10)) !== false)
      await symlink(file, path.join(to, name))
  }
}

/** Whether this directory exists, on a read-only file system. */
export function isOnReadOnlyDisk(directory: string): Promise<boolean> {
  return access(directory, constants.W_OK).then(
    () => false,
    (error: unknown) => errorCodeOf(error) === 'EROFS',
  )
}

/** Opens the store of a read-only file system. It takes no lock, and every commit rejects. */
export async function openReadOnlyStore(directory: string): Promise<Store> {
  const readOnlyReason = `${directory} is on a read-only file system. Mount it for writing, and writes resume by themselves`
  const copy = await mkdtemp(path.join(tmpdir(), 'hearsay-read-only-')).catch((cause: unknown) => {
    const message = `${directory} is on a read-only file system, and reading it needs a temporary directory: ${(cause as Error).message}. Mount it for writing, or set TMPDIR to a writable directory`
    throw new HearsayError('DATA_DIR_UNUSABLE', message, { cause })
  })
  const removeCopy = (): Promise<void> => rm(copy, { recursive: true, force: true })
  try {
    await shallowCopyStore(directory, copy)
    const store = await openLevelStore(copy)
    return {
      readOnlyReason,
      load: (damaged, options) => store.load(damaged, options),
      inspect: (damaged) => store.inspect(damaged),
      releaseMemory: () => store.releaseMemory(),
      commit: () => Promise.reject(new HearsayError('STORE_FAILED', readOnlyReason)),
      sizeBytes: () => store.sizeBytes(),
      async close() {
        await store.close()
        await removeCopy()
      },
    }
  } catch (error) {
    await removeCopy()
    throw error
  }
}
