/**
 * The search for members that no path reaches, by a daemon that has enough links. The members of a site
 * can have enough among themselves, and would otherwise never dial their hub again.
 *
 * It runs in rounds, with backoff since the last link was lost. So a daemon that has lost none has its
 * rounds at random times, and a large fleet does not rush at a member that restarts.
 */
import { shuffled } from './neighbourhood.ts'

/** Dials of the search at the same time. They take no slot of the dial loop, because most are in vain. */
const SEARCH_DIALS_MAX = 8

export interface Unreached {
  /** It is configured, or was a neighbour. The addresses of others may be private to another site. */
  isProven: boolean
  /** Monotonic time of the latest dial by the search. */
  searchedAt: number
}

/** Whom one round dials: one stranger, and the proven ones in turn. `dialling` is left from earlier rounds. */
export function selectForSearch<T extends Unreached>(
  unreached: readonly T[],
  dialling: number,
  random: () => number,
): T[] {
  const unproven = unreached.filter(({ isProven }) => !isProven)
  const proven = unreached.filter(({ isProven }) => isProven)
  // Dials that time out must leave room for a hub.
  const oneUnproven = dialling < SEARCH_DIALS_MAX / 2 ? shuffled(unproven, random).slice(0, 1) : []
  const inTurn = proven.sort((a, b) => a.searchedAt - b.searchedAt)
  return [...oneUnproven, ...inTurn].slice(0, SEARCH_DIALS_MAX - dialling)
}
