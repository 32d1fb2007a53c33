/**
 * What status and `fleet rotate-key` show of a change of the admin key. Such a change creates a new roster, and a *lost
 * change* is what the old one had and the new one lacks. A *recovery* is a key change signed by the offline recovery
 * key. A key's *lineage* is the chain of signed changes that leads to it.
 */
import type { Member } from '../../api/membership.ts'
import type {
  KeyChanged,
  KeyConflict,
  NamedPeer,
  RosterMember,
  RosterSummary,
  RosterView,
} from '../../api/roster.ts'
import type { PeerId } from '../../net/transport.ts'
import { ROSTER_BYTES_MAX } from '../records/limits.ts'
import type { LaterKey } from '../protocol/adoption.ts'
import { lostChangeViews } from './review.ts'
import type { RosterState } from '../files/files.ts'
import type { Roster } from '../records/roster.ts'
import type { RosterFleet } from '../host.ts'
import { hashOf, labelOf } from '../records/signed.ts'
import type { SuccessorPlan } from './successor.ts'
import { invitationOf, LISTED_MAX } from './views.ts'

const CONFLICTS_MAX = 10
const NEARLY_FULL = 0.75

type KeysView = Pick<
  RosterView,
  'recoveryKey' | 'hasRivalRecoveryKey' | 'keyConflicts' | 'nearlyFull'
>

export function keysViewOf(roster: Roster): KeysView {
  const { recoveryKey, hasRivalRecoveryKey, bytes } = roster
  const conflicts = roster.members().flatMap((member) => conflictOf(roster, member))
  return {
    ...(recoveryKey !== undefined && { recoveryKey: labelOf(recoveryKey) }),
    ...(hasRivalRecoveryKey && { hasRivalRecoveryKey }),
    ...(conflicts.length > 0 && { keyConflicts: conflicts.slice(0, CONFLICTS_MAX) }),
    ...(bytes >= NEARLY_FULL * ROSTER_BYTES_MAX.invite && { nearlyFull: true }),
  }
}

/** What this daemon knows and its roster does not say: lost changes, a later key that it refuses, a missing lineage. */
export function lossesViewOf(
  state: RosterState,
  laterKey: LaterKey | undefined,
): Pick<RosterView, 'lostChanges' | 'laterKeyOn' | 'laterKeySigner' | 'lacksLineage'> {
  const { roster } = state
  const lostChanges = lostChangeViews(state)
  const nameOf = (peer: PeerId): string => roster.nameOf(peer) ?? peer
  const signer = laterKey?.removedSigner
  // `lacksLineage` means that this daemon began its roster from a key file that names no lineage. A second record
  // without parents shows that it has since merged the fleet's roster of the same key. A lineage from the fleet would
  // have cleared the flag, so the key is the fleet's first, and needs none.
  const isFirstKey = (): boolean =>
    roster.recordsMissingFrom([]).filter(({ parents }) => parents.length === 0).length > 1
  return {
    ...(lostChanges.length > 0 && { lostChanges }),
    ...(laterKey && { laterKeyOn: nameOf(laterKey.shownBy) }),
    ...(signer !== undefined && { laterKeySigner: nameOf(signer) }),
    ...(state.lacksLineage === true && !isFirstKey() && { lacksLineage: true }),
  }
}

/**
 * The machines that may know of lost changes and have not reported them. After a recovery, these are the leaves
 * (daemons that hold only some maps) last seen with an old key. After the only member was restored from a backup
 * without a recovery, they are the leaves that no member remembers seeing.
 */
export function silentMachinesOf(
  roster: Roster,
  fleet: Pick<RosterFleet, 'leavesSeen'> | undefined,
): Pick<RosterSummary, 'unheard'> {
  const isRecovered = roster.lineage.endsWithRecovery
  if (!isRecovered && !isSoleMemberByTakeOver(roster)) return {}
  const seen = fleet?.leavesSeen?.()
  if (seen === undefined) return {}
  const unheard = roster.memberAndLeafNodes().filter(({ peer }) => {
    const leaf = seen.get(peer)
    if (isRecovered) return leaf?.oldKey === true
    return leaf !== undefined && leaf.connected !== true && leaf.lastSeen === undefined
  })
  return unheard.length === 0 ? {} : { unheard: unheard.slice(0, LISTED_MAX) }
}

/** Whether the only member has replaced another by `restore --take-over`, which gives it the removed one's name. */
function isSoleMemberByTakeOver(roster: Roster): boolean {
  const [hub, other] = roster.members()
  if (hub === undefined || other !== undefined) return false
  for (const { name } of roster.removals.values()) if (name === hub.name) return true
  return false
}

/** The competing admin key that a member gave up for the current one, as its receipt says. */
function conflictOf(roster: Roster, member: NamedPeer): KeyConflict[] {
  const rival = roster.removalReceiptOf(member.peer)?.losses?.rival
  return rival === undefined ? [] : [{ member: member.name, rival, removed: [], dropped: [] }]
}

/**
 * Marks the members that still use an old admin key. A member publishes a signed confirmation as soon as it has saved
 * the new roster, which sets `joined`. So one without `joined` counts as not having switched.
 */
export function withKeyStanding({ lineage }: Roster, members: RosterMember[]): RosterMember[] {
  if (lineage.length === 0) return members
  return members.map((one) => (one.joined ? one : { ...one, oldKey: true }))
}

export function describePlan(
  { roster, wasRemoved }: RosterState,
  { members, leaves, grants, tickets, leftOut }: SuccessorPlan,
  known: readonly Member[],
): Omit<KeyChanged, 'admin' | 'adminKeyFile'> {
  const maps = [...roster.maps.sizeLimitsByMap.keys()].sort()
  const kept = { members, leaves, grants, tickets: tickets.map(invitationOf), maps }
  const reached = new Set(
    known.flatMap(({ peer, state }) => (['self', 'linked', 'known'].includes(state) ? [peer] : [])),
  )
  const signer = members[0]!
  const isRemoved = wasRemoved === true || roster.membershipOf(signer.peer) === 'removed'
  return {
    ...(isRemoved && { voidedRemovals: [signer] }),
    kept,
    leftOut: {
      members: leftOut.peers.filter(({ peer }) => !roster.isOrWasLeaf(peer)),
      leaves: leftOut.peers.filter(({ peer }) => roster.isOrWasLeaf(peer)),
      grants: leftOut.grants,
      tickets: leftOut.tickets.map(invitationOf),
    },
    tooOld: [],
    unheard: members.filter(({ peer }) => !reached.has(peer)),
    // The key change is refused if this digest differs from that of the plan which the operator has confirmed. It
    // ignores maps: the new roster keeps all of them anyway, and a thief could stall a recovery by creating some.
    digest: hashOf(JSON.stringify({ ...kept, maps: [] })),
  }
}
