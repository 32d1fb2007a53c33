/** What the network and the member list tell each other about peers. */
import type { PeerId } from './transport.ts'

/** Name and version of a peer, as far as they are known. */
export interface PeerNameAndRelease {
  name?: string
  release?: string
}

/** What the member list says of a peer. */
export interface MemberView {
  /** Whether some path leads to the peer. */
  isReachable(peer: PeerId): boolean
  /** Whether the fleet waits for the peer. Its addresses are then kept, however long it is silent. */
  isExpected?(peer: PeerId): boolean
  /** Whether a record names the link to the peer. If it closes, the whole fleet gets new records. */
  isLinkAdvertised?(peer: PeerId): boolean
  /** Whether no advertised path would lead to one of these neighbours without the links to them. */
  isCutSet?(peers: readonly PeerId[]): boolean
  /** Whether the peer has left or was replaced. Then it is not dialled. */
  isPermanentlyGone(peer: PeerId): boolean
}
