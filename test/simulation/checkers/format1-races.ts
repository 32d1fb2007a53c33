/** Which commands race in data format 1, where the TTL of a key is kept in each of its values. */
import type { Dot } from '../../../src/core/dots/dot.ts'
import type { Exchange } from '../../harness/redis-fleet.ts'
import { modelDoes } from '../../harness/redis-model.ts'
import { surelyKnows } from './knowledge.ts'
import type { Stamp } from './knowledge.ts'

export interface Change {
  stamp: Stamp
  wall: number
  /** The last dot of its node when it was acknowledged. */
  last: Dot
  /** It writes the values of its key again, with another TTL. */
  rewrites: boolean
  /** It adds to a key that shows nothing, and replaces nothing. */
  creates: boolean
  /** Of what it writes. The reset of a counter has none. */
  deadline: number
}

/** Undefined for a command without an effect. */
export function changeOf(stamp: Stamp, last: Dot, exchange: Exchange): Change | undefined {
  const { words, before, after, wall, format } = exchange
  const [{ does }] = modelDoes(words, before, wall, format)
  if (does === 'nothing') return undefined
  return {
    stamp,
    wall,
    last,
    rewrites: does === 'expire',
    creates: before.subkeys.size === 0 && does !== 'replace' && does !== 'remove',
    deadline: does === 'remove' ? Infinity : after.deadline,
  }
}

/** @param hadApplied whether the node of `later` had applied the writes up to a dot, when it ran that command */
export function race(earlier: Change, later: Change, hadApplied: (dot: Dot) => boolean): boolean {
  // Each node purges by itself, so another one may still hold the expired predecessor.
  if (later.creates && earlier.deadline <= later.wall) return true
  if (surelyKnows(later.stamp.knew, earlier.stamp) || hadApplied(earlier.last)) return false
  return earlier.rewrites || later.rewrites || earlier.deadline !== later.deadline
}
