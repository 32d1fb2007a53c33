/**
 * A member record: the replicated state of one member. Each member writes its own record, and the
 * higher version wins.
 *
 * Other members write a record only to mark its member as gone, or on behalf of a member whose
 * release is too old to write one. A member that sees such a record about itself refutes it with a
 * higher version, as in SWIM.
 *
 * A record is forwarded as the bytes that its writer encoded, so fields of later releases survive.
 */
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import type { Hash } from '../items/item.ts'
import { MemberRecord as Wire } from '../wire/messages.ts'

export const MEMBERS_MAX = 4096
/** Records refer to other members by this many bytes of the hash of their peer id. */
export const SHORT_ID_BYTES = 8
const RECORD_BYTES_MAX = 2 * MEMBERS_MAX * SHORT_ID_BYTES
const TEXT_MAX = 256
const SECRETS_MAX = 16
/**
 * A received record must have a version below this bound, so that adding 1 to refute the record
 * stays exact in floating point. Real versions are far lower: they start at the wall-clock time in
 * milliseconds.
 */
const VERSION_MAX = 2 ** 52

/** The previous release turns features off beside a member whose record lacks these. */
const CAPABILITIES = { format: 2, isOrdered: true, holdsMaps: true, sumsCounters: true }

export interface MemberFields {
  peer: string
  version: number
  /** Empty while unknown. */
  name: string
  /** The member's software release; undefined while unknown. */
  release: string | undefined
  /** Whether another member wrote this record, because this member keeps no member list. */
  isProxy: boolean
  /** The member has left, was forgotten by the fleet, or was replaced. */
  isGone: boolean
  replacedBy: string | undefined
  /** The member has never completed its initial sync. */
  isNew: boolean
  /** The member has called its disk disposable (`members.leaveOnStop`). */
  leavesOnStop: boolean
  /** The name was given to the daemon, and is not merely that of its host. */
  hasSetName: boolean
  /** Fingerprints of the shared secrets that the member accepts in a connection handshake. */
  secrets: readonly string[]
  /** The direct neighbours that the member advertises, as truncated hashes of their peer ids. */
  links: readonly string[]
  /**
   * Neighbours that keep no member list, and so advertise no `links`, as short ids (`shortId`).
   * The search for reachable members
   * stops at them, so they are leaves of that graph. They are unrelated to leaf daemons.
   */
  leaves: readonly string[]
}

export interface MemberRecord extends Readonly<MemberFields> {
  readonly bytes: Uint8Array
  /** The hash of `bytes`, as a binary string. */
  readonly hash: string
}

export function emptyMemberFields(peer: string): MemberFields {
  const flags = {
    isProxy: true,
    isGone: false,
    isNew: false,
    leavesOnStop: false,
    hasSetName: false,
  }
  const lists = { secrets: [], links: [], leaves: [] }
  return {
    peer,
    version: 0,
    name: '',
    release: undefined,
    replacedBy: undefined,
    ...flags,
    ...lists,
  }
}

export function shortId(peer: string, hash: Hash): string {
  return toBinaryString(hash(fromBinaryString(peer)).subarray(0, SHORT_ID_BYTES))
}

export function makeRecord(fields: MemberFields, hash: Hash): MemberRecord {
  const { peer, version, isProxy, isGone, isNew, release, replacedBy } = fields
  const bytes = Wire.encode({
    peer,
    version,
    isProxy,
    isGone,
    isNew,
    leavesOnStop: fields.leavesOnStop,
    hasSetName: fields.hasSetName,
    ...CAPABILITIES,
    name: fields.name.slice(0, TEXT_MAX),
    ...(release === undefined ? {} : { release: release.slice(0, TEXT_MAX) }),
    ...(replacedBy === undefined ? {} : { replacedBy }),
    secrets: [...fields.secrets],
    links: fromBinaryString(fields.links.join('')),
    leaves: fromBinaryString(fields.leaves.join('')),
  }).slice()
  return { ...fields, bytes, hash: toBinaryString(hash(bytes)) }
}

/** Returns undefined if the record is malformed or exceeds a limit. */
export function decodeRecord(bytes: Uint8Array, hash: Hash): MemberRecord | undefined {
  if (bytes.length > RECORD_BYTES_MAX) return undefined
  let wire: Wire
  try {
    wire = Wire.decode(bytes, { limits: { secrets: SECRETS_MAX } })
  } catch {
    return undefined
  }
  const { peer, version, name, release, replacedBy, secrets } = wire
  const [links, leaves] = [decodeShortIds(wire.links), decodeShortIds(wire.leaves)]
  const texts = [peer, name, release ?? '', replacedBy ?? '', ...secrets]
  if (peer === '' || texts.some(({ length }) => length > TEXT_MAX)) return undefined
  if (!(version >= 0 && version < VERSION_MAX) || !links || !leaves) return undefined
  const own = Uint8Array.from(bytes)
  return {
    ...wire,
    release,
    replacedBy,
    links,
    leaves,
    bytes: own,
    hash: toBinaryString(hash(own)),
  }
}

function decodeShortIds(bytes: Uint8Array): string[] | undefined {
  if (bytes.length % SHORT_ID_BYTES !== 0) return undefined
  return Array.from({ length: bytes.length / SHORT_ID_BYTES }, (_, i) =>
    toBinaryString(bytes.subarray(i * SHORT_ID_BYTES, (i + 1) * SHORT_ID_BYTES)),
  )
}

/** A total order, so that all members keep the same record. */
export function isNewer(record: MemberRecord, other: MemberRecord): boolean {
  if (record.version !== other.version) return record.version > other.version
  return record.isGone === other.isGone ? record.hash > other.hash : record.isGone
}
