/**
 * The devices that this member has refused, and that have proved nothing: a peer of an earlier admin key that showed no record, and a
 * ticket that nobody redeems (A13 no-silent-lockout). Anybody can cause an entry, so there are few, and only in memory.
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
import { admitPeerWithTicket, issueTicket, renewTicket } from './tickets.ts'

type Entry = Pick<Refusal, 'kind' | 'id'>

export class Refusals {
  /** By id, the oldest first. */
  readonly #entries = new Map<string, Entry>()
  readonly #log: Log
  #logged = 0

  constructor(log: Log) {
    this.#log = log
  }

  note(roster: Roster, entry: Entry): void {
    if (!isStranded(roster, entry) || this.#entries.has(entry.id)) return
    this.#entries.set(entry.id, entry)
    if (this.#entries.size > REFUSALS_MAX) this.#entries.delete(this.#entries.keys().next().value!)
    // A stranger must not fill the log.
    const level = ++this.#logged > REFUSALS_MAX ? 'debug' : 'warn'
    this.#log[level](
      entry,
      'a device was refused that the roster does not know: see "hearsay doctor"',
    )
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
    return [...this.#entries.values()]
      .filter((entry) => isStranded(roster, entry))
      .map((entry) => {
        const name = roster.tickets.get(entry.id)?.invite?.name
        return { ...entry, ...(name !== undefined && { name }) }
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

/** A revoked ticket and a removed peer are refused on purpose. */
function isStranded(roster: Roster, { kind, id }: Entry): boolean {
  if (kind === 'peer') return roster.membershipOf(id) === 'unlisted'
  const ticket = roster.tickets.get(id)
  if (ticket === undefined) return true
  if (roster.isRevoked(ticket)) return false
  const redeemer = ticket.redeemer?.peer
  return (
    ticket.invite === undefined ||
    (redeemer !== undefined && roster.membershipOf(redeemer) === 'removed')
  )
}
