/** What a map needs of its member list. `default` has `fleet-admin.ts`, a named map `map-members.ts`, and a reader none. */
import type { Member } from '../../api/membership.ts'
import type { CoreDriver } from '../engine/core-driver.ts'
import type { HealthMonitor } from '../health/health-monitor.ts'

export type Driver = Pick<CoreDriver, 'peers' | 'dotCount' | 'handle'>

/** Who else holds a map. */
export interface MapMembership {
  /** Called when the transport runs. */
  start(driver: Driver, health: Pick<HealthMonitor, 'peerStateDurations'>): void
  members(): Member[]
  /** Members that are not listed, although nobody has said that they are gone. */
  longAbsentMembers(): Member[]
  /** Whether having no peer means being cut off. */
  expectsPeers(): boolean
  /** The roster has changed, or a member is gone. */
  refreshMapWriters?(): void
  /** Called when the shutdown begins. With `isLeavingFleet`, announces a permanent departure. */
  onStopping(isLeavingFleet: boolean): void
  stop(): Promise<void>
}

/** A reader keeps no member list (L5 reader-is-no-peer). Without its link it is cut off. */
export const NO_MEMBERS: MapMembership = {
  start: () => undefined,
  members: () => [],
  longAbsentMembers: () => [],
  expectsPeers: () => true,
  onStopping: () => undefined,
  stop: () => Promise.resolve(),
}
