/**
 * The state from which this run of the daemon allocates dots.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import type { ActorId } from './bytes.ts'

export interface WriterState {
  actor: ActorId
  /** The sequence number of the latest dot that this actor has allocated. */
  head: number
  /**
   * An LRU cache of this actor's latest increments (K7 shard-continuity). The key is the internal
   * key of a counter, hash field or score. The value is the sequence number of the increment's dot.
   */
  counted?: Map<string, number>
  /** The total length of the keys in `counted`, tracked to limit that cache's memory. */
  countedBytes?: number
}

/**
 * Limits of `WriterState.counted`. Eviction is safe: an increment that finds no entry for its key
 * at worst starts a new counter shard instead of adding to the old one (K7 shard-continuity).
 */
const CACHE_ENTRIES_MAX = 65_536
const CACHE_BYTES_MAX = 2 * 1024 * 1024
/** Eviction shrinks the cache to this fraction of its limits. */
const KEPT_SHARE = 15 / 16

export function cacheLastIncrementDot(
  writer: WriterState,
  incrementedKey: string,
  dotCounter: number,
): void {
  const counted = (writer.counted ??= new Map())
  let bytes =
    (writer.countedBytes ?? 0) + (counted.delete(incrementedKey) ? 0 : incrementedKey.length)
  counted.set(incrementedKey, dotCounter)
  if (counted.size > CACHE_ENTRIES_MAX || bytes > CACHE_BYTES_MAX) {
    // Evict many entries at once. Each new iteration of a Map first skips all deleted entries, so
    // evicting one entry per call would be slow.
    for (const oldest of counted.keys()) {
      if (counted.size <= KEPT_SHARE * CACHE_ENTRIES_MAX && bytes <= KEPT_SHARE * CACHE_BYTES_MAX)
        break
      counted.delete(oldest)
      bytes -= oldest.length
    }
  }
  writer.countedBytes = bytes
}
