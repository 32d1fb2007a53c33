/** Joins the maps of a daemon with its links that carry channels, and decides by the roster which channels exist. */
import { DEFAULT_MAP } from '../../api/maps.ts'
import type { MapRole } from '../../api/maps.ts'
import { toBinaryString } from '../../core/dots/bytes.ts'
import type { RequestMemoryBudget } from '../../core/memory/request-memory.ts'
import type { Log } from '../../log.ts'
import { callCatchingErrors } from '../guard.ts'
import { SeenCache } from '../libp2p/patches/seen-cache.ts'
import { PartialMessages } from '../link/partial-messages.ts'
import type { Grants } from '../map-network.ts'
import { MESSAGE_BYTES_MAX } from '../transport.ts'
import type { PeerId, Transport, TransportCounters } from '../transport.ts'
import type { Channel, ChannelHost, ChannelLink } from './channel-link.ts'
import { MapTransport } from './map-transport.ts'
import type { SharedNetwork } from './map-transport.ts'
import type { Payload } from './messages.ts'

/** How long a member knows a copy of a payload. Much longer than a payload may wait for a link. */
const SEEN_MS = 120_000

export interface ChannelsOptions extends Pick<Transport, 'self' | 'addresses' | 'connect'> {
  isLeaf: boolean
  /** Absent in a fleet that can have no leaves. */
  grants: Grants | undefined
  sizeOf?: ((map: string) => number) | undefined
  /** Whether the gossip of this author is taken. */
  mayWrite(author: PeerId, map: string): boolean
  /** A map has started. */
  started?(): void
  /** A write of this daemon, or of one of its leaves, is on its way to the members. */
  wrote?(): void
  reopenMs: number
  memory?: RequestMemoryBudget | undefined
  log: Log
}

export class Channels implements ChannelHost {
  /** Of all links of the daemon. */
  readonly partials: PartialMessages
  readonly #options: ChannelsOptions
  readonly #network: SharedNetwork
  readonly #maps = new Map<string, MapTransport>()
  readonly #started = new Set<string>()
  readonly #links = new Map<PeerId, ChannelLink>()
  readonly #seen = new SeenCache<undefined>(SEEN_MS)
  #memberLinks = 0

  constructor(options: ChannelsOptions) {
    const { self, isLeaf, reopenMs, log } = options
    this.#options = options
    this.partials = new PartialMessages(options.memory)
    this.#network = {
      self,
      reopenMs,
      addresses: () => options.addresses(),
      connect: (address) => options.connect(address),
      linkTo: (peer) => this.#links.get(peer),
      ownRole: (map) => (isLeaf ? (this.#roleOf(self, map) ?? 'reader') : 'member'),
      started: (map) => this.#onMapStarted(map),
      wrote: () => options.wrote?.(),
      closed: (map) => this.#onMapClosed(map),
      // With one member link no duplicate can arrive, so the cache is skipped.
      isCopy: (id) => this.#memberLinks > 1 && this.#seen.put(toBinaryString(id), undefined),
      mayWrite: (author, map) => options.mayWrite(author, map),
      guard: (name, call) => callCatchingErrors(log, name, call),
    }
  }

  get hasNamedMaps(): boolean {
    return this.#started.size > (this.#started.has(DEFAULT_MAP) ? 1 : 0)
  }

  /** The same transport until it is closed. */
  transportOf(map: string, counters?: TransportCounters): MapTransport {
    const transport = this.#maps.get(map) ?? new MapTransport(map, this.#network, counters)
    this.#maps.set(map, transport)
    return transport
  }

  /** Begins to open channels on a link. An earlier link to that peer must have ended. */
  add(link: ChannelLink): void {
    this.#links.set(link.peer, link)
    if (!link.isPeerLeaf) this.#memberLinks++
    this.#openWantedChannels(link)
  }

  linkTo(peer: PeerId): ChannelLink | undefined {
    return this.#links.get(peer)
  }

  /** Call it when a link has ended. */
  remove(link: ChannelLink): void {
    if (this.#links.get(link.peer) !== link) return
    this.#links.delete(link.peer)
    if (!link.isPeerLeaf) this.#memberLinks--
  }

  /** The link to this member will be closed, so gossip must go around it. */
  onLinkDraining(peer: PeerId): void {
    for (const transport of this.#maps.values()) transport.onLinkDraining(peer)
  }

  /** Ends at once what the roster forbids now. What it allows opens a moment later, because that may call handlers. */
  applyRosterPermissions(): void {
    const links = [...this.#links.values()].filter(
      (link) => link.isPeerLeaf || this.#options.isLeaf,
    )
    for (const link of links) link.closeUnwantedChannels()
    queueMicrotask(() => links.forEach((link) => this.#openWantedChannels(link)))
  }

  /** Call it regularly. */
  pruneSeenCache(): void {
    this.#seen.prune()
  }

  async close(): Promise<void> {
    this.partials.close()
    await Promise.all([...this.#maps.values()].map((transport) => transport.close()))
  }

  roleForChannelIfAllowed(link: ChannelLink, map: string): MapRole | undefined {
    const own = this.#maps.get(map)?.ownRoleUnlessPeerBlocked(link.peer)
    if (own === undefined || this.#links.get(link.peer) !== link) return undefined
    if (link.isPeerLeaf) return this.#roleOf(link.peer, map)
    // Between members, `default` has the link of `link/links.ts`.
    if (own === 'member') return map === DEFAULT_MAP ? undefined : own
    return own === this.#roleOf(this.#options.self, map) ? own : undefined
  }

  mapBytesMax(map: string): number {
    return this.#options.sizeOf?.(map) ?? MESSAGE_BYTES_MAX
  }

  onChannelUp(channel: Channel): void {
    this.#maps.get(channel.map)?.onChannelUp(channel)
  }

  onChannelDown(channel: Channel, reason: string, silentMs: number): void {
    if (this.#links.get(channel.link.peer) !== channel.link) return
    this.#maps.get(channel.map)?.onChannelDown(channel, reason, silentMs)
  }

  onMessageReceived(channel: Channel, bytes: Uint8Array): void {
    this.#maps.get(channel.map)?.onMessage(channel, bytes)
  }

  onGossip(channel: Channel, payload: Payload): void {
    this.#maps.get(channel.map)?.onGossip(channel, payload)
  }

  notifyMapOfLinkEvent(channel: Channel, event: 'progress' | 'gossipSkipped'): void {
    this.#maps.get(channel.map)?.onLinkEvent(channel, event)
  }

  /** No leaf writes `default`. */
  #roleOf(leaf: PeerId, map: string): MapRole | undefined {
    const access = this.#options.grants?.accessOf(leaf, map)
    if (access === undefined) return undefined
    return access === 'write' && map !== DEFAULT_MAP ? 'writer' : 'reader'
  }

  #openWantedChannels(link: ChannelLink): void {
    const maps = link.isPeerLeaf ? (this.#options.grants?.mapsOf(link.peer) ?? []) : this.#started
    for (const map of maps) link.openChannelIfWanted(map)
  }

  #onMapStarted(map: string): void {
    this.#started.add(map)
    this.#options.started?.()
    queueMicrotask(() => this.#links.forEach((link) => link.openChannelIfWanted(map)))
  }

  #onMapClosed(map: string): void {
    this.#maps.delete(map)
    this.#started.delete(map)
    for (const link of this.#links.values()) link.close(map, 'the map was closed')
  }
}
