/** The records of a roster, and the receipts with which members confirm removals. */
import * as z from 'zod'
import { ADDRESS_LENGTH_MAX, ADDRESSES_MAX, NAME, PARENTS_MAX } from './limits.ts'
import { Hash, hashOf, parseJson } from './signed.ts'
import type { Signed } from './signed.ts'

const Peer = z.string().min(1).max(128)
const Name = z.string().regex(NAME)
const Count = z.number().int().nonnegative()
export const TicketId = z.string().regex(/^[0-9a-f]{16}$/)

const Statement = z.discriminatedUnion('type', [
  /** Lists a member. One without a ticket was listed by `fleet init`. */
  z.object({ type: z.literal('member'), peer: Peer, name: Name, ticket: TicketId.optional() }),
  z.object({ type: z.literal('remove'), peer: Peer, name: Name, at: Count }),
  /** Announces a ticket to the fleet. It has no secret. */
  z.object({
    type: z.literal('invite'),
    ticket: TicketId,
    name: Name,
    uses: Count,
    expiresAt: Count,
    /** Whether the ticket is only for the member that has this name already. */
    forListed: z.boolean(),
  }),
  z.object({ type: z.literal('revoke'), ticket: TicketId }),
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
export function readRecord(signed: Signed): RosterRecord {
  const body = parseJson(Body, signed.body, 'record')
  const statement = Statement.safeParse(body).data
  return { signed, hash: hashOf(signed.body), parents: body.parents, statement }
}

const ReceiptBody = z.object({
  peer: Peer,
  /** How many removals the member has saved, and the latest of them. The others are their predecessors (F5). */
  removals: Count,
  latest: z.array(Hash).max(PARENTS_MAX),
  /** Where the member can be dialled. */
  addresses: z.array(z.string().max(ADDRESS_LENGTH_MAX)).max(ADDRESSES_MAX),
  /** Orders the receipts of one member that have the same number of removals. */
  version: Count,
})
export type ReceiptBody = z.infer<typeof ReceiptBody>
export type Receipt = ReceiptBody & { signed: Signed }

/** Does not check the signature. Throws PROTOCOL_VIOLATION. */
export function readReceipt(signed: Signed): Receipt {
  return { ...parseJson(ReceiptBody, signed.body, 'receipt'), signed }
}

/** A total order, so that all members keep the same receipt. */
export function isNewer(one: Receipt, than: Receipt): boolean {
  const lead = one.removals - than.removals || one.version - than.version
  return lead === 0 ? one.signed.body > than.signed.body : lead > 0
}
