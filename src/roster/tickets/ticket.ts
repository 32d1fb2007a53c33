/**
 * A *ticket* is the secret with which a machine joins a fleet. Its text is `hearsay1-`, and these bytes in base64url.
 *
 *     CRC-32 of the rest, 4 | id, 8 | secret, 32 | cluster id, 16 | admin key's fingerprint, 8 | peer id | addresses
 *
 * A fleet with several maps or with leaves (daemons that hold only some maps) makes `hearsay2-` tickets.
 * Such a ticket has one more byte after the checksum: 0 for a member, 1 for a leaf.
 *
 * The peer id and each address are in their binary form, after one byte with their length. A ticket is a secret, so no
 * error message quotes one.
 */
import { crc32 } from 'node:zlib'
import { multiaddr } from '@multiformats/multiaddr'
import { HearsayError } from '../../errors.ts'
import { isPeerId, parseAddress } from '../../net/address/addresses.ts'
import type { PeerId } from '../../net/transport.ts'
import { ADDRESSES_MAX } from '../records/limits.ts'

const PREFIX = 'hearsay1-'
const PREFIX_WITH_ROLE = 'hearsay2-'
const ROLES = ['member', 'leaf'] as const
const CHECKSUM_BYTES = 4
const TEXT_LENGTH_MAX = 4096
export const TICKET_ID_BYTES = 8
export const TICKET_SECRET_BYTES = 32
const CLUSTER_BYTES = 16
const LABEL_BYTES = 8

/** `id`, `secret`, `cluster` and `admin` are in hexadecimal digits. */
export interface Ticket {
  id: string
  secret: string
  cluster: string
  admin: string
  /** The daemon that made the ticket, and the addresses of its redeemers, without a peer id. */
  peer: PeerId
  addresses: string[]
  /** Absent in a `hearsay1-` ticket, which is for a member. */
  role?: (typeof ROLES)[number]
}

export function formatTicket(ticket: Ticket): string {
  const { id, secret, cluster, admin, peer, addresses, role } = ticket
  const parts = [`/p2p/${peer}`, ...addresses].map((address) => multiaddr(address).bytes)
  const rest = Buffer.concat([
    Buffer.from(role === undefined ? [] : [ROLES.indexOf(role)]),
    Buffer.from(id + secret + cluster + admin, 'hex'),
    ...parts.flatMap((bytes) => [Uint8Array.of(bytes.length), bytes]),
  ])
  const checksum = Buffer.alloc(CHECKSUM_BYTES)
  checksum.writeUInt32BE(crc32(rest))
  return (
    (role === undefined ? PREFIX : PREFIX_WITH_ROLE) +
    Buffer.concat([checksum, rest]).toString('base64url')
  )
}

/** Whether the text begins like a ticket of any release. */
export const looksLikeTicket = (text: string): boolean => /^\s*hearsay\d+-/.test(text)

/** White space is ignored, because mail and terminals wrap long lines. Throws BAD_TICKET. */
export function parseTicket(given: string): Ticket {
  const text = given.replaceAll(/\s/g, '')
  const hasRole = text.startsWith(PREFIX_WITH_ROLE)
  if (!hasRole && !text.startsWith(PREFIX)) {
    throw new HearsayError(
      'BAD_TICKET',
      looksLikeTicket(text)
        ? 'the ticket was made by a later version of hearsay: upgrade this machine'
        : `this is not a ticket: a ticket begins with "${PREFIX}" or "${PREFIX_WITH_ROLE}", and "hearsay fleet invite NAME" prints one`,
    )
  }
  const ticket =
    text.length <= TEXT_LENGTH_MAX ? decode(text.slice(PREFIX.length), hasRole) : undefined
  if (ticket !== undefined) return ticket
  throw new HearsayError(
    'BAD_TICKET',
    'the ticket is damaged: a part is missing or was changed. Copy the whole line again',
  )
}

function decode(text: string, hasRole: boolean): Ticket | undefined {
  const bytes = Buffer.from(text, 'base64url')
  let at = CHECKSUM_BYTES
  const take = (length: number): Buffer => {
    if (at + length > bytes.length) throw new RangeError('it ends early')
    return bytes.subarray(at, (at += length))
  }
  try {
    if (bytes.readUInt32BE() !== crc32(bytes.subarray(CHECKSUM_BYTES))) return undefined
    const role = hasRole ? ROLES[take(1).readUInt8()] : undefined
    if (hasRole && role === undefined) return undefined
    const lengths = [TICKET_ID_BYTES, TICKET_SECRET_BYTES, CLUSTER_BYTES, LABEL_BYTES]
    const [id = '', secret = '', cluster = '', admin = ''] = lengths.map((length) =>
      take(length).toString('hex'),
    )
    const next = (): string => String(multiaddr(take(take(1).readUInt8())))
    const peer = next().replace('/p2p/', '')
    const addresses: string[] = []
    while (at < bytes.length) addresses.push(String(parseAddress(next()).endpoint))
    const isWhole = isPeerId(peer) && addresses.length > 0 && addresses.length <= ADDRESSES_MAX
    return isWhole
      ? { id, secret, cluster, admin, peer, addresses, ...(role && { role }) }
      : undefined
  } catch {
    return undefined
  }
}
