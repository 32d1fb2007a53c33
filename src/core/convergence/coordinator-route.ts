/**
 * The way to the coordinator, which runs fleet-wide checks for all (`shared-fleet-checks.ts`). It
 * is the reachable member with the lowest id. Distances come from the links that member records
 * advertise. A wrong route only costs additional checks.
 */
import type { MemberList } from '../members/member-list.ts'
import type { Peer } from '../peers/peer.ts'

/** The usable peer that is closest to the coordinator, if one is closer than this daemon. */
export function nextHopToCoordinator(
  { spanningTree, self }: MemberList,
  peers: Iterable<Peer>,
): Peer | undefined {
  let best: Peer | undefined
  let shortest = spanningTree.get(self.record.peer)?.depth ?? Infinity
  for (const peer of peers) {
    // A leaf is not trusted to speak for others (N4 map-isolation).
    if (peer.hello === undefined || peer.isLeaf || peer.isSuspect) continue
    const distance = spanningTree.get(peer.id)?.depth ?? Infinity
    if (distance < shortest) [best, shortest] = [peer, distance]
  }
  return best
}
