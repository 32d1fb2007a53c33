/**
 * A *ticket* is a secret with which a machine joins, as a *member* or as a *leaf* that holds only some maps. One member
 * at a time, the *redeemer*, accepts it (F6 one-redeemer): first its *inviter*, who issued it, and then the member
 * named by the *handover* record with the highest epoch. The roster counts its uses, but never has its secret.
 * Rules: docs/internals/protocol.md#the-roster and docs/internals/admin-key.md
 */
import { hkdfSync, randomBytes } from 'node:crypto'
import type { PrivateKey } from '@libp2p/interface'
import { badArgumentError, HearsayError } from '../../errors.ts'
import type { PeerId } from '../../net/transport.ts'
import type { InviteRequest } from '../../api/requests.ts'
import type { RosterState } from '../files/files.ts'
import { HANDOVERS_MAX, MEMBERS_MAX, NAME_LENGTH_MAX, TICKETS_MAX } from '../records/limits.ts'
import { MAP_BYTES, TICKET_TTL_MS } from '../../api/limits.ts'
import { NAME } from '../../api/maps.ts'
import { assertMapName, assertMapSize } from '../records/map-changes.ts'
import { assertRosterCanGrow } from '../records/capacity.ts'
import type { StatementOf } from '../records/records.ts'
import type { Roster } from '../records/roster.ts'
import { TICKET_ID_BYTES, TICKET_SECRET_BYTES } from './ticket.ts'

/** How many final characters of the peer id are appended to a name to make it unique. */
const ID_END_LENGTH = 6

type Invite = StatementOf<'invite' | 'inviteLeaf'>
export type OpenTicket = Invite & { usesLeft: number }

/**
 * The tickets that can be redeemed. A ticket whose redeemer was removed is left out, unless another member may take it
 * over by itself (`isShared`).
 */
export function redeemableTickets(roster: Roster, now: number): OpenTicket[] {
  return validTickets(roster, now).filter(({ ticket }) => {
    const redeemer = redeemerOf(roster, ticket)
    const isOrphaned = redeemer !== undefined && roster.membershipOf(redeemer) === 'removed'
    return !isOrphaned || isShared(roster, ticket)
  })
}

/**
 * Whether a ticket is shared: it has several uses, so any member with the admin key may make itself the redeemer. That
 * ends once the redeemer is removed as possibly stolen, because a thief would know the secret.
 */
function isShared(roster: Roster, ticket: string): boolean {
  const { invite, redeemer } = roster.tickets.get(ticket) ?? {}
  return invite?.inviter !== undefined && invite.uses > 1 && !roster.distrusts(redeemer!.peer)
}

/** The valid tickets whose redeemer was `peer` before a handover to another member. */
export function ticketsTakenFrom(roster: Roster, peer: PeerId, now: number): OpenTicket[] {
  return validTickets(roster, now).filter(
    ({ ticket }) =>
      roster.tickets.get(ticket)!.redeemers.has(peer) && redeemerOf(roster, ticket) !== peer,
  )
}

export function handoverTo(roster: Roster, peer: PeerId, ticket: string): StatementOf<'handover'> {
  const epoch = (roster.tickets.get(ticket)?.redeemer?.epoch ?? 0) + 1
  return { type: 'handover', ticket, peer, epoch }
}

/** The valid tickets whose redeemer is `peer`, also after its removal. */
export function openTicketsWithRedeemer(roster: Roster, peer: PeerId, now: number): OpenTicket[] {
  return validTickets(roster, now).filter(({ ticket }) => redeemerOf(roster, ticket) === peer)
}

const redeemerOf = ({ tickets }: Roster, ticket: string): PeerId | undefined =>
  tickets.get(ticket)?.redeemer?.peer

/** The tickets that are not expired, not revoked, and have uses left. */
function validTickets(roster: Roster, now: number): OpenTicket[] {
  return [...roster.tickets.values()].flatMap((state) => {
    const { invite, usedBy } = state
    if (invite === undefined || invite.expiresAt <= now || roster.isRevoked(state)) return []
    return usedBy.size < invite.uses ? [{ ...invite, usesLeft: invite.uses - usedBy.size }] : []
  })
}

export function withPeerIdSuffix(name: string, peer: PeerId): string {
  const kept = Array.from(name).slice(0, NAME_LENGTH_MAX - ID_END_LENGTH - 1)
  return `${kept.join('')}-${peer.slice(-ID_END_LENGTH)}`
}

/** A daemon that has the admin key. */
export interface Admin {
  peer: PeerId
  key: PrivateKey
}

/** A secret is derived from the admin key, so that it survives the loss of its inviter's disk. */
function deriveSecret({ raw }: PrivateKey, ticket: string, mask = ''): string {
  const derived = hkdfSync('sha256', raw, ticket, 'hearsay/ticket/1', TICKET_SECRET_BYTES)
  const bytes = Buffer.from(mask, 'hex')
  return Buffer.from(new Uint8Array(derived).map((byte, at) => byte ^ (bytes[at] ?? 0))).toString(
    'hex',
  )
}

/**
 * The XOR mask with which the admin key `to` derives the same secret as the key `from` (A11 masked-tickets). Undefined
 * for a ticket of release 0.4.0, whose secret is not derived.
 */
export function maskForKey(
  { ticket, inviter, mask }: Invite,
  from: PrivateKey,
  to: PrivateKey,
): string | undefined {
  return inviter && deriveSecret(to, ticket, deriveSecret(from, ticket, mask))
}

/**
 * Makes `admin` the redeemer of those tickets whose secrets it has or can derive, and returns their
 * number. The caller saves the state.
 */
export async function takeOverJoinTickets(
  { roster, secrets }: RosterState,
  { peer, key }: Admin,
  tickets: readonly Invite[],
): Promise<number> {
  const taken = tickets.filter(
    ({ ticket, inviter }) => inviter !== undefined || secrets.has(ticket),
  )
  for (const { ticket, mask } of taken) {
    await roster.append(key, handoverTo(roster, peer, ticket))
    if (!secrets.has(ticket)) secrets.set(ticket, deriveSecret(key, ticket, mask))
  }
  return taken.length
}

/** Makes a ticket, and adds its record to the roster. The caller saves the state. Throws BAD_ARGUMENT, ROSTER_FULL. */
export async function issueTicket(
  state: RosterState,
  { peer: inviter, key }: Admin,
  request: InviteRequest,
  now: number,
  ticket = randomBytes(TICKET_ID_BYTES).toString('hex'),
): Promise<OpenTicket & { secret: string }> {
  const { roster, secrets } = state
  const { name, uses = 1, ttlMs = TICKET_TTL_MS.usual, leaf = false } = request
  if (!NAME.test(name)) {
    throw badArgumentError(
      `a name has 1 to ${NAME_LENGTH_MAX} letters, digits, dots, dashes and underscores`,
    )
  }
  if (!Number.isInteger(uses) || uses < 1 || uses > MEMBERS_MAX) {
    throw badArgumentError(`a ticket has 1 to ${MEMBERS_MAX} uses`)
  }
  if (!Number.isInteger(ttlMs) || ttlMs < TICKET_TTL_MS.least || ttlMs > TICKET_TTL_MS.most) {
    throw badArgumentError('a ticket is valid for a second to a year')
  }
  const ownMapBytes = resolveLeafMapSizeLimit(roster, request)
  const namesake = uses === 1 ? findPeerByName(roster, name) : undefined
  if (namesake !== undefined && roster.isOrWasLeaf(namesake) !== leaf) {
    throw badArgumentError(
      `${name} is a ${roster.membershipOf(namesake)}. To give its name to a ${leaf ? 'leaf' : 'member'}, run "hearsay remove --revoke ${namesake}" first`,
    )
  }
  const forListed = namesake !== undefined
  // Listed peers that join again do not grow the roster, and a ticket of several uses may be meant for them. Its limits
  // on peers and maps are therefore checked at each use.
  assertRosterCanGrow(
    roster,
    uses === 1 && !forListed ? rosterAdditionsForInvite(roster, leaf, name, ownMapBytes) : {},
  )
  makeRoomForTicketSecret(secrets, redeemableTickets(roster, now))
  const secret = deriveSecret(key, ticket)
  const terms = { ticket, name, uses, expiresAt: now + ttlMs, forListed, inviter }
  const invite: Invite = leaf
    ? { type: 'inviteLeaf', ...terms, ownMapBytes }
    : { type: 'invite', ...terms }
  await roster.append(key, invite)
  secrets.set(ticket, secret)
  return { ...invite, usesLeft: uses, secret }
}

/**
 * Makes `admin` the redeemer of a ticket that was made on a lost machine (A13 no-silent-lockout). If the roster lacks
 * the ticket's terms, they are taken from `request`. The caller saves the state. Throws BAD_ARGUMENT, ROSTER_FULL.
 * @param lost the ticket. If no secret is given or saved, the secret is derived from the current admin key.
 */
export async function renewTicket(
  state: RosterState,
  admin: Admin,
  request: InviteRequest,
  now: number,
  lost: { id: string; secret?: string },
): Promise<OpenTicket & { secret: string }> {
  const { roster, secrets } = state
  const { id } = lost
  const before = roster.tickets.get(id)
  if (before !== undefined && roster.isRevoked(before))
    throw badArgumentError('the ticket was revoked, or ended by a change of the admin key')
  const isDerived = before?.invite === undefined || before.invite.inviter !== undefined
  const secret =
    lost.secret ??
    secrets.get(id) ??
    (isDerived ? deriveSecret(admin.key, id, before?.invite?.mask) : undefined)
  if (secret === undefined)
    throw badArgumentError('the secret of this ticket was lost with its inviter: give all of it')
  const known = validTickets(roster, now).find(({ ticket }) => ticket === id)
  const used = before?.usedBy.size ?? 0
  if (used >= Math.min(known?.uses ?? request.uses ?? 1, before?.invite?.uses ?? Infinity))
    throw badArgumentError(
      `the ticket has no use left: ${used} have joined with it. A shared ticket needs its --uses`,
    )
  const open = known ?? (await issueTicket(state, admin, request, now, id))
  // If the ticket's secret is not the one that the current admin key derives, the roster gets the XOR of the two. With
  // that mask every later redeemer derives the right secret (A11 masked-tickets).
  if (open.inviter !== undefined && secret !== deriveSecret(admin.key, id, open.mask)) {
    const mask = deriveSecret(admin.key, id, secret)
    await roster.append(admin.key, { ...roster.tickets.get(id)!.invite!, mask })
  }
  secrets.set(id, secret)
  // The inviter has epoch 0, so this handover stays in force even if the ticket's original record arrives later.
  await takeOverJoinTickets(state, admin, [open])
  return { ...open, usesLeft: open.uses - used, secret }
}

function resolveLeafMapSizeLimit(roster: Roster, request: InviteRequest): number | undefined {
  const { name, uses = 1, leaf = false, ownMap = false, bytesMax } = request
  if (ownMap && !leaf) throw badArgumentError('only a leaf has an own map: a member holds all maps')
  if (bytesMax !== undefined && !ownMap) throw badArgumentError('a size is only for an own map')
  if (!ownMap) return undefined
  if (uses === 1) assertMapName(roster, name)
  if (bytesMax !== undefined) assertMapSize(bytesMax)
  const inherited = uses === 1 ? roster.maps.sizeLimitsByMap.get(name) : undefined
  return bytesMax ?? inherited ?? MAP_BYTES.own
}

function rosterAdditionsForInvite(
  roster: Roster,
  leaf: boolean,
  name: string,
  ownMapBytes: number | undefined,
) {
  return { member: !leaf, leaf, map: ownMapBytes !== undefined && !roster.maps.has(name) }
}

function findPeerByName(roster: Roster, name: string): PeerId | undefined {
  return roster.memberAndLeafNodes().find((one) => one.name === name)?.peer
}

function makeRoomForTicketSecret(
  secrets: Map<string, string>,
  redeemable: readonly OpenTicket[],
): void {
  if (secrets.size < TICKETS_MAX) return
  const ids = new Set(redeemable.map(({ ticket }) => ticket))
  const closed = [...secrets.keys()].find((id) => !ids.has(id))
  if (closed === undefined) {
    throw badArgumentError(
      `this daemon has ${TICKETS_MAX} open tickets; make one ticket with --uses`,
    )
  }
  secrets.delete(closed)
}

const ticketRefusedError = (what: string): HearsayError => new HearsayError('TICKET_REFUSED', what)
const NEW_TICKET_ADVICE = 'Ask for a new one: "hearsay fleet invite NAME"'

export interface JoinRequest {
  /** Whether the device runs a release that this one does not talk to. */
  isOutdated?: boolean
  ticket: string
  peer: PeerId
}

export interface InviterHost {
  adminKey(): Promise<PrivateKey>
  /** Durably creates the first replica of a new map, which needs no initial sync (N1 map-creation). */
  createMap(name: string): Promise<void>
}

/**
 * The secret with which the member `self` answers a device, or undefined for an unknown ticket. Nothing is signed here,
 * because the device has proved nothing yet. Throws NOT_READY or NO_ADMIN_KEY, with the reason why this member cannot
 * redeem the ticket.
 */
export async function secretToRedeem(
  { roster, secrets }: RosterState,
  self: PeerId,
  host: Pick<InviterHost, 'adminKey'>,
  ticket: string,
): Promise<string | undefined> {
  if (roster.mayRedeem(self, ticket) && secrets.has(ticket)) return secrets.get(ticket)
  const invite = roster.tickets.get(ticket)?.invite
  if (invite === undefined || roster.membershipOf(self) !== 'member') return undefined
  if (invite.inviter === undefined)
    throw new HearsayError('NOT_READY', 'only the machine that made it has its secret')
  assertMayTakeOver(roster, self, invite)
  return deriveSecret(await host.adminKey(), ticket, invite.mask)
}

function assertMayTakeOver(roster: Roster, self: PeerId, { ticket, name }: Invite): void {
  if (roster.mayRedeem(self, ticket) || isShared(roster, ticket)) return
  const redeemer = redeemerOf(roster, ticket) ?? self
  throw new HearsayError(
    'NOT_READY',
    `it has one use, so only ${roster.nameOf(redeemer) ?? redeemer} redeems it. To move it here: "hearsay fleet invite ${name} --refused ${ticket}"`,
  )
}

/**
 * Adds the joining peer to the roster. `self` becomes the ticket's redeemer, because the peer accepts the answer to its
 * join request only from a redeemer (F6 one-redeemer). Throws NOT_READY, and the errors of `admitPeerWithTicket`.
 */
export async function redeemTicket(
  state: RosterState,
  self: PeerId,
  host: InviterHost,
  request: JoinRequest,
  now: number,
): Promise<void> {
  const { roster } = state
  const known = roster.tickets.get(request.ticket)
  const used = known?.usedBy.size ?? 0
  if (known?.invite !== undefined) assertMayTakeOver(roster, self, known.invite)
  await admitPeerWithTicket(roster, host, request, now)
  if (roster.mayRedeem(self, request.ticket)) return
  const { invite, usedBy, redeemer } = known!
  const epochMax = HANDOVERS_MAX.atFirst + HANDOVERS_MAX.perUse * used
  if (usedBy.size === used && redeemer!.epoch >= epochMax)
    throw new HearsayError('NOT_READY', 'devices that are listed already have moved it too often')
  await takeOverJoinTickets(state, { peer: self, key: await host.adminKey() }, [invite!])
}

/**
 * Adds a peer that has proved the ticket's secret to the roster. Calls must not overlap. The caller saves the state
 * before answering. Throws TICKET_REFUSED, NO_ADMIN_KEY, ROSTER_FULL, BAD_ARGUMENT.
 */
export async function admitPeerWithTicket(
  roster: Roster,
  host: InviterHost,
  { ticket, peer }: JoinRequest,
  now: number,
): Promise<void> {
  const state = roster.tickets.get(ticket)
  if (state?.invite === undefined)
    throw ticketRefusedError(`the ticket is unknown. ${NEW_TICKET_ADVICE}`)
  const { invite, usedBy } = state
  const standing = roster.membershipOf(peer)
  if (standing === 'removed') {
    throw ticketRefusedError(REMOVED_PEER_ID)
  }
  const type = invite.type === 'inviteLeaf' ? 'leaf' : 'member'
  // A listed peer cannot change its role: a leaf must never get the fleet's secret, and a member already knows it
  // (L2 no-secret-for-leaves).
  if (standing !== 'unlisted' && standing !== type) throw otherRoleError(type, standing)
  // A repeated request succeeds, because the peer may have missed the answer or failed to save it.
  if (usedBy.has(peer)) return
  if (usedBy.size >= invite.uses) {
    throw ticketRefusedError(
      `the ticket was used already${invite.uses > 1 ? `, ${invite.uses} times` : ''}. ${NEW_TICKET_ADVICE}`,
    )
  }
  if (roster.isRevoked(state))
    throw ticketRefusedError(`the ticket was revoked. ${NEW_TICKET_ADVICE}`)
  if (invite.expiresAt <= now) {
    throw ticketRefusedError(
      `the ticket expired at ${new Date(invite.expiresAt).toISOString()}. ${NEW_TICKET_ADVICE}`,
    )
  }
  // A peer that has joined before is listed already, and only fetches the fleet's secrets again. It therefore consumes
  // no use of a ticket that has several.
  const hasJoined =
    roster.removalReceiptOf(peer) !== undefined || roster.maps.leaf(peer)?.joined === true
  if (invite.uses > 1 && hasJoined) return
  const name = chooseName(roster, invite, peer)
  const ownMapBytes = invite.type === 'inviteLeaf' ? invite.ownMapBytes : undefined
  if (ownMapBytes !== undefined) assertMapName(roster, name)
  const growth = rosterAdditionsForInvite(roster, type === 'leaf', name, ownMapBytes)
  assertRosterCanGrow(roster, standing === 'unlisted' ? growth : { map: growth.map })
  const key = await host.adminKey()
  if (growth.map) await host.createMap(name)
  const listing = { peer, name, ticket }
  await roster.append(
    key,
    type === 'leaf' ? { type, ...listing, ownMapBytes } : { type, ...listing },
  )
}

/** A listed peer keeps its name, and no peer gets the name of another peer. */
function chooseName(roster: Roster, { name, uses, forListed }: Invite, peer: PeerId): string {
  const listed = roster.nameOf(peer)
  const namesake = findPeerByName(roster, name)
  if (forListed && namesake !== undefined && listed !== name) {
    throw ticketRefusedError(
      `the ticket is for the ${roster.membershipOf(namesake)} ${name}, and this data directory has another peer id. To replace that machine, ` +
        `run "hearsay remove --revoke --keep-tickets ${namesake}", and invite it again`,
    )
  }
  if (listed !== undefined) return listed
  if (uses === 1 && namesake === undefined) return name
  const derived = withPeerIdSuffix(name, peer)
  // A device can choose its peer id, and so its suffix. Access to maps goes by name, so with another leaf's name it
  // would get that leaf's rights.
  if (findPeerByName(roster, derived) === undefined && !roster.maps.has(derived)) return derived
  throw ticketRefusedError(`the name ${derived} is taken. ${NEW_TICKET_ADVICE}`)
}

/**
 * The start of the message that refuses a removed peer. A joining daemon matches it, so it is the same in every
 * release.
 */
export const REMOVED_PEER_ID = 'this peer id was removed from the fleet permanently'

export function otherRoleError(ticketRole: string, role: string): HearsayError {
  return ticketRefusedError(
    `the ticket is for a ${ticketRole}, and this data directory is that of a ${role}. Ask for the ticket of a ${role}, or use another data directory and keep this one: it may have unsent writes`,
  )
}
