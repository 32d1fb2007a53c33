/**
 * The way to the coordinator, which runs fleet-wide checks for all (`shared-fleet-checks.ts`). It
 * is the reachable member with the lowest id. Distances come from the links that member records
 * advertise. A wrong route only costs additional checks.
 */
import type { MemberList } from '../members/member-list.ts'
import { spanningTreeOf } from '../members/spanning-tree.ts'
import type { TreePosition } from '../members/spanning-tree.ts'
import type { Peer } from '../peers/peer.ts'

export class CoordinatorRoute {
  readonly #list: MemberList
  #revision = -1
  #tree: ReadonlyMap<string, TreePosition> = new Map()

  constructor(list: MemberList) {
    this.#list = list
  }

  /** The usable peer that is closest to the coordinator, if one is closer than this daemon. */
  nextHop(peers: Iterable<Peer>): Peer | undefined {
    if (this.#revision !== this.#list.revision) {
      this.#revision = this.#list.revision
      this.#tree = spanningTreeOf(this.#list)
    }
    let best: Peer | undefined
    let shortest = this.#tree.get(this.#list.self.record.peer)?.depth ?? Infinity
    for (const peer of peers) {
      // A leaf is not trusted to speak for others (N4 map-isolation).
      if (!peer.sharesFleetChecks || peer.isLeaf || peer.isSuspect) continue
      const distance = this.#tree.get(peer.id)?.depth ?? Infinity
      if (distance < shortest) [best, shortest] = [peer, distance]
    }
    return best
  }
}
