/**
 * The member list of a named map (N3 holder-list). The roster says who is in it, so it has no file.
 * The core does its upkeep, so it has no timer.
 *
 * Rules: docs/internals/maps.md#writers
 */
import type { Member } from '../../api/membership.ts'
import type { NamedPeer } from '../../api/roster.ts'
import { MemberCensus } from '../../core/members/census.ts'
import { MemberList } from '../../core/members/member-list.ts'
import type { MemberListOptions } from '../../core/members/member-list.ts'
import type { PeerId, Transport } from '../../net/transport.ts'
import type { HealthMonitor } from '../health/health-monitor.ts'
import { readSystemClocks } from '../base/now.ts'
import { linkedMembers } from './fleet-admin.ts'
import type { Driver, MapMembership } from './map-membership.ts'
import { buildMemberList } from './member-states.ts'

export interface MapMembersOptions extends Omit<MemberListOptions, 'keeps'> {
  /** That of the map. */
  transport: Pick<Transport, 'addresses' | 'neighbours'>
  /** The members of the roster, and the leaves that may write the map. */
  holders(): NamedPeer[]
  isLeaf(peer: PeerId): boolean
  /** By the list of the map `default`, which a leaf does not have. */
  isGone?(peer: PeerId): boolean
}

export class MapMembers implements MapMembership {
  readonly list: MemberList
  readonly #options: MapMembersOptions
  #running: { driver: Driver; health: Pick<HealthMonitor, 'peerStateDurations'> } | undefined

  constructor(options: MapMembersOptions) {
    this.#options = options
    this.list = new MemberList(options, [], readSystemClocks())
    this.refreshMapWriters()
  }

  start(driver: Driver, health: Pick<HealthMonitor, 'peerStateDurations'>): void {
    this.#running = { driver, health }
    driver.handle({ type: 'tick' })
  }

  refreshMapWriters(): void {
    const options = this.#options
    const { revision } = this.list
    const holders = options.holders().map(({ peer, name }) => {
      return { peer, name, isLeaf: options.isLeaf(peer), isGone: options.isGone?.(peer) === true }
    })
    this.list.setMapWriters(holders, readSystemClocks())
    if (this.list.revision !== revision) this.#running?.driver.handle({ type: 'tick' })
  }

  members(): Member[] {
    if (this.#running === undefined) return []
    const { driver, health } = this.#running
    const { self, transport } = this.#options
    // A reader has a link too, but is no peer of the engine.
    const linked = linkedMembers(transport, driver, health)
    return buildMemberList({
      self: self.peer,
      addresses: transport.addresses(),
      now: readSystemClocks(),
      dots: driver.dotCount,
      entries: [...this.list.entries()],
      linked: new Map(linked.map((member) => [member.peer, member])),
      notes: new Map(),
      failures: [],
      book: new Map(),
      allows: () => true,
    })
  }

  /** Every holder is listed. */
  longAbsentMembers(): Member[] {
    return []
  }

  /** Leaves are often offline, so a member does not count on them. */
  expectsPeers(): boolean {
    return new MemberCensus(this.list).expectsMembers()
  }

  /** A leaf may write for as long as the roster lists it, also offline. So only its removal ends the wait for it. */
  onStopping(isLeavingFleet: boolean): void {
    if (isLeavingFleet && this.list.self.isLeaf !== true) this.list.describe({ isGone: true })
  }

  stop(): Promise<void> {
    this.#running = undefined
    return Promise.resolve()
  }
}
