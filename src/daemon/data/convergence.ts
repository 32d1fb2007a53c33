/** The answers of the core about convergence, with the known peers that are not connected added for operators. */
import type { Convergence, FleetConvergence } from '../../core/answers.ts'
import type { Converged, ConvergedFleet } from '../../api/daemon.ts'
import type { KnownPeer } from '../../api/membership.ts'

/** An answer lists at most this many of the peers that it does not cover. */
const UNLINKED_NAMED_MAX = 100

/**
 * @param known the other members
 * @param expected whether peers are configured or remembered
 */
export function convergedView(
  result: Convergence,
  known: readonly Pick<KnownPeer, 'peer' | 'linked'>[],
  expectsPeers: boolean,
): Converged {
  const unlinked = known.filter(({ linked }) => !linked).map(({ peer }) => peer)
  const alone = result.peers.length === 0
  const isCutOff = alone && (expectsPeers || known.length > 0)
  const reason = isCutOff ? 'alone' : result.reason
  const { asOf, durationMs, peers } = result
  return {
    converged: result.converged && !isCutOff,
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
  expectsPeers: boolean,
): ConvergedFleet {
  const { converged, asOf, durationMs, count, members, laggards } = result
  const named = new Set([...members, ...laggards.map(({ peer }) => peer)])
  const unreached = known.map(({ peer }) => peer).filter((peer) => !named.has(peer))
  const isCutOff = count === 1 && (expectsPeers || known.length > 0)
  return {
    converged: converged && !isCutOff,
    asOf: Math.floor(asOf),
    durationMs,
    count,
    members,
    laggards,
    // One answer lists only so many peers, so the others that were reached are not known by name.
    unreached: members.length < count ? [] : unreached.slice(0, UNLINKED_NAMED_MAX),
    ...(isCutOff ? { reason: 'alone' as const } : {}),
  }
}
