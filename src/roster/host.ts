/** What the roster, the fleet's signed list of machines and maps, needs of the daemon in which it runs. */
import type { Member } from '../api/membership.ts'
import type { RosterLeaf, RosterMap } from '../api/roster.ts'
import type { Log } from '../log.ts'
import type { FleetTransport } from '../net/fleet-transport.ts'
import type { PeerId } from '../net/transport.ts'
import type { DataDirectory } from '../store/data-dir.ts'

export interface RosterHost {
  data: DataDirectory
  /** The command-line arguments, if the daemon was started by `hearsayd`. */
  commandLine?: readonly string[]
  log: Log
}

/** The parts of the daemon that are created after the roster, and so are passed to `FleetRoster.start`. */
export interface RosterFleet {
  transport: Pick<FleetTransport, 'addresses' | 'disconnectDisallowedPeers'>
  members: { all(): Member[]; refresh?(): void }
  /**
   * Durably creates the first replica of a map. Call it before the map's record is signed, because every other replica
   * waits for an initial sync from a complete one (N1 map-creation). Existing data stays. Throws NOT_READY.
   */
  createMap?(name: string): Promise<void>
  /** The maps that were restored from a backup, and that the roster does not know. */
  restoredMaps?(): Promise<RosterMap[]>
  /** Resolves when the daemon holds the maps that the roster gives it now. */
  applied?(): Promise<void>
  /** The leaves that have been connected since this daemon started. */
  leavesSeen?(): ReadonlyMap<PeerId, Pick<RosterLeaf, 'connected' | 'lastSeen' | 'oldKey'>>
}
