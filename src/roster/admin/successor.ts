/**
 * Plans and signs a *successor*: the roster of a new admin key, with the current state and without its history. The old
 * admin key signs a *planned* change, and the offline recovery key a *recovery*. The *lineage* is the chain of these
 * signatures (*endorsements*). A *lost change* is what a daemon knew and the successor lacks. A *tombstone* here is the
 * record of a removal, of a revoked ticket or access grant, or of a lost change that the operator has dismissed.
 * Rules: docs/internals/admin-key.md#the-successor
 */
import type { PrivateKey } from '@libp2p/interface'
import type { KeyChangeRequest } from '../../api/requests.ts'
import type { Grant, NamedPeer, RosterMap } from '../../api/roster.ts'
import { invariant } from '../../core/base/invariant.ts'
import { HearsayError } from '../../errors.ts'
import type { PeerId } from '../../net/transport.ts'
import { describeGrant } from '../../text/roster.ts'
import { assertRemovalFitsRoster } from '../records/capacity.ts'
import type { RosterState } from '../files/files.ts'
import { assertNotRemoved, keptOutPeers } from '../files/standing.ts'
import { factOfGrant, factOfPeer, withNewFacts } from '../files/first-seen.ts'
import { ENDORSEMENTS_MAX, RETIRED_IDS_PER_RECORD, TOMBSTONES_MAX } from '../records/limits.ts'
import type { Certified } from '../records/lineage.ts'
import { changesLostTo, idOf, retiredIdOf } from '../records/lost-changes.ts'
import type { Statement } from '../records/records.ts'
import { Roster } from '../records/roster.ts'
import { maskForKey, redeemableTickets } from '../tickets/tickets.ts'
import type { OpenTicket } from '../tickets/tickets.ts'
import { findPeerByNameOrId } from './views.ts'

export interface SuccessorPlan {
  /** The first member is the daemon that signs. */
  members: NamedPeer[]
  leaves: NamedPeer[]
  grants: Grant[]
  tickets: OpenTicket[]
  /** The maps and larger sizes that the signer holds, and that the previous roster lacks. */
  laterMaps?: RosterMap[]
  leftOut: { peers: NamedPeer[]; grants: Grant[]; tickets: OpenTicket[] }
}

/**
 * A recovery keeps `self` as a member even if it was removed, because a thief may have signed that removal. Throws
 * BAD_ARGUMENT, UNKNOWN_PEER, ROSTER_FULL, NOT_A_MEMBER.
 */
export function planSuccessor(
  state: RosterState,
  self: NamedPeer,
  { recoveryKey, withoutSince, without = [] }: KeyChangeRequest,
  now: number,
): SuccessorPlan {
  const { roster, firstSeen } = state
  const isPlanned = recoveryKey === undefined
  if (isPlanned) assertNotRemoved(state, self.peer)
  // A lineage has a maximum length. A planned change must leave one entry free, so that a recovery always fits.
  if (isPlanned && roster.lineage.length + 1 >= ENDORSEMENTS_MAX) {
    const message = `the admin key has had ${roster.lineage.length} planned changes, and can have no more. A change with the recovery key drops those since that key was made`
    throw new HearsayError('ROSTER_FULL', message)
  }
  const times = withNewFacts(firstSeen, roster, now)
  const isNew = (fact: string): boolean => times[fact]! >= (withoutSince ?? Infinity)
  if (withoutSince !== undefined && Object.keys(times).every(isNew)) {
    const since = new Date(Math.min(now, ...Object.values(times))).toISOString()
    const message = `this member knows when things were added only since ${since}: give a later time, name the machines to leave out, or use another member`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  const others = roster.memberAndLeafNodes().filter(({ peer }) => peer !== self.peer)
  const named = new Set([
    ...keptOutPeers(state),
    ...without.map((text) => findOtherPeer(others, text)),
  ])
  const [peers, keptPeers] = split(
    others,
    (one) => named.has(one.peer) || isNew(factOfPeer(roster, one)),
  )
  const [leaves, members] = split(keptPeers, ({ peer }) => roster.isOrWasLeaf(peer))
  const [grants, keptGrants] = split(roster.maps.grants(), (one) => isNew(factOfGrant(one)))
  const keepsTickets = isPlanned && withoutSince === undefined && peers.length === 0
  const [keptTickets, tickets] = split(redeemableTickets(roster, now), () => keepsTickets)
  return {
    members: [self, ...members],
    leaves,
    grants: keptGrants,
    tickets: keptTickets,
    leftOut: { peers, grants, tickets },
  }
}

function split<T>(all: readonly T[], is: (one: T) => boolean): [yes: T[], no: T[]] {
  return [all.filter(is), all.filter((one) => !is(one))]
}

function findOtherPeer(others: readonly NamedPeer[], text: string): PeerId {
  const found = findPeerByNameOrId(others, text)
  if (found !== undefined) return found.peer
  const message = `the roster has no other member or leaf called ${JSON.stringify(text)}: "hearsay fleet status" lists all`
  throw new HearsayError('UNKNOWN_PEER', message)
}

/**
 * The key that endorses a successor, and the lineage that the successor continues. A planned change continues the
 * lineage of the roster in force.
 */
export interface Endorser {
  key: PrivateKey
  base: Certified | Pick<Roster, 'lineage' | 'certificate'>
}

/** Signs the successor with the new admin key `key`, for a planned change or a recovery. Throws ROSTER_FULL. */
export async function signSuccessor(
  before: Roster,
  plan: SuccessorPlan,
  { key: signer, base }: Endorser,
  key: PrivateKey,
  now: number,
): Promise<Roster> {
  const statements = [
    ...listingsAndMaps(before, plan),
    ...latestTombstones(before, [removals(before, plan, now), ...otherTombstones(before, plan)]),
    ...plan.tickets.flatMap((one) => ticketStatements(before, one, maskForKey(one, signer, key))),
  ]
  const lineage = await base.lineage.endorse(
    signer,
    { admin: key, statements: statements.length, by: plan.members[0]!.peer },
    base.certificate,
    signer.publicKey.equals(before.admin) ? undefined : now,
  )
  invariant(lineage.outranks(base.lineage), 'A4 only-upward', 'a successor ranks below its lineage')
  const roster = new Roster(key.publicKey)
  for (const endorsement of lineage.endorsements)
    await roster.append(key, { type: 'endorsement', endorsement })
  for (const statement of statements) await roster.append(key, statement)
  invariant(
    roster.size === lineage.records,
    'A6 atomic-adoption',
    'an endorsement miscounts the records of its successor',
  )
  assertRemovalFitsRoster(roster)
  return roster
}

/**
 * The state of the daemon that has signed `successor`. Lost changes carry over, because a change of the key neither
 * accepts nor dismisses them.
 */
export function stateAfterSigning(state: RosterState, successor: Roster): RosterState {
  return {
    ...state,
    roster: successor,
    lostChanges: changesLostTo(state, successor, successor.firstMember!),
    wasRemoved: undefined,
    lacksLineage: undefined,
    losses: undefined,
    keptOut: undefined,
  }
}

function* listingsAndMaps(before: Roster, plan: SuccessorPlan): Generator<Statement> {
  const ticketsOf = ticketsByUser(before, plan.tickets)
  for (const member of plan.members) {
    const addresses = before.addressesOf(member.peer)
    for (const ticket of ticketsOf(member.peer))
      yield { type: 'member', ...member, addresses, ticket }
  }
  const leaves = new Set(plan.leaves.map(({ peer }) => peer))
  for (const one of before.maps.statements()) {
    if (one.type === 'leaf' && leaves.has(one.peer))
      for (const ticket of ticketsOf(one.peer)) yield { ...one, ticket }
    else if (one.type === 'leaf' && one.ownMapBytes !== undefined)
      yield { type: 'map', map: one.name, bytesMax: one.ownMapBytes, wasOwn: true }
    else if (one.type !== 'leaf' && one.type !== 'grant') yield one
  }
  for (const { name, bytesMax } of plan.laterMaps ?? []) yield { type: 'map', map: name, bytesMax }
  const kept = new Set(plan.grants.map(describeGrant))
  for (const [id, grant] of before.maps.grantsById())
    if (kept.has(describeGrant(grant))) yield { type: 'grant', ...grant, id }
}

/**
 * The join tickets with which a successor lists a peer. It names each valid ticket that the peer has used, so that a
 * later removal revokes those. If there is none, it names a spent one, which shows that the peer has joined.
 */
function ticketsByUser(before: Roster, open: readonly OpenTicket[]) {
  return (peer: PeerId): (string | undefined)[] => {
    const used = open.filter(({ ticket }) => before.tickets.get(ticket)!.usedBy.has(peer))
    return used.length > 0 ? used.map(({ ticket }) => ticket) : [before.ticketOf(peer)]
  }
}

function removals(before: Roster, { members, leftOut }: SuccessorPlan, at: number): Statement[] {
  const earlier = [...before.removals.values()].filter(({ peer }) => peer !== members[0]!.peer)
  const added = leftOut.peers.map((one): Statement => ({ type: 'remove', ...one, at }))
  return [...earlier, ...added]
}

/**
 * The tombstones other than removals. They let a daemon that switches to the successor distinguish what the signer has
 * revoked from what the signer never knew (A8 report-losses).
 */
function otherTombstones(before: Roster, { members, leftOut }: SuccessorPlan): Statement[][] {
  const revoked = [...before.tickets].flatMap(([id, one]) => (before.isRevoked(one) ? [id] : []))
  const tickets = [...revoked, ...leftOut.tickets.map(({ ticket }) => ticket)]
  const ended = new Set(leftOut.grants.map(describeGrant))
  const grants = [
    ...before.maps.undoneGrants.keys(),
    ...[...before.maps.grantsById()].flatMap(([id, one]) =>
      ended.has(describeGrant(one)) ? [id] : [],
    ),
  ]
  const dismissed = [...before.dismissed]
  // A recovery keeps the daemon that runs it as a member, even if that daemon was removed. The operator has seen this
  // in the plan, so the removal is dismissed in advance, and is not reported as a lost change.
  if (before.membershipOf(members[0]!.peer) === 'removed')
    dismissed.push(idOf({ kind: 'removal', ...members[0]!, from: before.label }))
  return [
    tickets.map((ticket): Statement => ({ type: 'revoke', ticket })),
    grants.map((grant): Statement => ({ type: 'ungrant', grant })),
    dismissed.map((change): Statement => ({ type: 'dismiss', change })),
  ]
}

/**
 * The latest tombstones of each list, and the ids of all earlier ones. Without the ids, a machine that was offline for
 * years would report each machine and grant that was withdrawn meanwhile as lost.
 */
function latestTombstones(before: Roster, lists: readonly Statement[][]): Statement[] {
  const earlier = lists.flatMap((all) => all.slice(0, -TOMBSTONES_MAX))
  const ids = [...new Set([...before.retired, ...earlier.flatMap(retiredIdsOf)])]
  const statements = lists.flatMap((all) => all.slice(-TOMBSTONES_MAX))
  while (ids.length > 0)
    statements.push({ type: 'retired', ids: ids.splice(0, RETIRED_IDS_PER_RECORD).join('') })
  return statements
}

/** A revoked ticket needs no id, because the successor lacks the record that issued it, so it admits nobody. */
function retiredIdsOf(tombstone: Statement): string[] {
  if (tombstone.type === 'remove') return [retiredIdOf('machine', tombstone.peer)]
  if (tombstone.type === 'ungrant') return [retiredIdOf('grant', tombstone.grant)]
  return tombstone.type === 'dismiss' ? [tombstone.change] : []
}

/**
 * The records that carry a valid join ticket into a successor. The successor does not list the uses of removed
 * machines, so `uses` is reduced by their number.
 */
function ticketStatements(
  before: Roster,
  { usesLeft, ...invite }: OpenTicket,
  mask: string | undefined,
): Statement[] {
  const { ticket } = invite
  const { usedBy, redeemer } = before.tickets.get(ticket)!
  const listed = [...usedBy].filter((peer) => before.membershipOf(peer) !== 'removed')
  const kept = { ...invite, uses: usesLeft + listed.length, mask }
  return redeemer?.epoch ? [kept, { type: 'handover', ticket, ...redeemer }] : [kept]
}
