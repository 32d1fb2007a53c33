/** Which commands race in data format 1, where the TTL of a key is kept in each of its values. */
import type { Exchange } from '../../harness/redis-fleet.ts'
import { modelDoes } from '../../harness/redis-model.ts'
import { surelyKnows } from './knowledge.ts'
import type { Stamp } from './knowledge.ts'

export interface Change {
  stamp: Stamp
  wall: number
  /** It writes the values of its key again, with another TTL. */
  rewrites: boolean
  /** It adds to a key that shows nothing, and replaces nothing. */
  creates: boolean
  /** Of what it writes. The reset of a counter has none. */
  deadline: number
}

/** Undefined for a command without an effect. */
export function changeOf(stamp: Stamp, exchange: Exchange): Change | undefined {
  const { words, before, after, wall, format } = exchange
  const [{ does }] = modelDoes(words, before, wall, format)
  if (does === 'nothing') return undefined
  return {
    stamp,
    wall,
    rewrites: does === 'expire',
    creates: before.subkeys.size === 0 && does !== 'replace' && does !== 'remove',
    deadline: does === 'remove' ? Infinity : after.deadline,
  }
}

export function race(earlier: Change, later: Change): boolean {
  // Each node purges by itself, so another one may still hold the expired predecessor.
  if (later.creates && earlier.deadline <= later.wall) return true
  if (surelyKnows(later.stamp.knew, earlier.stamp)) return false
  return earlier.rewrites || later.rewrites || earlier.deadline !== later.deadline
}
