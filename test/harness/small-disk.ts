/** A file system that fills up soon. */
import { spawnSync } from 'node:child_process'
import { closeSync, mkdirSync, openSync, statfsSync, writeSync } from 'node:fs'
import path from 'node:path'
import type { ProcessCluster } from './daemons.ts'

const DISK_MIB = 48
const MIB = 1024 * 1024

type Disk = { dir: string } | { reason: string }

/** A file system of its own, in memory; absent where that is not permitted, with the reason. */
export function smallDisk(fleet: ProcessCluster, mib = DISK_MIB): Disk {
  return mount(fleet, ['-t', 'tmpfs', '-o', `size=${mib}m`, 'hearsay-test'])
}

/** Like `smallDisk`, but values can leave memory for it. It needs a loop device. */
export function ext4Disk(fleet: ProcessCluster, mib: number, { rootPercent = 0 } = {}): Disk {
  const image = path.join(fleet.dir, 'disk.img')
  const reason = failureOf('/sbin/mkfs.ext4', [
    '-q',
    '-F',
    '-m',
    String(rootPercent),
    '-b',
    '4096',
    image,
    `${mib}m`,
  ])
  return reason === undefined ? mount(fleet, ['-o', 'loop', image]) : { reason }
}

function mount(fleet: ProcessCluster, args: string[]): Disk {
  const dir = path.join(fleet.dir, 'disk')
  mkdirSync(dir, { recursive: true })
  const reason = failureOf('mount', [...args, dir])
  if (reason !== undefined) return { reason }
  fleet.onClose(() => {
    spawnSync('umount', ['-l', dir])
  })
  return { dir }
}

function failureOf(command: string, args: string[]): string | undefined {
  const { status, stderr, error } = spawnSync(command, args, { encoding: 'utf8' })
  return status === 0 ? undefined : (error?.message ?? stderr.trim())
}

/** Changes the options of a disk that a test has mounted, such as `size=64m`. */
export function remount(dir: string, options: string): void {
  const reason = failureOf('mount', ['-o', `remount,${options}`, dir])
  if (reason !== undefined) throw new Error(reason)
}

/** Takes the room that is left to other users than root. */
export function fillExceptRootBlocks(file: string): void {
  const { bavail, bsize } = statfsSync(path.dirname(file))
  const reason = failureOf('fallocate', ['-l', String(bavail * bsize), file])
  if (reason !== undefined) throw new Error(reason)
}

/** Takes all the room that is left. It appends, so that a second call leaves no moment in which the disk is empty. */
export function fill(file: string): void {
  const fd = openSync(file, 'a')
  try {
    for (const size of [MIB, 4096, 1]) {
      const chunk = Buffer.alloc(size, 1)
      for (;;) if (writeSync(fd, chunk) < size) break
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
  } finally {
    closeSync(fd)
  }
}
