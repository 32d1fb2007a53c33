/** The links of a member, as its dialler sees them. */
import type { Connection } from '@libp2p/interface'
import type { AddressBook } from './address/address-book.ts'
import { addressWithoutPeerId } from './address/addresses.ts'
import type { Channels } from './channels/channels.ts'
import type { WatchedLink } from './dial/dialler.ts'
import { socketOf } from './libp2p/patches/sockets.ts'
import type { Links } from './link/links.ts'

export function watchMemberLinks(
  links: Links,
  book: AddressBook,
  channels: Channels,
): () => WatchedLink[] {
  const dialled = new WeakMap<Connection, string>()
  return () =>
    Array.from(links.entries(), ([peer, link]) => {
      const { connection } = link
      const isOutbound = connection.direction === 'outbound'
      if (isOutbound && !dialled.has(connection))
        dialled.set(connection, addressWithoutPeerId(String(connection.remoteAddr)))
      const progress = link.sampleProgress()
      // The named maps have a link of their own on this connection, and would lose their transfers with it.
      const ofMaps = channels.linkTo(peer)?.sampleProgress()
      progress.patienceMs += ofMaps?.patienceMs ?? 0
      progress.fedAt = Math.max(progress.fedAt, ofMaps?.fedAt ?? -Infinity)
      return {
        peer,
        address: dialled.get(connection) ?? book.lastMetAddress(peer),
        isOutbound,
        socket: socketOf(connection),
        progress,
        ping: () => link.sendPing(),
      }
    })
}
