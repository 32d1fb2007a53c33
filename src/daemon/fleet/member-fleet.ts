/** The fleet as a member has it: links with other members, their list, and the search for them at the start. */
import type {
  Formation,
  LeafFilter,
  LeafList,
  LeavesStatus,
  NamedPeer,
  PeerId,
  RosterLeaf,
  Status,
} from '../../api/daemon.ts'
import { DEFAULT_MAP } from '../../api/maps.ts'
import { LEAVES_MAX } from '../../config/config.ts'
import type { DaemonConfig } from '../../config/config.ts'
import { hasDeparted } from '../../core/members/member-entry.ts'
import { parseToMultiaddr } from '../../net/address/address-text.ts'
import type { MemberImpairment } from '../../net/channels/messages.ts'
import type { FleetTransport } from '../../net/fleet-transport.ts'
import { runEverySecond } from '../../util/every-second.ts'
import type { Fleet, FleetHost } from './fleet.ts'
import { listLeaves, summariseLeafProblems } from '../leaf-monitoring/leaf-list.ts'
import type { LeafSources } from '../leaf-monitoring/leaf-list.ts'
import type { LeafNodeTracker } from '../leaf-monitoring/leaf-node-tracker.ts'
import type { LeafSyncState } from '../data/convergence.ts'
import type { HostedMap } from '../maps/hosted-map.ts'
import type { MapSource } from '../maps/hosted-maps.ts'
import type { RosterMaps } from '../maps/roster-maps.ts'
import type { FleetAdmin } from '../members/fleet-admin.ts'
import { pollUntilFleetForms, fleetBootstrapProgress } from '../members/formation.ts'
import { awaitHandshake } from '../members/greet.ts'
import { onBootstrapAddressesTried } from '../members/search.ts'

type FollowedMaps = MapSource &
  Pick<RosterMaps, 'followRoster' | 'refreshMemberLists' | 'findRestoredMapsNotInRoster'>

export interface MemberFleetParts {
  config: DaemonConfig
  transport: FleetTransport
  membership: FleetAdmin
  maps: FollowedMaps
  tracker: LeafNodeTracker
}

export class MemberFleet implements Fleet {
  readonly self: PeerId
  readonly membership: FleetAdmin
  readonly maps: FollowedMaps
  #endSearch: () => void = () => undefined
  #stopPolling: () => void = () => undefined
  readonly #config: DaemonConfig
  readonly #transport: FleetTransport
  readonly #tracker: LeafNodeTracker
  #host: FleetHost | undefined
  #default!: HostedMap

  constructor({ config, transport, membership, maps, tracker }: MemberFleetParts) {
    this.self = transport.self
    this.membership = membership
    this.maps = maps
    this.#config = config
    this.#transport = transport
    this.#tracker = tracker
  }

  async start(host: FleetHost): Promise<void> {
    const { maps } = host
    this.#host = host
    this.#tracker.start(maps, (leaf) => {
      const held = this.membership.roster?.grants.mapsOf(leaf) ?? []
      return host.survey.mapsThatTakeNoWrites(held).filter((map) => this.#mayWrite(leaf, map))
    })
    this.#default = maps.default
    this.maps.followRoster(maps)
    this.#startMembershipPolling()
    await this.membership.roster?.start({
      transport: this.#transport,
      members: {
        all: () => this.membership.members(),
        refresh: () => this.membership.refreshMembers(),
      },
      createMap: (name) => maps.bootstrapNewMap(name),
      restoredMaps: () => this.maps.findRestoredMapsNotInRoster(),
      leavesSeen: () => this.#leafPresence(),
      applied: () => maps.reconcileWithRoster(),
    })
  }

  onStopping(): void {
    this.#endSearch()
    this.#stopPolling()
  }

  async stop(): Promise<void> {
    await this.#tracker.stop()
    await this.membership.roster?.stop()
  }

  /** Tracks the members and the leaves. A member that has left `default` has left every map (N3 holder-list). */
  #startMembershipPolling(): void {
    let known = ''
    this.membership.refreshMembers()
    this.#stopPolling = runEverySecond(() => {
      this.membership.refreshMembers()
      if (!this.hasMaps()) return
      this.#tracker.refreshAndShareStatus()
      const gone = this.membership.memberListEntries().filter(hasDeparted)
      const now = gone.map(({ record }) => record.peer).join()
      if (now !== known) this.maps.refreshMemberLists()
      known = now
    })
  }

  #leafPresence(): Map<PeerId, Pick<RosterLeaf, 'connected' | 'lastSeen' | 'oldKey'>> {
    const seen = this.listLeafNodes().leaves.map(({ peer, lastSeen, problems }) => {
      const here = this.#tracker.isConnectedHere(peer) && { connected: true }
      const oldKey = problems.some(({ kind }) => kind === 'old-key' || kind === 'cannot-adopt')
      const key = oldKey && { oldKey }
      return [peer, { ...(here || (lastSeen !== undefined && { lastSeen })), ...key }] as const
    })
    return new Map(seen)
  }

  listLeafNodes(filter?: LeafFilter): LeafList {
    return this.#listLeaves(this.membership.roster?.leaves() ?? [], filter)
  }

  #listLeaves(listed: LeafSources['listed'], filter?: LeafFilter): LeafList {
    const tracker = this.#tracker
    const sources: LeafSources = {
      listed,
      members: this.membership.members(),
      recordOf: (leaf) => tracker.records.get(leaf),
      isConnectedHere: (leaf) => tracker.isConnectedHere(leaf),
      obeysOldKey: (leaf, admin) => this.membership.roster!.obeysOldKey(leaf, admin),
      roomOf: (map) => this.#host?.maps.find(map)?.driver.memoryUsage,
      skewMs: this.#config.expiry.skew,
      now: Date.now(),
    }
    return listLeaves(sources, filter)
  }

  queryRemoteLeafSyncStates(map: string, withinMs: number): Promise<LeafSyncState[]> {
    return this.#tracker.convergence.queryLeafSyncStates(map, withinMs)
  }

  /** Why a leaf should prefer another member. */
  leafFailoverReason(leaf: PeerId): MemberImpairment | undefined {
    const maps = this.membership.roster?.grants.mapsOf(leaf) ?? []
    return this.#host?.survey.leafFailoverReason(maps, (map) => this.#mayWrite(leaf, map))
  }

  #mayWrite(leaf: PeerId, map: string): boolean {
    return this.membership.roster?.grants.accessOf(leaf, map) === 'write'
  }

  hasMaps(): boolean {
    return this.membership.roster?.hasMapsOrLeaves === true
  }

  leafNodesWithAccessTo(map: string): NamedPeer[] {
    return this.membership.roster?.leafNodesWithAccessTo(map) ?? []
  }

  startPeerSearch(): void {
    const { bootstrap, bootstrapExpect } = this.#config
    const searched = (): void => this.#default.driver.handle({ type: 'searched' })
    this.#endSearch =
      bootstrapExpect === undefined
        ? onBootstrapAddressesTried(this.#transport, bootstrap, searched)
        : pollUntilFleetForms(() => this.#fleetFormationProgress(), searched)
  }

  async connect(address: string): Promise<PeerId> {
    const { driver } = this.#default
    driver.handle({ type: 'joining' })
    const peer = await this.#transport.connect(parseToMultiaddr(address))
    await awaitHandshake(driver, this.#transport, peer)
    return peer
  }

  statusFields(map: string): Partial<Status> & Pick<Status, 'members'> {
    const members = this.membership.summariseMembers()
    const formation = this.#fleetFormationProgress()
    const roster = this.membership.roster?.summary()
    const peerWithRoster = this.membership.roster?.peerWithRoster()
    const leaves = this.hasMaps() && { leaves: this.#leafNodesStatus(map) }
    return {
      members,
      ...(formation && { formation }),
      ...(roster && { roster }),
      ...(peerWithRoster && { peerWithRoster }),
      ...leaves,
    }
  }

  /** `default` reports the problems of all leaves, a named map those of the leaves that hold it. */
  #leafNodesStatus(map: string): LeavesStatus {
    const all = this.membership.roster?.leaves() ?? []
    const peers =
      map === DEFAULT_MAP
        ? undefined
        : new Set(this.leafNodesWithAccessTo(map).map((one) => one.peer))
    const holders = all.filter(({ peer }) => peers?.has(peer) ?? true)
    return {
      listed: all.length,
      problems: summariseLeafProblems(this.#listLeaves(holders).leaves),
      connected: this.#transport.connectedLeaves().length,
      connectedMax: this.#config.connections.leaves ?? LEAVES_MAX,
      olderMembers: [],
    }
  }

  #fleetFormationProgress(): Formation | undefined {
    const { bootstrapExpect } = this.#config
    if (bootstrapExpect === undefined || this.#default.completeness().state !== 'syncing')
      return undefined
    const endpoints = this.#transport.bootstrapEndpoints()
    return fleetBootstrapProgress(bootstrapExpect, this.membership.memberListEntries(), endpoints)
  }
}
