/**
 * `hearsay fleet review`. A *lost change* is one that some daemon knew and the roster lacks, as after a restore. It is
 * *open* until the operator *accepts* it, which signs it again, or *dismisses* it. A *withdrawal* is a change that
 * takes rights away, such as a removal. A *leaf* is a daemon that holds only the maps that *grants* give it.
 * Rules: docs/internals/admin-key.md#the-promises
 */
import type { ReviewRequest } from '../../api/requests.ts'
import type { LostChangeView, RosterView } from '../../api/roster.ts'
import { formatSize } from '../../config/units.ts'
import { badArgumentError, HearsayError } from '../../errors.ts'
import type { PeerId } from '../../net/transport.ts'
import { formatCount } from '../../text/quantities.ts'
import { describeGrant } from '../../text/roster.ts'
import { formatTruncatedList } from '../../text/some-of.ts'
import { assertRemovalFitsRoster, assertRosterCanGrow } from '../records/capacity.ts'
import type { RosterState } from '../files/files.ts'
import {
  dismissedChanges,
  idOf,
  isDismissed,
  isLacking,
  isSettled,
  isWithdrawal,
  keptChanges,
  openChanges,
  shortIdOf,
  subjectOf,
} from '../records/lost-changes.ts'
import { assertMapName, assertMapSize, planMapCreation } from '../records/map-changes.ts'
import type { Loss, LostChange, Statement } from '../records/records.ts'
import type { Roster } from '../records/roster.ts'
import type { Admin } from '../tickets/tickets.ts'

const viewIdOf = (loss: Loss): string => shortIdOf(subjectOf(loss))

/** One entry for each change, however many machines have reported it. */
export const lostChangeViews = (state: RosterState): LostChangeView[] =>
  viewsOf(state.roster, openChanges(state))

/** The dismissed changes, except those that are open again because another machine has reported them anew. */
export function dismissedChangeViews(state: RosterState): LostChangeView[] {
  const open = new Set(openChanges(state).map(viewIdOf))
  return viewsOf(state.roster, dismissedChanges(state)).filter(({ id }) => !open.has(id))
}

export function dismissedViewOf(state: RosterState): Pick<RosterView, 'dismissedChanges'> {
  const views = dismissedChangeViews(state)
  return views.length === 0 ? {} : { dismissedChanges: views }
}

function viewsOf(roster: Roster, changes: readonly LostChange[]): LostChangeView[] {
  const views = new Map<string, LostChangeView>()
  for (const change of changes) {
    const { kind, knownBy } = change
    const id = viewIdOf(change)
    if (views.has(id)) continue
    const described = describe(roster, change)
    const peer = 'peer' in change && { peer: change.peer }
    views.set(id, { id, kind, ...described, ...peer, ...(knownBy !== undefined && { knownBy }) })
  }
  return [...views.values()]
}

/** The roster's name for a peer takes precedence over the name in a report, because a report may lie. */
function describe(roster: Roster, loss: Loss): Pick<LostChangeView, 'name' | 'text'> {
  switch (loss.kind) {
    case 'removal':
    case 'lateJoin': {
      const name = roster.nameOf(loss.peer) ?? loss.name
      const ticket = loss.isSurplus === true ? 'used-up' : 'revoked'
      const why = loss.kind === 'lateJoin' ? `, which has joined with a ${ticket} ticket` : ''
      return { name, text: `the removal of ${name}${why}` }
    }
    case 'revocation': {
      const name = roster.tickets.get(loss.ticket)?.invite?.name ?? loss.ticket
      return { name, text: `the revocation of the ticket ${name}` }
    }
    case 'ungrant': {
      const grant = roster.maps.grantsById().get(loss.id)!
      return { name: grant.map, text: `the undoing of the grant "${describeGrant(grant)}"` }
    }
    case 'drop':
      return { name: loss.map, text: `the drop of the map ${loss.map}` }
    case 'machine': {
      // A member restored from a backup has the name of the one that it replaced, so the text includes the peer id.
      if (
        !loss.isLeaf &&
        roster.members().some(({ name, peer }) => name === loss.name && peer !== loss.peer)
      )
        return { name: loss.name, text: `another member called ${loss.name} (${loss.peer})` }
      if (roster.lists(loss.peer)) return { name: loss.name, text: `the own map of ${loss.name}` }
      const own = loss.ownMapBytes === undefined ? '' : ' with its own map'
      return { name: loss.name, text: `the ${loss.isLeaf ? 'leaf' : 'member'} ${loss.name}${own}` }
    }
    case 'map': {
      const size = loss.isResize === true ? `the size ${formatSize(loss.bytesMax)} of ` : ''
      return { name: loss.map, text: `${size}the map ${loss.map}` }
    }
    case 'grant':
      break
  }
  return { name: loss.map, text: `the grant "${describeGrant(loss)}"` }
}

export interface Reviewer extends Admin {
  /** Durably creates the first replica of a new map, which needs no initial sync (N1 map-creation). */
  createMap(name: string): Promise<void>
}

/**
 * Signs the accepted changes again, even if they were dismissed before, and dismisses those in `dismiss`. Withdrawals
 * are signed first, so that they win over accepted additions. The caller saves the state even after an error, because
 * the decisions before the error are in force. Throws BAD_ARGUMENT, ROSTER_FULL.
 */
export async function decideLostChanges(
  state: RosterState,
  reviewer: Reviewer,
  { accept = [], dismiss = [] }: ReviewRequest,
  now: number,
): Promise<void> {
  const { roster } = state
  // Some lost changes are computed from others, such as a join with a ticket whose revocation was lost. They are saved
  // first, so that they outlast the decision on their source.
  const kept = (state.lostChanges = keptChanges(state))
  const listed = new Set([...openChanges(state), ...dismissedChanges(state)].map(viewIdOf))
  const unknown = [...accept, ...dismiss].find((id) => !listed.has(id))
  if (unknown !== undefined)
    throw badArgumentError(`no lost change has the id ${unknown}: "hearsay fleet review" lists all`)
  if (accept.some((id) => dismiss.includes(id)))
    throw badArgumentError('a change cannot be both accepted and dismissed')
  const chosen = (ids: string[]): LostChange[] =>
    kept.filter((change) => ids.includes(viewIdOf(change)))
  const dismissed = chosen(dismiss).filter((change) => !isDismissed(roster, change))
  assertMayDismiss(roster, reviewer.peer, dismissed)
  assertRemovalFitsRoster(roster)
  const decided =
    dismissed.length === 0 ? [] : [`dismissed ${formatCount(dismiss.length, 'change')}`]
  for (const change of dismissed)
    await roster.append(reviewer.key, { type: 'dismiss', change: idOf(change) })
  const rank = (loss: Loss): number => (isWithdrawal(loss) ? 0 : loss.kind === 'grant' ? 2 : 1)
  for (const change of chosen(accept).sort((a, b) => rank(a) - rank(b))) {
    if (!isLacking(roster, change)) continue
    const { text } = describe(roster, change)
    try {
      assertNotWithdrawn(roster, change, kept)
      for (const statement of await statementsToAccept(roster, reviewer, change, now))
        await roster.append(reviewer.key, statement)
    } catch (cause) {
      if (!(cause instanceof HearsayError) || decided.length === 0) throw cause
      const message = `stopped at ${text}: ${cause.message}. Signed before that, and in force: ${formatTruncatedList(decided)}. "hearsay fleet review" lists what is left`
      throw new HearsayError(cause.code, message, { cause })
    }
    decided.push(`accepted ${text}`)
  }
}

/**
 * A removed daemon must not dismiss its own removal (A16 removed-cannot-administer). There are two exceptions. After
 * the recovery key has replaced the admin key, the removal may be a thief's. And a sole member has no other member to
 * decide, but must be able to dismiss the report of a leaf that lies.
 */
function assertMayDismiss(roster: Roster, self: PeerId, changes: readonly Loss[]): void {
  if (roster.lineage.endsWithRecovery || roster.members().length === 1) return
  const own = changes.find((one) => isWithdrawal(one) && 'peer' in one && one.peer === self)
  if (own === undefined) return
  throw badArgumentError(
    `${describe(roster, own).text} is that of this daemon, so nothing was changed: decide it on another member. If a thief has signed it, run "hearsay fleet rotate-key --recovery-key FILE" first`,
  )
}

/**
 * One machine may report a peer or map as lost while another reports its withdrawal. The withdrawal is decided first.
 */
function assertNotWithdrawn(roster: Roster, loss: Loss, all: readonly LostChange[]): void {
  const withdraws = (one: Loss): boolean =>
    (loss.kind === 'machine' && one.kind === 'removal' && one.peer === loss.peer) ||
    (loss.kind === 'map' && one.kind === 'drop' && one.map === loss.map)
  const withdrawal = all.find((one) => withdraws(one) && !isSettled(roster, one))
  if (withdrawal === undefined) return
  throw badArgumentError(`first accept or dismiss ${describe(roster, withdrawal).text}`)
}

async function statementsToAccept(
  roster: Roster,
  reviewer: Reviewer,
  loss: Loss,
  at: number,
): Promise<Statement[]> {
  switch (loss.kind) {
    case 'removal':
    case 'lateJoin': {
      const { peer } = loss
      if (peer === reviewer.peer)
        throw badArgumentError('this daemon cannot remove itself: accept that on another member')
      // The peer's join ticket stays valid by default: if the removal revoked it, that is a separate lost change.
      const keepsTicket = loss.endsTickets !== true
      return [{ type: 'remove', peer, name: describe(roster, loss).name, at, keepsTicket }]
    }
    case 'revocation':
      return [{ type: 'revoke', ticket: loss.ticket }]
    case 'ungrant':
      return roster.maps.recordsOfGrant(loss.id).map((grant) => ({ type: 'ungrant', grant }))
    case 'drop':
      return [{ type: 'drop', map: loss.map }]
    case 'machine':
      return statementsToList(roster, reviewer, loss)
    case 'map': {
      const statements = planMapCreation(roster, { name: loss.map, bytesMax: loss.bytesMax })
      if (loss.isResize !== true) await reviewer.createMap(loss.map)
      return statements
    }
    case 'grant':
      break
  }
  const { id, pattern, map, access } = loss
  assertRosterCanGrow(roster, { grant: true })
  // The grant keeps its id, so that a machine which knows of its revocation can report that as a lost change.
  return [{ type: 'grant', pattern, map, access, id }]
}

async function statementsToList(
  roster: Roster,
  reviewer: Reviewer,
  { peer, name, isLeaf, ownMapBytes, ticket }: Extract<Loss, { kind: 'machine' }>,
): Promise<Statement[]> {
  // A leaf's name must be unique, because grants match by name. Two members may share a name, because a restored member
  // has the name of the one that it replaces.
  const namesake = roster
    .memberAndLeafNodes()
    .find(
      (one) => one.name === name && one.peer !== peer && (isLeaf || roster.isOrWasLeaf(one.peer)),
    )
  if (namesake !== undefined) {
    throw badArgumentError(
      `the roster has another ${name}. To replace it, run "hearsay remove --revoke --keep-tickets ${namesake.peer}" first`,
    )
  }
  const makesMap = isLeaf && ownMapBytes !== undefined && !roster.maps.has(name)
  if (isLeaf && ownMapBytes !== undefined) {
    assertMapName(roster, name)
    assertMapSize(ownMapBytes)
  }
  const isNew = !roster.lists(peer)
  assertRosterCanGrow(roster, { member: isNew && !isLeaf, leaf: isNew && isLeaf, map: makesMap })
  if (makesMap) await reviewer.createMap(name)
  const listing: Statement = isLeaf
    ? { type: 'leaf', peer, name, ticket, ownMapBytes }
    : { type: 'member', peer, name, ticket }
  // The machine's ticket may have been revoked since, and the machine would then be reported as having joined with a
  // revoked ticket (`lateJoin`). The operator has just accepted it, so that report is dismissed in advance.
  const change = idOf({ kind: 'lateJoin', peer, name, from: roster.label })
  return ticket === undefined ? [listing] : [{ type: 'dismiss', change }, listing]
}
