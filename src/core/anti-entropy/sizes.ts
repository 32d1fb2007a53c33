/**
 * Batch sizes of anti-entropy. The sender chooses them, well within the receiver's limits. Daemons
 * use `SIZES`. Simulations use small values, so that small maps also fill their messages.
 */
export interface RepairSizes {
  /**
   * Size of a chunk: small enough that building one does not block the event loop, and large enough
   * to make the framing overhead negligible.
   */
  chunkBytes: number
  /** The maximum number of dot ranges in a chunk. */
  chunkRanges: number
  /** The largest atomic pull; `ATOMIC` if absent. */
  atomic?: typeof ATOMIC
  /** With more actors than this, a pull first compares buckets of actors. */
  actorsInline: number
  /** The maximum number of actors in one pull. This bounds the size of `pullOpen`. */
  actorsPerPull: number
  /** A range with at most this many items is listed, not split. */
  listed: number
  /**
   * The maximum number of local items that are compared with the item lists of one message. A range
   * that is almost empty at a new peer may have a million items here.
   */
  compared: number
  /**
   * A peer is in a bulk sync if it lacks at least this many dots, and has received at least this
   * many since a range comparison was last planned. The comparison is then skipped, because it
   * would find only items that are already in flight to the peer.
   */
  fill: number
  /** The maximum number of keys, and of dots, in one `resolve` request. */
  candidates: number
  /** Soft size limit of a `resolved` response: it ends with the key that exceeds the limit. */
  resolvedBytes: number
}

/**
 * Limits of an atomic pull, which the initiator applies in one commit. `items` counts deletes too.
 * It is above the 10,000 changes of the largest write, and low enough that the commit does not
 * block the event loop for long. `bytes` is twice the largest value.
 */
export const ATOMIC = { items: 16_384, bytes: 32 * 1024 * 1024 }

export const SIZES: RepairSizes = {
  chunkBytes: 32 * 1024,
  chunkRanges: 4096,
  actorsInline: 256,
  // Keeps the first message of a pull at about 100 KiB.
  actorsPerPull: 4096,
  listed: 24,
  // Comparing this many items takes a few milliseconds.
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
