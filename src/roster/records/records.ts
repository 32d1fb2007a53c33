/**
 * The schemas of the roster's signed records, and of the *receipts* with which members confirm removals. A *leaf* is a
 * daemon that holds only the maps that *grants* give it. A machine joins with a *ticket* at that ticket's *redeemer*, a
 * member. A new admin key begins a new roster, the *successor*; what that lacks of the old one is a *lost change*.
 * Rules: docs/internals/protocol.md#the-roster and docs/internals/admin-key.md
 */
import * as z from 'zod'
import { DEFAULT_MAP, isMapName, isMapPattern, NAME } from '../../api/maps.ts'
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

/** Announces a ticket to the fleet. The record does not contain the ticket's secret. */
const Invite = z.object({
  ticket: TicketId,
  name: Name,
  uses: Count,
  expiresAt: Count,
  /** Whether the ticket is only for the listed peer that has this name, which then joins again. */
  forListed: z.boolean(),
  /** The first redeemer. Releases up to 0.4.0 omit it, and do not derive their ticket secrets from the admin key. */
  inviter: Peer.optional(),
  /**
   * A ticket's secret is derived from the admin key. For a ticket of an earlier key, this is its secret XOR the one
   * that the current key derives, so that the current key can compute the original (A11 masked-tickets).
   */
  mask: z.hex().length(64).optional(),
})
/** `ticket` is the one with which the peer has joined. It is absent if there was none, as for `fleet init`. */
const Listing = z.object({ peer: Peer, name: Name, ticket: TicketId.optional() })

const Grant = z.object({
  pattern: z.string().refine(isMapPattern),
  map: AnyMap,
  access: z.enum(['read', 'write']),
})
const isGrantable = ({ map, access }: z.infer<typeof Grant>): boolean =>
  access === 'read' || map !== DEFAULT_MAP

/**
 * Leaves and maps have record types of their own, instead of new fields in older types: a daemon that ignores
 * such a field would take a leaf for a member (L1 new-record-types).
 */
const MapStatement = z.discriminatedUnion('type', [
  Invite.extend({ type: z.literal('inviteLeaf'), ownMapBytes: Count.optional() }),
  /** With `ownMapBytes`, the record also creates a map of the leaf's name, which the leaf may write. */
  Listing.extend({ type: z.literal('leaf'), ownMapBytes: Count.optional() }).refine(
    ({ name, ownMapBytes }) => ownMapBytes === undefined || isMapName(name),
  ),
  /**
   * A grant is identified by the hash of its first record. A later copy has that hash in `id` (A9 successor-content).
   */
  Grant.extend({ type: z.literal('grant'), id: Hash.optional() }).refine(isGrantable),
  /**
   * Undoes one grant record, so a concurrent grant that the signer has not seen stays in force. In a successor, `grant`
   * is the id of a grant that was undone earlier.
   */
  z.object({ type: z.literal('ungrant'), grant: Hash }),
  /**
   * `wasOwn` marks a map that an earlier roster created for a leaf that is now removed. Such a map does not count as in
   * use unless another leaf may write it.
   */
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
  /**
   * `addresses` come from the member's receipt in the previous roster, and apply until it signs a receipt in this one.
   */
  Listing.extend({ type: z.literal('member'), addresses: Addresses.optional() }),
  z.object({
    type: z.literal('remove'),
    peer: Peer,
    name: Name,
    at: Count,
    /** The ticket with which the peer joined stays open. */
    keepsTicket: z.boolean().optional(),
  }),
  Invite.extend({ type: z.literal('invite') }),
  z.object({ type: z.literal('revoke'), ticket: TicketId }),
  /** Makes `peer` the redeemer of a ticket. The highest epoch wins, and the inviter has epoch 0 (F6 one-redeemer). */
  z.object({ type: z.literal('handover'), ticket: TicketId, peer: Peer, epoch: Count }),
  /** The operator has decided not to restore a lost change (A8 report-losses). */
  z.object({ type: z.literal('dismiss'), change: Label }),
  /**
   * A successor copies only the latest removals, undone grants and dismissals as records. These are the concatenated
   * ids of the earlier ones, so that they are not taken for lost changes (A9 successor-content).
   */
  z.object({ type: z.literal('retired'), ids: z.string().regex(/^(?:[0-9a-f]{16})+$/) }),
  /** A signed change of the admin key. It counts only at the very start of a roster (A1 lineage-first). */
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
    /** `lateJoin` is a machine that has joined with a ticket which another member had revoked. */
    kind: z.enum(['removal', 'lateJoin']),
    peer: Peer,
    name: Name,
    /** Marks a late join whose ticket was not revoked, but used up at another member. */
    isSurplus: z.boolean().optional(),
    /** Marks the removal of a member that may be stolen. The tickets whose redeemer it is must then admit nobody. */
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
  /** With `isResize`, only the map's size was lost. */
  z.object({
    kind: z.literal('map'),
    map: NamedMap,
    bytesMax: Count,
    isResize: z.boolean().optional(),
  }),
  Grant.extend({ kind: z.literal('grant'), id: Hash }).refine(isGrantable),
])
export type Loss = z.infer<typeof Loss>

/**
 * A lost change, as an unsigned claim of the daemon `knownBy` (A8 report-losses). `from` is the fingerprint (`Label`)
 * of the admin key whose roster had the change.
 */
export const LostChange = z.intersection(Loss, z.object({ from: Label, knownBy: Name.optional() }))
export type LostChange = z.infer<typeof LostChange>

/** What a member's receipt says of its last adoption (A8 report-losses). */
export const Losses = z.object({
  /**
   * The fingerprint of the member's previous admin key, if the current key does not descend from it, but has won
   * against it after two concurrent key changes.
   */
  rival: Label.optional(),
  /** Written empty. Receipts up to 0.9.0 have lost removals and drops here. */
  removed: z.array(Peer).max(LOSSES_MAX),
  dropped: z.array(NamedMap).max(LOSSES_MAX),
})
export type Losses = z.infer<typeof Losses>

const ReceiptBody = z.object({
  peer: Peer,
  /**
   * How many removals the member has saved, and the hashes of the latest. All other saved removals are predecessors of
   * those (F5 predecessors-first).
   */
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

/** Orders a member's receipts totally, so that all members keep the same one. */
export function isNewer(one: RemovalReceipt, than: RemovalReceipt): boolean {
  const lead = one.removals - than.removals || one.version - than.version
  return lead === 0 ? one.signed.body > than.signed.body : lead > 0
}
