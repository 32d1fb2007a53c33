/**
 * The messages of a link that carries channels. Each is one message of the link (`link/frames.ts`):
 *
 *     kind, 1 byte | varint channel | rest
 *
 * | kind | name    | rest                                                                              |
 * |------|---------|-----------------------------------------------------------------------------------|
 * | 0    | offer   | role, 1 byte (0 member, 1 writer, 2 reader), and the name of the map in UTF-8     |
 * | 1    | accept  |                                                                                   |
 * | 2    | close   |                                                                                   |
 * | 3    | message | a message of the map's engine                                                     |
 * | 4    | gossip  | id, 8 bytes; length of the author, 1 byte; the author, unless it sends; a payload |
 * | 5    | roster  | a message of `roster/exchange.ts`                                                 |
 * | 6    | status  | 1 byte; bit 0 says that the member reaches none of the other members              |
 * | 9    | pubsub  | as gossip, with Pub/Sub messages; only between members                            |
 *
 * Kinds 5 and 6 have channel 0, and pass only between a member and a leaf. Other kinds are ignored, so a later release can add some.
 */
import * as varint from 'uint8-varint'
import type { MapRole } from '../../api/maps.ts'
import { violation } from '../link/frames.ts'
import { GOSSIP_BYTES_MAX } from '../transport.ts'
import type { PeerId } from '../transport.ts'

export interface Payload {
  kind: 'gossip' | 'pubsub'
  /** Random bytes, by which members know a copy. */
  id: Uint8Array
  /** Empty on the wire if the sender is the author. */
  author: PeerId
  bytes: Uint8Array
}

export type ChannelMessage = { channel: number } & (
  | { kind: 'offer'; role: MapRole; map: string }
  | { kind: 'accept' | 'close' }
  | { kind: 'message' | 'roster'; bytes: Uint8Array }
  | Payload
  | { kind: 'status'; isCutOff: boolean }
)

const KINDS = [
  'offer',
  'accept',
  'close',
  'message',
  'gossip',
  'roster',
  'status',
  undefined,
  undefined,
  'pubsub',
] as const
const ROLES: readonly MapRole[] = ['member', 'writer', 'reader']

export const PAYLOAD_ID_BYTES = 8
/** The most that the kind and the channel add to a message of an engine. */
export const ENVELOPE_BYTES_MAX = 9
/** 64 characters. */
const NAME_BYTES_MAX = 256

export function encodeChannelMessage(message: ChannelMessage): Uint8Array {
  const kind = Uint8Array.of(KINDS.indexOf(message.kind))
  return Buffer.concat([kind, varint.encode(message.channel), ...restOf(message)])
}

function restOf(message: ChannelMessage): Uint8Array[] {
  switch (message.kind) {
    case 'offer':
      return [Uint8Array.of(ROLES.indexOf(message.role)), Buffer.from(message.map)]
    case 'accept':
    case 'close':
      return []
    case 'message':
    case 'roster':
      return [message.bytes]
    case 'gossip':
    case 'pubsub': {
      const author = Buffer.from(message.author, 'latin1')
      return [message.id, Uint8Array.of(author.length), author, message.bytes]
    }
    case 'status':
  }
  return [Uint8Array.of(Number(message.isCutOff))]
}

/** The channel of a message, from its first bytes. Undefined if they are malformed. */
export function channelOf(bytes: Uint8Array): number | undefined {
  try {
    return varint.decode(bytes, 1)
  } catch {
    return undefined
  }
}

/** Undefined for a kind or a role of a later release. The result shares memory with `bytes`. Throws PROTOCOL_VIOLATION. */
export function decodeChannelMessage(bytes: Uint8Array): ChannelMessage | undefined {
  const channel = channelOf(bytes)
  if (channel === undefined || !Number.isSafeInteger(channel) || channel < 0) {
    throw violation('a message without a channel')
  }
  const kind = KINDS[bytes[0]!]
  const rest = bytes.subarray(1 + varint.encodingLength(channel))
  switch (kind) {
    case 'offer': {
      if (rest.length < 2 || rest.length > 1 + NAME_BYTES_MAX) throw violation('a malformed offer')
      const role = ROLES[rest[0]!]
      return role && { kind, channel, role, map: Buffer.from(rest.subarray(1)).toString() }
    }
    case 'accept':
    case 'close':
      return { kind, channel }
    case 'message':
    case 'roster':
      return { kind, channel, bytes: rest }
    case 'gossip':
    case 'pubsub':
      return { kind, channel, ...decodePayload(rest) }
    case 'status':
      return { kind, channel, isCutOff: ((rest[0] ?? 0) & 1) === 1 }
    case undefined:
  }
  return undefined
}

function decodePayload(rest: Uint8Array): Omit<Payload, 'kind'> {
  const authorAt = PAYLOAD_ID_BYTES + 1
  const bytesAt = authorAt + (rest[PAYLOAD_ID_BYTES] ?? 0)
  if (rest.length < bytesAt || rest.length > bytesAt + GOSSIP_BYTES_MAX) {
    throw violation('malformed gossip')
  }
  return {
    id: rest.subarray(0, PAYLOAD_ID_BYTES),
    author: Buffer.from(rest.subarray(authorAt, bytesAt)).toString('latin1'),
    bytes: rest.subarray(bytesAt),
  }
}
