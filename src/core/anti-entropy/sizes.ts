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
  /**
   * The maximum item count and bytes of a pull that is applied in one commit. Default: `ATOMIC`.
   */
  atomic?: typeof ATOMIC
  /**
   * If the context has more actors than this, a pull first compares hashes of buckets of actors.
   */
  actorsInline: number
  /**
   * The maximum number of actors in one pull. This bounds the size of the message that carries the
   * responder's context.
   */
  actorsPerPull: number
  /**
   * In range reconciliation, a range with at most this many items is sent as a list of its items,
   * instead of being split further.
   */
  listed: number
  /**
   * The maximum number of local items to compare with the item lists in one message. Without a
   * limit, a short list from a new peer could be compared with a million local items.
   */
  compared: number
  /**
   * The threshold for a bulk sync, in dots. A peer is in a bulk sync if its lag and its recent
   * progress both reach this threshold. Range reconciliation is then skipped, because it would find
   * only items that are already on their way to the peer.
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
