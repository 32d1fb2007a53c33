/** What an operator sees and changes of the fleet on a running daemon: its members, the allow list and the network key. */
import { readKeyFile } from '../../config/key-file.ts'
import type { NetworkKey } from '../../config/key-file.ts'
import type { MemberEntry } from '../../core/members/member-entry.ts'
import type { PeerState } from '../../core/engine/status.ts'
import { HearsayError } from '../../errors.ts'
import type {
  AllowView,
  HungUp,
  KnownPeer,
  Member,
  Membership,
  MemberSummary,
  NetworkKeyView,
} from '../../api/membership.ts'
import type { AllowChange } from '../../api/requests.ts'
import type { FleetTransport } from '../../net/fleet-transport.ts'
import type { Log } from '../../log.ts'
import type { Neighbour, PeerId, Transport } from '../../net/transport.ts'
import type { FleetRoster } from '../../roster/fleet-roster.ts'
import type { AllowList } from './allow-list.ts'
import type { CoreDriver } from '../engine/core-driver.ts'
import type { HealthMonitor } from '../health/health-monitor.ts'
import type { PeerStateDurations } from '../health/peer-monitor.ts'
import { countDotsPeerLacks } from '../health/status.ts'
import type { MapMembership } from './map-membership.ts'
import { isHiddenFromLists } from './member-states.ts'
import type { LinkedMember } from './member-states.ts'
import type { Members } from './members.ts'

export interface FleetAdminParts {
  transport: FleetTransport
  /** Configured addresses. */
  bootstrap: readonly string[]
  allow: AllowList
  roster?: FleetRoster
  members: Members
  /** The network key that the daemon was started with, and its file. */
  key: { file: string; key: NetworkKey } | undefined
  log: Log
}

export class FleetAdmin implements Membership, MapMembership {
  readonly #parts: FleetAdminParts

  constructor(parts: FleetAdminParts) {
    this.#parts = parts
  }

  get roster(): FleetRoster | undefined {
    return this.#parts.roster
  }

  known(): KnownPeer[] {
    const linked = new Set(this.#linkedPeers())
    return this.#parts.transport.addressBookEntries().map((entry) => ({
      ...entry,
      linked: linked.has(entry.peer),
    }))
  }

  /** Begins to track the members. The transport must run until `stop`. */
  start(
    driver: Pick<CoreDriver, 'peers' | 'dotCount' | 'handle'>,
    health: Pick<HealthMonitor, 'peerStateDurations'>,
  ): void {
    const { members, allow, transport, bootstrap } = this.#parts
    members.list.describe({ secrets: transport.acceptedSecretIds() })
    members.start({
      transport,
      bootstrap,
      allows: (peer) => allow.allows(peer) && this.roster?.network.admits(peer) !== false,
      isRemoved: (peer) => this.roster?.network.isRemoved(peer) === true,
      linked: () => linkedMembers(transport, driver, health),
      dots: () => driver.dotCount,
      tick: () => driver.handle({ type: 'tick' }),
    })
  }

  /** Called when the shutdown begins. With `isLeavingFleet`, announces a permanent departure. */
  onStopping(isLeavingFleet: boolean): void {
    this.#parts.members.onStopping(isLeavingFleet)
  }

  longAbsentMembers(): Member[] {
    return this.#parts.members.longAbsentMembers()
  }

  expectsPeers(): boolean {
    return this.#parts.members.expectsPeers()
  }

  /** The member list, with this daemon. */
  memberListEntries(): MemberEntry[] {
    return [...this.#parts.members.list.entries()]
  }

  async stop(): Promise<void> {
    await this.#parts.members.stop()
  }

  refreshMembers(): void {
    this.#parts.members.refresh()
  }

  /** What an operator has seen outlasts a crash or a lost link, so a report begins with a refresh. */
  members(): Member[] {
    this.refreshMembers()
    return this.#parts.members.all()
  }

  summariseMembers(): MemberSummary {
    this.refreshMembers()
    return this.#parts.members.summarise()
  }

  forget(peer: PeerId, { fleet = false }: { fleet?: boolean } = {}): void {
    const { members, transport, log } = this.#parts
    if (peer === transport.self) {
      throw new HearsayError(
        'UNKNOWN_PEER',
        'that is this daemon itself; to take it out of the fleet: "hearsay leave"',
      )
    }
    const entry = members.list.get(peer)
    // What was forgotten here may still be missed elsewhere.
    const isListed =
      entry === undefined
        ? members.longAbsentMembers().some((one) => one.peer === peer)
        : fleet || !(entry.isForgotten || isHiddenFromLists(entry))
    if (!transport.forget(peer) && !isListed) {
      throw new HearsayError('UNKNOWN_PEER', `peer ${peer} is not known; \`members\` lists who is`)
    }
    members.forget(peer, fleet)
    log.info({ peer, fleet }, 'member forgotten')
  }

  forgetUnknown(): boolean {
    const { members, log } = this.#parts
    if (!members.forgetUnknown()) return false
    log.info({}, 'the fleet of the restored backup is no longer expected')
    members.refresh()
    return true
  }

  allowList(): AllowView {
    return this.#parts.allow.currentState()
  }

  async changeAllowList(change: AllowChange): Promise<AllowView & HungUp> {
    const { allow, transport, log } = this.#parts
    const leaves = (): PeerId[] => transport.connectedLeaves().map(({ peer }) => peer)
    await allow.change(change, () => [...this.#linkedPeers(), ...leaves()])
    const hungUp = transport.disconnectDisallowedPeers()
    const view = allow.currentState()
    log.info({ inForce: view.inForce, peers: view.peers.length, hungUp }, 'allow list changed')
    return { ...view, hungUp }
  }

  networkKey(): NetworkKeyView {
    const { transport, members, key } = this.#parts
    // The secret of the user is no network key, and is not rotated.
    if (key === undefined)
      return { labels: [], peers: this.#linkedPeers().map((peer) => ({ peer, labels: [] })) }
    const others = this.members().flatMap(({ peer = '', state }) => {
      if (state !== 'known') return []
      const record = members.list.get(peer)?.record
      return [record?.isProxy === false ? { peer, labels: [...record.secrets] } : { peer }]
    })
    return {
      ...(others.length === 0 ? {} : { others }),
      labels: transport.acceptedSecretIds(),
      peers: this.#linkedPeers().map((peer) => {
        const labels = transport.secretIdsAcceptedBy(peer)
        return labels === undefined ? { peer } : { peer, labels }
      }),
    }
  }

  reloadNetworkKey(): NetworkKeyView & HungUp {
    const { key, transport, members, log } = this.#parts
    if (key === undefined) {
      const message = 'this daemon was started without a network key, so there is none to reload'
      throw new HearsayError('BAD_KEY_FILE', message)
    }
    const { clusterId, fingerprintKey, secrets } = readKeyFile(key.file)
    const same =
      Buffer.compare(clusterId, key.key.clusterId) === 0 &&
      Buffer.compare(fingerprintKey, key.key.fingerprintKey) === 0
    if (!same) {
      throw new HearsayError(
        'BAD_KEY_FILE',
        `${key.file} is the key of another fleet than this daemon's, which keeps the secrets it has: only the list ` +
          'of secrets may differ from what the daemon was started with',
      )
    }
    const hungUp = transport.replaceSecrets(secrets)
    members.list.describe({ secrets: transport.acceptedSecretIds() })
    members.refresh()
    log.info({ labels: transport.acceptedSecretIds(), hungUp }, 'network key reloaded')
    return { ...this.networkKey(), hungUp }
  }

  #linkedPeers(): PeerId[] {
    return this.#parts.transport.neighbours().map(({ peer }) => peer)
  }
}

export function linkedMembers(
  transport: Pick<Transport, 'neighbours'>,
  driver: Pick<CoreDriver, 'peers'>,
  health: Pick<HealthMonitor, 'peerStateDurations'>,
): LinkedMember[] {
  const peers = driver.peers()
  return transport
    .neighbours()
    .flatMap((one) => toLinkedMember(one, peers.get(one.peer), health.peerStateDurations(one.peer)))
}

/** Empty unless the neighbour has said hello: until then it may still be refused. */
function toLinkedMember(
  neighbour: Neighbour,
  peer: PeerState | undefined,
  times: PeerStateDurations,
): LinkedMember[] {
  if (peer?.hello === undefined) return []
  const { dots, dotsBehind = 0 } = peer
  const { name, release } = peer.hello
  const member = { ...neighbour, name, ...(release === undefined ? {} : { release }) }
  if (dots === undefined) return [member]
  const behind = countDotsPeerLacks(peer)
  // The times are those of this daemon: it is ahead of a member that is behind.
  const lag = {
    behind,
    ...(behind === 0 ? {} : { behindMs: times.aheadMs ?? 0 }),
    ...(dotsBehind === 0 ? {} : { ahead: dotsBehind, aheadMs: times.behindMs ?? 0 }),
  }
  return [{ ...member, dots: dots.seen, lag }]
}
