/**
 * One attempt to link with a peer. It succeeds only when the link is up, because a connection alone does not show
 * whether the two daemons accept each other.
 */
import type { Connection } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import type { AddressBook } from '../address/address-book.ts'
import { addressWithoutPeerId, parseAddress } from '../address/addresses.ts'
import type { Links } from '../link/links.ts'
import type { Node } from '../node.ts'
import { timeoutSignal } from '../deadlines.ts'
import { dialAny } from '../connect/happy-eyeballs.ts'
import type { KnownNames } from '../connect/known-names.ts'
import { REPLACED } from './dialler.ts'
import type { DialControl } from './dialler.ts'
import type { PeerId } from '../transport.ts'

interface Parts {
  node: Node
  links: Links
  book: AddressBook
  names: KnownNames
  detectHandshakeStall(peer: PeerId, step: Promise<void>): Promise<void>
}

/**
 * Dials the addresses of one peer, waits for the link, and notes the address that worked. An unresponsive (*stalled*)
 * link with that peer ends only when both daemons have accepted the new connection.
 */
export async function dialLink(
  parts: Parts,
  addresses: readonly string[],
  timeoutMs: number,
  closing: AbortSignal,
  control?: DialControl,
): Promise<PeerId> {
  const { links } = parts
  const stalledWith = (peer: PeerId | undefined): Connection | undefined =>
    peer !== undefined && control?.isReplaceable(peer) === true
      ? links.connectionTo(peer)
      : undefined
  const named = parseAddress(addresses[0] ?? '').peer
  // The link is replaced even if it recovers during the handshake, because the peer may have given it up by then.
  const stalledBefore = stalledWith(named)
  // A peer that is already connected, or that connects to us at the same moment, is not dialled again.
  const connection =
    findOpenConnection(parts.node, named, stalledBefore) ??
    (await connect(parts, addresses, timeoutMs, closing, control))
  const peer = connection.remotePeer.toString()
  const stalled = stalledBefore ?? stalledWith(peer)
  if (stalled !== undefined && stalled !== connection) links.replace(stalled, connection, REPLACED)
  await parts.detectHandshakeStall(peer, links.whenUp(peer))
  const carrier = links.connectionTo(peer)
  if (carrier !== undefined && carrier !== connection) {
    // This connection is a duplicate: the address had no peer id and led to a linked peer, or the peer dialled first.
    connection.close().catch((error: Error) => connection.abort(error))
  }
  return peer
}

async function connect(
  { node, book, names }: Parts,
  addresses: readonly string[],
  timeoutMs: number,
  closing: AbortSignal,
  control: DialControl | undefined,
): Promise<Connection> {
  const { signal, clear } = timeoutSignal(timeoutMs, closing, control?.cancelled)
  const dial = node.services.rawTransport.dial
  const { address, connection } = await dialAny(
    dial,
    addresses,
    signal,
    names.resolve,
    control?.progress,
  ).finally(clear)
  book.markSeen(connection.remotePeer.toString(), [addressWithoutPeerId(address)])
  return connection
}

function findOpenConnection(
  node: Node,
  peer: PeerId | undefined,
  except: Connection | undefined,
): Connection | undefined {
  const connections = peer === undefined ? [] : node.getConnections(peerIdFromString(peer))
  return connections.find((one) => one.status === 'open' && one !== except)
}
