/**
 * A CRDT delta: one mutation as it travels between daemons, and how it merges into another replica.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Change } from './change.ts'
import type { Dot, Item } from './item.ts'
import type { WriteSpan } from '../order/watermarks.ts'

/** Dots that one mutation may replace. A larger delete is several mutations. */
export const SUPERSEDES_MAX = 256

/** `item` is absent for a delete and for an announcement. */
export interface Delta {
  dot: Dot
  item?: Item | undefined
  supersedes: readonly Dot[]
  /** Size of the envelope of an announced item, bytes; 0 if nothing is announced. */
  announcedBytes: number
  /** A delete by garbage collection, not by a client (E17). */
  isCollected?: boolean
  /** The write that it belongs to. Absent if its writer runs a release that keeps no order. */
  write?: WriteSpan | undefined
  /** In the first delta of a run: the last dot of the daemon's previous run (O3). */
  follows?: Dot | undefined
}

/** Applies the deltas of one write. Room is checked for all of them together, so that a full replica can still take a RENAME. */
export function applyDeltas(
  change: Change,
  deltas: readonly Delta[],
): { unexplained: number; isComplete: boolean } {
  const skippedBefore = change.replica.memory.itemsLeftOut
  let unexplained = 0
  if (deltas.length === 1) unexplained = applyDelta(change, deltas[0]!)
  else {
    const items = deltas.flatMap(({ item }) => item ?? [])
    const replaced = (): Item[] => deltas.flatMap(({ supersedes }) => heldOf(change, supersedes))
    change.admitTogether(items, replaced, () => {
      for (const delta of deltas) unexplained += applyDelta(change, delta)
    })
  }
  // The dot of a skipped item is covered if a later delta supersedes it, but its removals are missing.
  const isComplete =
    change.replica.memory.itemsLeftOut === skippedBefore &&
    deltas.every(({ dot }) => change.covers(dot.actor, dot.counter))
  return { unexplained, isComplete }
}

/**
 * Accepts a mutation that came by gossip. The merge is commutative and idempotent.
 *
 * Returns how many more mutations are now unexplained, that is, seen without their effect (R13): a replaced write that never arrived may itself
 * have replaced an item that is still here. It is one less if this is such a write, and it was only late.
 */
export function applyDelta(change: Change, delta: Delta): number {
  // Announced: nothing may change before the item is here. Otherwise the values that it replaces would disappear without a
  // replacement (R5). A pull brings it with everything that belongs to it.
  if (delta.announcedBytes > 0) return 0
  const { dot, item } = delta
  if (item !== undefined && !hasRoomFor(change, item, delta.supersedes)) return 0
  const wasSeen = change.covers(dot.actor, dot.counter)
  let removed = 0
  let missed = 0
  if (!wasSeen) {
    if (item === undefined) change.markSeen(dot.actor, dot.counter)
    else change.add(item)
  }
  // Also when the delta's own dot was covered already: a mark that arrived some other way says nothing of these.
  for (const gone of delta.supersedes) {
    const held = change.held(gone.actor, gone.counter)
    if (held !== undefined) {
      change.remove(held)
      change.removers.set(held, delta.isCollected === true ? 'collector' : 'command')
      if (item === undefined) change.logRemoval(dot, held)
      removed++
    } else if (!change.covers(gone.actor, gone.counter)) missed++
    change.markSeen(gone.actor, gone.counter)
  }
  return wasSeen && removed + missed > 0 ? missed - 1 : missed
}

/** Without room a delta has no effect: what it replaces stays until anti-entropy fetches both (R5). */
function hasRoomFor(change: Change, item: Item, supersedes: readonly Dot[]): boolean {
  if (change.covers(item.actor, item.counter)) return true
  return change.admits(
    item,
    () => heldOf(change, supersedes),
    () => change.siblings(item.key),
  )
}

function heldOf(change: Change, dots: readonly Dot[]): Item[] {
  return dots.flatMap(({ actor, counter }) => change.held(actor, counter) ?? [])
}
