/**
 * Builds the roster for a *take-over*: a new daemon replaces the member that made a backup. In a *recovery*, the
 * offline recovery key also replaces the admin key. A *lost change* is one that the new roster lacks, and that is kept
 * for the operator to review. A *grant* gives a daemon that holds only some maps access to one.
 * Rules: docs/internals/admin-key.md#the-promises
 */
import type { PrivateKey } from '@libp2p/interface'
import type { NamedPeer, RosterMap } from '../../api/roster.ts'
import { HearsayError } from '../../errors.ts'
import type { PeerId } from '../../net/transport.ts'
import type { RosterState } from '../files/files.ts'
import { addRestoredMaps } from '../first-records.ts'
import type { Lineage } from '../records/lineage.ts'
import { changesLostTo } from '../records/lost-changes.ts'
import { prepareRecovery } from './recovery.ts'
import { signRemoval } from './removal.ts'
import { Roster } from '../records/roster.ts'
import { planSuccessor, signSuccessor, stateAfterSigning } from './successor.ts'
import type { Endorser, SuccessorPlan } from './successor.ts'

export interface Handover {
  /** The member that made the backup. The new daemon gets its name. */
  old: NamedPeer
  /** The new daemon's peer id. It equals `old.peer` if the identity was restored too. */
  self: PeerId
  now: number
}

/**
 * The state of a backup, prepared for the daemon that replaces `old`. That daemon may inherit the settings of `old`, so
 * the tickets that `old` has used are noted to prevent a second join.
 */
export function stateToTakeOver(backup: RosterState, old: PeerId): RosterState {
  const used = [...backup.roster.tickets].flatMap(([id, { usedBy }]) =>
    usedBy.has(old) ? [id] : [],
  )
  const joinedWith = [...new Set([...backup.joinedWith, ...used])]
  return { ...backup, adopts: false, wasRemoved: undefined, joinedWith }
}

/** Takes over with the admin key of the backup. Records that were signed after the backup arrive from peers later. */
export async function takeOverWithKey(
  state: RosterState,
  key: PrivateKey,
  { old, self, now }: Handover,
): Promise<RosterState> {
  if (self === old.peer) return state
  await state.roster.append(key, { type: 'member', peer: self, name: old.name })
  const request = { member: old.peer, keepTickets: true }
  await signRemoval(state, { peer: self, key }, { member: old, tickets: [] }, request, now)
  return state
}

/**
 * Takes over with an admin key that was made after the backup. The peers have that key's records, which will merge with
 * the ones signed here. Their removal of a peer or a map wins, because it names its subject. But their revocation of a
 * grant names one record, and would miss a copy signed here. So the backup's grants are not copied, and are lost
 * changes until the peers' records arrive.
 */
export async function takeOverWithLaterKey(
  backup: RosterState,
  key: PrivateKey,
  lineage: Lineage,
  handover: Handover,
): Promise<RosterState> {
  const { roster: before } = backup
  const roster = new Roster(key.publicKey)
  for (const endorsement of lineage.endorsements)
    await roster.append(key, { type: 'endorsement', endorsement })
  const own = { type: 'member', peer: handover.self, name: handover.old.name } as const
  await roster.append(key, own)
  for (const member of before.members())
    await roster.append(key, {
      type: 'member',
      ...member,
      addresses: before.addressesOf(member.peer),
    })
  for (const one of before.maps.statements()) {
    if (one.type === 'leaf') await roster.append(key, { ...one, ticket: before.ticketOf(one.peer) })
    else if (one.type === 'map') await roster.append(key, one)
  }
  // A peer that still uses the earlier key switches only once it has as many records as the new key's roster began with
  // (A6 atomic-adoption). The original records may be lost, so this roster is padded to that count.
  while (roster.size < lineage.records) await roster.append(key, own)
  const lostChanges = changesLostTo(backup, roster, handover.old.peer)
  const state = { ...backup, roster, lostChanges, losses: undefined, keptOut: undefined }
  return takeOverWithKey(state, key, handover)
}

/** The state for a backup that has no roster. It lists only the member that made the backup, and the backup's maps. */
export async function stateOfBareBackup(
  key: PrivateKey,
  old: NamedPeer,
  maps: readonly RosterMap[],
): Promise<RosterState> {
  const roster = new Roster(key.publicKey)
  await roster.append(key, { type: 'member', ...old })
  await addRestoredMaps(roster, key, maps)
  return { roster, adopts: false, joinedWith: [], secrets: new Map() }
}

/** Plans which machines and grants of a backup a recovery keeps. Throws UNKNOWN_PEER, BAD_ARGUMENT. */
export function planRecoveryOf(
  backup: RosterState,
  without: readonly string[],
  { old, self, now }: Handover,
): SuccessorPlan {
  const request = {
    recoveryKey: '',
    without: self === old.peer ? [...without] : [old.peer, ...without],
  }
  return planSuccessor(backup, { peer: self, name: old.name }, request, now)
}

/**
 * Takes over with the recovery key. This needs no running daemon, so the stolen admin key is replaced before any device
 * can connect and send records that the thief has signed (A17 offline-recovery).
 */
export async function takeOverByRecovery(
  backup: RosterState,
  plan: SuccessorPlan,
  recovery: Endorser,
  key: PrivateKey,
  now: number,
): Promise<RosterState> {
  return stateAfterSigning(backup, await signSuccessor(backup.roster, plan, recovery, key, now))
}

export interface RecoveryInPlace {
  self: PeerId
  /** The content of the recovery key's file. */
  recoveryKey: string
  without: readonly string[]
  /** The new admin key. */
  key: PrivateKey
  now: number
}

/**
 * Resets a member's roster to that of a backup, and keeps all the member's maps (A20 undo-keeps-data). Whatever `live`
 * has beyond the backup becomes lost changes, because a thief's records cannot be told from the operator's.
 * Throws BAD_ARGUMENT, UNKNOWN_PEER, ROSTER_FULL.
 */
export async function recoverInPlace(
  backup: RosterState,
  live: RosterState,
  { self, recoveryKey, without, key, now }: RecoveryInPlace,
): Promise<{ state: RosterState; plan: SuccessorPlan }> {
  const [before, { roster }] = [backup.roster, live]
  const name = roster.nameOf(self)
  if (
    name === undefined ||
    roster.isOrWasLeaf(self) ||
    roster.lineage.origin !== before.lineage.origin
  )
    throw new HearsayError(
      'BAD_ARGUMENT',
      'the data directory has a roster, and is not that of a member of the fleet that made the backup: use an empty directory',
    )
  const sizes = [...roster.maps.sizeLimitsByMap]
  const droppedInBackup = sizes.find(([map]) => before.maps.droppedMaps.has(map))
  if (droppedInBackup !== undefined)
    throw new HearsayError(
      'BAD_ARGUMENT',
      `the backup has the drop of the map ${droppedInBackup[0]}, which this member holds: use one from before the theft`,
    )
  // This member may have replaced a member of the same name since the backup. The replaced member is left out.
  const replaced = before
    .members()
    .filter((one) => one.name === name && one.peer !== self && !roster.lists(one.peer))
  const request = { recoveryKey, without: [...replaced.map(({ peer }) => peer), ...without] }
  const laterMaps = sizes
    .filter(([map, bytesMax]) => bytesMax > (before.maps.sizeLimitsByMap.get(map) ?? -1))
    .map(([map, bytesMax]) => ({ name: map, bytesMax }))
  const plan = { ...planSuccessor(backup, { peer: self, name }, request, now), laterMaps }
  // The new key must outrank that of any recovery which this member has accepted since the backup.
  const { lineage, certificate } = roster
  const shown = new Map(certificate && [[roster.recoveryKey!, { lineage, certificate }]])
  const recovery = await prepareRecovery(before, recoveryKey, shown)
  const successor = await signSuccessor(before, plan, recovery, key, now)
  const lostChanges = [...(live.lostChanges ?? []), ...(backup.lostChanges ?? [])]
  // A removal since the backup may be the operator's, so the removed machine is refused until the review.
  const keptOut = [...roster.removals.values()]
    .map(({ peer }) => peer)
    .concat(live.keptOut ?? [])
    .filter((peer) => peer !== self && successor.lists(peer))
  return { state: { ...stateAfterSigning({ ...live, lostChanges }, successor), keptOut }, plan }
}
