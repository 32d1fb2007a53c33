/**
 * A CRDT delta: one mutation as it travels between daemons, and how it merges into another replica.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Change } from './change.ts'
import type { Dot, Item } from '../items/item.ts'
import type { WriteSpan } from './watermarks/watermarks.ts'

/** Maximum number of dots that one mutation supersedes. A larger delete is split. */
export const SUPERSEDES_MAX = 256

/**
 * One replicated mutation. `item` is absent for a delete, and for an announcement: a delta whose
 * item is too large for gossip and must be pulled.
 */
export interface Delta {
  dot: Dot
  item?: Item | undefined
  supersedes: readonly Dot[]
  /** If the item is too large for gossip and only announced: its encoded size in bytes. Else 0. */
  announcedBytes: number
  /** Whether this is a delete by garbage collection, not by a client (E17 lost-extension-alarm). */
  isCollected?: boolean
  /**
   * The write that this delta belongs to. Absent if the writer runs an old release that does not
   * order writes.
   */
  write?: WriteSpan | undefined
  /**
   * Only in a daemon's first delta after a restart: its last dot before the restart
   * (O3 run-chaining).
   */
  follows?: Dot | undefined
}

/**
 * Applies the deltas of one write, and returns whether all of them were. The memory check uses the
 * net growth of the whole write. So a full replica still accepts a RENAME, whose delete frees the
 * memory that its put needs.
 */
export function applyDeltas(change: Change, deltas: readonly Delta[]): boolean {
  const skippedBefore = change.replica.memory.itemsLeftOut
  if (deltas.length === 1) applyDelta(change, deltas[0]!)
  else {
    const items = deltas.flatMap(({ item }) => item ?? [])
    const superseded = (): Item[] =>
      deltas.flatMap(({ supersedes }) => findItemsByDots(change, supersedes))
    change.addItemsCheckingMemoryOnce(items, superseded, () => {
      for (const delta of deltas) applyDelta(change, delta)
    })
  }
  // Checking the dots is not enough. If delta A is skipped for lack of memory and a later delta
  // supersedes A's item, then A's dot counts as seen although A was never applied.
  return (
    change.replica.memory.itemsLeftOut === skippedBefore &&
    deltas.every(({ dot }) => change.covers(dot.actor, dot.counter))
  )
}

/** Merges a delta received by gossip. The merge is commutative and idempotent. */
export function applyDelta(change: Change, delta: Delta): void {
  // A delta that only announces a large item is not applied: otherwise the superseded values would
  // disappear before their replacement arrives (R5 atomic-replacement). A pull fetches the item
  // together with its removals.
  if (delta.announcedBytes > 0) return
  const { dot, item } = delta
  if (!change.covers(dot.actor, dot.counter)) {
    if (item === undefined) change.markSeenIfRoom(dot)
    else if (!change.takeIfReplaced(item)) {
      if (!hasMemoryForDelta(change, item, delta.supersedes)) return
      change.add(item)
    }
  }
  // Apply the removals even if this delta's dot was already seen. For example, a later delta that
  // supersedes this one may have arrived first, which marked the dot as seen but applied nothing
  // else of this delta.
  for (const superseded of delta.supersedes) {
    const stored = change.findItemByDot(superseded.actor, superseded.counter)
    if (stored !== undefined) {
      change.remove(stored)
      change.removalCauses.set(stored, delta.isCollected === true ? 'collector' : 'command')
      if (item === undefined) change.logRemoval(dot, stored)
    }
    // The item is removed in any case, so that a full replica gets the deletes that make room.
    change.markSeenIfRoom(superseded)
  }
}

/**
 * Whether a delta's item fits the memory limit. If not, the whole delta is ignored, so the items
 * that it supersedes stay. Anti-entropy later replaces them in one step (R5 atomic-replacement).
 */
function hasMemoryForDelta(change: Change, item: Item, supersedes: readonly Dot[]): boolean {
  return change.hasMemoryForItem(
    item,
    () => findItemsByDots(change, supersedes),
    () => change.siblings(item.key),
  )
}

export function findItemsByDots(change: Change, dots: readonly Dot[]): Item[] {
  return dots.flatMap(({ actor, counter }) => change.findItemByDot(actor, counter) ?? [])
}
