/** One attempt to connect, until the link is up. A connection alone does not show whether the two daemons accept each other. */
import type { Connection } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import type { AddressBook } from '../address/address-book.ts'
import { addressWithoutPeerId, parseAddress } from '../address/addresses.ts'
import type { Links } from '../link/links.ts'
import type { Node } from '../node.ts'
import { timeoutSignal } from '../deadlines.ts'
import { dialAny } from '../connect/happy-eyeballs.ts'
import { resolveName } from '../connect/lookup.ts'
import type { DialControl } from './dialler.ts'
import type { PeerId } from '../transport.ts'

interface Parts {
  node: Node
  links: Links
  book: AddressBook
  detectHandshakeStall(peer: PeerId, step: Promise<void>): Promise<void>
}

/** Dials the addresses of one peer, waits for the link, and notes the address that worked. */
export async function dialLink(
  parts: Parts,
  addresses: readonly string[],
  timeoutMs: number,
  closing: AbortSignal,
  control?: DialControl,
): Promise<PeerId> {
  const { links } = parts
  const connection = await connect(parts, addresses, timeoutMs, closing, control)
  const peer = connection.remotePeer.toString()
  await parts.detectHandshakeStall(peer, links.whenUp(peer))
  const carrier = links.connectionTo(peer)
  if (carrier !== undefined && carrier !== connection) {
    // The address did not name the peer. It was linked already, or it dialled us in the meantime.
    connection.close().catch((error: Error) => connection.abort(error))
  }
  return peer
}

/** A peer that is already connected, or that connects to us at the same moment, is not dialled again. */
async function connect(
  { node, book }: Parts,
  addresses: readonly string[],
  timeoutMs: number,
  closing: AbortSignal,
  control: DialControl | undefined,
): Promise<Connection> {
  const named = parseAddress(addresses[0] ?? '').peer
  const open = named === undefined ? undefined : findOpenConnection(node, named)
  if (open !== undefined) return open
  const { signal, clear } = timeoutSignal(timeoutMs, closing, control?.cancelled)
  const dial = node.services.rawTransport.dial
  const { address, connection } = await dialAny(
    dial,
    addresses,
    signal,
    resolveName,
    control,
  ).finally(clear)
  book.markSeen(connection.remotePeer.toString(), [addressWithoutPeerId(address)])
  return connection
}

function findOpenConnection(node: Node, peer: PeerId): Connection | undefined {
  return node.getConnections(peerIdFromString(peer)).find(({ status }) => status === 'open')
}
