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
 * | 5    | roster  | a message of `roster/protocol/exchange.ts`                                                 |
 * | 6    | status  | flags, 1 byte (1 impaired, 2 duplicate); then the rank of the impairment, 1 byte  |
 * | 7    | report  | JSON: the health of a leaf, or between members what they know of leaves           |
 * | 8    | run     | the id of the leaf's process, 8 bytes; varint milliseconds since its start        |
 * | 9    | pubsub  | as gossip, with Pub/Sub messages; only between members                            |
 *
 * Kinds 5 to 8 have channel 0. Only a report also passes between members. Other kinds are ignored, so a later release can add
 * some.
 */
import * as varint from 'uint8-varint'
import type { MapRole } from '../../api/maps.ts'
import { GOSSIP_BYTES_MAX } from '../transport.ts'
import type { PeerId } from '../transport.ts'
import { protocolViolationError } from '../../errors.ts'

export interface Payload {
  kind: 'gossip' | 'pubsub'
  /** Random bytes, by which members know a copy. */
  id: Uint8Array
  /** Empty on the wire if the sender is the author. */
  author: PeerId
  bytes: Uint8Array
}

/** Why a leaf should prefer another member, the mildest first (L4 single-uplink). */
export const IMPAIRMENTS = ['cut-off', 'behind', 'store-failing'] as const
export type MemberImpairment = (typeof IMPAIRMENTS)[number]

/** A member with which a leaf shares no protocol takes none of its writes. So the leaf looks for another one. */
export const OF_REFUSED_VERSION: MemberImpairment = 'store-failing'

export interface MemberStatus {
  impairment?: MemberImpairment | undefined
  /**
   * An older process has the identity of this leaf, so this one must stop (L11 younger-leaf-stops).
   */
  isDuplicate?: boolean
}

/** One process of a leaf. Its uptime orders two of them, because devices often have wrong clocks. */
export interface LeafProcessInfo {
  id: Uint8Array
  upMs: number
}

export type ChannelMessage = { channel: number } & (
  | { kind: 'offer'; role: MapRole; map: string }
  | { kind: 'accept' | 'close' }
  | { kind: 'message' | 'roster' | 'report'; bytes: Uint8Array }
  | Payload
  | ({ kind: 'status' } & MemberStatus)
  | ({ kind: 'run' } & LeafProcessInfo)
)

const KINDS = [
  'offer',
  'accept',
  'close',
  'message',
  'gossip',
  'roster',
  'status',
  'report',
  'run',
  'pubsub',
] as const
const ROLES: readonly MapRole[] = ['member', 'writer', 'reader']

export const PAYLOAD_ID_BYTES = 8
export const RUN_ID_BYTES = 8
const IMPAIRED = 1
const DUPLICATE = 2
/** The most that the kind and the channel add to a message of an engine. */
export const ENVELOPE_BYTES_MAX = 9
/** 64 characters. */
const NAME_BYTES_MAX = 256

export function encodeChannelMessage(message: ChannelMessage): Uint8Array {
  const kind = Uint8Array.of(KINDS.indexOf(message.kind))
  return Buffer.concat([kind, varint.encode(message.channel), ...encodeMessageBody(message)])
}

function encodeMessageBody(message: ChannelMessage): Uint8Array[] {
  switch (message.kind) {
    case 'offer':
      return [Uint8Array.of(ROLES.indexOf(message.role)), Buffer.from(message.map)]
    case 'accept':
    case 'close':
      return []
    case 'message':
    case 'roster':
    case 'report':
      return [message.bytes]
    case 'run':
      return [message.id, varint.encode(message.upMs)]
    case 'gossip':
    case 'pubsub': {
      const author = Buffer.from(message.author, 'latin1')
      return [message.id, Uint8Array.of(author.length), author, message.bytes]
    }
    case 'status':
  }
  const { impairment, isDuplicate = false } = message
  const flags = (impairment === undefined ? 0 : IMPAIRED) | (isDuplicate ? DUPLICATE : 0)
  return [Uint8Array.of(flags, impairmentSeverity(impairment))]
}

/** 0 for a healthy member. */
export function impairmentSeverity(impairment: MemberImpairment | undefined): number {
  return impairment === undefined ? 0 : IMPAIRMENTS.indexOf(impairment) + 1
}

/** The channel of a message, from its first bytes. Undefined if they are malformed. */
export function peekChannelId(bytes: Uint8Array): number | undefined {
  try {
    return varint.decode(bytes, 1)
  } catch {
    return undefined
  }
}

/** Undefined for a kind or a role of a later release. The result shares memory with `bytes`. Throws PROTOCOL_VIOLATION. */
export function decodeChannelMessage(bytes: Uint8Array): ChannelMessage | undefined {
  const channel = peekChannelId(bytes)
  if (channel === undefined || !Number.isSafeInteger(channel) || channel < 0) {
    throw protocolViolationError('a message without a channel')
  }
  const kind = KINDS[bytes[0]!]
  const rest = bytes.subarray(1 + varint.encodingLength(channel))
  switch (kind) {
    case 'offer': {
      if (rest.length < 2 || rest.length > 1 + NAME_BYTES_MAX)
        throw protocolViolationError('a malformed offer')
      const role = ROLES[rest[0]!]
      return role && { kind, channel, role, map: Buffer.from(rest.subarray(1)).toString() }
    }
    case 'accept':
    case 'close':
      return { kind, channel }
    case 'message':
    case 'roster':
    case 'report':
      return { kind, channel, bytes: rest }
    case 'run':
      return { kind, channel, ...decodeProcessInfo(rest) }
    case 'gossip':
    case 'pubsub':
      return { kind, channel, ...decodePayload(rest) }
    case 'status':
      return { kind, channel, ...decodeStatus(rest) }
    case undefined:
  }
  return undefined
}

function decodeStatus([flags = 0, rank = 1]: Uint8Array): MemberStatus {
  const impairment = (flags & IMPAIRED) === 0 ? undefined : (IMPAIRMENTS[rank - 1] ?? 'cut-off')
  return { impairment, isDuplicate: (flags & DUPLICATE) !== 0 }
}

function decodeProcessInfo(rest: Uint8Array): LeafProcessInfo {
  try {
    return { id: rest.subarray(0, RUN_ID_BYTES), upMs: varint.decode(rest, RUN_ID_BYTES) }
  } catch {
    throw protocolViolationError('a malformed run')
  }
}

function decodePayload(rest: Uint8Array): Omit<Payload, 'kind'> {
  const authorAt = PAYLOAD_ID_BYTES + 1
  const bytesAt = authorAt + (rest[PAYLOAD_ID_BYTES] ?? 0)
  if (rest.length < bytesAt || rest.length > bytesAt + GOSSIP_BYTES_MAX) {
    throw protocolViolationError('malformed gossip')
  }
  return {
    id: rest.subarray(0, PAYLOAD_ID_BYTES),
    author: Buffer.from(rest.subarray(authorAt, bytesAt)).toString('latin1'),
    bytes: rest.subarray(bytesAt),
  }
}
