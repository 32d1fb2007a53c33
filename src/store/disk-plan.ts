/**
 * How a daemon divides the disk of its data directory (D1 disk-bound). `daemon/disk/disk-policy.ts`
 * applies the plan.
 *
 * Rules: docs/internals/store.md#the-disk
 */

const KiB = 1024
const MiB = 1024 * KiB

export const MEMTABLE_BYTES_MAX = 16 * MiB
/**
 * LevelDB merges one table with at most about twelve of the next level, and may add a few. The old
 * and the new tables then exist together.
 */
const TABLES_PER_COMPACTION = 16
/** It merges the four tables of level 0, or one more, with all of level 1, which has this size. */
export const LEVEL_0_TABLES_MAX = 4
export const LEVEL_1_BYTES_MAX = 10 * MiB

/**
 * The space that the value file leaves to the stores. While maps grow, that is `bytes` and a `share`
 * of the file's size. A load that does not fit into memory, an overwrite or a compaction of the logs
 * leaves only `bytesMin` (V6 full-disk).
 */
export const BESIDE_VALUE_FILE = { bytes: 256 * MiB, share: 1 / 2, bytesMin: 32 * MiB }
/** This many times the size of an image stays free, for compactions and for other programs. */
export const FREE_IMAGES_MIN = 2
/** The reserve takes at most this share of a small file system. */
export const RESERVE_SHARE_MAX = 1 / 16

/**
 * Another daemon on the volume needs free space for a compaction, and for the garbage before it. That is at most
 * `ofStore` times its size, and `ofCompaction` times the largest compaction.
 */
const NEIGHBOUR = { ofStore: 2, ofCompaction: 5 / 4 }
/**
 * On a nearly full volume a daemon still takes this share of the usable space. But a daemon that has filled the volume
 * alone can spare only a little of its room for garbage, which is `ofForeign` times its size.
 */
const OWN_SPACE_MIN = { ofUsable: 1 / 4, ofForeign: 1 / 32 }
/** Inodes for logs, the small tables of level 0, and state files that are being replaced. */
const SPARE_INODES = 16

/** A file system, as `volume.ts` measures it. */
export interface Volume {
  totalBytes: number
  usedBytes: number
  /** What this process may still write. */
  freeBytes: number
  freeInodes: number
}

export const UNLIMITED_VOLUME: Volume = {
  totalBytes: Infinity,
  usedBytes: 0,
  freeBytes: Infinity,
  freeInodes: Infinity,
}

/** The free space that stores can use. Each table needs an inode, and many tables are not full. */
export function freeBytesForStores(volume: Volume): number {
  const tables = Math.max(0, volume.freeInodes - SPARE_INODES)
  return Math.min(volume.freeBytes, (tables * tableBytesOn(volume)) / 2)
}

/**
 * The size of LevelDB's tables. Every commit touches both ends of the key space, so a compaction
 * also rewrites the untouched tables in between, up to ten in a row. Small tables bound that work
 * and its space.
 */
export function tableBytesOn({ totalBytes }: Pick<Volume, 'totalBytes'>): number {
  return totalBytes < 1024 * MiB ? MiB : 2 * MiB
}

export interface DiskPlan {
  /** A memtable is flushed at this size, which also bounds its log. */
  memtableBytes: number
  /** The most that one compaction below level 0 writes. */
  compactionBytes: number
  /** What stays free for the logs, a flush and one compaction. */
  workingBytes: number
  /** What stays free for another daemon on the volume. The other parts divide the rest. */
  neighbourBytes: number
  /** What overwrites and deletes may leave behind in a full store, before they wait for a compaction. */
  garbageBytes: number
  /** The room for live data. It is negative if the space is too small even for the memtables. */
  liveBytes: number
}

/**
 * @param usableBytes the free space, and what the stores take
 * @param foreignBytes what others have on the volume. Any of it may be the store of another daemon.
 */
export function planDisk(
  volume: Pick<Volume, 'totalBytes'>,
  usableBytes: number,
  foreignBytes = 0,
): DiskPlan {
  const compactionBytes = TABLES_PER_COMPACTION * tableBytesOn(volume)
  const largestWith = (memtableBytes: number): number =>
    Math.max(compactionBytes, (LEVEL_0_TABLES_MAX + 1) * memtableBytes + LEVEL_1_BYTES_MAX)
  const neighbourBytes = Math.min(
    NEIGHBOUR.ofStore * foreignBytes,
    NEIGHBOUR.ofCompaction * largestWith(memtableBytesIn(usableBytes)),
    usableBytes -
      Math.min(OWN_SPACE_MIN.ofUsable * usableBytes, OWN_SPACE_MIN.ofForeign * foreignBytes),
  )
  const ownBytes = usableBytes - neighbourBytes
  const memtableBytes = memtableBytesIn(ownBytes)
  // No compaction writes more than the store has.
  const workingBytes = Math.min(largestWith(memtableBytes), 0.45 * ownBytes) + 2 * memtableBytes
  const garbageBytes = Math.min(ownBytes / 10, 1024 * MiB)
  const liveBytes = ownBytes - workingBytes - garbageBytes
  return { memtableBytes, compactionBytes, workingBytes, neighbourBytes, garbageBytes, liveBytes }
}

function memtableBytesIn(bytes: number): number {
  return Math.min(Math.max(bytes / 64, 64 * KiB), MEMTABLE_BYTES_MAX)
}
