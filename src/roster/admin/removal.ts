/** `hearsay remove --revoke`: resolves the given name to a peer or to join tickets, and signs the records. */
import type { RemoveRequest } from '../../api/requests.ts'
import type { NamedPeer, Removal, Removed } from '../../api/roster.ts'
import { HearsayError } from '../../errors.ts'
import type { RosterState } from '../files/files.ts'
import { assertRemovalFitsRoster } from '../records/capacity.ts'
import type { Roster } from '../records/roster.ts'
import {
  handoverTo,
  redeemableTickets,
  takeOverJoinTickets,
  ticketsTakenFrom,
  openTicketsWithRedeemer,
} from '../tickets/tickets.ts'
import type { Admin, OpenTicket } from '../tickets/tickets.ts'
import { findPeerByNameOrId, matchesNameOrId } from './views.ts'

interface Target {
  /** The peer to remove. Despite the name, it may have either role: member or leaf. */
  member?: NamedPeer
  /** A peer that was removed before. The command is then repeated only to wait until all members confirm that. */
  earlier?: NamedPeer
  /** The tickets to revoke. */
  tickets: OpenTicket[]
}

/** A removal is permanent, so an ambiguous name is refused. Throws UNKNOWN_PEER, BAD_ARGUMENT. */
export function resolveRemovalTarget(
  roster: Roster,
  removals: readonly Removal[],
  { member: text, ticketsOnly = false, keepTickets = false }: RemoveRequest,
  now: number,
): Target {
  const open = keepTickets ? [] : redeemableTickets(roster, now)
  const tickets = open.filter(({ name }) => name === text)
  if (ticketsOnly && keepTickets)
    throw new HearsayError('BAD_ARGUMENT', 'ticketsOnly and keepTickets exclude each other')
  if (ticketsOnly) {
    if (tickets.length === 0) throw unknownPeerError('no open ticket', text)
    return { tickets }
  }
  const member = findPeerByNameOrId(roster.memberAndLeafNodes(), text)
  const earlier = removals.filter((one) => matchesNameOrId(one, text))
  const awaited = earlier.find(({ unconfirmed }) => unconfirmed > 0)
  if (text !== (member ?? awaited)?.peer) assertOneRemovalTarget(text, member, tickets, awaited)
  if (member !== undefined) return { member, tickets: ticketsHeldBy(member, roster, open) }
  if (awaited !== undefined) return { earlier: awaited, tickets: [] }
  if (tickets.length > 0) return { tickets }
  if (earlier[0] === undefined)
    throw unknownPeerError(
      keepTickets
        ? 'no member or leaf'
        : roster.maps.isUsed
          ? 'no member, leaf or ticket'
          : 'no member and no ticket',
      text,
    )
  return { earlier: earlier[0], tickets }
}

/** The caller saves the state. Throws BAD_ARGUMENT, ROSTER_FULL. */
export async function signRemoval(
  state: RosterState,
  admin: Admin,
  { member, earlier, tickets }: Target,
  { keepTickets = false }: RemoveRequest,
  now: number,
): Promise<Omit<Removed, 'unconfirmed'>> {
  const { roster } = state
  const removed = member ?? earlier
  if (removed?.peer === admin.peer) {
    const message =
      'that is this daemon itself: remove it on another machine that has the admin key'
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  assertRemovalFitsRoster(roster)
  for (const { ticket } of tickets) await roster.append(admin.key, { type: 'revoke', ticket })
  if (removed === undefined) return { ticketsRevoked: tickets.length }
  const { peer, name } = removed
  const terms = { peer, name, at: now, ...(keepTickets && { keepsTicket: true }) }
  if (member !== undefined) await roster.append(admin.key, { type: 'remove', ...terms })
  // The removed machine may be stolen, and knows the secret of each ticket that it was ever responsible for. No member
  // accepts a ticket that is assigned to such a machine, so assigning these tickets back to it disables them.
  if (member !== undefined && !keepTickets)
    for (const { ticket } of ticketsTakenFrom(roster, peer, now))
      await roster.append(admin.key, handoverTo(roster, peer, ticket))
  const orphans = openTicketsWithRedeemer(roster, peer, now)
  const ticketsTakenOver = keepTickets ? await takeOverJoinTickets(state, admin, orphans) : 0
  const ticketsOrphaned = orphans.length - ticketsTakenOver
  return {
    removed: { peer, name },
    ticketsRevoked: tickets.length,
    ...(ticketsTakenOver > 0 && { ticketsTakenOver }),
    ...(ticketsOrphaned > 0 && { ticketsOrphaned }),
  }
}

/** The valid tickets that the machine may possess, and with which it could join again. */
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

function assertOneRemovalTarget(
  nameOrId: string,
  member: NamedPeer | undefined,
  tickets: readonly OpenTicket[],
  unconfirmedRemoval: NamedPeer | undefined,
): void {
  const choices = [
    tickets.length > 0 && `To revoke the ticket: "hearsay remove --ticket ${nameOrId}"`,
    member && `To remove the member permanently: "hearsay remove --revoke ${member.peer}"`,
    unconfirmedRemoval &&
      `To wait for the earlier removal: "hearsay remove --revoke ${unconfirmedRemoval.peer}"`,
  ].filter(Boolean)
  if (choices.length < 2) return
  const message = `the name ${JSON.stringify(nameOrId)} is ambiguous, so nothing was changed. ${choices.join('. ')}`
  throw new HearsayError('BAD_ARGUMENT', message)
}

function unknownPeerError(what: string, text: string): HearsayError {
  const message = `the roster has ${what} called ${JSON.stringify(text)}: "hearsay fleet status" lists all`
  return new HearsayError('UNKNOWN_PEER', message)
}
