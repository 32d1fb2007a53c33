/**
 * The search for members that no chain of links reaches, by a daemon that has enough links. The members of one site can
 * have enough among themselves, and would otherwise never reconnect to the rest of the fleet.
 *
 * It runs in rounds, whose backoff only the loss of one of the daemon's own links resets. So when a member restarts,
 * the daemons that had no link with it search at unrelated times, and do not all dial it at once.
 */
import { shuffled } from './neighbourhood.ts'

/**
 * The search runs at most this many dials at once. They do not count towards the limit of ordinary dials, because most
 * of them fail.
 */
const SEARCH_DIALS_MAX = 8

export interface Unreached {
  /** A peer is *proven* if it is configured or has had a link. Other peers' addresses may be private to a site. */
  isProven: boolean
  /** Monotonic time of the latest dial by the search. */
  searchedAt: number
}

/**
 * Selects the peers for one round: a random unproven one, and the proven ones in rotation. `dialling` counts the dials
 * of earlier rounds that still run.
 */
export function selectForSearch<T extends Unreached>(
  unreached: readonly T[],
  dialling: number,
  random: () => number,
): T[] {
  const unproven = unreached.filter(({ isProven }) => !isProven)
  const proven = unreached.filter(({ isProven }) => isProven)
  // Dials to unproven peers often time out, so they begin only while half of the slots are free for proven ones.
  const oneUnproven = dialling < SEARCH_DIALS_MAX / 2 ? shuffled(unproven, random).slice(0, 1) : []
  const inTurn = proven.sort((a, b) => a.searchedAt - b.searchedAt)
  return [...oneUnproven, ...inTurn].slice(0, SEARCH_DIALS_MAX - dialling)
}
