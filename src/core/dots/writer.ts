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
}

/** For how many cells a run remembers its latest increment. If it forgets one, this only costs a shard. */
const COUNTED_MAX = 65_536

export function rememberCount(writer: Writer, name: string, counter: number): void {
  const counted = (writer.counted ??= new Map())
  counted.delete(name)
  counted.set(name, counter)
  if (counted.size <= COUNTED_MAX) return
  // Many at once: a Map searches past all its deleted entries to find the oldest.
  for (const oldest of counted.keys()) {
    if (counted.size <= COUNTED_MAX - COUNTED_MAX / 16) return
    counted.delete(oldest)
  }
}
