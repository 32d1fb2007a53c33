/**
 * What a replica may do in its role. The engine's components test these properties, never the role
 * itself.
 *
 * Rules: docs/internals/maps.md
 */
import type { MapRole } from '../api/maps.ts'
import type { EngineOptions } from './settings.ts'

interface RolePolicy {
  /**
   * Whether the replica never writes: neither for clients, nor for background work such as garbage
   * collection (L6 no-reader-dots).
   */
  isReadOnly: boolean
  /**
   * Whether the replica mirrors a single upstream daemon, which may itself be behind. Such a
   * replica initiates the first anti-entropy session. It relies on its upstream to confirm that it
   * is fully synced, that it has applied writes in order, and that its clock is right.
   */
  followsUpstream: boolean
  /**
   * Whether the replica forwards gossip, and announces its neighbours for that purpose
   * (N2 map-channels).
   */
  forwardsGossip: boolean
  /**
   * Whether the replica is on a leaf (a daemon with access to only some maps) that may write this
   * map. It replicates both ways with one upstream daemon, has no other link, and stores no member
   * list.
   */
  isWritingLeaf: boolean
}

export interface MapPolicy extends RolePolicy {
  /** Whether this is a writable replica of a map other than `default`. */
  isNamedMap: boolean
}

const BY_ROLE: Record<MapRole, RolePolicy> = {
  member: { isReadOnly: false, followsUpstream: false, forwardsGossip: true, isWritingLeaf: false },
  writer: { isReadOnly: false, followsUpstream: false, forwardsGossip: false, isWritingLeaf: true },
  reader: { isReadOnly: true, followsUpstream: true, forwardsGossip: false, isWritingLeaf: false },
}

export function policyOf({ role = 'member', members }: EngineOptions): MapPolicy {
  return { ...BY_ROLE[role], isNamedMap: role !== 'reader' && members?.hasHolders === true }
}
