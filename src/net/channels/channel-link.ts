/**
 * One link that carries a channel for each map that both of its ends hold (N2 map-channels).
 *
 * One end *leads*: the member of a leaf, and of two members the one with the smaller id. It offers each map that it has started and
 * that the other end may hold. The other end keeps the offer, and accepts it when it has started that map too. Either end may close the
 * channel, and the leader then offers it again under a new number. Numbers are never used twice, so a message for an unknown channel
 * is only late, and is dropped.
 *
 * A leaf never names a map. So it cannot ask for one without a grant, or find out whether a member holds it.
 */
import type { MessageStream } from '@libp2p/interface'
import type { MapRole } from '../../api/maps.ts'
import { Link, MEMBER_LIMITS } from '../link/link.ts'
import type { LinkLimits, LinkProgress, LinkTuning } from '../link/link.ts'
import type { PartialMessages } from '../link/partial-messages.ts'
import { Resumption } from '../link/resumption.ts'
import { MESSAGE_BYTES_MAX } from '../transport.ts'
import type { Lane, Neighbour, PeerId, TransportCounters } from '../transport.ts'
import { LEAF_LIMITS, leafMessageBytesMax } from './leaf-limits.ts'
import {
  peekChannelId,
  decodeChannelMessage,
  encodeChannelMessage,
  ENVELOPE_BYTES_MAX,
} from './messages.ts'
import type { ChannelMessage, MemberStatus, Payload, LeafProcessInfo } from './messages.ts'
import { protocolViolationError } from '../../errors.ts'

/** Offers that are kept: more than a roster has room for maps. */
const CHANNELS_MAX = 65_536
/** What a payload costs besides its bytes, on the wire and while it waits. */
const PAYLOAD_OVERHEAD_BYTES = 128

export interface Channel {
  readonly link: ChannelLink
  readonly id: number
  readonly map: string
  /** The role of the end that is a leaf; `member` if neither is. */
  readonly role: MapRole
  /** Wall-clock time when it came up; undefined while it is only offered. */
  connectedAt: number | undefined
  /** Gossip payloads that wait for the link, or were dropped and not yet reported. */
  unsent: number
}

/** The maps of this daemon. */
export interface ChannelHost {
  readonly partials: PartialMessages
  /** The role with which this daemon wants a channel for the map on that link now, if it wants one. */
  roleForChannelIfAllowed(link: ChannelLink, map: string): MapRole | undefined
  /** Bytes that a named map may hold. */
  mapBytesMax(map: string): number
  onChannelUp(channel: Channel): void
  /** The channel has ended, or its offer. May be called during any call of the link. */
  onChannelDown(channel: Channel, reason: string, silentMs: number): void
  onMessageReceived(channel: Channel, bytes: Uint8Array): void
  onGossip(channel: Channel, payload: Payload): void
  notifyMapOfLinkEvent(channel: Channel, event: 'progress' | 'gossipSkipped'): void
}

export interface ChannelLinkOptions extends Pick<Neighbour, 'peer' | 'address' | 'direction'> {
  stream: MessageStream
  leads: boolean
  isPeerLeaf: boolean
  tuning: LinkTuning & { leafBacklogBytes: number }
  counters: TransportCounters
  /** These are absent where the peer may not send them. */
  roster?: (bytes: Uint8Array) => void
  status?: (status: MemberStatus) => void
  report?: (bytes: Uint8Array) => void
  run?: (run: LeafProcessInfo) => void
  /** The last call. */
  down(reason: string, isViolation: boolean): void
}

export class ChannelLink {
  /** This daemon has refused the release of the peer, so no channel carries anything. */
  isVersionRefused = false
  readonly peer: PeerId
  readonly isPeerLeaf: boolean
  readonly #host: ChannelHost
  readonly #options: ChannelLinkOptions
  readonly #limits: LinkLimits
  readonly #link: Link<MessageStream>
  readonly #byId = new Map<number, Channel>()
  readonly #byMap = new Map<string, Channel>()
  #lastId = 0
  #silentMs = 0

  constructor(host: ChannelHost, options: ChannelLinkOptions) {
    const { peer, isPeerLeaf, stream, tuning, counters } = options
    this.peer = peer
    this.isPeerLeaf = isPeerLeaf
    this.#host = host
    this.#options = options
    this.#limits = isPeerLeaf
      ? { ...LEAF_LIMITS, backlogBytesMax: tuning.leafBacklogBytes }
      : { ...MEMBER_LIMITS, messageBytesMax: MESSAGE_BYTES_MAX + ENVELOPE_BYTES_MAX }
    const events = {
      up: () => undefined,
      message: (bytes: Uint8Array) => this.#receive(bytes),
      progress: () => this.#notifyMapsOfTransferProgress(),
      gossipSkipped: () => this.#reportSkippedGossip(),
      down: (reason: string, isViolation: boolean) => this.#onDown(reason, isViolation),
    }
    const resumption = new Resumption(host.partials, `channels of ${peer}`)
    this.#link = new Link(stream, tuning, counters, events, this.#limits, resumption)
    this.#link.openOnDuplexStream(stream)
  }

  get isUp(): boolean {
    return this.#link.state === 'up'
  }

  get neighbour(): Neighbour {
    const { peer, address, direction } = this.#options
    return { peer, address, direction, connectedAt: this.#link.connectedAt, gossip: true }
  }

  closeUnwantedChannels(): void {
    for (const { map, role } of this.#byMap.values()) {
      if (this.#host.roleForChannelIfAllowed(this, map) !== role)
        this.close(map, 'its grant has changed')
    }
  }

  /** Offers or accepts the channel of a map, if the host wants it now. May call `onChannelUp`. */
  openChannelIfWanted(map: string): void {
    const role = this.#host.roleForChannelIfAllowed(this, map)
    if (role === undefined || !this.isUp) return
    const channel = this.#byMap.get(map)
    if (this.isPeerLeaf) {
      // The link has one limit for all channels, because it sees only bytes. `#receive` checks that of each.
      const bytesMax = this.#messageBytesMax({ map, role })
      this.#limits.messageBytesMax = Math.max(this.#limits.messageBytesMax, bytesMax)
    }
    if (this.#options.leads) {
      if (channel !== undefined) return
      const { id } = this.#addChannel(++this.#lastId, map, role)
      this.#sendOrClose({ kind: 'offer', channel: id, role, map })
    } else if (channel?.role === role && channel.connectedAt === undefined) {
      if (this.#sendOrClose({ kind: 'accept', channel: channel.id })) this.#markChannelUp(channel)
    }
  }

  /** Ends the channel of a map. The peer still reads the control messages that were sent before. An offer of the peer is kept. */
  close(map: string, reason: string): void {
    const channel = this.#byMap.get(map)
    if (channel === undefined || (!this.#options.leads && channel.connectedAt === undefined)) return
    this.#removeChannel(channel, reason)
    this.#sendOrClose({ kind: 'close', channel: channel.id })
  }

  send({ id }: Channel, lane: Lane, bytes: Uint8Array): boolean {
    return this.#link.send(lane, encodeChannelMessage({ kind: 'message', channel: id, bytes }), id)
  }

  /** Sends a payload now, or later, or drops it and reports that (`GossipWindow`). */
  sendGossip(channel: Channel, payload: Payload): void {
    // No pull brings a Pub/Sub message, so its loss is not reported.
    const isMessage = payload.kind === 'pubsub'
    const send = (): void => {
      const bytes = encodeChannelMessage({ ...payload, channel: channel.id })
      if (this.#link.send('control', bytes, channel.id) && !isMessage) channel.unsent--
    }
    if (!isMessage) channel.unsent++
    const bytes = payload.bytes.byteLength + PAYLOAD_OVERHEAD_BYTES
    if (this.#link.maySendGossipNowElseQueue({ bytes, isMessage, send })) send()
  }

  sendRoster(bytes: Uint8Array): void {
    this.#sendOrClose({ kind: 'roster', channel: 0, bytes })
  }

  sendStatus(status: MemberStatus): void {
    this.#sendOrClose({ kind: 'status', channel: 0, ...status })
  }

  sendLeafProcessInfo(info: LeafProcessInfo): void {
    this.#sendOrClose({ kind: 'run', channel: 0, ...info })
  }

  /** False if the link has no room for it now. */
  sendLeafReport(bytes: Uint8Array): boolean {
    return this.#link.send(
      'control',
      encodeChannelMessage({ kind: 'report', channel: 0, bytes }),
      0,
    )
  }

  /** Whether the peer answers a ping in time. */
  ping(withinMs: number): Promise<boolean> {
    return this.#link.ping(withinMs)
  }

  sendPing(): void {
    this.#link.sendPing()
  }

  sampleProgress(): LinkProgress {
    return this.#link.sampleProgress()
  }

  checkLiveness(stepMs: number): void {
    this.#link.checkLiveness(stepMs)
  }

  /** `silentMs`: for how long the peer had been silent, if that is the reason. */
  end(reason: string, silentMs = 0): void {
    this.#silentMs = silentMs
    this.#link.end(reason)
  }

  /** Sends a message that must not be lost, or ends the link. */
  #sendOrClose(message: ChannelMessage): boolean {
    if (!this.#link.send('control', encodeChannelMessage(message), message.channel)) {
      this.#link.end('the peer reads too slowly')
    }
    return this.isUp
  }

  /** Throws PROTOCOL_VIOLATION, which ends the link. */
  #receive(bytes: Uint8Array): void {
    const message = decodeChannelMessage(bytes)
    if (message === undefined) return
    const { leads, roster, status, report, run } = this.#options
    const unexpected = (): never => {
      throw protocolViolationError(`a message of the kind "${message.kind}"`)
    }
    if (message.kind === 'offer') return leads ? unexpected() : this.#onChannelOffered(message)
    if (message.kind === 'roster') return (roster ?? unexpected)(message.bytes)
    if (message.kind === 'report') return (report ?? unexpected)(message.bytes)
    if (message.kind === 'status') return (status ?? unexpected)(message)
    if (message.kind === 'run') return (run ?? unexpected)(message)
    const channel = this.#byId.get(message.channel)
    if (channel === undefined) return
    if (message.kind === 'close') return this.#removeChannel(channel, 'the peer closed the channel')
    if (channel.connectedAt === undefined) {
      if (message.kind === 'accept' && leads) return this.#markChannelUp(channel)
      throw protocolViolationError('a message on a channel that is not open')
    }
    if (message.kind === 'gossip' || message.kind === 'pubsub')
      return this.#host.onGossip(channel, message)
    if (message.kind !== 'message') throw protocolViolationError('a second acceptance')
    if (this.isPeerLeaf && bytes.byteLength > this.#messageBytesMax(channel)) {
      throw protocolViolationError('a message that is larger than its map')
    }
    this.#host.onMessageReceived(channel, message.bytes)
  }

  #onChannelOffered({
    channel: id,
    map,
    role,
  }: {
    channel: number
    map: string
    role: MapRole
  }): void {
    if (this.#byId.has(id) || this.#byId.size >= CHANNELS_MAX)
      throw protocolViolationError('too many offers')
    // Channels take turns, so the end of the last one may still be on its way.
    const last = this.#byMap.get(map)
    if (last !== undefined) this.#removeChannel(last, 'the peer closed the channel')
    this.#addChannel(id, map, role)
    this.openChannelIfWanted(map)
  }

  #addChannel(id: number, map: string, role: MapRole): Channel {
    const channel = { link: this, id, map, role, connectedAt: undefined, unsent: 0 }
    this.#byId.set(id, channel)
    this.#byMap.set(map, channel)
    return channel
  }

  #markChannelUp(channel: Channel): void {
    channel.connectedAt = Date.now()
    this.#host.onChannelUp(channel)
  }

  #messageBytesMax({ map, role }: Pick<Channel, 'map' | 'role'>): number {
    return leafMessageBytesMax(role === 'writer' ? this.#host.mapBytesMax(map) : 0)
  }

  #removeChannel(channel: Channel, reason: string, silentMs = 0): void {
    this.#byId.delete(channel.id)
    this.#byMap.delete(channel.map)
    this.#host.onChannelDown(channel, reason, silentMs)
  }

  #notifyMapsOfTransferProgress(): void {
    const { arriving, leaving } = this.#link.inFlight()
    for (const id of new Set([...arriving.map(peekChannelId), ...leaving])) {
      const channel = this.#byId.get(id ?? 0)
      if (channel !== undefined) this.#host.notifyMapOfLinkEvent(channel, 'progress')
    }
  }

  #reportSkippedGossip(): void {
    for (const channel of this.#byId.values()) {
      if (channel.unsent === 0) continue
      channel.unsent = 0
      this.#host.notifyMapOfLinkEvent(channel, 'gossipSkipped')
    }
  }

  #onDown(reason: string, isViolation: boolean): void {
    const silentMs = this.#link.silentMs || this.#silentMs
    for (const channel of this.#byId.values()) this.#removeChannel(channel, reason, silentMs)
    this.#options.down(reason, isViolation)
  }
}
