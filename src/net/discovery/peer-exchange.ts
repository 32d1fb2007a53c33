/**
 * Peer exchange: peers report to each other with which others they are linked. So a fleet that began with one bootstrap peer does
 * not depend on it.
 *
 * When a link is up, and later periodically, each side writes a length-prefixed JSON object (`ExchangeMessage`) on a stream of
 * PEERS_PROTOCOL. A new stream costs some twenty packets, so it stays open for the next message.
 * There is no answer. The content is only a hint: it goes into the address book as a
 * hint, and the peer at such an address must still be admitted and have the right peer id. A malformed message is dropped.
 * Unknown fields come from a later version, and are ignored.
 *
 * A message also says how many links its sender has, so that others keep their links with a peer that has few. It has the
 * public labels of the admission secrets that the sender accepts, so that an operator who rotates a secret can see which
 * daemons lack it. And a peer with too many links says so before it ends this one, so that the receiver connects to others
 * for a while.
 *
 * Daemons know from their member lists who is running. They send each other only addresses that are new, and nothing
 * if nothing has changed. If each told each neighbour of a new member, one join would cost the square of the fleet. So most
 * news waits, and goes to a few peers at a time (`selectRecipients`).
 */
import { isDeepStrictEqual } from 'node:util'
import { decode, encode } from 'it-length-prefixed'
import type { Connection, Stream } from '@libp2p/interface'
import * as z from 'zod'
import { ADVERTISED_ADDRESSES_MAX } from '../address/address-book.ts'
import type { AddressBook } from '../address/address-book.ts'
import {
  addressWithoutPeerId,
  isLoopback,
  isPeerId,
  isSameMachine,
  isDialable,
} from '../address/addresses.ts'
import { shuffled } from '../policy/neighbourhood.ts'
import { read, send } from '../libp2p/streams.ts'
import type { PeerId } from '../transport.ts'

export const PEERS_PROTOCOL = '/hearsay/peers/1'

/** Peers in one message: more than a daemon wants links. */
const PEERS_MAX = 32
/** Size of a message with the most peers and the longest addresses. */
const EXCHANGE_BYTES_MAX = 64 * 1024
const ADDRESS_LENGTH_MAX = 200
const PEER_ID_LENGTH_MAX = 128
const LABEL_LENGTH_MAX = 64
const LABELS_MAX = 16
/** The deadline for sending or reading one message. */
const DEADLINE_MS = 10_000
/** How long the message of a peer without a link is kept: longer than it takes to open one. */
const LINK_EXPECTED_MS = 60_000

/** How many peers get the news that can wait, in one round of messages. */
const UNHURRIED_RECIPIENTS = 2
/** A change of the number of links by less than this share can wait. */
const LINK_COUNT_TOLERANCE = 1 / 4

const ExchangeMessage = z.object({
  links: z.number().int().nonnegative(),
  accepts: z.array(z.string().max(LABEL_LENGTH_MAX)).max(LABELS_MAX),
  leaving: z.boolean().optional(),
  peers: z
    .array(
      z.object({
        peer: z.string().max(PEER_ID_LENGTH_MAX),
        addresses: z.array(z.string().max(ADDRESS_LENGTH_MAX)).max(ADVERTISED_ADDRESSES_MAX),
      }),
    )
    .max(PEERS_MAX),
  /** Both are always true, for the previous release. */
  memberList: z.boolean().optional(),
  keepsStream: z.boolean().optional(),
})

type ExchangeMessage = z.infer<typeof ExchangeMessage>

type ExchangeFields = Omit<ExchangeMessage, 'peers'>

/** What a linked peer was sent last. */
interface Sent {
  /** The addresses of each other peer. */
  addresses: Map<PeerId, string>
  fields: ExchangeFields
}

export interface ExchangeDeps {
  self: PeerId
  neighbours: () => PeerId[]
  connectionTo: (peer: PeerId) => Connection | undefined
  book: AddressBook
  /** Labels of the secrets that are accepted here. */
  accepts: () => string[]
  allows: (peer: PeerId) => boolean
  /** The book has new information about these peers. */
  learned: (peers: PeerId[]) => void
  /** A peer will end its link with this one, because it has enough. */
  leaving: (peer: PeerId) => void
}

export class PeerExchange {
  readonly #deps: ExchangeDeps
  /** The latest message of each linked peer. */
  readonly #reports = new Map<PeerId, ExchangeMessage & { at: number }>()
  readonly #sent = new Map<PeerId, Sent>()
  /** The open streams on which no message is being written. */
  readonly #idleStreams = new Map<PeerId, Stream>()

  constructor(deps: ExchangeDeps) {
    this.#deps = deps
  }

  linkCountOf(peer: PeerId): number | undefined {
    return this.#reports.get(peer)?.links
  }

  /** The labels of the secrets that a peer accepts. Undefined until it has sent a message. */
  secretIdsAcceptedBy(peer: PeerId): string[] | undefined {
    return this.#reports.get(peer)?.accepts
  }

  linkDown(peer: PeerId): void {
    this.#reports.delete(peer)
    this.#sent.delete(peer)
    this.#idleStreams.get(peer)?.abort(new Error('the link is down'))
    this.#idleStreams.delete(peer)
  }

  /** The peers for the next round of messages: all whose news cannot wait, and a few of the others. */
  selectRecipients(): PeerId[] {
    const neighbours = this.#deps.neighbours()
    const fields = this.#fields(neighbours)
    const [urgent, unhurried]: [PeerId[], PeerId[]] = [[], []]
    for (const peer of neighbours) {
      const message = this.#nextMessageTo(peer, neighbours, fields)
      if (message !== undefined) (this.#isUrgent(peer, message) ? urgent : unhurried).push(peer)
    }
    return [...urgent, ...shuffled(unhurried, Math.random).slice(0, UNHURRIED_RECIPIENTS)]
  }

  /**
   * Two peers can link as soon as one knows the other's address, so the other can wait. But a peer with few links may be one
   * that nobody can dial.
   */
  #isUrgent(peer: PeerId, { links, accepts, peers }: ExchangeMessage): boolean {
    const [report, before] = [this.#reports.get(peer), this.#sent.get(peer)?.fields]
    if (report === undefined || before === undefined) return true
    if (accepts.join() !== before.accepts.join()) return true
    if (Math.abs(links - before.links) >= Math.max(1, before.links * LINK_COUNT_TOLERANCE))
      return true
    const hasFewLinks = 2 * report.links <= links
    return peers.some(
      (other) => hasFewLinks || this.#sent.get(other.peer)?.addresses.has(peer) !== true,
    )
  }

  async sendPeerListTo(peer: PeerId, leaving = false): Promise<void> {
    const connection = this.#deps.connectionTo(peer)
    if (connection === undefined) return
    const neighbours = this.#deps.neighbours()
    this.#dropMessagesOfUnlinkedPeers()
    const fields = { ...this.#fields(neighbours), ...(leaving ? { leaving } : {}) }
    const message = this.#nextMessageTo(peer, neighbours, fields)
    if (message === undefined) return
    // Noted before it is sent, so that a slow stream does not make others send the same news.
    const linked = new Set(neighbours)
    const earlier = [...(this.#sent.get(peer)?.addresses ?? [])]
    const addresses = new Map(earlier.filter(([other]) => linked.has(other)))
    for (const one of message.peers)
      if (one.addresses.length > 0) addresses.set(one.peer, joinSortedAddresses(one))
    this.#sent.set(peer, { addresses, fields })
    try {
      await this.#write(peer, connection, message)
    } catch (error) {
      this.#sent.delete(peer)
      throw error
    }
  }

  async #write(peer: PeerId, connection: Connection, message: ExchangeMessage): Promise<void> {
    const bytes = new TextEncoder().encode(JSON.stringify(message))
    const signal = AbortSignal.timeout(DEADLINE_MS)
    const idle = this.#idleStreams.get(peer)
    this.#idleStreams.delete(peer)
    const stream =
      idle?.writeStatus === 'writable'
        ? idle
        : await connection.newStream(PEERS_PROTOCOL, { signal })
    try {
      await send(stream, encode.single(bytes, { maxDataLength: EXCHANGE_BYTES_MAX }), DEADLINE_MS)
      if (message.leaving !== true && !this.#idleStreams.has(peer))
        this.#idleStreams.set(peer, stream)
      else await stream.close({ signal })
    } catch (error) {
      stream.abort(error instanceof Error ? error : new Error(String(error)))
      throw error
    }
  }

  #fields(neighbours: readonly PeerId[]): ExchangeFields {
    return {
      links: neighbours.length,
      accepts: this.#deps.accepts(),
      memberList: true,
      keepsStream: true,
    }
  }

  /** Undefined if nothing has changed. */
  #nextMessageTo(
    peer: PeerId,
    neighbours: PeerId[],
    fields: ExchangeFields,
  ): ExchangeMessage | undefined {
    const connection = this.#deps.connectionTo(peer)
    if (connection === undefined) return undefined
    const sent = this.#sent.get(peer)
    const isNews = (one: ExchangeMessage['peers'][number]): boolean =>
      one.addresses.length > 0 && sent?.addresses.get(one.peer) !== joinSortedAddresses(one)
    const all = this.#peersToAdvertise(peer, neighbours, connection)
    const peers = all.filter(isNews).slice(0, PEERS_MAX)
    if (peers.length === 0 && isDeepStrictEqual(sent?.fields, fields)) return undefined
    return { ...fields, peers }
  }

  /** Drops the messages of peers whose link never came up. */
  #dropMessagesOfUnlinkedPeers(): void {
    for (const [peer, { at }] of this.#reports) {
      const isOld = performance.now() - at > LINK_EXPECTED_MS
      if (isOld && this.#deps.connectionTo(peer) === undefined) this.#reports.delete(peer)
    }
  }

  /** In a large fleet each message has another part of the peers. */
  #peersToAdvertise(
    peer: PeerId,
    neighbours: PeerId[],
    connection: Connection,
  ): ExchangeMessage['peers'] {
    const { allows, book } = this.#deps
    const local = isSameMachine(String(connection.remoteAddr))
    const list = neighbours
      .filter((other) => other !== peer && allows(other))
      .map((other) => ({
        peer: other,
        addresses: (book.get(other)?.addresses ?? [])
          .filter((address) => local || !isLoopback(address))
          .filter((address) => address.length <= ADDRESS_LENGTH_MAX)
          .slice(0, ADVERTISED_ADDRESSES_MAX),
      }))
    return shuffled(list, Math.random)
  }

  /** Takes the messages of a stream. Call it in the handler of the stream, before its first `await`. */
  async receive(stream: Stream, from: PeerId): Promise<void> {
    const source = read(stream)
    const timer = setTimeout(() => stream.abort(new Error('peer exchange timed out')), DEADLINE_MS)
    try {
      for await (const bytes of decode(source, { maxDataLength: EXCHANGE_BYTES_MAX })) {
        clearTimeout(timer)
        this.#take(decodeExchangeMessage(bytes.subarray()), from)
      }
    } finally {
      clearTimeout(timer)
      await stream.close().catch((error: Error) => stream.abort(error))
    }
  }

  #take(message: ExchangeMessage, from: PeerId): void {
    // The first message may arrive before the link is up on this side, and the peer does not repeat it.
    this.#reports.set(from, { ...message, at: performance.now() })
    const news: PeerId[] = []
    for (const { peer, addresses } of message.peers) {
      const usable = addresses.filter(isDialable).map(addressWithoutPeerId)
      if (peer === this.#deps.self || usable.length === 0 || !isPeerId(peer)) continue
      if (this.#deps.allows(peer) && this.#deps.book.addReportedAddresses(peer, usable))
        news.push(peer)
    }
    if (news.length > 0) this.#deps.learned(news)
    if (message.leaving === true) this.#deps.leaving(from)
  }
}

function joinSortedAddresses({ addresses }: ExchangeMessage['peers'][number]): string {
  return addresses.toSorted().join()
}

/** Throws SyntaxError or ZodError. */
export function decodeExchangeMessage(bytes: Uint8Array): ExchangeMessage {
  return ExchangeMessage.parse(JSON.parse(new TextDecoder().decode(bytes)))
}
