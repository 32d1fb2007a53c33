/**
 * When values leave memory, and whose (V1 oldest-first).
 *
 * Rules: docs/internals/store.md#values-on-disk
 */
import { FILL_SHARES, SPILL_SHARES } from '../core/memory/memory-shares.ts'
import type { DaemonConfig } from '../config/config.ts'
import type { SpillPlan, ValueDisk } from '../core/items/value-disk.ts'
import type { Log } from '../log.ts'
import { removeKeptValues, ValueFile } from '../store/value-file.ts'
import { memoryLimit } from './memory-monitor.ts'
import { processMemory } from './process-memory.ts'

const MiB = 1024 * 1024
/** What one background step moves at most. That takes about 10 ms with large values, and 100 ms with the smallest. */
const BACKGROUND_BYTES_MAX = 4 * MiB
/** Compaction keeps logs below twice their live size. Beyond this, the rest waits for a garbage collection. */
const FILE_BYTES_MAX = { factor: 2.25, margin: 16 * MiB }
/** The program's part of `limits.memory`. A measurement during a load would also count garbage. */
const IDLE_PROGRAM_BYTES = 30 * MiB

const CREATED =
  'memory nears its bound, so the oldest values move to a file in the data directory. Reading them is slower: "hearsay status" shows how much has moved'
const UNWRITABLE = 'values cannot be moved to the disk, so they stay in memory. Check the disk'
const NOT_KEPT = 'the file of values cannot be kept, so the next start takes longer. Check the disk'
const UNREADABLE =
  'a value that had left memory cannot be read, so the daemon ends. The next start takes it from the store. Check the disk'

/** For the map that a daemon loads first. Undefined if values must stay in memory. */
export function planFirstSpill(
  { limits, store }: Pick<DaemonConfig, 'limits'> & Partial<Pick<DaemonConfig, 'store'>>,
  directory: string,
  log: Log,
): (SpillPlan & { disk: ValueFile }) | undefined {
  if (store?.valuesOnDisk === false) {
    removeKeptValues(directory)
    return undefined
  }
  const disk = new ValueFile(directory, {
    created: () => log.info({}, CREATED),
    writeFailed: (err) => log.warn({ err }, UNWRITABLE),
    keepFailed: (err) => log.warn({ err }, NOT_KEPT),
    readFailed(err) {
      log.error({ code: 'STORE_FAILED', err }, UNREADABLE)
      // An exception could be caught halfway through a commit or a pull (V7 checked-reads).
      return process.exit(1)
    },
  })
  disk.inherit()
  const used = processMemory.heapUsed() + processMemory.external()
  const limit = memoryLimit(limits.memory)
  const bytesMax = SPILL_SHARES.background * (limit - used)
  return { disk, excessBytes: (bytes) => excessOfLoad(disk, bytes, bytesMax, limit) }
}

/**
 * What a load must move to the disk, of maps that have `bytes` of memory and should keep `bytesMax`.
 * They may take the room of the stores only if they are larger than a daemon with this `limit` lets them
 * become (V6 full-disk). Otherwise each restart would take more of it, until no overwrite has room.
 */
export function excessOfLoad(
  disk: Pick<ValueFile, 'roomBytes' | 'wantedBytes'>,
  bytes: number,
  bytesMax: number,
  limit: number,
): number {
  if (bytes <= bytesMax) return bytes - bytesMax
  const fits = bytes + IDLE_PROGRAM_BYTES <= (FILL_SHARES.peers / FILL_SHARES.writes) * limit
  if (!fits) disk.wantedBytes = Infinity
  return Math.min(bytes - bytesMax, disk.roomBytes)
}

export interface SpillingReplica {
  readonly spillableBytes: number
  readonly diskBytes: number
  spill(bytes: number): void
}

/**
 * One second's share of moving `excessBytes` to the disk, and of compaction there. Returns whether
 * the file has much garbage.
 */
export function spillInBackground(
  disk: ValueDisk,
  replicas: SpillingReplica[],
  excessBytes: number,
): boolean {
  let left = Math.min(excessBytes, BACKGROUND_BYTES_MAX)
  if (left > 0) replicas.sort((a, b) => b.spillableBytes - a.spillableBytes)
  let liveBytes = 0
  for (const replica of replicas) {
    const before = replica.spillableBytes
    // Without a spill too, it tells the map how much room the disk has now.
    if (before + replica.diskBytes > 0) replica.spill(left)
    left -= before - replica.spillableBytes
    liveBytes += replica.diskBytes
  }
  return disk.usedBytes > FILE_BYTES_MAX.factor * liveBytes + FILE_BYTES_MAX.margin
}
