/**
 * The source of this run's dots.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import type { ActorId } from './bytes.ts'

export interface Writer {
  actor: ActorId
  /** The greatest counter that it has used. */
  head: number
  /** Counter of its latest increment of a cell (K7). */
  counted?: Map<string, number>
  /** The size of the names in `counted`. */
  countedBytes?: number
}

/** For how many cells a run remembers its latest increment. If it forgets one, this only costs a shard. */
const COUNTED_MAX = 65_536
const COUNTED_BYTES_MAX = 2 * 1024 * 1024
/** The share of these limits that stays when the oldest are forgotten. */
const KEPT_SHARE = 15 / 16

export function rememberCount(writer: Writer, name: string, counter: number): void {
  const counted = (writer.counted ??= new Map())
  let bytes = (writer.countedBytes ?? 0) + (counted.delete(name) ? 0 : name.length)
  counted.set(name, counter)
  if (counted.size > COUNTED_MAX || bytes > COUNTED_BYTES_MAX) {
    // Many at once: a Map searches past all its deleted entries to find the oldest.
    for (const oldest of counted.keys()) {
      if (counted.size <= KEPT_SHARE * COUNTED_MAX && bytes <= KEPT_SHARE * COUNTED_BYTES_MAX) break
      counted.delete(oldest)
      bytes -= oldest.length
    }
  }
  writer.countedBytes = bytes
}
