/**
 * `hearsay fleet review`: the lost changes as the operator sees them, and the records that decide them.
 * Rules: docs/internals/admin-key.md#the-promises
 */
import type { ReviewRequest } from '../api/requests.ts'
import type { LostChangeView, RosterView } from '../api/roster.ts'
import { formatSize } from '../config/units.ts'
import { HearsayError } from '../errors.ts'
import type { PeerId } from '../net/transport.ts'
import { formatCount } from '../text/quantities.ts'
import { describeGrant } from '../text/roster.ts'
import { formatTruncatedList } from '../text/some-of.ts'
import { assertRemovalFitsRoster, assertRosterCanGrow } from './capacity.ts'
import type { RosterState } from './files.ts'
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
} from './lost-changes.ts'
import { assertMapName, assertMapSize, planMapCreation } from './map-changes.ts'
import type { Loss, LostChange, Statement } from './records.ts'
import type { Roster } from './roster.ts'
import type { Admin } from './tickets.ts'

const badArgumentError = (message: string): HearsayError =>
  new HearsayError('BAD_ARGUMENT', message)

const viewIdOf = (loss: Loss): string => shortIdOf(subjectOf(loss))

/** One entry for each change, however many machines have reported it. */
export const lostChangeViews = (state: RosterState): LostChangeView[] =>
  viewsOf(state.roster, openChanges(state))

/** A change that another machine has reported anew is open, and not among these. */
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

/** A name that the roster has counts before the one in a report, which may be a lie. */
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
      // A hub that was lost has the name of its successor.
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
  /** Commits a complete store for a new map (N1 map-creation). */
  createMap(name: string): Promise<void>
}

/**
 * Signs the accepted changes again, also dismissed ones, and dismisses the others that are named. Withdrawals come first, so they win. The caller saves
 * the state, also after an error: the decisions before it count. Throws BAD_ARGUMENT, ROSTER_FULL.
 */
export async function decideLostChanges(
  state: RosterState,
  reviewer: Reviewer,
  { accept = [], dismiss = [] }: ReviewRequest,
  now: number,
): Promise<void> {
  const { roster } = state
  // Some changes follow from others, and must outlast the decision about those.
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
 * A removed daemon must not void its own removal (A16 removed-cannot-administer). After a recovery that may be a thief's. The only
 * member has nobody to ask, and must be able to end the alarm of a leaf that lies.
 */
function assertMayDismiss(roster: Roster, self: PeerId, changes: readonly Loss[]): void {
  if (roster.lineage.endsWithRecovery || roster.members().length === 1) return
  const own = changes.find((one) => isWithdrawal(one) && 'peer' in one && one.peer === self)
  if (own === undefined) return
  throw badArgumentError(
    `${describe(roster, own).text} is that of this daemon, so nothing was changed: decide it on another member. If a thief has signed it, run "hearsay fleet rotate-key --recovery-key FILE" first`,
  )
}

/** One machine may report what another knows as withdrawn. */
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
      // If the removal of a leaf had revoked its ticket, that is a change of its own.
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
  // It keeps its id, so a machine that knows it as undone reports that.
  return [{ type: 'grant', pattern, map, access, id }]
}

async function statementsToList(
  roster: Roster,
  reviewer: Reviewer,
  { peer, name, isLeaf, ownMapBytes, ticket }: Extract<Loss, { kind: 'machine' }>,
): Promise<Statement[]> {
  // The name of a leaf gives access. A restored member has the name of the one that it replaces.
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
  // Its ticket may be revoked by now. The operator has decided for the machine, so that raises no alarm.
  const change = idOf({ kind: 'lateJoin', peer, name, from: roster.label })
  return ticket === undefined ? [listing] : [{ type: 'dismiss', change }, listing]
}
