/** Member lists for simulated fleets, kept over restarts as a daemon keeps them. */
import { MemberList } from '../../src/core/members/member-list.ts'
import type { MapWriter } from '../../src/core/members/member-entry.ts'
import type { MemberListOptions } from '../../src/core/members/member-list.ts'
import type { Now } from '../../src/core/base/now.ts'
import type { SimNetwork } from './sim-network.ts'
import type { SimNode } from './sim-node.ts'
import { quickHash } from './quick-hash.ts'

export function listOptions(peer: string, forgetAfterMs?: number): MemberListOptions {
  return { self: { peer, name: peer, release: '1.0.0' }, hash: quickHash, forgetAfterMs }
}

export class MemberLists {
  readonly #lists = new Map<SimNode, MemberList>()
  /** The nodes that have `members.leaveOnStop`. */
  readonly disposable = new Set<SimNode>()
  readonly #forgetAfterMs: number | undefined

  constructor(forgetAfterMs?: number) {
    this.#forgetAfterMs = forgetAfterMs
  }

  /** The list for a new run of the node. */
  open(node: SimNode, now: Now): MemberList {
    const stored = [...(this.#lists.get(node)?.entries() ?? [])].map((entry) => ({
      ...entry,
      peer: entry.record.peer,
      record: entry.record.bytes,
      lastSeen: entry.isReachable ? now.wall : entry.lastSeen,
    }))
    const silent = (this.#lists.get(node)?.silent() ?? []).map(({ record, ...times }) => ({
      ...times,
      peer: record.peer,
      record: record.bytes,
      isSilent: true,
    }))
    const options = listOptions(node.id, this.#forgetAfterMs)
    const list = new MemberList(
      { ...options, self: { ...options.self, leavesOnStop: this.disposable.has(node) } },
      [...stored, ...silent],
      now,
    )
    this.#lists.set(node, list)
    return list
  }

  /** The list of a named map, which is not stored. */
  openNamed(node: SimNode, holders: readonly MapWriter[], now: Now): MemberList {
    const list = new MemberList(listOptions(node.id, this.#forgetAfterMs), [], now)
    list.setMapWriters(holders, now)
    this.#lists.set(node, list)
    return list
  }

  of(node: SimNode): MemberList {
    return this.#lists.get(node)!
  }

  reachableFrom(node: SimNode): string[] {
    const entries = [...this.of(node).entries()]
    return entries.flatMap(({ record, isReachable }) => (isReachable ? [record.peer] : [])).sort()
  }

  /** Undefined if each running node counts exactly those as reachable to which links lead. */
  difference(fleet: { peers: SimNode[]; network: SimNetwork<SimNode> }): string | undefined {
    const components = new Map<SimNode, Set<SimNode>>()
    for (const node of fleet.peers.filter(({ awake }) => awake)) {
      const connected = components.get(node) ?? componentOf(fleet.network, node)
      if (!components.has(node)) for (const one of connected) components.set(one, connected)
      const real = Array.from(connected, ({ id }) => id).sort()
      const listed = this.reachableFrom(node).join()
      if (listed !== real.join()) return `${node.id} reaches ${real.join()}, and lists ${listed}`
    }
    return undefined
  }
}

/** The node, and the members and writing leaves to which links lead from it. */
export function componentOf(network: SimNetwork<SimNode>, node: SimNode): Set<SimNode> {
  const connected = new Set([node])
  for (const one of connected)
    for (const peer of network.peersOf(one)) if (peer.role !== 'reader') connected.add(peer)
  return connected
}
