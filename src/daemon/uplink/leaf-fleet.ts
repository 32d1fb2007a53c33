/** The fleet as a leaf has it: one link to a member, and the roster. Rules: docs/internals/maps.md */
import type { LeafStatus, Member, Membership, NamedPeer, PeerId, Status } from '../../api/daemon.ts'
import type { DaemonConfig } from '../../config/config.ts'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import type { LeafNetwork } from '../../net/leaf-links/leaf-network.ts'
import type { FleetRoster } from '../../roster/fleet-roster.ts'
import { measureVolume } from '../../store/volume.ts'
import { VERSION } from '../../version.ts'
import type { Fleet, FleetHost } from '../fleet/fleet.ts'
import type { HostedMaps } from '../maps/hosted-maps.ts'
import type { RosterMaps } from '../maps/roster-maps.ts'
import { summariseMembers } from '../members/member-states.ts'
import { LeafHealthReporter } from './leaf-health-reporter.ts'
import { ResyncScheduler } from './resync-scheduler.ts'

export interface LeafNodeFleetParts {
  config: DaemonConfig
  network: LeafNetwork
  roster: FleetRoster
  maps: RosterMaps
  log: Log
}

export class LeafNodeFleet implements Fleet {
  readonly self: PeerId
  readonly membership: Membership
  readonly maps: RosterMaps
  readonly #parts: LeafNodeFleetParts
  #resyncs: ResyncScheduler | undefined
  #reporter: LeafHealthReporter | undefined
  #hosted: HostedMaps | undefined

  constructor(parts: LeafNodeFleetParts) {
    const { roster } = parts
    const refuse = (): never => {
      throw roster.notAMemberError()
    }
    this.self = parts.network.self
    this.maps = parts.maps
    this.membership = {
      roster,
      known: () => [],
      members: () => this.#members(),
      forget: refuse,
      forgetUnknown: refuse,
      allowList: refuse,
      changeAllowList: () => Promise.reject(roster.notAMemberError()),
      networkKey: refuse,
      reloadNetworkKey: refuse,
    }
    this.#parts = parts
  }

  async start({ maps, survey, fatal }: FleetHost): Promise<void> {
    const { config, network, roster, log } = this.#parts
    this.#hosted = maps
    this.maps.followRoster(maps)
    const resyncs = new ResyncScheduler(
      maps,
      (name) => this.maps.wantedMaps().get(name)?.resyncs ?? 0,
      log,
    )
    this.#resyncs = resyncs
    roster.onChange(() => resyncs.startDueResyncs())
    const recheckAllowed = (): PeerId[] => {
      network.applyRosterPermissions()
      return []
    }
    await roster.start({
      transport: { addresses: () => [], disconnectDisallowedPeers: recheckAllowed },
      members: { all: () => this.#members() },
    })
    // The maps first: the member offers their channels as soon as the link is up.
    await maps.reconcileWithRoster()
    const reporter = new LeafHealthReporter({
      problems: () => survey.problems(),
      volume: () => measureVolume(config.data).catch(() => undefined),
      send: () => network.sendHealthReport(),
    })
    this.#reporter = reporter
    await network.start({
      report: () => reporter.buildReport(),
      duplicateIdentity: (member) => fatal(this.#duplicateIdentityError(member)),
    })
    resyncs.startDueResyncs()
  }

  /** A leaf is never the first of its fleet. */
  startPeerSearch(): void {}

  onStopping(): void {
    this.#resyncs?.stop()
    this.#reporter?.stop()
  }

  async stop(): Promise<void> {
    await this.#parts.roster.stop()
    await this.#parts.network.close()
  }

  connect(address: string): Promise<PeerId> {
    return this.#parts.network.transportOf('default').connect(address)
  }

  hasMaps(): boolean {
    return true
  }

  leafNodesWithAccessTo(map: string): NamedPeer[] {
    return this.#parts.roster.leafNodesWithAccessTo(map)
  }

  listLeafNodes(): never {
    throw new HearsayError('NOT_A_MEMBER', 'a leaf sees no other leaves: ask a member')
  }

  queryRemoteLeafSyncStates(): Promise<never[]> {
    return Promise.resolve([])
  }

  statusFields(): Partial<Status> & Pick<Status, 'members'> {
    const roster = this.#parts.roster.summary()
    const members = summariseMembers(this.#members())
    return { members, leaf: this.#linkStatus(), ...(roster && { roster }) }
  }

  #linkStatus(): LeafStatus {
    const { member, failure } = this.#parts.network.status()
    if (member === undefined) return failure === undefined ? {} : { failure }
    const isCutOff = member.impairment === 'cut-off'
    return { member: { ...member, name: this.#nameOf(member.peer), isCutOff } }
  }

  #nameOf(member: PeerId): string {
    return this.#parts.roster.listedMembers().find(({ peer }) => peer === member)?.name ?? member
  }

  #duplicateIdentityError(member: PeerId): HearsayError {
    return new HearsayError(
      'DUPLICATE_IDENTITY',
      `the member ${this.#nameOf(member)} says that another process, which has run for longer, has this leaf's peer id ${this.self}: one data directory is a copy of the other`,
    )
  }

  /** A member says its release in the hello of each map. */
  #memberVersionField(member: PeerId): { release?: string } {
    const release = this.#hosted?.servedMaps()[0]?.driver.peers().get(member)?.hello?.release
    return release === undefined ? {} : { release }
  }

  /** A leaf sees only its own member. Without one, all are away. */
  #members(): Member[] {
    const { config, network, roster } = this.#parts
    const { member, failure } = network.status()
    const self: Member = {
      peer: this.self,
      name: config.name,
      release: VERSION,
      addresses: [],
      state: 'self',
    }
    const others = roster.listedMembers().flatMap((listed): Member[] => {
      if (member === undefined)
        return [{ ...listed, addresses: [], state: 'away', ...(failure && { reason: failure }) }]
      return listed.peer === member.peer
        ? [
            {
              ...listed,
              ...this.#memberVersionField(member.peer),
              addresses: [member.address],
              state: 'linked',
            },
          ]
        : []
    })
    return member === undefined ? [...others, self] : [self, ...others]
  }
}
