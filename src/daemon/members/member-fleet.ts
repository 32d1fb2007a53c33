/** The fleet as a member has it: links with other members, their list, and the search for them at the start. */
import type { Formation, PeerId, Status } from '../../api/daemon.ts'
import type { DaemonConfig } from '../../config/config.ts'
import { readAddress } from '../../net/address/address-text.ts'
import type { FleetTransport } from '../../net/fleet-transport.ts'
import type { Fleet } from '../fleet.ts'
import type { HostedMap } from '../maps/hosted-map.ts'
import type { HostedMaps, MapSource } from '../maps/hosted-maps.ts'
import type { FleetAdmin } from './fleet-admin.ts'
import { awaitFormation, formationOf } from './formation.ts'
import { greet } from './greet.ts'
import { search } from './search.ts'

export interface MemberFleetParts {
  config: DaemonConfig
  transport: FleetTransport
  membership: FleetAdmin
  maps: MapSource
}

export class MemberFleet implements Fleet {
  readonly self: PeerId
  readonly membership: FleetAdmin
  readonly maps: MapSource
  readonly publishPubsub: Fleet['publishPubsub']
  endSearch: () => void = () => undefined
  readonly #config: DaemonConfig
  readonly #transport: FleetTransport
  #default!: HostedMap

  constructor({ config, transport, membership, maps }: MemberFleetParts) {
    this.self = transport.self
    this.membership = membership
    this.maps = maps
    this.publishPubsub = config.gossip.enabled
      ? (bytes) => transport.publishPubsub(bytes)
      : undefined
    this.#config = config
    this.#transport = transport
  }

  async start(maps: HostedMaps): Promise<void> {
    this.#default = maps.default
    await this.membership.startRoster()
  }

  search(): void {
    const { bootstrap, bootstrapExpect } = this.#config
    const searched = (): void => this.#default.driver.handle({ type: 'searched' })
    this.endSearch =
      bootstrapExpect === undefined
        ? search(this.#transport, bootstrap, searched)
        : awaitFormation(() => this.#formation(), searched)
  }

  async connect(address: string): Promise<PeerId> {
    const { driver } = this.#default
    driver.handle({ type: 'joining' })
    const peer = await this.#transport.connect(readAddress(address))
    await greet(driver, this.#transport, peer)
    return peer
  }

  status(): Partial<Status> {
    const members = this.membership.summary(this.#default.driver.map.hasKinds)
    const formation = this.#formation()
    const roster = this.membership.roster?.summary()
    return { members, ...(formation && { formation }), ...(roster && { roster }) }
  }

  #formation(): Formation | undefined {
    const { bootstrapExpect } = this.#config
    if (bootstrapExpect === undefined || this.#default.completeness().state !== 'syncing')
      return undefined
    const endpoints = this.#transport.bootstrapEndpoints()
    return formationOf(bootstrapExpect, this.membership.entries(), endpoints)
  }
}
