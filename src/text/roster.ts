/** The roster as text: for `members`, `doctor` and `fleet status`. */
import type { LeavesStatus } from '../api/map-status.ts'
import { NAME } from '../api/maps.ts'
import type {
  Grant,
  Invitation,
  KeyConflict,
  LostChangeView,
  NamedPeer,
  Refusal,
  RosterMember,
  RosterSummary,
} from '../api/roster.ts'
import type { Status } from '../api/status.ts'
import { formatCount, formatNumber, formatTimeSpan } from './quantities.ts'
import { formatTruncatedList } from './some-of.ts'

export const RECOVERY_KEY_ADVICE =
  '"hearsay fleet recovery-key FILE" makes a key that can replace a lost or stolen admin key'

export const LACKS_LINEAGE =
  'admin.key has lost its line "lineage:". If that key has replaced another, do not change it or invite a machine until one of the fleet has connected, which brings the lineage'

/** `total`: how many there are, if the list is truncated. */
export function formatPeerNames(some: readonly Pick<NamedPeer, 'name'>[], total?: number): string {
  const names = some.map(({ name }) => name)
  return formatTruncatedList(names, { total })
}

/** How a command in advice names a daemon: by its name if that is safe to type and unique among `all`, else by its peer id. */
export function formatPeerArgument(
  { peer, name = '' }: Pick<NamedPeer, 'peer'> & Partial<NamedPeer>,
  all: readonly Partial<NamedPeer>[] = [],
): string {
  const isShared = all.some((other) => other.name === name && other.peer !== peer)
  return NAME.test(name) && !name.startsWith('-') && !isShared ? name : peer
}

/** This daemon, its peers, and those that it misses. */
export function peersInStatus(status: Status): Partial<NamedPeer>[] {
  const { name, peerId, peers, members, garbage } = status
  return [{ peer: peerId, name }, ...peers, ...members.named, ...garbage.waitsFor]
}

/** Revoking a leaf also ends the ticket of its batch, which a dead device rarely calls for. */
export function describeRemoval(who: string, isLeaf = false): string {
  if (!isLeaf) return `"hearsay remove ${who}"`
  return `"hearsay remove --revoke ${who}", with --keep-tickets if other devices need its ticket`
}

export function describeTicket({ usesLeft, expiresAt, leaf }: Invitation, now: number): string {
  const uses = usesLeft === 1 ? '' : `${formatCount(usesLeft, 'use')} left, `
  return `${leaf === true ? 'as a leaf, ' : ''}${uses}expires in ${formatTimeSpan(expiresAt - now)}`
}

export function describeLeafNodeCounts({ listed, connected }: LeavesStatus): string {
  return `${formatNumber(listed)} listed, ${formatNumber(connected)} connected to this member`
}

export function describeGrant({ pattern, access, map }: Grant): string {
  return `${pattern} may ${access} ${map}`
}

export const OBEYS_OLD_KEY = 'obeys an old admin key'

/** Undefined unless the member has left a rival key. */
function describeRivalKey({ member, rival }: KeyConflict): string | undefined {
  return (
    rival &&
    `There were two rival changes of the admin key, and ${rival}, which ${member} obeyed, has lost with all that it signed. Check "hearsay fleet status --all". The next "hearsay fleet rotate-key" ends this alarm: use the recovery key unless both changes were yours.`
  )
}

/** The alarms of a roster about lost changes and rival keys. */
export function describeLosses({
  lostChanges = [],
  keyConflicts = [],
}: Pick<RosterSummary, 'lostChanges' | 'keyConflicts'>): string[] {
  const rival = keyConflicts.map(describeRivalKey).find(Boolean)
  const texts = lostChanges.map(describeLostChange)
  const lost =
    texts.length > 0 &&
    `The roster lacks ${formatTruncatedList(texts)}. Accept or dismiss each with "hearsay fleet review".`
  return [lost, rival].filter((one) => typeof one === 'string')
}

const describeLostChange = ({ text, knownBy }: LostChangeView): string =>
  knownBy === undefined ? text : `${text} (says ${knownBy})`

export function describeRefusal({ kind, id, name, reason }: Refusal): string {
  if (reason !== undefined)
    return `A device was refused although its ticket ${name} is open: ${reason}.`
  if (name !== undefined)
    return `A device was refused whose ticket ${name} was made on a removed machine. If it is yours: "hearsay fleet invite ${name} --refused ${id}".`
  const what = kind === 'peer' ? 'that obeys an earlier admin key' : 'whose ticket is unknown here'
  return `A device was refused ${what}. If it is yours: "hearsay fleet invite NAME --refused ${id}", with the flags of its first invitation.`
}

export function describeMemberState({ joined, unconfirmed, oldKey }: RosterMember): string {
  if (oldKey === true) return OBEYS_OLD_KEY
  if (!joined) return 'listed, but has not joined'
  return unconfirmed === 0 ? 'member' : `has not confirmed ${formatCount(unconfirmed, 'removal')}`
}

/** A member that still obeys an old admin key has joined, although the new roster has no receipt of it. */
export function isUnjoined({ joined, oldKey }: RosterMember): boolean {
  return !joined && oldKey !== true
}

/** The step by which a member joins the roster that its fleet has. */
export function describeJoinStep(name: string, daemon = 'this daemon'): string {
  return `Run "hearsay fleet invite ${name}" where the admin key is, and start ${daemon} once with --join and that ticket`
}

/** What follows "this daemon", while its peer `holder` has a roster. */
export function describeNotJoined(holder: string, ownName: string): string {
  return `has not joined the roster yet, which ${holder} holds. ${describeJoinStep(ownName)}`
}

/** One text for each kind that has entries. */
export function formatRosterSections(
  { invited, removed, pending, counts }: RosterSummary,
  now: number,
) {
  const tickets = invited.map((one) => ({ name: `${one.name} (${describeTicket(one, now)})` }))
  const fact = (title: string, some: readonly { name: string }[], total?: number): string[] =>
    some.length === 0 ? [] : [`${title}: ${formatPeerNames(some, total)}`]
  return {
    invited: fact('invited', tickets, counts.invited),
    removed: fact('removed', removed, counts.removed),
    notJoined: fact('not joined yet', pending.filter(isUnjoined)),
    unconfirmed: fact(
      'removal not confirmed by',
      pending.filter(({ unconfirmed }) => unconfirmed > 0),
    ),
  }
}

export function formatRosterLines(roster: RosterSummary, now: number): string[] {
  const facts = Object.values(formatRosterSections(roster, now)).flat()
  const { members, leaves = 0 } = roster.counts
  return [
    '',
    `roster: ${formatCount(members, 'member')}${leaves === 0 ? '' : `, ${formatCount(leaves, 'leaf', 'leaves')}`}`,
    ...facts.map((one) => `  ${one}`),
  ]
}
