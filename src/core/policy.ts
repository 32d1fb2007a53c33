/**
 * What a replica may do in its role. The parts test these properties, never the role itself.
 *
 * Rules: docs/internals/maps.md
 */
import type { MapRole } from '../api/maps.ts'
import type { EngineOptions } from './settings.ts'

interface RolePolicy {
  /**
   * Whether it creates no dots, neither for clients nor for its own maintenance
   * (L6 no-reader-dots).
   */
  isReadOnly: boolean
  /**
   * Whether it mirrors one member, which may be behind. It then starts the first session itself,
   * and leaves to that member every verdict on completeness, order and the clock.
   */
  followsMember: boolean
  /**
   * Whether it forwards gossip, and announces its neighbours for that purpose (N2 map-channels).
   */
  forwardsGossip: boolean
  /** Whether it is a peer of its member, but has no other link and stores no member list. */
  isWritingLeaf: boolean
}

export interface MapPolicy extends RolePolicy {
  /** Whether the member list consists of the holders of a named map. A reader has no list. */
  isNamedMap: boolean
}

const BY_ROLE: Record<MapRole, RolePolicy> = {
  member: { isReadOnly: false, followsMember: false, forwardsGossip: true, isWritingLeaf: false },
  writer: { isReadOnly: false, followsMember: false, forwardsGossip: false, isWritingLeaf: true },
  reader: { isReadOnly: true, followsMember: true, forwardsGossip: false, isWritingLeaf: false },
}

export function policyOf({ role = 'member', members }: EngineOptions): MapPolicy {
  return { ...BY_ROLE[role], isNamedMap: role !== 'reader' && members?.hasHolders === true }
}
