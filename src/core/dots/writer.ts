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
   * An LRU cache: for each incremented value (a counter, hash field or score), by internal key, the
   * sequence number of the dot of this actor's latest increment (K7 shard-continuity).
   */
  counted?: Map<string, number>
  /** Total length of the keys in the cache of latest increments (`counted`). */
  countedBytes?: number
}

/**
 * Capacity of the cache of latest increments. If a CRDT counter's entry is evicted, its next
 * increment at worst starts a new counter shard.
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
