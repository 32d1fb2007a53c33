/** Making and redeeming tickets (F6). The roster counts their uses; only their secrets stay on the daemon that made them. */
import { randomBytes } from 'node:crypto'
import type { PrivateKey } from '@libp2p/interface'
import { HearsayError } from '../errors.ts'
import type { PeerId } from '../net/transport.ts'
import type { InviteRequest } from '../api/requests.ts'
import type { RosterState } from './files.ts'
import { MEMBERS_MAX, NAME, NAME_LENGTH_MAX, ROSTER_BYTES_MAX, TICKETS_MAX } from './limits.ts'
import { TICKET_TTL_MS } from '../api/limits.ts'
import type { StatementOf } from './records.ts'
import type { Roster } from './roster.ts'
import { TICKET_ID_BYTES, TICKET_SECRET_BYTES } from './ticket.ts'

/** How much of its peer id tells a daemon from others with the same name. */
const ID_END_LENGTH = 6

export type OpenTicket = StatementOf<'invite'> & { usesLeft: number }

export function openTickets(roster: Roster, now: number): OpenTicket[] {
  return [...roster.tickets.values()].flatMap((state) => {
    const { invite, usedBy } = state
    if (invite === undefined || invite.expiresAt <= now || roster.isRevoked(state)) return []
    return usedBy.size < invite.uses ? [{ ...invite, usesLeft: invite.uses - usedBy.size }] : []
  })
}

export function withIdEnd(name: string, peer: PeerId): string {
  const kept = Array.from(name).slice(0, NAME_LENGTH_MAX - ID_END_LENGTH - 1)
  return `${kept.join('')}-${peer.slice(-ID_END_LENGTH)}`
}

const badArgument = (message: string): HearsayError => new HearsayError('BAD_ARGUMENT', message)

/** Makes a ticket, and adds its record to the roster. The caller saves the state. Throws BAD_ARGUMENT, ROSTER_FULL. */
export async function issue(
  state: RosterState,
  key: PrivateKey,
  { name, uses = 1, ttlMs = TICKET_TTL_MS.usual }: InviteRequest,
  now: number,
): Promise<OpenTicket & { secret: string }> {
  const { roster, secrets } = state
  if (!NAME.test(name)) {
    throw badArgument(
      `a name has 1 to ${NAME_LENGTH_MAX} letters, digits, dots, dashes and underscores`,
    )
  }
  if (!Number.isInteger(uses) || uses < 1 || uses > MEMBERS_MAX) {
    throw badArgument(`a ticket has 1 to ${MEMBERS_MAX} uses`)
  }
  if (!Number.isInteger(ttlMs) || ttlMs < TICKET_TTL_MS.least || ttlMs > TICKET_TTL_MS.most) {
    throw badArgument('a ticket is valid for a second to a year')
  }
  assertRoom(roster)
  const open = openTickets(roster, now)
  makeRoom(secrets, open)
  const forListed = uses === 1 && roster.members().some((member) => member.name === name)
  const ticket = randomBytes(TICKET_ID_BYTES).toString('hex')
  const secret = randomBytes(TICKET_SECRET_BYTES).toString('hex')
  const invite = { type: 'invite', ticket, name, uses, expiresAt: now + ttlMs, forListed } as const
  await roster.append(key, invite)
  secrets.set(ticket, secret)
  return { ...invite, usesLeft: uses, secret }
}

function assertRoom(roster: Roster): void {
  if (roster.members().length < MEMBERS_MAX && roster.bytes < ROSTER_BYTES_MAX.invite) return
  throw new HearsayError(
    'ROSTER_FULL',
    `the roster is full: it has at most ${MEMBERS_MAX} members, and a history of ${ROSTER_BYTES_MAX.invite / 2 ** 20} MiB`,
  )
}

function makeRoom(secrets: Map<string, string>, open: readonly OpenTicket[]): void {
  if (secrets.size < TICKETS_MAX) return
  const ids = new Set(open.map(({ ticket }) => ticket))
  const closed = [...secrets.keys()].find((id) => !ids.has(id))
  if (closed === undefined) {
    throw badArgument(`this daemon has ${TICKETS_MAX} open tickets; make one ticket with --uses`)
  }
  secrets.delete(closed)
}

const refusal = (what: string): HearsayError => new HearsayError('TICKET_REFUSED', what)
const ANOTHER = 'Ask for a new one: "hearsay fleet invite NAME"'

/**
 * Lists a peer that has proved the secret of the ticket. One call at a time; the caller saves the state before it answers.
 * Throws TICKET_REFUSED, NO_ADMIN_KEY, ROSTER_FULL.
 */
export async function redeem(
  roster: Roster,
  adminKey: () => Promise<PrivateKey>,
  { ticket, peer }: { ticket: string; peer: PeerId },
  now: number,
): Promise<void> {
  const state = roster.tickets.get(ticket)
  if (state?.invite === undefined) throw refusal(`the ticket is unknown. ${ANOTHER}`)
  const { invite, usedBy } = state
  if (roster.standingOf(peer) === 'removed') {
    throw refusal(
      'this peer id was removed from the fleet permanently. Join with an empty data directory',
    )
  }
  // The peer asks again: it has not got the answer, or could not save it.
  if (usedBy.has(peer)) return
  if (usedBy.size >= invite.uses) {
    throw refusal(
      `the ticket was used already${invite.uses > 1 ? `, ${invite.uses} times` : ''}. ${ANOTHER}`,
    )
  }
  if (roster.isRevoked(state)) throw refusal(`the ticket was revoked. ${ANOTHER}`)
  if (invite.expiresAt <= now) {
    throw refusal(`the ticket expired at ${new Date(invite.expiresAt).toISOString()}. ${ANOTHER}`)
  }
  // A member needs only the key file. It leaves the uses of a shared ticket to new machines.
  if (invite.uses > 1 && roster.receiptOf(peer) !== undefined) return
  assertRoom(roster)
  const name = nameFor(roster, invite, peer)
  await roster.append(await adminKey(), { type: 'member', peer, name, ticket })
}

/** A listed peer keeps its name, and no peer gets that of another. */
function nameFor(roster: Roster, invite: StatementOf<'invite'>, peer: PeerId): string {
  const { name, uses, forListed } = invite
  const listed = roster.nameOf(peer)
  const namesake = roster.members().find((member) => member.name === name)
  const isTaken = namesake !== undefined
  if (forListed && isTaken && listed !== name) {
    throw refusal(
      `the ticket is for the member ${name}, and this data directory has another peer id. To replace that machine, ` +
        `run "hearsay remove --revoke ${namesake.peer}", and invite it again`,
    )
  }
  return listed ?? (uses > 1 || isTaken ? withIdEnd(name, peer) : name)
}
