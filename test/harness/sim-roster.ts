/** The roles and member lists of a simulated fleet, and the engine options that a daemon derives from them. */
import type { CoreEvent } from '../../src/core/contract/events.ts'
import { MemberCensus } from '../../src/core/members/census.ts'
import type { MapWriter } from '../../src/core/members/member-entry.ts'
import type { MemberList } from '../../src/core/members/member-list.ts'
import type { Now } from '../../src/core/base/now.ts'
import type { CoreSettings, EngineOptions } from '../../src/core/contract/settings.ts'
import {
  leafNodeEngineOptions,
  memberEngineOptions,
  namedMapEngineOptions,
} from '../../src/daemon/engine/options.ts'
import type { EngineConfig, EngineEnvironment } from '../../src/daemon/engine/options.ts'
import type { FleetOptions } from './fleet-options.ts'
import { MemberLists } from './member-lists.ts'
import type { SimNode } from './sim-node.ts'

interface RosterHost {
  readonly nodes: readonly SimNode[]
  readonly options: FleetOptions
  readonly settings: CoreSettings
  now(node: SimNode): Now
  dispatch(node: SimNode, event: CoreEvent): void
}

export class SimRoster {
  readonly lists: MemberLists
  /** Members that an operator has removed, and leaves that have lost their grant. */
  readonly removed = new Set<SimNode>()
  readonly #censuses = new Map<SimNode, MemberCensus>()
  readonly #host: RosterHost

  constructor(host: RosterHost) {
    this.#host = host
    this.lists = new MemberLists(host.options.forgetAfterMs)
    const { nodes, writers = 0 } = host.options
    const members = nodes - writers
    for (const leaf of host.nodes.slice(members)) {
      leaf.role = leaf.index < nodes ? 'writer' : 'reader'
      leaf.member = host.nodes[leaf.index % members]
    }
  }

  get isNamed(): boolean {
    return this.#host.options.writers !== undefined
  }

  /** The options for a new run of the node. */
  engineOptions(node: SimNode, environment: EngineEnvironment): EngineOptions {
    const { options, settings } = this.#host
    const config: EngineConfig = {
      ...settings,
      name: node.id,
      first: options.first !== false && node.index === 0,
      connections: { max: Infinity },
    }
    const { role } = node
    const members = role === 'reader' ? undefined : this.#openList(node)
    const ofDefault =
      members === undefined || role === 'writer'
        ? leafNodeEngineOptions(config, environment)
        : memberEngineOptions(config, environment, {
            members,
            census: this.#openCensus(node, members),
            hasPeers: options.nodes > 1,
          })
    if (this.isNamed) return namedMapEngineOptions(ofDefault, { map: ofDefault.map, role, members })
    if (options.isLegacy !== true) return ofDefault
    delete ofDefault.members
    delete ofDefault.census
    return { ...ofDefault, searches: false, first: config.first && node.run === 1 }
  }

  /** `hearsay remove`, which reaches every running node. */
  remove(node: SimNode): void {
    this.removed.add(node)
    for (const other of this.#host.nodes) this.recheck(other)
  }

  /** Applies the removals to a node's member list. */
  recheck(node: SimNode): void {
    if (!node.isOn || node.role === 'reader') return
    const [list, now] = [this.lists.of(node), this.#host.now(node)]
    if (this.isNamed) {
      list.setMapWriters(this.#holders(node), now)
      return this.#host.dispatch(node, { type: 'tick' })
    }
    for (const { id } of this.removed) list.retire(id, now)
    this.#censuses.get(node)?.invalidate()
    this.#host.dispatch(node, { type: 'tick' })
  }

  /** A fleet with a key file, in which each member has the others as bootstrap addresses. */
  #openCensus(node: SimNode, list: MemberList): MemberCensus {
    const others = this.#host.nodes.filter((one) => one !== node && one.role === 'member')
    const census = new MemberCensus(list, {
      mayConnect: () => true,
      isRemoved: () => false,
      rosterMembers: () => [],
      awaitsRestoredFleet: () => false,
      bootstrapLeadsOnlyHere: () =>
        others.length > 0 && others.every((one) => this.removed.has(one)),
    })
    census.begin()
    this.#censuses.set(node, census)
    return census
  }

  #openList(node: SimNode): MemberList {
    const now = this.#host.now(node)
    return this.isNamed
      ? this.lists.openNamed(node, this.#holders(node), now)
      : this.lists.open(node, now)
  }

  /** A leaf has no list of `default`, so it does not learn that a member is gone (N3). */
  #holders({ role }: SimNode): MapWriter[] {
    return this.#host.nodes
      .filter(
        (node) => node.role === 'member' || (node.role === 'writer' && !this.removed.has(node)),
      )
      .map((node) => ({
        peer: node.id,
        name: node.id,
        isLeaf: node.role === 'writer',
        isGone: role === 'member' && this.removed.has(node),
      }))
  }
}
