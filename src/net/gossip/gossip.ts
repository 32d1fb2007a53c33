/**
 * The gossip topic.
 *
 * Two things save work, besides `direct-payloads.ts`. A copy of a known payload is recognised by its author and number,
 * before its signature is checked. And gossipsub tells its mesh about each payload that it needs no other copy of it. If
 * nobody forwards payloads, as in a fleet where all are linked, these messages would be most of the packets, and useless. So
 * they are sent only if the latest payload had to be forwarded.
 *
 * A peer that asks for missed payloads (IWANT) would get all of them in one message, and a message above 4 MiB is not sent
 * at all. So they are sent in several messages, and only as many as the stream has room for. Repair brings the rest.
 *
 * gossipsub uses the wall clock. If the clock was set back, it would not forget what it has seen, and a peer that was once
 * removed from the mesh could not return, for as long as the clock was set back. So this file has its own cache for the
 * first, and limits the second.
 *
 * Only this file and `gossip-streams.ts` use parts of gossipsub that are not in its published interface.
 */
import { gossipsub, TopicValidatorResult } from '@chainsafe/libp2p-gossipsub'
import type { GossipSub, GossipSubComponents } from '@chainsafe/libp2p-gossipsub'
import type { Connection } from '@libp2p/interface'
import { toBinary } from '../../core/dots/bytes.ts'
import { DirectPayloads } from '../libp2p/patches/direct-payloads.ts'
import { GossipStreams } from '../libp2p/patches/gossip-streams.ts'
import type { GossipSubStreams, StreamsWatched } from '../libp2p/patches/gossip-streams.ts'
import { SeenCache } from '../libp2p/patches/seen-cache.ts'
import type { GossipVerdict, TransportCounters } from '../transport.ts'

/** What the gossipsub object has at run time, in the version that package.json names. */
interface GossipSubInternals extends GossipSubStreams {
  sendRpc(peer: string, rpc: Rpc): boolean
  opts: { idontwantMinDataSize: number; seenTTL: number; pruneBackoff: number }
  fastMsgIdFn: (message: WireMessage) => string
  /** Payloads of the last `seenTTL` whose author was proved. */
  fastMsgIdCache: SeenCache<string>
  seenCache: SeenCache<undefined>
  publishedMessageIds: SeenCache<undefined>
  /** By topic and peer: until when the peer may not join the mesh, wall clock. */
  backoff: Map<string, Map<string, number>>
}

/** A payload as it arrives, before it is checked. */
interface WireMessage {
  from?: Uint8Array
  seqno?: Uint8Array
}

/** What gossipsub sends in one message: payloads and control messages. */
interface Rpc {
  subscriptions: unknown[]
  messages: (WireMessage & { data?: Uint8Array })[]
}

const NONE = new Uint8Array(0)

function copyId({ from = NONE, seqno = NONE }: WireMessage): string {
  return toBinary(from) + toBinary(seqno)
}

export interface GossipTuning {
  /** The heartbeat of gossipsub. */
  heartbeatIntervalMs: number
  /** Above this number of connections, new incoming ones are refused. */
  connectionsMax: number
}

/** If more bytes than this wait for one peer, its stream is reset. */
const OUTBOUND_BYTES_MAX = 16 * 1024 * 1024
/** An answer to an IWANT leaves this much of that limit to new payloads. */
const ANSWER_BYTES_MAX = OUTBOUND_BYTES_MAX / 2
/** Payloads are put into one message up to this size. Every version accepts 4 MiB. */
const RPC_BYTES_MAX = 1024 * 1024
const RPC_BYTES_TAKEN_MAX = 4 * 1024 * 1024

/** The limit of gossipsub itself, which leaves room above the size of mesh that it aims at. */
const MESH_MAX_USUAL = 12

/** For how many heartbeats payloads are kept. Neighbours are told about them for `HEARTBEATS_ADVERTISED`. */
const HEARTBEATS_KEPT = 6
const HEARTBEATS_ADVERTISED = 4
const SEEN_MS_MIN = 120_000

/**
 * How long a seen payload is remembered. One hop further it arrives later, and is announced for longer there. A daemon that
 * had forgotten it by then would take it for new and announce it again, and this would never end.
 */
function seenMs({ heartbeatIntervalMs }: GossipTuning): number {
  return Math.max(SEEN_MS_MIN, 2 * HEARTBEATS_KEPT * heartbeatIntervalMs)
}

/** The topic of what applications say to each other, beside that of the map. Version 0.1.0 does not subscribe to it. */
function pubsubTopicOf(topic: string): string {
  return `${topic}/posts`
}

export type GossipService = GossipSub & { directPayloads: DirectPayloads }
type Registrar = GossipSubComponents['registrar']

/**
 * The service. It has no scores by address and behaviour: the daemons of a fleet may share an address, and a secret admits
 * them.
 */
export function gossipService(
  topic: string,
  tuning: GossipTuning,
): (components: GossipSubComponents) => GossipService {
  const create = gossipsub({
    globalSignaturePolicy: 'StrictSign',
    fallbackToFloodsub: false,
    emitSelf: false,
    allowPublishToZeroTopicPeers: true,
    ignoreDuplicatePublishError: true,
    allowedTopics: [topic, pubsubTopicOf(topic)],
    floodPublish: true,
    batchPublish: true,
    doPX: false,
    // A peer asks to join the mesh only while its own is too small. A hub is all that its spokes have, so it turns none away.
    Dhi: tuning.connectionsMax + MESH_MAX_USUAL,
    heartbeatInterval: tuning.heartbeatIntervalMs,
    mcacheLength: HEARTBEATS_KEPT,
    mcacheGossip: HEARTBEATS_ADVERTISED,
    seenTTL: seenMs(tuning),
    fastMsgIdFn: copyId,
    maxOutboundBufferSize: OUTBOUND_BYTES_MAX,
    maxInboundDataLength: RPC_BYTES_TAKEN_MAX,
    scoreParams: { IPColocationFactorWeight: 0, behaviourPenaltyWeight: 0 },
    msgIdToStrFn: idText,
  })
  return ({ privateKey, peerId, peerStore, registrar, connectionManager, logger }) => {
    const directPayloads = new DirectPayloads()
    const handle: Registrar['handle'] = (protocol, handler, options) =>
      registrar.handle(protocol, directPayloads.before(handler), options)
    const watched = Object.assign(Object.create(registrar) as Registrar, { handle })
    const own = { privateKey, peerId, peerStore, connectionManager, logger }
    return Object.assign(create({ ...own, registrar: watched }), { directPayloads })
  }
}

/** A payload is known by the key of its author and its number. A peer id that begins with this byte contains the key. */
const KEY_INSIDE = 0

function idText(id: Uint8Array): string {
  return Buffer.from(id.buffer, id.byteOffset, id.length).toString('base64')
}

/** As many of the messages as there is room for, in parts that every receiver accepts. */
function inParts(messages: Rpc['messages'], room: number): Rpc['messages'][] {
  const parts: Rpc['messages'][] = []
  let bytes = Infinity
  let total = 0
  for (const message of messages) {
    const size = message.data?.length ?? 0
    total += size
    if (total > room) break
    if (bytes + size > RPC_BYTES_MAX) {
      parts.push([])
      bytes = 0
    }
    parts.at(-1)!.push(message)
    bytes += size
  }
  return parts
}

const VERDICTS: Record<GossipVerdict, TopicValidatorResult> = {
  forward: TopicValidatorResult.Accept,
  ignore: TopicValidatorResult.Ignore,
  reject: TopicValidatorResult.Reject,
}

/** For a smaller payload, a message that saves a copy is not worth it. This is gossipsub's own value. */
const SPARE_COPIES_BYTES_MIN = 512

export class Gossip extends GossipStreams {
  readonly #gossipsub: GossipService & GossipSubInternals
  readonly #topic: string

  constructor(service: GossipService, topic: string, counters: TransportCounters) {
    const internals = service as GossipService & GossipSubInternals
    super(internals)
    const { seenTTL } = internals.opts
    internals.fastMsgIdCache = new SeenCache(seenTTL)
    internals.seenCache = new SeenCache(seenTTL)
    internals.publishedMessageIds = new SeenCache(seenTTL)
    internals.fastMsgIdFn = (message) => {
      const id = copyId(message)
      if (internals.fastMsgIdCache.has(id)) counters.gossipDuplicates++
      return id
    }
    const sendRpc = internals.sendRpc.bind(internals)
    internals.sendRpc = (peer, rpc) => {
      if (rpc.messages.length < 2) return sendRpc(peer, rpc)
      const waiting = internals.streamsOutbound.get(peer)?.rawStream.writeBufferLength ?? 0
      const parts = inParts(rpc.messages, ANSWER_BYTES_MAX - waiting)
      const last = parts.pop() ?? []
      for (const messages of parts) sendRpc(peer, { subscriptions: [], messages })
      return sendRpc(peer, { ...rpc, messages: last })
    }
    this.#gossipsub = internals
    this.#topic = topic
  }

  /**
   * From now on `take` gets each payload of other peers once, before it is forwarded, with its verified author and its
   * sender.
   */
  subscribe(take: (author: string, bytes: Uint8Array, from: string) => GossipVerdict): void {
    const { directPayloads, opts, fastMsgIdCache, seenCache } = this.#gossipsub
    const judge = (author: string, bytes: Uint8Array, from: string): GossipVerdict => {
      const verdict = take(author, bytes, from)
      opts.idontwantMinDataSize = verdict === 'forward' ? SPARE_COPIES_BYTES_MIN : Infinity
      if (verdict === 'forward') directPayloads.authors.delete(author)
      else if (author === from) directPayloads.authors.add(author)
      return verdict
    }
    this.#gossipsub.topicValidators.set(this.#topic, (source, message) => {
      if (message.type !== 'signed') return TopicValidatorResult.Reject
      return VERDICTS[judge(message.from.toString(), message.data, source.toString())]
    })
    directPayloads.take = (author, message) => {
      const { topic, from, seqno, data = NONE } = message
      if (topic !== this.#topic || from?.[0] !== KEY_INSIDE || seqno?.length !== 8) return false
      const copy = copyId(message)
      if (fastMsgIdCache.has(copy)) return false
      // If a neighbour needs it after all, gossipsub forwards it, and it is taken once more. That changes nothing.
      if (judge(author, data, author) === 'forward') return false
      const id = idText(Buffer.concat([from.subarray(2), seqno]))
      fastMsgIdCache.put(copy, id)
      seenCache.put(id, undefined)
      return true
    }
    this.#gossipsub.subscribe(this.#topic)
  }

  /** The same for posts. */
  subscribeToMessages(
    take: (author: string, bytes: Uint8Array, from: string) => GossipVerdict,
  ): void {
    const topic = pubsubTopicOf(this.#topic)
    this.#gossipsub.topicValidators.set(topic, (source, message) => {
      if (message.type !== 'signed') return TopicValidatorResult.Reject
      return VERDICTS[take(message.from.toString(), message.data, source.toString())]
    })
    this.#gossipsub.subscribe(topic)
  }

  async publish(bytes: Uint8Array): Promise<void> {
    await this.#gossipsub.publish(this.#topic, bytes)
  }

  async post(bytes: Uint8Array): Promise<void> {
    await this.#gossipsub.publish(pubsubTopicOf(this.#topic), bytes)
  }

  /** If an end is later than any that is ever set, the clock was set back after it. */
  #endLongBackoffs(): void {
    const { backoff, opts } = this.#gossipsub
    const latest = Date.now() + opts.pruneBackoff
    for (const peers of backoff.values()) {
      for (const [peer, until] of peers) if (until > latest) peers.delete(peer)
    }
  }

  override watch(linked: ReadonlyMap<string, readonly Connection[]>): StreamsWatched {
    this.#endLongBackoffs()
    const { authors } = this.#gossipsub.directPayloads
    for (const peer of authors) if (!linked.has(peer)) authors.delete(peer)
    return super.watch(linked)
  }
}
