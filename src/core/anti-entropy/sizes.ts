/**
 * Batch sizes of anti-entropy. The sender chooses these sizes, well within what a receiver accepts. Daemons use
 * `SIZES`. Simulations pick small ones, so that full messages also happen in small worlds.
 */
export interface RepairSizes {
  /**
   * Bytes of a chunk. Small enough that building one does not block the daemon, and large enough that the frames cost
   * almost nothing.
   */
  chunkBytes: number
  /** Ranges in one chunk. */
  chunkRanges: number
  /** The largest atomic pull; `ATOMIC` if absent. */
  atomic?: typeof ATOMIC
  /** With more actors than this, a pull first compares buckets of actors. */
  actorsInline: number
  /** Actors that one pull covers. This limits its first message. */
  actorsPerPull: number
  /** A range with at most this many items is listed, not split. */
  listed: number
  /**
   * Own items that are compared with the lists of one message, in total. If the peer has almost nothing in a range, because
   * it has just begun to fill, this replica may have a million items there.
   */
  compared: number
  /**
   * If a peer lacks this many dots, and has received as many since the range step was last planned, it is filling, and the
   * step does not run. It would find everything that is in flight to the peer, and compare it for nothing.
   */
  fill: number
  /** Keys, and dots, in one `resolve`. */
  candidates: number
  /** An answer to `resolve` stops after the key with which it exceeds this many bytes. */
  resolvedBytes: number
}

/**
 * The asker commits an atomic pull at once. `items` counts deletes too. It is above the 10,000 changes of the largest write, and low
 * enough that the commit does not block the daemon for long. `bytes` is twice the largest value.
 */
export const ATOMIC = { items: 16_384, bytes: 32 * 1024 * 1024 }

export const SIZES: RepairSizes = {
  chunkBytes: 32 * 1024,
  chunkRanges: 4096,
  actorsInline: 256,
  // The first message of a pull has some 100 KiB then.
  actorsPerPull: 4096,
  listed: 24,
  // Comparing this many takes some milliseconds.
  compared: 8192,
  fill: 4096,
  candidates: 512,
  resolvedBytes: 256 * 1024,
}

/**
 * The size of a large chunk, in multiples of `chunkBytes`. Large chunks save CPU time, but block
 * the event loop and the link for longer, so only an idle daemon sends them, on a fast link.
 */
export const LARGE_CHUNK_FACTOR = 8
