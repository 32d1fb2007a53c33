/** The place of a daemon in its fleet, as a member or as a leaf. */
import type {
  LeafFilter,
  LeafList,
  Membership,
  NamedPeer,
  PeerId,
  Status,
} from '../../api/daemon.ts'
import type { HearsayError } from '../../errors.ts'
import type { MapHealthChecker } from '../maps/map-health-checker.ts'
import type { LeafSyncState } from '../data/convergence.ts'
import type { HostedMaps, MapSource } from '../maps/hosted-maps.ts'

/** The running daemon, as its fleet needs it. */
export interface FleetHost {
  maps: HostedMaps
  survey: MapHealthChecker
  /** Stops the daemon, which must not continue. */
  fatal: (error: HearsayError) => void
}

export interface Fleet {
  readonly self: PeerId
  readonly membership: Membership
  readonly maps: MapSource
  /** Called when `default` runs. From then on the maps follow the roster. */
  start(host: FleetHost): Promise<void>
  /** Called when the servers run. Begins to search for the other members, if the daemon may be the first. */
  startPeerSearch(): void
  /** The daemon begins to stop. */
  onStopping(): void
  /** Called when only `default` still runs. */
  stop(): Promise<void>
  /** Dials a peer, and remembers its address. Throws BAD_ADDRESS, CONNECT_FAILED. */
  connect(address: string): Promise<PeerId>
  /** Whether the fleet has leaves or named maps. */
  hasMaps(): boolean
  /** The leaves that hold a map, by the roster. */
  leafNodesWithAccessTo(map: string): NamedPeer[]
  /** Throws NOT_A_MEMBER. */
  listLeafNodes(filter?: LeafFilter): LeafList
  /** What the leaves of other members have of a map. */
  queryRemoteLeafSyncStates(map: string, withinMs: number): Promise<LeafSyncState[]>
  statusFields(map: string): Partial<Status> & Pick<Status, 'members'>
}
