/** A data directory that root writes for another user, who must be able to open it afterwards. */
import { spawnSync } from 'node:child_process'
import { existsSync, realpathSync, statSync } from 'node:fs'
import path from 'node:path'
import { HearsayError } from '../errors.ts'

export interface DirectoryOwner {
  uid: number
  gid: number
}

/** Undefined unless this process is root's, and the directory exists and is another user's. */
export function nonRootOwnerIfRunningAsRoot(directory: string): DirectoryOwner | undefined {
  if (process.geteuid?.() !== 0) return undefined
  try {
    const found = statSync(directory)
    return found.isDirectory() && found.uid !== 0 ? { uid: found.uid, gid: found.gid } : undefined
  } catch {
    return undefined
  }
}

/**
 * Gives all files of a data directory to its owner. Any other directory is left alone, because it
 * may have been named by mistake. Throws DATA_DIR_UNUSABLE.
 */
export function chownToOwner(directory: string, { uid, gid }: DirectoryOwner): void {
  if (!existsSync(path.join(directory, 'format'))) return
  // The owner could swap a folder for a symlink during a walk by paths. chown(1) walks by
  // descriptors, and follows no symlink.
  const args = ['-hRP', `${uid}:${gid}`, realpathSync(directory)]
  const env = { PATH: '/usr/bin:/bin:/usr/sbin:/sbin' }
  const { status, error, stderr } = spawnSync('chown', args, { encoding: 'utf8', env })
  if (status === 0) return
  throw new HearsayError(
    'DATA_DIR_UNUSABLE',
    `${directory} has files of root, which its owner cannot open (${error?.message ?? stderr.split('\n')[0]}). Run "chown -R ${uid}:${gid} ${directory}"`,
  )
}
