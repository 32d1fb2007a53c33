/** What the name in `hearsay remove --revoke` stands for. A removal is permanent, so a name with several meanings is refused. */
import type { RemoveRequest } from '../api/requests.ts'
import type { NamedPeer, Removal } from '../api/roster.ts'
import { HearsayError } from '../errors.ts'
import type { Roster } from './roster.ts'
import { openTickets } from './tickets.ts'
import type { OpenTicket } from './tickets.ts'
import { findNamed, isCalled } from './views.ts'

interface Target {
  /** A member or a leaf. */
  member?: NamedPeer
  /** A peer that was removed before: the command is repeated to wait for the receipts. */
  earlier?: NamedPeer
  tickets: OpenTicket[]
}

/** Throws UNKNOWN_PEER, BAD_ARGUMENT. */
export function targetOf(
  roster: Roster,
  removals: readonly Removal[],
  { member: text, ticketsOnly = false }: RemoveRequest,
  now: number,
): Target {
  const open = openTickets(roster, now)
  const tickets = open.filter(({ name }) => name === text)
  if (ticketsOnly) {
    if (tickets.length === 0) throw unknown('no open ticket', text)
    return { tickets }
  }
  const member = findNamed(roster.membersAndLeaves(), text)
  const earlier = removals.filter((one) => isCalled(one, text))
  const awaited = earlier.find(({ unconfirmed }) => unconfirmed > 0)
  if (text !== (member ?? awaited)?.peer) assertUnambiguous(text, member, tickets, awaited)
  if (member !== undefined) return { member, tickets: ticketsHeldBy(member, roster, open) }
  if (awaited !== undefined) return { earlier: awaited, tickets: [] }
  if (tickets.length > 0) return { tickets }
  if (earlier[0] === undefined)
    throw unknown(
      roster.maps.isUsed ? 'no member, leaf or ticket' : 'no member and no ticket',
      text,
    )
  return { earlier: earlier[0], tickets }
}

/** The tickets that the machine may have, and with which it could return. */
function ticketsHeldBy(
  member: NamedPeer,
  roster: Roster,
  open: readonly OpenTicket[],
): OpenTicket[] {
  return open.filter(
    ({ ticket, name, uses }) =>
      (uses === 1 && name === member.name) || roster.tickets.get(ticket)!.usedBy.has(member.peer),
  )
}

function assertUnambiguous(
  text: string,
  member: NamedPeer | undefined,
  tickets: readonly OpenTicket[],
  awaited: NamedPeer | undefined,
): void {
  const choices = [
    tickets.length > 0 && `To revoke the ticket: "hearsay remove --ticket ${text}"`,
    member && `To remove the member permanently: "hearsay remove --revoke ${member.peer}"`,
    awaited && `To wait for the earlier removal: "hearsay remove --revoke ${awaited.peer}"`,
  ].filter(Boolean)
  if (choices.length < 2) return
  const message = `the name ${JSON.stringify(text)} is ambiguous, so nothing was changed. ${choices.join('. ')}`
  throw new HearsayError('BAD_ARGUMENT', message)
}

function unknown(what: string, text: string): HearsayError {
  const message = `the roster has ${what} called ${JSON.stringify(text)}: "hearsay fleet status" lists all`
  return new HearsayError('UNKNOWN_PEER', message)
}
