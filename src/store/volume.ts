/**
 * Measures what this process can write to a file system (D1 disk-bound).
 *
 * Rules: docs/internals/store.md#the-disk
 */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import type { StatsFs } from 'node:fs'
import { statfs } from 'node:fs/promises'
import { UNLIMITED_VOLUME } from './disk-plan.ts'
import type { Volume } from './disk-plan.ts'

/** Only newer versions of Node report `frsize`, the unit of the block counts. */
export type VolumeStats = Omit<StatsFs, 'frsize'> & { frsize?: number }

/** The `statfs` types whose reserved blocks root may use: ext2 to ext4, F2FS, and an overlay on them. */
const WITH_ROOT_BLOCKS = new Set([0xef53, 0xf2f52010, 0x794c7630])
/** ext4 keeps up to 4,096 blocks from root too. They are 2% of the device, which is larger than `statfs` says. */
const EXT4_OWN_BLOCKS = { share: 1 / 25, max: 4096 }
/** A larger `bsize` may be only the preferred size of a transfer, as on virtiofs. */
const PLAIN_BLOCK_BYTES_MAX = 4096
const STAT_TIMEOUT_MS = 5_000

export async function measureVolume(directory: string): Promise<Volume> {
  return volumeOf(await statfs(directory), directory)
}

/** Interprets the `statfs` of a directory. */
export function volumeOf(stats: VolumeStats, directory: string, isRoot = isRealRoot()): Volume {
  const { type, blocks, bavail, bfree, files, ffree } = stats
  // Some file systems in user space report no sizes.
  if (blocks === 0) return UNLIMITED_VOLUME
  const unit = stats.frsize || blockBytesOf(stats, directory)
  const keptFromRoot = Math.min(Math.ceil(EXT4_OWN_BLOCKS.share * blocks), EXT4_OWN_BLOCKS.max)
  const ofRoot = isRoot && WITH_ROOT_BLOCKS.has(type >>> 0) ? bfree - keptFromRoot : 0
  return {
    totalBytes: blocks * unit,
    usedBytes: (blocks - bfree) * unit,
    freeBytes: Math.max(bavail, ofRoot) * unit,
    // A file system without a table of inodes, such as btrfs, reports none.
    freeInodes: files > 0 ? ffree : Infinity,
  }
}

const blockBytesByDirectory = new Map<string, number>()
const DIRECTORIES_CACHED_MAX = 4096

/** Asks `stat` for `f_frsize`, once for each directory. Outside of Linux, `bsize` is that unit. */
function blockBytesOf({ bsize }: VolumeStats, directory: string): number {
  if (bsize <= PLAIN_BLOCK_BYTES_MAX || process.platform !== 'linux') return bsize
  let bytes = blockBytesByDirectory.get(directory)
  if (bytes !== undefined) return bytes
  try {
    const options = { encoding: 'utf8', stdio: 'pipe', timeout: STAT_TIMEOUT_MS } as const
    bytes = Number(execFileSync('stat', ['-f', '-c', '%S', '--', directory], options)) || bsize
  } catch {
    bytes = bsize
  }
  if (blockBytesByDirectory.size >= DIRECTORIES_CACHED_MAX) blockBytesByDirectory.clear()
  blockBytesByDirectory.set(directory, bytes)
  return bytes
}

/** The root of a user namespace, as in a rootless container, is an ordinary user to the file system. */
function isRootMappedToRoot(): boolean {
  try {
    return /^\s*0\s+0\s/m.test(readFileSync('/proc/self/uid_map', 'utf8'))
  } catch {
    return true
  }
}

let hasRealRoot: boolean | undefined

function isRealRoot(): boolean {
  return process.geteuid?.() === 0 && (hasRealRoot ??= isRootMappedToRoot())
}
