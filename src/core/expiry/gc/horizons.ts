/**
 * What each member can know (E7 member-horizon). A member's *horizon* is an upper bound on the key
 * incarnations that anybody has passed to it. It is *open* while a link or a path leads to the member.
 *
 * A horizon is a bound on timestamps that were in a replica, so it holds whatever the clocks say. Horizons
 * merge by maximum, which lets any daemon hand on what it knows, any number of times.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import {
  keyIncarnationIdOf,
  keyIncarnationIdToDot,
} from '../../data-types/incarnations/key-incarnation.ts'
import { fromBinaryString, toBinaryString } from '../../dots/bytes.ts'
import type { ActorId } from '../../dots/bytes.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'
import { rangeBoundAtTime } from '../../items/range-bound.ts'
import type { Replica } from '../../map/replica.ts'
import type { Horizon as WireHorizon } from '../../wire/messages.ts'

/** Only a wrong clock makes heads. Beyond this many, a later time takes their place. */
const HEADS_MAX = 16
const NO_HEADS: Horizon['heads'] = new Map()

export interface Horizon {
  /** What was created up to this timestamp may be known. */
  ms: number
  /** So may what these actors have created up to these counters, although its timestamp is later. */
  heads: ReadonlyMap<ActorId, number>
}

export const KNOWS_NOTHING: Horizon = { ms: 0, heads: NO_HEADS }
export const MAY_KNOW_ALL: Horizon = { ms: Number.MAX_SAFE_INTEGER, heads: NO_HEADS }

/** The horizon of a member that has all of this replica. */
export function horizonOf(replica: Replica, wall: number, skewMs: number): Horizon {
  let ms = Math.max(0, Math.floor(wall) - 1)
  let newest = ms
  const heads = new Map<ActorId, number>()
  for (const item of replica.fromBound(rangeBoundAtTime(0, ms + 1))) {
    if (item.expiry !== 0) break
    newest = item.ms
    if (newest <= wall + skewMs) ms = newest
    else if (heads.size <= HEADS_MAX) {
      const { actor, counter } = keyIncarnationIdToDot(keyIncarnationIdOf(item))
      heads.set(actor, Math.max(counter, heads.get(actor) ?? 0))
    }
  }
  return heads.size > HEADS_MAX ? { ms: newest, heads: NO_HEADS } : { ms, heads }
}

/** Returns `own` itself if it covers `other`. */
export function mergeHorizons(own: Horizon, other: Horizon): Horizon {
  const later = [...other.heads].filter(([actor, head]) => head > (own.heads.get(actor) ?? 0))
  if (own === MAY_KNOW_ALL || (other.ms <= own.ms && later.length === 0)) return own
  const heads = later.length === 0 ? own.heads : new Map([...own.heads, ...later])
  return heads.size > 4 * HEADS_MAX ? MAY_KNOW_ALL : { ms: Math.max(own.ms, other.ms), heads }
}

export function encodeHorizon({ ms, heads }: Horizon): WireHorizon {
  const dots = Array.from(heads, ([actor, counter]) => ({
    actor: fromBinaryString(actor),
    counter,
  }))
  return { ms, heads: dots }
}

export function decodeHorizon(wire: WireHorizon | undefined): Horizon {
  if (wire === undefined || wire.heads.some(({ actor }) => actor.length !== ACTOR_BYTES))
    return MAY_KNOW_ALL
  const heads = new Map(wire.heads.map(({ actor, counter }) => [toBinaryString(actor), counter]))
  return mergeHorizons(KNOWS_NOTHING, { ms: Math.min(wire.ms, MAY_KNOW_ALL.ms), heads })
}
