/** The network of a daemon with several maps: each map has a transport of its own, and all share the connections. */
import type { MapAccess } from '../api/maps.ts'
import type { PeerId, Transport } from './transport.ts'

export interface MapNetwork {
  /**
   * The transport of one map, until its `close`. Its links lead to the connected members and leaves that hold the map too.
   * `start` and `close` of a named map open and close only its channels.
   */
  transportOf(map: string): Transport
  /** The roster has changed. Ends the channels that it forbids or whose role it changes, and opens those that it allows. */
  applyRosterPermissions(): void
}

/** What the network needs to know of the roster's leaves. */
export interface Grants {
  isLeaf(peer: PeerId): boolean
  /** Undefined if the peer is no leaf, or may not hold the map. */
  accessOf(leaf: PeerId, map: string): MapAccess | undefined
  /** The maps that a leaf may hold. None for any other peer. */
  mapsOf(leaf: PeerId): Iterable<string>
}
