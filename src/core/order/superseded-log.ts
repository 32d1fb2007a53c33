/**
 * The log of superseded dots: for each commit, the mutations that it applied in order, and the dots that these superseded.
 *
 * A pull brings items and dead dots, but does not say which of the asker's items the missing mutations removed. This log does, so
 * the removals of a pull are committed with its items (O5). Its entries are a field of those of the change log, and so share their
 * bounds and their storage. Purges and the results of a search never enter it, so it proves each removal that it names (R13).
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import { decodeContext, encodeContext, gather } from '../dots/codec.ts'
import type { DotRange } from '../dots/codec.ts'
import type { ContextPart } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Range } from '../dots/intervals.ts'
import type { Replica } from '../map/replica.ts'
import { Superseded } from '../wire/messages.ts'

/** The most intervals in one answer. They take a few hundred kilobytes. */
const INTERVALS_MAX = 65_536

export function encodeLogEntry(by: ContextPart, dots: ContextPart): Uint8Array {
  return Superseded.encode({ by: encodeContext(by), dots: encodeContext(dots) })
}

function decodeLogEntry(bytes: Uint8Array): { by: ContextPart; dots: ContextPart } | undefined {
  try {
    const wire = Superseded.decode(bytes)
    const [by, dots] = [decodeContext(wire.by), decodeContext(wire.dots)]
    return by && dots && { by, dots }
  } catch {
    return undefined
  }
}

/**
 * The dots that some applied mutations have superseded, and perhaps those of other applied ones. Undefined if the log does not
 * have all of these mutations.
 */
export function supersededBy(
  replica: Replica,
  mutations: ReadonlyMap<ActorId, Range>,
): ContextPart | undefined {
  const missing = new Map(mutations)
  const found: DotRange[] = []
  for (const bytes of replica.changes.supersededLatestFirst()) {
    if (missing.size === 0) break
    const entry = bytes && decodeLogEntry(bytes)
    if (entry === undefined) return undefined
    let isNeeded = false
    for (const [actor, logged] of entry.by) {
      const range = missing.get(actor)
      if (range === undefined) continue
      // `applied` has advanced without the log since this entry.
      if (intervals.head(logged) < range.to) return undefined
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
  const superseded = gather(found)
  return isDead(replica, superseded) ? superseded : undefined
}

/** The list bypasses R13, so a damaged entry must not remove anything: the items have to agree with the log. */
function isDead(replica: Replica, dots: ContextPart): boolean {
  const isSeen = [...dots].every(
    ([actor, set]) => intervals.subtract(set, replica.context.get(actor)).length === 0,
  )
  return isSeen && replica.heldOf(dots).next().done === true
}
