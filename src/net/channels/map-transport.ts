/** The transport of one map over channels: its links are the channels of that map. */
import { randomBytes } from 'node:crypto'
import type { MapRole } from '../../api/maps.ts'
import {
  assertSendable,
  GOSSIP_BYTES_MAX,
  createTransportCounters,
  usesRedundancy,
} from '../transport.ts'
import type {
  GossipVerdict,
  Lane,
  Neighbour,
  PeerId,
  Transport,
  TransportCounters,
  TransportHandlers,
} from '../transport.ts'
import type { Channel, ChannelLink } from './channel-link.ts'
import { PAYLOAD_ID_BYTES } from './messages.ts'
import type { Payload } from './messages.ts'

/** How long a leaf has no channel after it sent malformed gossip. */
const REJECTED_PAUSE_MS = 10_000
const TIMER_MS_MAX = 2 ** 31 - 1

/** The network that all maps of a daemon share. */
export interface SharedNetwork extends Pick<Transport, 'self' | 'addresses' | 'connect'> {
  linkTo(peer: PeerId): ChannelLink | undefined
  /** What this daemon is to the map now. */
  ownRole(map: string): MapRole
  started(map: string): void
  wrote(): void
  closed(map: string): void
  /** Whether the payload has passed this daemon before. From now on it has. */
  isCopy(id: Uint8Array): boolean
  mayWrite(author: PeerId, map: string): boolean
  /** The shortest time between the end of a channel and its next offer on the same link. */
  reopenMs: number
  guard<T>(name: string, call: () => T): T | undefined
}

export class MapTransport implements Transport {
  readonly self: PeerId
  readonly #map: string
  readonly #network: SharedNetwork
  readonly #counters: TransportCounters
  readonly #channels = new Map<PeerId, Channel>()
  /** Peers that get no channel until their timer ends, even if they connect again. */
  readonly #blockedPeers = new Map<PeerId, NodeJS.Timeout>()
  /** From `start` to `close`. An engine has one role for its life. */
  #running: { handlers: TransportHandlers; role: MapRole } | undefined
  #wasStarted = false
  #isClosed = false

  constructor(map: string, network: SharedNetwork, counters = createTransportCounters()) {
    this.self = network.self
    this.#map = map
    this.#network = network
    this.#counters = counters
  }

  addresses(): string[] {
    return this.#running === undefined ? [] : this.#network.addresses()
  }

  start(handlers: TransportHandlers): Promise<void> {
    if (this.#wasStarted) return Promise.reject(new TypeError('a transport is started once'))
    this.#wasStarted = true
    this.#running = { handlers, role: this.#network.ownRole(this.#map) }
    this.#network.started(this.#map)
    return Promise.resolve()
  }

  send(peer: PeerId, lane: Lane, bytes: Uint8Array): boolean {
    assertSendable(bytes)
    const channel = this.#channels.get(peer)
    if (channel?.link.send(channel, lane, bytes) !== true) {
      this.#counters.messagesDropped++
      return false
    }
    this.#counters.messagesSent++
    this.#counters.bytesSent += bytes.byteLength
    return true
  }

  publish(bytes: Uint8Array): void {
    this.#publish('gossip', bytes)
  }

  publishPubsub(bytes: Uint8Array): void {
    this.#publish('pubsub', bytes)
  }

  #publish(kind: Payload['kind'], bytes: Uint8Array): void {
    if (this.#running === undefined || bytes.byteLength > GOSSIP_BYTES_MAX) {
      this.#counters.messagesDropped++
      return
    }
    this.#counters.gossipPublished++
    this.#counters.gossipBytesPublished += bytes.byteLength
    this.broadcast(this.self, bytes, kind)
    this.#network.wrote()
  }

  /** Sends a payload on every channel that carries its kind. */
  broadcast(author: PeerId, bytes: Uint8Array, kind: Payload['kind'] = 'gossip'): void {
    if (this.#channels.size === 0 || bytes.byteLength > GOSSIP_BYTES_MAX) return
    this.#forwardPayload({ kind, id: this.#createPayloadId(), author, bytes }, this.self, 'forward')
  }

  async connect(address: string): Promise<PeerId> {
    const peer = await this.#network.connect(address)
    this.#unblockPeerAndReopenChannel(peer)
    return peer
  }

  disconnect(peer: PeerId, reason: string, retryAfterMs: number): void {
    if (this.#running === undefined) return
    const link = this.#network.linkTo(peer)
    // A refused release blocks the link, not the peer: after its upgrade it comes with a new link.
    if (link !== undefined && reason.startsWith('UNKNOWN_VERSION')) link.isVersionRefused = true
    const blockMs = link?.isVersionRefused === true ? 0 : retryAfterMs
    this.#blockChannelTo(peer, Math.max(blockMs, this.#network.reopenMs))
    link?.close(this.#map, reason)
  }

  neighbours(): Neighbour[] {
    return [...this.#channels.values()].map(({ link, role, connectedAt = 0 }) => ({
      ...link.neighbour,
      connectedAt,
      ...(link.isPeerLeaf && { role }),
    }))
  }

  counters(): TransportCounters {
    return { ...this.#counters }
  }

  close(): Promise<void> {
    if (this.#isClosed) return Promise.resolve()
    this.#wasStarted = this.#isClosed = true
    this.#running = undefined
    for (const timer of this.#blockedPeers.values()) clearTimeout(timer)
    this.#network.closed(this.#map)
    this.#channels.clear()
    return Promise.resolve()
  }

  /** The role of this daemon, if the map takes a channel to the peer now. */
  ownRoleUnlessPeerBlocked(peer: PeerId): MapRole | undefined {
    const isRefused = this.#network.linkTo(peer)?.isVersionRefused === true
    return isRefused || this.#blockedPeers.has(peer) ? undefined : this.#running?.role
  }

  onChannelUp(channel: Channel): void {
    const { peer, address } = channel.link.neighbour
    this.#channels.set(peer, channel)
    const role = channel.link.isPeerLeaf ? channel.role : undefined
    this.#callHandler('linkUp', (handlers) => handlers.linkUp(peer, address, role))
  }

  onChannelDown(channel: Channel, reason: string, silentMs: number): void {
    const { peer } = channel.link
    // A peer that closes each channel at once must not keep both ends busy; links have a backoff of their own.
    // Even the shortest pause puts `linkDown` before the next `linkUp`.
    if (this.#running !== undefined && !this.#blockedPeers.has(peer))
      this.#blockChannelTo(peer, channel.link.isUp ? this.#network.reopenMs : 0)
    if (this.#channels.get(peer) !== channel) return
    this.#channels.delete(peer)
    // A channel may end during a call of `send` or `disconnect`. Handlers must not be called from there.
    queueMicrotask(() =>
      this.#callHandler('linkDown', (handlers) => handlers.linkDown(peer, reason, silentMs)),
    )
  }

  onLinkDraining(peer: PeerId): void {
    if (this.#channels.has(peer))
      this.#callHandler('suspect', (handlers) => handlers.suspect?.(peer, true))
  }

  onMessage({ link }: Channel, bytes: Uint8Array): void {
    this.#counters.messagesReceived++
    this.#counters.bytesReceived += bytes.byteLength
    this.#callHandler('message', (handlers) => handlers.message(link.peer, bytes))
  }

  onLinkEvent(channel: Channel, event: 'progress' | 'gossipSkipped'): void {
    const { peer } = channel.link
    if (this.#channels.get(peer) !== channel) return
    this.#callHandler(event, (handlers) => handlers[event]?.(peer))
  }

  onGossip(channel: Channel, received: Payload): void {
    const { kind, bytes } = received
    if (!carriesPayloadKind(channel, kind)) return
    const { link, role } = channel
    const counters = this.#counters
    const { peer: from, isPeerLeaf } = link
    // Of a leaf, only the bytes are taken: it could name another author, or use up the id of another payload.
    const author = isPeerLeaf || received.author === '' ? from : received.author
    if (author === this.self || (!isPeerLeaf && this.#network.isCopy(received.id))) {
      counters.gossipDuplicates++
      return
    }
    counters.gossipReceived++
    counters.gossipBytesReceived += bytes.byteLength
    if ((isPeerLeaf && role === 'reader') || !this.#network.mayWrite(author, this.#map)) {
      counters.gossipTurnedAway++
      return
    }
    const verdict = this.#callHandler(kind, (handlers) => handlers[kind]?.(author, bytes, from))
    if (verdict === 'reject') {
      counters.gossipRejected++
      if (isPeerLeaf) this.disconnect(from, 'it sent malformed gossip', REJECTED_PAUSE_MS)
    } else if (verdict !== undefined) {
      const id = isPeerLeaf ? this.#createPayloadId() : received.id
      this.#forwardPayload({ kind, id, author, bytes }, from, verdict)
      if (isPeerLeaf) this.#network.wrote()
    }
  }

  /** Leaves have no other source, so they get each payload. Members get it as the verdict says. */
  #forwardPayload(payload: Payload, from: PeerId, verdict: GossipVerdict): void {
    const sent = payload.author === this.self ? { ...payload, author: '' } : payload
    const relayTo = new Set(typeof verdict === 'string' ? [] : verdict.relayTo)
    for (const [peer, channel] of this.#channels) {
      if (peer === from || peer === payload.author || !carriesPayloadKind(channel, payload.kind))
        continue
      if (channel.link.isPeerLeaf || usesRedundancy(verdict) || relayTo.has(peer))
        channel.link.sendGossip(channel, sent)
    }
  }

  #createPayloadId(): Uint8Array {
    const id = randomBytes(PAYLOAD_ID_BYTES)
    this.#network.isCopy(id)
    return id
  }

  #blockChannelTo(peer: PeerId, durationMs: number): void {
    clearTimeout(this.#blockedPeers.get(peer))
    const waitMs = Math.min(durationMs, TIMER_MS_MAX)
    this.#blockedPeers.set(
      peer,
      setTimeout(() => this.#unblockPeerAndReopenChannel(peer), waitMs),
    )
  }

  #unblockPeerAndReopenChannel(peer: PeerId): void {
    clearTimeout(this.#blockedPeers.get(peer))
    if (this.#blockedPeers.delete(peer)) this.#network.linkTo(peer)?.openChannelIfWanted(this.#map)
  }

  #callHandler<T>(name: string, call: (handlers: TransportHandlers) => T): T | undefined {
    const handlers = this.#running?.handlers
    return handlers && this.#network.guard(name, () => call(handlers))
  }
}

/** Pub/Sub does not cross the link of a leaf (L2 no-secret-for-leaves). */
function carriesPayloadKind({ role }: Channel, kind: Payload['kind']): boolean {
  return kind === 'gossip' || role === 'member'
}
