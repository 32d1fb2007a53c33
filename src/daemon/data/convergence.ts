/** The answers of the core about convergence, with the known peers that are not connected added for operators. */
import type {
  ConvergenceResult,
  FleetConvergenceResult,
} from '../../core/contract/query-results.ts'
import type { Converged, ConvergedFleet, ConvergedLeaves, NamedPeer } from '../../api/daemon.ts'
import type { KnownPeer } from '../../api/membership.ts'

/** An answer lists at most this many of the peers that it does not cover. */
const UNLINKED_NAMED_MAX = 100

/** What another member reports of a leaf that is linked to it. */
export interface LeafSyncState {
  peer: string
  standing: string
  lacking?: number
  missingMs?: number
}

/** Another daemon that may write the map. */
export interface RemoteWriter extends Pick<KnownPeer, 'peer' | 'linked'> {
  leaf?: NamedPeer | undefined
}

/** Leaves are often offline, so a daemon that lacks only them is not cut off. */
const isMember = ({ leaf }: RemoteWriter): boolean => leaf === undefined

function disconnectedLeafWriters(known: readonly RemoteWriter[], absent: readonly string[]) {
  const named = new Set(absent.slice(0, UNLINKED_NAMED_MAX))
  const leaves = known.flatMap(({ peer, leaf }) => (leaf && named.has(peer) ? [leaf] : []))
  return leaves.length > 0 && { absentWriters: leaves }
}

/**
 * @param known the other members
 * @param expectsPeers whether peers are configured or remembered
 */
export function toPeerConvergenceReport(
  result: ConvergenceResult,
  known: readonly RemoteWriter[],
  expectsPeers: boolean,
): Converged {
  const unlinked = known.filter(({ linked }) => !linked).map(({ peer }) => peer)
  const alone = result.peers.length === 0
  const isCutOff = alone && (expectsPeers || known.some(isMember))
  const reason = isCutOff ? 'alone' : result.reason
  const { asOf, durationMs, peers } = result
  return {
    converged: result.converged && !isCutOff,
    asOf: Math.floor(asOf),
    durationMs,
    peers,
    unlinked: unlinked.slice(0, UNLINKED_NAMED_MAX),
    ...disconnectedLeafWriters(known, unlinked),
    ...(reason === undefined ? {} : { reason }),
  }
}

/** @param known the other members */
export function toFleetConvergenceReport(
  result: FleetConvergenceResult,
  known: readonly RemoteWriter[],
  expectsPeers: boolean,
): ConvergedFleet {
  const { converged, asOf, durationMs, count, members, laggards } = result
  const named = new Set([...members, ...laggards.map(({ peer }) => peer)])
  const unreached = known.map(({ peer }) => peer).filter((peer) => !named.has(peer))
  const isCutOff = count === 1 && (expectsPeers || known.some(isMember))
  return {
    converged: converged && !isCutOff,
    asOf: Math.floor(asOf),
    durationMs,
    count,
    members,
    laggards,
    // One answer lists only so many peers, so the others that were reached are not known by name.
    unreached: members.length < count ? [] : unreached.slice(0, UNLINKED_NAMED_MAX),
    ...disconnectedLeafWriters(known, members.length < count ? [] : unreached),
    ...(isCutOff ? { reason: 'alone' as const } : {}),
  }
}

/**
 * @param peerReport covers the connected writers
 * @param otherLeaves the connected readers, and the leaves of other members
 */
export function toLeafConvergenceReport(
  peerReport: Converged,
  otherLeaves: readonly LeafSyncState[],
  rosterLeaves: readonly NamedPeer[],
  mayLeavesBeOffline: boolean,
): ConvergedLeaves {
  const writers = new Map(peerReport.peers.map(({ peer, there }) => [peer, there]))
  const rest = new Map<string, LeafSyncState>()
  // A leaf that has just moved may be named twice. One confirmation is enough.
  for (const one of otherLeaves)
    if (rest.get(one.peer)?.standing !== 'has-all') rest.set(one.peer, one)
  const standingOf = (peer: string) => (writers.get(peer) ?? rest.get(peer))?.standing
  const absent = rosterLeaves.filter(({ peer }) => standingOf(peer) === undefined)
  const confirmed = rosterLeaves.filter(({ peer }) => standingOf(peer) === 'has-all').length
  const laggards = rosterLeaves.flatMap(({ peer, name }) => {
    const { standing: why, ...lag } = rest.get(peer) ?? { standing: 'has-all' }
    return why === 'has-all' || writers.has(peer) ? [] : [{ ...lag, peer, name, why }]
  })
  const areAllThere = mayLeavesBeOffline || absent.length === 0
  return {
    ...peerReport,
    converged: peerReport.converged && laggards.length === 0 && areAllThere,
    leaves: { listed: rosterLeaves.length, confirmed, laggards, absent },
  }
}
