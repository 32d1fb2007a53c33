/** The answers of the core about convergence, with the known peers that are not connected added for operators. */
import type { Convergence, FleetConvergence } from '../../core/answers.ts'
import type { Converged, ConvergedFleet } from '../../api/daemon.ts'
import type { KnownPeer } from '../../api/membership.ts'

/** How many peers that the answer does not cover are listed. */
const UNLINKED_NAMED_MAX = 100

/**
 * @param known the other members
 * @param expected whether peers are configured or remembered
 */
export function convergedView(
  result: Convergence,
  known: readonly Pick<KnownPeer, 'peer' | 'linked'>[],
  expected: boolean,
): Converged {
  const unlinked = known.filter(({ linked }) => !linked).map(({ peer }) => peer)
  const alone = result.peers.length === 0
  const isMissed = alone && (expected || known.length > 0)
  const reason = isMissed ? 'alone' : result.reason
  const { asOf, durationMs, peers } = result
  return {
    converged: result.converged && !isMissed,
    asOf: Math.floor(asOf),
    durationMs,
    peers,
    unlinked: unlinked.slice(0, UNLINKED_NAMED_MAX),
    ...(reason === undefined ? {} : { reason }),
  }
}

/** @param known the other members */
export function convergedFleetView(
  result: FleetConvergence,
  known: readonly Pick<KnownPeer, 'peer' | 'linked'>[],
  expected: boolean,
): ConvergedFleet {
  const { converged, asOf, durationMs, count, members, laggards } = result
  const named = new Set([...members, ...laggards.map(({ peer }) => peer)])
  const unreached = known.map(({ peer }) => peer).filter((peer) => !named.has(peer))
  const isMissed = count === 1 && (expected || known.length > 0)
  return {
    converged: converged && !isMissed,
    asOf: Math.floor(asOf),
    durationMs,
    count,
    members,
    laggards,
    // One answer lists only so many peers, so the others that were reached are not known by name.
    unreached: members.length < count ? [] : unreached.slice(0, UNLINKED_NAMED_MAX),
    ...(isMissed ? { reason: 'alone' as const } : {}),
  }
}
