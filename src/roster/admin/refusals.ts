/**
 * The devices that this member has refused, so that the operator can let them in (A13 no-silent-lockout): peers of an
 * earlier admin key that showed no proof of membership, and join tickets that this member cannot accept. Anybody can
 * cause an entry, so the list is short and is kept only in memory.
 * Rules: docs/internals/admin-key.md#the-promises
 */
import type { InviteRequest } from '../../api/requests.ts'
import type { Refusal } from '../../api/roster.ts'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import type { RosterState } from '../files/files.ts'
import { REFUSALS_MAX } from '../records/limits.ts'
import type { Reviewer } from './review.ts'
import type { Roster } from '../records/roster.ts'
import { looksLikeTicket, parseTicket } from '../tickets/ticket.ts'
import type { Ticket } from '../tickets/ticket.ts'
import {
  admitPeerWithTicket,
  issueTicket,
  redeemableTickets,
  renewTicket,
} from '../tickets/tickets.ts'

interface Entry extends Pick<Refusal, 'kind' | 'id'> {
  /** Why this member has refused a ticket that it knows. */
  reason?: string | undefined
  /** How many peers had used the ticket at the time of the refusal. */
  used?: number | undefined
}

export class Refusals {
  /** The entries by peer id or ticket id, the oldest first. */
  readonly #entries = new Map<string, Entry>()
  readonly #log: Log
  #logged = 0

  constructor(log: Log) {
    this.#log = log
  }

  note(roster: Roster, refusal: Omit<Entry, 'used'>): void {
    const entry = { ...refusal, used: roster.tickets.get(refusal.id)?.usedBy.size }
    if (!isMissingFromRoster(roster, entry) && !isRefusedThoughOpen(roster, entry)) return
    const isKnown = this.#entries.has(entry.id)
    this.#entries.set(entry.id, entry)
    if (isKnown) return
    if (this.#entries.size > REFUSALS_MAX) this.#entries.delete(this.#entries.keys().next().value!)
    // Later refusals are logged at debug level, so that a stranger cannot fill the log.
    const level = ++this.#logged > REFUSALS_MAX ? 'debug' : 'warn'
    this.#log[level](refusal, 'a device was refused: see "hearsay doctor"')
  }

  /**
   * Lets in the device that `request.refused` names, on the terms of the request. The caller saves the state.
   * Throws BAD_ARGUMENT, BAD_TICKET, ROSTER_FULL.
   */
  async admit(
    state: RosterState,
    admin: Reviewer,
    request: InviteRequest,
  ): ReturnType<typeof issueTicket> {
    const { roster } = state
    const now = Date.now()
    const { refused = '' } = request
    if (looksLikeTicket(refused))
      return renewTicket(state, admin, request, now, parseRenewable(refused, roster, request))
    const entry = this.list(roster).find(({ id }) => id === refused)
    if (entry === undefined) {
      const message = `this member has not refused ${refused} since its start: "hearsay fleet review" lists what it has`
      throw new HearsayError('BAD_ARGUMENT', message)
    }
    if (entry.kind === 'ticket') return renewTicket(state, admin, request, now, entry)
    const issued = await issueTicket(state, admin, { ...request, uses: 1 }, now)
    const host = { ...admin, adminKey: () => Promise.resolve(admin.key) }
    await admitPeerWithTicket(roster, host, { ticket: issued.ticket, peer: entry.id }, now)
    return { ...issued, usesLeft: 0 }
  }

  /** The refusals that still apply: each of these devices would be refused again. */
  list(roster: Roster): Refusal[] {
    return [...this.#entries.values()].flatMap((entry) => {
      const { kind, id, reason } = entry
      const name = roster.tickets.get(id)?.invite?.name
      const refusal = { kind, id, ...(name !== undefined && { name }) }
      if (isRefusedThoughOpen(roster, entry)) return [{ ...refusal, reason: reason! }]
      return isMissingFromRoster(roster, entry) ? [refusal] : []
    })
  }
}

/**
 * Parses the full text of a refused ticket that is to be made valid again. A member normally derives a ticket's secret
 * from the admin key, so after a change of that key it may need the secret in the text. The ticket's admin key and role
 * are checked here because the device checks both when it joins.
 */
function parseRenewable(text: string, roster: Roster, request: InviteRequest): Ticket {
  const ticket = parseTicket(text)
  if (!roster.lineage.hasKey(ticket.admin)) {
    const message = `the device would refuse this roster: its ticket is of another fleet, or of an admin key (${ticket.admin}) that a recovery or a rival key has voided. It needs a new ticket`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  const isForLeaf = ticket.role === 'leaf'
  if (isForLeaf !== (request.leaf === true)) {
    const message = `the ticket is for a ${isForLeaf ? 'leaf: give --leaf' : 'member: leave --leaf out'}`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  return ticket
}

const isOpen = (roster: Roster, id: string): boolean =>
  redeemableTickets(roster, Date.now()).some(({ ticket }) => ticket === id)

/**
 * Whether a valid ticket was refused, and nobody has used it since. A later use clears the entry, because the device
 * may have joined at another member. A device that has not joined asks again.
 */
const isRefusedThoughOpen = (roster: Roster, { id, reason, used }: Entry): boolean =>
  reason !== undefined && roster.tickets.get(id)?.usedBy.size === used && isOpen(roster, id)

/**
 * Whether the roster lacks the peer, the ticket's record, or a member that may accept the ticket. A revoked ticket and
 * a removed peer do not count, because they are refused on purpose.
 */
function isMissingFromRoster(roster: Roster, { kind, id }: Entry): boolean {
  if (kind === 'peer') return roster.membershipOf(id) === 'unlisted'
  const ticket = roster.tickets.get(id)
  if (ticket === undefined) return true
  if (roster.isRevoked(ticket)) return false
  const redeemer = ticket.redeemer?.peer
  return (
    ticket.invite === undefined ||
    (redeemer !== undefined && roster.membershipOf(redeemer) === 'removed' && !isOpen(roster, id))
  )
}
