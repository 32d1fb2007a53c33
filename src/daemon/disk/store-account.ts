/**
 * Estimates how much of a store is *garbage*: records that were deleted or overwritten, and that no compaction has
 * dropped yet. LevelDB does not know, so the account keeps a lower and an upper bound. A *manual compaction* is one
 * that the daemon starts, of the whole store.
 *
 * Rules: docs/internals/store.md#the-disk
 */
import { ITEM_OVERHEAD_BYTES } from '../../core/items/item.ts'
import type { RawBatch } from '../../core/map/records/raw-batch.ts'

const MiB = 1024 * 1024
/** The store adds this much to each record: a prefix, a checksum, and LevelDB's tag and lengths. */
const RECORD_OVERHEAD_BYTES = 16
/** The fixed bytes of a stored item (one version of a value): its id, which is the record's key, and its hash. */
const ITEM_RECORD_BYTES = 25 + 16 + RECORD_OVERHEAD_BYTES

/** Less garbage than this is not worth a compaction while the disk has room. */
const GARBAGE_BYTES_MIN = MiB
/** No store, and no log of values evicted from memory, is rewritten to free a smaller share than this. */
export const GARBAGE_SHARE_MIN = 1 / 32
/** A burst of deletes counts as ended when garbage has not grown notably for this long. */
export const QUIET_MS = 10_000
/**
 * A store is compacted at `quietShare` of garbage once a burst of deletes has ended, or else after `busyMs` above
 * `busyShare` (D3 space-returns).
 */
const COMPACTION = { quietShare: 1 / 5, busyShare: 1 / 2, busyMs: 60_000 }

export function storedBytesOf({ puts, deletes }: RawBatch): number {
  let bytes = RECORD_OVERHEAD_BYTES * (puts.length + deletes.length)
  for (const { key, value } of puts) bytes += key.length + value.length
  for (const key of deletes) bytes += key.length
  return bytes
}

/**
 * Estimates the uncompressed size of the records of a map's items. The estimate is too high by the lengths of the keys.
 */
export function liveBytesOf({ bytes, size }: { bytes: number; size: number }): number {
  return bytes - size * (ITEM_OVERHEAD_BYTES - ITEM_RECORD_BYTES)
}

export class StoreAccount {
  /** The size of the tables and the log at the latest measurement, without the output of a running compaction. */
  settledBytes = 0
  /** The size of all tables and logs, including those of a running compaction and those that a snapshot keeps. */
  fileBytes = 0
  /** The size of LevelDB's `LOG` and `MANIFEST`. No compaction frees them, so they are not part of the usable space. */
  metadataBytes = 0
  /** The live bytes that commits have added since a measurement last took them. They explain a store's growth, unlike worse compression. */
  growthBytes: number
  /** The part of `growthBytes` that was written before the latest measurement began. */
  #measuredGrowthBytes = 0
  #liveBytes: number
  /** The most that `#liveBytes` has been since the latest manual compaction. */
  #peakLiveBytes: number
  /**
   * The bytes that commits have made obsolete since the latest manual compaction began. After a start, the whole store
   * is assumed to be obsolete, because the garbage of earlier runs is unknown.
   */
  #obsoleteBytes = Infinity
  /** The part of `#obsoleteBytes` that was assumed at the start, and not counted. */
  #assumedBytes = 0
  /** The bytes that the latest manual compaction has left beside the items, such as the change log. */
  #otherBytes = 0
  /** Monotonic times: when garbage last grew notably, and since when it has been above the busy share. */
  #churn: { at: number; bytes: number }
  #wastefulSince = Infinity

  constructor(liveBytes: number, now: number) {
    this.#liveBytes = this.#peakLiveBytes = this.growthBytes = liveBytes
    this.#churn = { at: now, bytes: 0 }
  }

  /** @param growthBytes the value that `this.growthBytes` had when the measurement began */
  onMeasured(settledBytes: number, fileBytes: number, growthBytes = this.growthBytes): void {
    this.#measuredGrowthBytes = Math.min(growthBytes, this.growthBytes)
    this.settledBytes = settledBytes
    this.fileBytes = fileBytes
    if (this.#obsoleteBytes === Infinity) this.#obsoleteBytes = this.#assumedBytes = settledBytes
  }

  takeMeasuredGrowth(): number {
    const bytes = this.#measuredGrowthBytes
    this.#measuredGrowthBytes = 0
    this.growthBytes -= bytes
    return bytes
  }

  onCommitted(writtenBytes: number, liveBytes: number, now: number): void {
    const obsolete = Math.max(0, writtenBytes - (liveBytes - this.#liveBytes))
    this.#obsoleteBytes += obsolete
    this.growthBytes += Math.max(0, liveBytes - this.#liveBytes)
    this.#liveBytes = liveBytes
    this.#peakLiveBytes = Math.max(this.#peakLiveBytes, liveBytes)
    this.#churn.bytes += obsolete
    if (this.#churn.bytes > Math.max(this.settledBytes / 64, GARBAGE_BYTES_MIN / 4))
      this.#churn = { at: now, bytes: 0 }
  }

  get liveBytes(): number {
    return this.#liveBytes
  }

  /** This is an upper bound, because LevelDB's own compactions may have dropped some or all of the garbage. */
  get garbageBytesMax(): number {
    return Math.min(this.#obsoleteBytes, this.settledBytes)
  }

  /** Estimates the garbage like `garbageBytesMax`, but counts that of earlier runs only as far as it is certain. */
  get likelyGarbageBytes(): number {
    const ofThisRun = Math.min(this.#obsoleteBytes - this.#assumedBytes, this.settledBytes)
    return Math.max(ofThisRun, this.garbageBytesMin)
  }

  /** A manual compaction frees at least this much, however well the values compress. */
  get garbageBytesMin(): number {
    const excess = this.settledBytes - this.#liveBytes - this.#otherBytes
    return Math.max(0, Math.min(excess, this.#obsoleteBytes))
  }

  isQuiet(now: number): boolean {
    return now >= this.#churn.at + QUIET_MS
  }

  /**
   * Whether a manual compaction is worth its writes on a disk with room. Call it after each measurement.
   * @param isAboveTarget the directory has more than twice the live data, so that deletes must free all they can
   */
  isCompactionDue(now: number, isAboveTarget = false): boolean {
    // Compression can hide garbage from `garbageBytesMin`, so the shrinkage of the map gives a second estimate.
    const shrunkShare = 1 - this.#liveBytes / Math.max(1, this.#peakLiveBytes)
    const garbage = Math.max(
      this.garbageBytesMin,
      this.#peakLiveBytes > this.settledBytes ? shrunkShare * this.garbageBytesMax : 0,
    )
    const exceeds = (share: number): boolean =>
      garbage > Math.max(share * this.settledBytes, GARBAGE_BYTES_MIN)
    this.#wastefulSince = exceeds(COMPACTION.busyShare)
      ? Math.min(this.#wastefulSince, now)
      : Infinity
    // A store that was not compacted since the start counts as shrunk, because an earlier run may have ended right
    // after deletes.
    const hasShrunk = shrunkShare > GARBAGE_SHARE_MIN || this.#assumedBytes > 0
    const quietShare = isAboveTarget && hasShrunk ? GARBAGE_SHARE_MIN : COMPACTION.quietShare
    return (
      (exceeds(quietShare) && this.isQuiet(now)) || now >= this.#wastefulSince + COMPACTION.busyMs
    )
  }

  /** Resets the count of garbage. Returns a function that restores it, for a compaction that does not finish. */
  onCompactionBegun(): () => void {
    const [obsolete, assumed, peak] = [this.#obsoleteBytes, this.#assumedBytes, this.#peakLiveBytes]
    this.#obsoleteBytes = this.#assumedBytes = 0
    this.#peakLiveBytes = this.#liveBytes
    this.#wastefulSince = Infinity
    return () => {
      this.#obsoleteBytes += obsolete
      this.#assumedBytes = assumed
      this.#peakLiveBytes = Math.max(this.#peakLiveBytes, peak)
    }
  }

  /**
   * Whether a manual compaction has left many bytes that are neither live nor known garbage. While a store is read,
   * LevelDB can put a record and its deletion into one table of the lowest level, which an ordinary manual compaction
   * skips. Only a *thorough* one, which rewrites every table, frees them.
   */
  get hasHiddenGarbage(): boolean {
    const hidden = this.#unexplainedBytes - this.#otherBytes
    return hidden > Math.max(this.settledBytes / 8, GARBAGE_BYTES_MIN)
  }

  onCompacted(): void {
    this.#otherBytes = this.#unexplainedBytes
  }

  get #unexplainedBytes(): number {
    return Math.max(0, this.settledBytes - this.#liveBytes - this.#obsoleteBytes)
  }
}
