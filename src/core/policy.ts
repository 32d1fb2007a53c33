/**
 * What a replica may do in its role. The parts test these properties, never the role itself.
 *
 * Rules: docs/internals/maps.md
 */
import type { MapRole } from '../api/maps.ts'
import type { EngineOptions } from './settings.ts'

interface RolePolicy {
  /**
   * Whether the replica creates no dots, neither for clients nor for its own maintenance
   * (L6 no-reader-dots).
   */
  isReadOnly: boolean
  /**
   * Whether the replica mirrors a single member, which may itself be behind. Such a replica
   * initiates the first anti-entropy session. It relies on that member to confirm that it is fully
   * synced, that it has applied writes in order, and that its clock is right.
   */
  followsMember: boolean
  /**
   * Whether the replica forwards gossip, and announces its neighbours for that purpose
   * (N2 map-channels).
   */
  forwardsGossip: boolean
  /**
   * Whether the replica is a leaf with write access. It replicates both ways with its member, but
   * has no other link and stores no member list.
   */
  isWritingLeaf: boolean
}

export interface MapPolicy extends RolePolicy {
  /**
   * Whether this is a map other than `default`. The member list of such a map holds the daemons
   * that may write it. Always false on a read-only leaf, which has no member list.
   */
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
