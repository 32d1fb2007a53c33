/**
 * The search for members that no path reaches, by a daemon that has enough links. The members of a site
 * can have enough among themselves, and would otherwise never dial their hub again.
 *
 * It runs in rounds, with backoff since the last link was lost. So a daemon that has lost none has its
 * rounds at random times, and a large fleet does not rush at a member that restarts.
 */
import { shuffled } from './neighbourhood.ts'

/**
 * The search runs at most this many dials at once. They do not count towards the limit of ordinary dials, because most
 * of them fail.
 */
const SEARCH_DIALS_MAX = 8

export interface Unreached {
  /** Whether the peer is configured or has had a link. The addresses of other peers may be private to another site. */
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
  // Dials to unproven peers often time out, so they begin only while half of the slots are free for proven ones, such
  // as a hub.
  const oneUnproven = dialling < SEARCH_DIALS_MAX / 2 ? shuffled(unproven, random).slice(0, 1) : []
  const inTurn = proven.sort((a, b) => a.searchedAt - b.searchedAt)
  return [...oneUnproven, ...inTurn].slice(0, SEARCH_DIALS_MAX - dialling)
}
