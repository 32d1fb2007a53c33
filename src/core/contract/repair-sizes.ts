/**
 * Batch sizes of anti-entropy. The sender chooses them, well within the receiver's limits. Daemons
 * use `SIZES`. Simulations use small values, so that small maps also fill their messages.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
export interface RepairSizes {
  /**
   * Size of a chunk: small enough that building one does not block the event loop, and large enough
   * to make the framing overhead negligible.
   */
  chunkBytes: number
  /** The maximum number of dot ranges in a chunk. */
  chunkRanges: number
  /** The maximum item count and bytes of a pull that is applied in one commit. Default: `ATOMIC`. */
  atomic?: CommitLimit
  /** The gaps that a full replica may have beyond one for each item. Default: `SPARE_GAPS`. */
  spareGaps?: number
  /**
   * The intervals of an actor beyond which its record in the store lags during a pull. Default:
   * `EXACT_INTERVALS_MAX`.
   */
  exactIntervals?: number
  /** The encoded size from which a counter has a summary. Default: `SUMMARY_BYTES`. */
  summaryBytes?: number
  /** The most shards in the item that an increment writes. Default: `SHARDS_PER_ITEM`. */
  shardsPerItem?: number
  /** A differing bucket with more actors is split. Default: `UNSPLIT_ACTORS_MAX`. */
  unsplitActors?: number
  /** If the context has more actors than this, a pull first compares hashes of buckets of actors. */
  actorsInline: number
  /**
   * The maximum number of actors in one page of a context. This bounds the size of the messages that
   * open a pull.
   */
  actorsPerPull: number
  /**
   * In range reconciliation, a range with at most this many items is sent as a list of its items,
   * instead of being split further.
   */
  listed: number
  /**
   * Bounds the CPU time of range reconciliation: at most this many local items are compared per
   * message from the peer. A range that holds a few items on a new peer may hold a million here.
   */
  compared: number
  /**
   * The threshold, in dots, for recognizing a peer that is filling its replica in bulk. Such a peer
   * lacks at least this many dots, and has reduced its lag by at least as many since the last
   * check. Range reconciliation then waits, because it would find only items that the peer is about
   * to get.
   */
  fill: number
  /** The maximum number of keys, and of dots, that one request may query the peer about. */
  candidates: number
  /**
   * Soft size limit of the response to a query about keys. The response ends with the key that
   * exceeds the limit.
   */
  resolvedBytes: number
}

export interface CommitLimit {
  items: number
  bytes: number
}

/**
 * The largest pull that is applied atomically, in one commit.
 * - `items` counts additions and removals. The limit fits the largest write (10,000 of them), yet
 *   keeps the commit from blocking the event loop for long.
 * - `bytes` is twice the maximum size of a value.
 */
export const ATOMIC: CommitLimit = { items: 16_384, bytes: 32 * 1024 * 1024 }

export const SIZES: RepairSizes = {
  chunkBytes: 32 * 1024,
  chunkRanges: 4096,
  actorsInline: 256,
  // Keeps a page at about 100 KiB.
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

/** The most keys in a `chunk` or `resolved` message. A member disconnects a leaf that sends more. */
export const MESSAGE_KEYS_MAX = 4096
