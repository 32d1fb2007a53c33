/**
 * What a replica may do in its role. The engine's components test these properties, never the role
 * itself.
 *
 * Rules: docs/internals/maps.md
 */
import type { MapRole } from '../../api/maps.ts'
import type { EngineOptions } from './settings.ts'

interface RolePolicy {
  /**
   * Whether the replica never writes: neither for clients, nor for background work such as garbage
   * collection (L6 no-reader-dots).
   */
  isReadOnly: boolean
  /**
   * Whether the replica mirrors a single upstream daemon, which may itself be behind. The upstream
   * never pulls from it, so the replica initiates the first anti-entropy session. It has no other
   * peer against which to check its data, write order and clock.
   */
  followsUpstream: boolean
  /**
   * Whether the replica relays other daemons' gossip (N2 map-channels). If so, it also sends peers
   * its neighbour list, so that they can skip redundant relays (`gossip/neighbours.ts`).
   */
  forwardsGossip: boolean
  /**
   * Whether this daemon is a leaf with write access to the map. A leaf is an edge daemon that has
   * only some maps. A writing leaf exchanges changes with a single upstream daemon, has no other
   * link, and stores no member list.
   */
  isWritingLeaf: boolean
}

export interface MapPolicy extends RolePolicy {
  /** Whether the map is not `default`. Exception: always false on a read-only replica. */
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
