/**
 * Discovery on the local network by mDNS: the daemons of a fleet find each other without a configured address.
 *
 * Every few seconds each daemon asks who offers the service of its fleet, and answers with its own peer id and addresses.
 * The name of the service is derived from the cluster id, so that fleets on the same network do not find each other. The
 * name is no secret, and anybody could answer. So an address from mDNS is only tried, with backoff, and the peer there must
 * pass the handshake like any other. The dial loop limits how many addresses it remembers of peers that were never met.
 *
 * Only addresses of private networks are announced, on every network of the machine. The network must carry multicast
 * between the machines (UDP port 5353, group 224.0.0.251). Routers, many clouds and some wireless networks do not.
 */
import { mdns } from '@libp2p/mdns'
import type { MulticastDNSComponents } from '@libp2p/mdns'
import type { PeerInfo, Startable } from '@libp2p/interface'
import type { Packet } from 'dns-packet'
import { BOOK_ADDRESSES_PER_PEER_MAX } from '../address/address-book.ts'
import { addressWithoutPeerId, isLoopback, isDialable } from '../address/addresses.ts'
import type { Log } from '../../log.ts'
import { Multicast } from './multicast.ts'
import type { Node } from '../node.ts'
import { overrideMdnsSend } from '../libp2p/patches/mdns.ts'
import type { PeerId } from '../transport.ts'

export interface Discovery {
  start(): Promise<void>
  stop(): Promise<void>
}

const NO_MULTICAST =
  'daemons on the local network are not found: this machine cannot send multicast; retrying'

export function createMdnsDiscovery(
  node: Node,
  service: string,
  intervalMs: number,
  found: (peer: PeerId, addresses: string[]) => void,
  log: Log,
): Discovery {
  // Outside of libp2p: inside, it would put every announced peer into its store, including any number of untrusted ones.
  const addressManager = { getAddresses: () => node.getMultiaddrs() }
  const components = { addressManager, logger: node.logger } as MulticastDNSComponents
  const serviceTag = `_${service}._udp.local`
  const created = mdns({ serviceTag, interval: intervalMs })(components)
  const announcer = created as typeof created & Startable
  const multicast = new Multicast()
  let isWarningMuted = false
  const send = (packet: Packet): void => {
    multicast.send(packet).then(
      () => {
        isWarningMuted = false
      },
      (error: unknown) => {
        if (!isWarningMuted) log.warn({ err: error }, NO_MULTICAST)
        isWarningMuted = true
      },
    )
  }
  const onPeer = ({ detail }: CustomEvent<PeerInfo>): void => {
    const addresses = filterUsableAddresses(detail.multiaddrs.map(String))
    if (addresses.length > 0) found(detail.id.toString(), addresses)
  }
  announcer.addEventListener('peer', onPeer)
  return {
    start: async () => {
      try {
        await announcer.start()
      } catch (error) {
        // Bootstrap addresses and the address book still work.
        log.warn({ err: error }, 'daemons on the local network are not searched for')
        return
      }
      overrideMdnsSend(announcer, serviceTag, send)
    },
    stop: async () => {
      announcer.removeEventListener('peer', onPeer)
      await announcer.stop()
      // Questions that are being sent fail now. That is normal.
      isWarningMuted = true
      multicast.close()
    },
  }
}

/** The loopback address of another machine is useless here. A daemon with only that one runs on this machine. */
function filterUsableAddresses(announced: readonly string[]): string[] {
  const addresses = announced.filter(isDialable).map(addressWithoutPeerId)
  const elsewhere = addresses.filter((address) => !isLoopback(address))
  return (elsewhere.length > 0 ? elsewhere : addresses).slice(0, BOOK_ADDRESSES_PER_PEER_MAX)
}
