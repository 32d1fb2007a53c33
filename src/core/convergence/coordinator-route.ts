/**
 * The way to the coordinator, which runs fleet-wide checks for all (`shared-fleet-checks.ts`). It
 * is the reachable member with the lowest id. Distances come from the links that member records
 * advertise. A wrong route only costs additional checks.
 */
import type { MemberList } from '../members/member-list.ts'
import type { Peer } from '../peers/peer.ts'

export class CoordinatorRoute {
  readonly #list: MemberList
  #revision = -1
  #distances: ReadonlyMap<string, number> = new Map()

  constructor(list: MemberList) {
    this.#list = list
  }

  /** The usable peer that is closest to the coordinator, if one is closer than this daemon. */
  nextHop(peers: Iterable<Peer>): Peer | undefined {
    if (this.#revision !== this.#list.revision) {
      this.#revision = this.#list.revision
      this.#distances = distancesToCoordinator(this.#list)
    }
    let best: Peer | undefined
    let shortest = this.#distances.get(this.#list.self.record.peer) ?? Infinity
    for (const peer of peers) {
      // A leaf is not trusted to speak for others (N4 map-isolation).
      if (!peer.sharesFleetChecks || peer.isLeaf || peer.isSuspect) continue
      const distance = this.#distances.get(peer.id) ?? Infinity
      if (distance < shortest) [best, shortest] = [peer, distance]
    }
    return best
  }
}

/** A breadth-first search from the coordinator. Returns the number of hops by peer id. */
function distancesToCoordinator(list: MemberList): Map<string, number> {
  const members = [...list.entries()].filter(
    ({ isReachable, isLeaf }) => isReachable && isLeaf !== true,
  )
  const peerOf = new Map(members.map(({ shortId, record }) => [shortId, record.peer]))
  const links = new Map(members.map(({ record }): [string, string[]] => [record.peer, []]))
  for (const { record } of members) {
    for (const other of record.links.flatMap((shortId) => peerOf.get(shortId) ?? [])) {
      links.get(record.peer)!.push(other)
      links.get(other)!.push(record.peer)
    }
  }
  const [coordinator] = [...links.keys()].sort()
  const distances = new Map<string, number>(coordinator === undefined ? [] : [[coordinator, 0]])
  for (const [peer, distance] of distances)
    for (const other of links.get(peer)!)
      if (!distances.has(other)) distances.set(other, distance + 1)
  return distances
}
