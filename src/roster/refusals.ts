/**
 * The devices that this member has refused, and that have proved nothing: a peer of an earlier admin key that showed no record, and a
 * ticket that this member cannot redeem (A13 no-silent-lockout). Anybody can cause an entry, so there are few, and only in memory.
 * Rules: docs/internals/admin-key.md#the-promises
 */
import type { InviteRequest } from '../api/requests.ts'
import type { Refusal } from '../api/roster.ts'
import { HearsayError } from '../errors.ts'
import type { Log } from '../log.ts'
import type { RosterState } from './files.ts'
import { REFUSALS_MAX } from './limits.ts'
import type { Reviewer } from './review.ts'
import type { Roster } from './roster.ts'
import { looksLikeTicket, parseTicket } from './ticket.ts'
import type { Ticket } from './ticket.ts'
import { admitPeerWithTicket, issueTicket, redeemableTickets, renewTicket } from './tickets.ts'

interface Entry extends Pick<Refusal, 'kind' | 'id'> {
  /** Why this member has not redeemed a ticket that it knows. */
  reason?: string | undefined
  /** How often the ticket was used until then. */
  used?: number | undefined
}

export class Refusals {
  /** By id, the oldest first. */
  readonly #entries = new Map<string, Entry>()
  readonly #log: Log
  #logged = 0

  constructor(log: Log) {
    this.#log = log
  }

  note(roster: Roster, refusal: Omit<Entry, 'used'>): void {
    const entry = { ...refusal, used: roster.tickets.get(refusal.id)?.usedBy.size }
    if (!isStranded(roster, entry) && !isWaiting(roster, entry)) return
    const isKnown = this.#entries.has(entry.id)
    this.#entries.set(entry.id, entry)
    if (isKnown) return
    if (this.#entries.size > REFUSALS_MAX) this.#entries.delete(this.#entries.keys().next().value!)
    // A stranger must not fill the log.
    const level = ++this.#logged > REFUSALS_MAX ? 'debug' : 'warn'
    this.#log[level](refusal, 'a device was refused: see "hearsay doctor"')
  }

  /** Lets in the device that `request.refused` names, on the terms of the request. The caller saves the state. Throws BAD_ARGUMENT, BAD_TICKET, ROSTER_FULL. */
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

  /** The refusals that would be repeated now. */
  list(roster: Roster): Refusal[] {
    return [...this.#entries.values()].flatMap((entry) => {
      const { kind, id, reason } = entry
      const name = roster.tickets.get(id)?.invite?.name
      const refusal = { kind, id, ...(name !== undefined && { name }) }
      if (isWaiting(roster, entry)) return [{ ...refusal, reason: reason! }]
      return isStranded(roster, entry) ? [refusal] : []
    })
  }
}

/** A whole ticket has its secret, which an earlier admin key may have derived. Its device makes the same two checks when it joins. */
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

/** After a later use, the device may have joined at another member. If it has not, it asks again. */
const isWaiting = (roster: Roster, { id, reason, used }: Entry): boolean =>
  reason !== undefined && roster.tickets.get(id)?.usedBy.size === used && isOpen(roster, id)

/** A revoked ticket and a removed peer are refused on purpose. */
function isStranded(roster: Roster, { kind, id }: Entry): boolean {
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
