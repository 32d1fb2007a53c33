/** The place of a daemon in its fleet, as a member or as a leaf. */
import type { Membership, NamedPeer, PeerId, Status } from '../api/daemon.ts'
import type { HostedMaps, MapSource } from './maps/hosted-maps.ts'

export interface Fleet {
  readonly self: PeerId
  readonly membership: Membership
  readonly maps: MapSource
  /** Called when `default` runs. From then on the maps follow the roster. */
  start(maps: HostedMaps): Promise<void>
  /** Called when the servers run. Begins to search for the other members, if the daemon may be the first. */
  search(): void
  /** The daemon begins to stop. */
  stopping(): void
  /** Called when only `default` still runs. */
  stop(): Promise<void>
  /** Dials a peer, and remembers its address. Throws BAD_ADDRESS, CONNECT_FAILED. */
  connect(address: string): Promise<PeerId>
  /** Whether the fleet has leaves or named maps. */
  hasMaps(): boolean
  /** The leaves that hold a map, by the roster. */
  leavesOf(map: string): NamedPeer[]
  status(): Partial<Status>
}
