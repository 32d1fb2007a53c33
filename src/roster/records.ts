/** The records of a roster, and the receipts with which members confirm removals. */
import * as z from 'zod'
import { DEFAULT_MAP, isMapName, isMapPattern, NAME } from '../api/maps.ts'
import { ADDRESS_LENGTH_MAX, ADDRESSES_MAX, LOSSES_MAX, PARENTS_MAX } from './limits.ts'
import { Certificate, Endorsement } from './lineage.ts'
import { Hash, hashOf, parseJson } from './signed.ts'
import type { Signed } from './signed.ts'

const Peer = z.string().min(1).max(128)
const Name = z.string().regex(NAME)
const Count = z.number().int().nonnegative()
export const TicketId = z.string().regex(/^[0-9a-f]{16}$/)

const Addresses = z.array(z.string().max(ADDRESS_LENGTH_MAX)).max(ADDRESSES_MAX)

const Label = z.hex().length(16)

const NamedMap = z.string().refine(isMapName)
const AnyMap = z.union([NamedMap, z.literal(DEFAULT_MAP)])

/** Announces a ticket to the fleet. It has no secret. */
const Invite = z.object({
  ticket: TicketId,
  name: Name,
  uses: Count,
  expiresAt: Count,
  /** Whether the ticket is only for the peer that has this name already. */
  forListed: z.boolean(),
  /** The first redeemer. Absent up to 0.4.0, whose secrets are not derived from the admin key. */
  inviter: Peer.optional(),
  /** For a ticket of an earlier admin key: its secret, XOR the one that this key derives (A11 masked-tickets). */
  mask: z.hex().length(64).optional(),
})
/** A peer without a ticket was listed by `fleet init`. */
const Listing = z.object({ peer: Peer, name: Name, ticket: TicketId.optional() })

const Grant = z.object({
  pattern: z.string().refine(isMapPattern),
  map: AnyMap,
  access: z.enum(['read', 'write']),
})
const isGrantable = ({ map, access }: z.infer<typeof Grant>): boolean =>
  access === 'read' || map !== DEFAULT_MAP

/**
 * These are types of their own, and no fields of the older ones: 0.3.0 would ignore a field, and
 * take a leaf for a member (L1 new-record-types).
 */
const MapStatement = z.discriminatedUnion('type', [
  Invite.extend({ type: z.literal('inviteLeaf'), ownMapBytes: Count.optional() }),
  /** With `ownMapBytes` it also makes a map of the leaf's name, which the leaf may write. */
  Listing.extend({ type: z.literal('leaf'), ownMapBytes: Count.optional() }).refine(
    ({ name, ownMapBytes }) => ownMapBytes === undefined || isMapName(name),
  ),
  /** `id`: the hash of its first record, if that belongs to an earlier roster (A9 successor-content). */
  Grant.extend({ type: z.literal('grant'), id: Hash.optional() }).refine(isGrantable),
  /** Undoes one record, so a grant that its signer has not seen stays. A successor has one with the id of each undone grant. */
  z.object({ type: z.literal('ungrant'), grant: Hash }),
  /** `wasOwn`: an earlier roster made it for a leaf that is removed. Releases up to 0.8.0 ignore that. */
  z.object({
    type: z.literal('map'),
    map: NamedMap,
    bytesMax: Count,
    wasOwn: z.boolean().optional(),
  }),
  z.object({ type: z.literal('drop'), map: NamedMap }),
  z.object({ type: z.literal('resync'), map: AnyMap }),
])
export type MapStatement = z.infer<typeof MapStatement>

export const Statement = z.discriminatedUnion('type', [
  /** `addresses`: those of its receipt in the roster before, until it signs one in this. */
  Listing.extend({ type: z.literal('member'), addresses: Addresses.optional() }),
  z.object({
    type: z.literal('remove'),
    peer: Peer,
    name: Name,
    at: Count,
    /** The ticket with which the peer joined stays open. Version 0.4.0 ignores this field. */
    keepsTicket: z.boolean().optional(),
  }),
  Invite.extend({ type: z.literal('invite') }),
  z.object({ type: z.literal('revoke'), ticket: TicketId }),
  /** Makes `peer` the redeemer of a ticket. The highest epoch counts; the inviter has 0 (F6). */
  z.object({ type: z.literal('handover'), ticket: TicketId, peer: Peer, epoch: Count }),
  /** The operator has decided against a lost change (A8 report-losses). */
  z.object({ type: z.literal('dismiss'), change: Label }),
  /** The ids of what was withdrawn or dismissed before the tombstones that a successor lists, without separators (A9 successor-content). */
  z.object({ type: z.literal('retired'), ids: z.string().regex(/^(?:[0-9a-f]{16})+$/) }),
  /** An endorsement counts only among the first records (A1 lineage-first). */
  z.object({ type: z.literal('endorsement'), endorsement: Endorsement }),
  z.object({ type: z.literal('recovery'), certificate: Certificate }),
  ...MapStatement.options,
])
export type Statement = z.infer<typeof Statement>
export type StatementOf<Type> = Extract<Statement, { type: Type }>

const Body = z.looseObject({ type: z.string(), parents: z.array(Hash).max(PARENTS_MAX) })

export interface RosterRecord {
  signed: Signed
  hash: string
  parents: string[]
  /** Undefined for a record of a later release. It is stored and passed on anyway. */
  statement: Statement | undefined
}

/** Does not check the signature. Throws PROTOCOL_VIOLATION. */
export function parseRecord(signed: Signed): RosterRecord {
  const body = parseJson(Body, signed.body, 'record')
  const statement = Statement.safeParse(body).data
  return { signed, hash: hashOf(signed.body), parents: body.parents, statement }
}

const Loss = z.discriminatedUnion('kind', [
  z.object({
    /** `lateJoin`: the machine has joined with a ticket that was revoked elsewhere. */
    kind: z.enum(['removal', 'lateJoin']),
    peer: Peer,
    name: Name,
    /** For a late join: the ticket was used up elsewhere instead. */
    isSurplus: z.boolean().optional(),
    /** For the removal of a member: the tickets that it redeems admit nobody afterwards (F6). */
    endsTickets: z.boolean().optional(),
  }),
  z.object({ kind: z.literal('revocation'), ticket: TicketId }),
  z.object({ kind: z.literal('ungrant'), id: Hash }),
  z.object({ kind: z.literal('drop'), map: NamedMap }),
  Listing.extend({
    kind: z.literal('machine'),
    isLeaf: z.boolean(),
    ownMapBytes: Count.optional(),
  }),
  /** `isResize`: only the size is meant. It is no kind of its own, because 0.8.0 would not open a file that has one. */
  z.object({
    kind: z.literal('map'),
    map: NamedMap,
    bytesMax: Count,
    isResize: z.boolean().optional(),
  }),
  Grant.extend({ kind: z.literal('grant'), id: Hash }).refine(isGrantable),
])
export type Loss = z.infer<typeof Loss>

/** A change that the roster with the label `from` had (A8 report-losses). It is a claim of the daemon `knownBy`, and has no signature. */
export const LostChange = z.intersection(Loss, z.object({ from: Label, knownBy: Name.optional() }))
export type LostChange = z.infer<typeof LostChange>

/** The part of a member's lost changes that its receipt has, where 0.7.0 reads it (A8 report-losses). */
export const Losses = z.object({
  /** The label of its admin key, if that was a rival. */
  rival: Label.optional(),
  removed: z.array(Peer).max(LOSSES_MAX),
  dropped: z.array(NamedMap).max(LOSSES_MAX),
})
export type Losses = z.infer<typeof Losses>

const ReceiptBody = z.object({
  peer: Peer,
  /** How many removals the member has saved, and the latest of them. The others are their predecessors (F5). */
  removals: Count,
  latest: z.array(Hash).max(PARENTS_MAX),
  /** Where the member can be dialled. */
  addresses: Addresses,
  losses: Losses.optional(),
  /** Orders the receipts of one member that have the same number of removals. */
  version: Count,
})
export type ReceiptBody = z.infer<typeof ReceiptBody>
export type RemovalReceipt = ReceiptBody & { signed: Signed }

/** Does not check the signature. Throws PROTOCOL_VIOLATION. */
export function parseReceipt(signed: Signed): RemovalReceipt {
  return { ...parseJson(ReceiptBody, signed.body, 'receipt'), signed }
}

/** A total order, so that all members keep the same receipt. */
export function isNewer(one: RemovalReceipt, than: RemovalReceipt): boolean {
  const lead = one.removals - than.removals || one.version - than.version
  return lead === 0 ? one.signed.body > than.signed.body : lead > 0
}
