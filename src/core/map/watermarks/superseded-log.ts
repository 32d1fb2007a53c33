/**
 * The log of superseded dots, which records the items that recent mutations removed. Each commit
 * adds an entry with two sets of dots: its mutations, and the items that they removed. Mutations
 * that were applied out of order are left out.
 *
 * Without this log, a pull could not tell which of the requester's items the pulled mutations have
 * removed. With it, the requester commits those removals together with the pulled items
 * (O5 superseded-log).
 *
 * This log is a part of the change log, and shares its limits. It lists only removals by a known
 * write, which may therefore bypass the mass-deletion guard (R13 removal-guard). Purges of expired
 * items and removals inferred by range reconciliation are never logged.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { decodeContext, encodeContext, groupRangesByActor } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import type { DotsByActor } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Range } from '../../dots/intervals.ts'
import type { Replica } from '../replica.ts'
import { Superseded } from '../../wire/messages.ts'

/** The limit of intervals in one response: a few hundred kilobytes. */
const INTERVALS_MAX = 65_536

export function encodeSupersededLogEntry(mutations: DotsByActor, dots: DotsByActor): Uint8Array {
  return Superseded.encode({ by: encodeContext(mutations), dots: encodeContext(dots) })
}

function decodeSupersededLogEntry(
  bytes: Uint8Array,
): { by: DotsByActor; dots: DotsByActor } | undefined {
  try {
    const wire = Superseded.decode(bytes)
    const [by, dots] = [decodeContext(wire.by), decodeContext(wire.dots)]
    return by && dots && { by, dots }
  } catch {
    return undefined
  }
}

/**
 * Returns the dots that `mutations` superseded; undefined if the log lacks any of `mutations`. An
 * entry covers a whole commit, so the result may include dots that other mutations of the same
 * commit superseded.
 */
export function findSupersededDots(
  replica: Replica,
  mutations: ReadonlyMap<ActorId, Range>,
): DotsByActor | undefined {
  // Reading a full log blocks clients, and is in vain for a peer that is behind its oldest commit.
  const oldest = replica.changes.oldestSupersededDots
  for (const [actor, logged] of (oldest && decodeSupersededLogEntry(oldest))?.by ?? [])
    if (logged[0]! > (mutations.get(actor)?.from ?? Infinity)) return undefined
  const missing = new Map(mutations)
  const found: DotRange[] = []
  for (const bytes of replica.changes.supersededDotsNewestFirst()) {
    if (missing.size === 0) break
    const entry = bytes && decodeSupersededLogEntry(bytes)
    if (entry === undefined) return undefined
    let isNeeded = false
    for (const [actor, logged] of entry.by) {
      const range = missing.get(actor)
      if (range === undefined) continue
      // Older entries have only lower counters of this actor. So if this entry ends below
      // `range.to`, that mutation was never logged.
      if (intervals.maxCounter(logged) < range.to) return undefined
      isNeeded = true
      if (logged[0]! <= range.from) missing.delete(actor)
      else missing.set(actor, { from: range.from, to: logged[0]! - 1 })
    }
    for (const [actor, dots] of isNeeded ? entry.dots : []) {
      for (const range of intervals.rangesOf(dots)) found.push({ actor, ...range })
    }
    if (found.length > INTERVALS_MAX) return undefined
  }
  if (missing.size > 0) return undefined
  const superseded = groupRangesByActor(found)
  return areAllRemoved(replica, superseded) ? superseded : undefined
}

/**
 * Whether this replica has seen all these dots, and stores none of their items. Checked before
 * logged removals are sent to a peer, which applies them without the mass-deletion guard
 * (R13 removal-guard). Otherwise a corrupt log entry could make the peer remove live items.
 */
function areAllRemoved(replica: Replica, dots: DotsByActor): boolean {
  const isSeen = [...dots].every(
    ([actor, set]) => intervals.subtract(set, replica.context.get(actor)).length === 0,
  )
  return isSeen && replica.heldOf(dots).next().done === true
}
