/** Network events: changes and messages of peers for the map, and what clients of other daemons published. */
import { decodeGossip, isSubscriptionList } from '../../core/gossip/codec.ts'
import type { Hash } from '../../core/items/item.ts'
import { HearsayError } from '../../errors.ts'
import type { GossipVerdict, PeerId, Transport, TransportHandlers } from '../../net/transport.ts'
import type { CoreDriver } from './core-driver.ts'

/** The Redis server follows the network of each map, for Pub/Sub. */
export interface PubsubPort {
  /** A member has connected, which may not know the subscriptions here yet. */
  reannounceSubscriptionsSoon(): void
  /** Takes a Pub/Sub payload of another daemon. False if it is malformed. */
  receive(author: string, bytes: Uint8Array): boolean
}

export interface NetworkEventsHost {
  driver: CoreDriver
  transport: Transport
  hash: Hash
  /** If false, gossip is ignored. */
  isGossipEnabled: boolean
  /** Called when a peer connects. */
  onPeerConnected(peer: PeerId): void
  /** For Pub/Sub. Absent until the sockets for Redis clients are open, and if none serves the map. */
  redis(): PubsubPort | undefined
  fatal(error: HearsayError): void
}

export function createTransportHandlers(host: NetworkEventsHost): TransportHandlers {
  const { driver, transport, isGossipEnabled } = host
  return {
    linkUp: (peer, _address, role) => {
      host.onPeerConnected(peer)
      if (role !== undefined && role !== 'member')
        return driver.handle({ type: 'linkUp', peer, role })
      const link = transport.neighbours().find((neighbour) => neighbour.peer === peer)
      driver.handle({ type: 'linkUp', peer, dialled: link?.direction === 'outbound' })
      host.redis()?.reannounceSubscriptionsSoon()
    },
    linkDown: (peer, _reason, silentMs = 0) =>
      driver.handle({ type: 'linkDown', peer, ...(silentMs === 0 ? {} : { silentMs }) }),
    message: (peer, bytes) => driver.handle({ type: 'message', peer, bytes }),
    progress: (peer) => driver.handle({ type: 'linkProgress', peer }),
    gossipSkipped: (peer) => driver.handle({ type: 'gossipSkipped', peer }),
    suspect: (peer, isSuspect) => driver.handle({ type: 'linkSuspect', peer, isSuspect }),
    gossip: (author, bytes, from) => {
      if (!isGossipEnabled) return 'ignore'
      const deltas = decodeGossip(bytes, host.hash)
      if (deltas === undefined) return 'reject'
      if (!driver.view.isGreeted(from)) return 'ignore'
      driver.queue({ type: 'gossip', author, deltas, bytes: bytes.length })
      const relayTo = driver.view.relayTargets(author, bytes, from)
      return relayTo.length === 0 ? 'ignore' : { relayTo }
    },
    pubsub: (author, bytes, from) => {
      if (!isGossipEnabled || !driver.view.isGreeted(from)) return 'ignore'
      if (host.redis()?.receive(author, bytes) === false) return 'reject'
      return routePubsub(driver.view, author, bytes, from)
    },
    // The earlier process continues. The later one needs its own identity.
    duplicateIdentity: (address, startedLater) => {
      if (startedLater) host.fatal(duplicateIdentityError(transport.self, address))
    },
  }
}

/**
 * Pub/Sub follows the relay rule, as writes do. A list of subscriptions is repeated, but no
 * anti-entropy brings a message that a dead relay has lost, so that is worth more copies.
 */
export function routePubsub(
  view: Pick<CoreDriver['view'], 'needsForwarding' | 'relayTargets'>,
  author: PeerId,
  bytes: Uint8Array,
  from: PeerId,
): GossipVerdict {
  if (!view.needsForwarding(author)) return 'ignore'
  const relayTo = view.relayTargets(author, undefined, from)
  if (!isSubscriptionList(bytes)) return { relayTo, isRedundant: true }
  return relayTo.length === 0 ? 'ignore' : { relayTo }
}

function duplicateIdentityError(peerId: PeerId, address: string): HearsayError {
  return new HearsayError(
    'DUPLICATE_IDENTITY',
    `another process at ${address} runs under this daemon's peer id ${peerId}: one data directory is a copy of the other`,
  )
}
