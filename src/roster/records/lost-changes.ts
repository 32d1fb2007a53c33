/**
 * A *lost change* is one that some daemon knew and the current roster lacks, as after a restore or a change of the
 * admin key (A8 report-losses). The operator *accepts* it, which signs it again, or *dismisses* it. A *withdrawal*
 * takes rights away: it removes a machine, revokes a join ticket or a grant of access to a map, or drops a map.
 *
 * A change is *settled* when the roster has it, or has dismissed it. An unsettled change is *open* if it makes a
 * difference now, and only open ones are reported. The others are *kept* too: a later roster may bring back what they
 * withdraw, and a dismissed change can still be accepted.
 * Rules: docs/internals/admin-key.md#adoption
 */
import { hash } from 'node:crypto'
import type { PeerId } from '../../net/transport.ts'
import { describeGrant } from '../../text/roster.ts'
import { compareRosters, hasGrant, lateJoinsOf } from './comparison.ts'
import { LOST_CHANGES_MAX, TOMBSTONES_MAX } from './limits.ts'
import type { Loss, LostChange } from './records.ts'
import type { Roster } from './roster.ts'

/** The part of a daemon's state that says what is lost. */
interface Known {
  roster: Roster
  lostChanges?: LostChange[] | undefined
}

/**
 * A change's `from` is normally the fingerprint (`label`) of an admin key, and can be part of the change's id. With
 * this constant instead, the id and so a dismissal stay valid after a change of that key.
 */
const ANY_ROSTER = '0'.repeat(16)

export const isWithdrawal = ({ kind }: Loss): boolean => !['machine', 'map', 'grant'].includes(kind)

/** Identifies a change. The text is the same in all reports of the change, whichever roster each reporter had. */
export function subjectOf(loss: Loss): string {
  switch (loss.kind) {
    case 'removal':
    case 'lateJoin':
      return `${loss.kind} ${loss.peer}`
    case 'revocation':
      return `${loss.kind} ${loss.ticket}`
    case 'ungrant':
      return `${loss.kind} ${loss.id}`
    case 'drop':
      return `${loss.kind} ${loss.map}`
    case 'map':
      return `${loss.kind} ${loss.map}${loss.isResize === true ? ` ${loss.bytesMax}` : ''}`
    case 'grant':
      return `${loss.kind} ${loss.id} ${describeGrant(loss)}`
    case 'machine':
      break
  }
  return `${loss.kind} ${loss.peer} ${loss.name} ${loss.isLeaf} ${loss.ownMapBytes !== undefined}`
}

export const shortIdOf = (text: string): string => hash('sha256', text).slice(0, 16)

/**
 * The id by which a `dismiss` record names a change. A withdrawal can be signed again under a later admin key, so its
 * id includes the key of the roster that had it, and an old dismissal does not hide the new loss.
 */
export function idOf(change: Loss & Pick<LostChange, 'from'>): string {
  const isRepeatable = ['removal', 'revocation', 'ungrant', 'drop'].includes(change.kind)
  return shortIdOf(`${subjectOf(change)} ${isRepeatable ? change.from : ''}`)
}

function isInRoster(roster: Roster, loss: Loss): boolean {
  const { maps } = roster
  switch (loss.kind) {
    case 'removal':
    case 'lateJoin':
      return roster.membershipOf(loss.peer) === 'removed'
    case 'revocation': {
      const ticket = roster.tickets.get(loss.ticket)
      return ticket !== undefined && roster.isRevoked(ticket)
    }
    case 'ungrant':
      return maps.undoneGrants.has(loss.id) && !maps.grantsById().has(loss.id)
    case 'drop':
      return maps.droppedMaps.has(loss.map)
    case 'machine':
      return roster.membershipOf(loss.peer) !== 'unlisted' && !lacksOwnMap(roster, loss)
    case 'map': {
      const bytesLeast = loss.isResize === true ? loss.bytesMax : 0
      const bytes = maps.sizeLimitsByMap.get(loss.map) ?? -1
      return bytes >= bytesLeast || maps.droppedMaps.has(loss.map)
    }
    case 'grant':
      break
  }
  return maps.undoneGrants.has(loss.id) || maps.droppedMaps.has(loss.map) || hasGrant(roster, loss)
}

function lacksOwnMap({ maps }: Roster, loss: Extract<Loss, { kind: 'machine' }>): boolean {
  const leaf = maps.leaf(loss.peer)
  const expectsOwnMap = loss.ownMapBytes !== undefined && !maps.droppedMaps.has(loss.name)
  return expectsOwnMap && leaf?.name === loss.name && !leaf.ownMap
}

/** The id that stays in the roster (`retired`) when the record of an old removal or grant revocation is pruned. */
export const retiredIdOf = (kind: 'machine' | 'grant', peerOrId: string): string =>
  shortIdOf(`retired ${kind} ${peerOrId}`)

function isRetired({ retired }: Roster, change: LostChange): boolean {
  if (retired.size === 0) return false
  if (change.kind === 'machine' && retired.has(retiredIdOf('machine', change.peer))) return true
  return change.kind === 'grant' && retired.has(retiredIdOf('grant', change.id))
}

/** Whether accepting the change would sign anything. */
export const isLacking = (roster: Roster, change: LostChange): boolean =>
  !isInRoster(roster, change) && !isRetired(roster, change)

export function isDismissed({ dismissed, retired }: Roster, change: LostChange): boolean {
  const id = idOf(change)
  return dismissed.has(id) || retired.has(id)
}

export const isSettled = (roster: Roster, change: LostChange): boolean =>
  !isLacking(roster, change) || isDismissed(roster, change)

function makesDifference(roster: Roster, loss: Loss): boolean {
  // A key change copies only the latest removals into the new roster. At that limit a missing removal may have been
  // pruned, so it matters only if the peer is still a member or a leaf.
  if (loss.kind === 'removal')
    return roster.lists(loss.peer) || roster.removals.size < TOMBSTONES_MAX
  if (loss.kind === 'map' && loss.isResize === true) return roster.maps.has(loss.map)
  // A lost revocation matters only if the roster has the invitation, because a ticket without one admits nobody.
  if (loss.kind === 'revocation') return roster.tickets.get(loss.ticket)?.invite !== undefined
  return loss.kind !== 'ungrant' || roster.maps.grantsById().has(loss.id)
}

/**
 * The changes that the roster lacks, of those saved and those derived from the roster itself. Open withdrawals come
 * first and dismissed changes last, because the list is truncated at its end.
 */
export function keptChanges({ roster, lostChanges = [] }: Known): LostChange[] {
  const byId = new Map<string, { change: LostChange; rank: number }>()
  for (const change of [...lostChanges, ...derivedChanges(roster, lostChanges)]) {
    if (!isLacking(roster, change)) continue
    const id = idOf(change)
    if (byId.has(id)) continue
    const rank = makesDifference(roster, change) ? Number(!isWithdrawal(change)) : 2
    byId.set(id, { change, rank: isDismissed(roster, change) ? 3 : rank })
  }
  const ranked = [...byId.values()].sort((a, b) => a.rank - b.rank)
  return ranked.slice(0, LOST_CHANGES_MAX.kept).map(({ change }) => change)
}

export const unsettledChanges = (known: Known): LostChange[] =>
  keptChanges(known).filter((change) => !isDismissed(known.roster, change))

/** The dismissed changes that would make a difference if the operator accepted them now (A19 dismissal-silences). */
export const dismissedChanges = (known: Known): LostChange[] =>
  keptChanges(known).filter(
    (change) => isDismissed(known.roster, change) && makesDifference(known.roster, change),
  )

export const openChanges = (known: Known): LostChange[] =>
  unsettledChanges(known).filter((change) => makesDifference(known.roster, change))

function* derivedChanges(roster: Roster, saved: readonly LostChange[]): Generator<LostChange> {
  const from = roster.label
  const named = (peer: PeerId) => ({ peer, name: roster.nameOf(peer)!, from })
  const late = [...roster.lateJoins]
  for (const change of saved)
    if (change.kind === 'revocation' && !isSettled(roster, change))
      late.push(...(roster.tickets.get(change.ticket)?.usedSinceChangeBy ?? []))
  for (const peer of late) if (roster.lists(peer)) yield { kind: 'lateJoin', ...named(peer) }
  for (const peer of roster.surplusJoins())
    if (roster.lists(peer)) yield { kind: 'lateJoin', ...named(peer), isSurplus: true }
  // A grant that was lost and then accepted has two records, and its revocation may have named only one of them.
  for (const id of roster.maps.undoneGrants.keys())
    if (roster.maps.grantsById().has(id)) yield { kind: 'ungrant', id, from: ANY_ROSTER }
  // A stored receipt of 0.7.0 may be the only report of a lost change.
  for (const receipt of roster.receiptsWithLosses()) {
    const { removed, dropped } = receipt.losses!
    const knownBy = roster.nameOf(receipt.peer)
    for (const peer of removed)
      if (roster.lists(peer)) yield { kind: 'removal', ...named(peer), knownBy }
    for (const map of dropped) if (roster.maps.has(map)) yield { kind: 'drop', map, from, knownBy }
  }
}

/** The lost changes that the daemon `self` keeps once `successor`, the roster of a new admin key, replaces its own. */
export function changesLostTo(known: Known, successor: Roster, self: PeerId): LostChange[] {
  const { roster } = known
  const source = { from: roster.label, knownBy: roster.nameOf(self) }
  const unsettled = unsettledChanges(known)
  const lateJoins = unsettled.flatMap((one) =>
    one.kind === 'revocation' ? lateJoinsOf(one.ticket, roster, successor) : [],
  )
  const lost = [...lateJoins, ...compareRosters(roster, successor)]
  const all = [...keptChanges(known), ...lost.map((loss) => ({ ...loss, ...source }))]
  return keptChanges({ roster: successor, lostChanges: all })
}

/**
 * The removal of the daemon `self` as a lost change (A12 withdrawals-survive). A removed daemon gets no records, so it
 * knows of its removal only from a member's message.
 */
export function ownRemoval(roster: Roster, self: PeerId): LostChange[] {
  const name = roster.nameOf(self)
  if (name === undefined) return []
  return [{ kind: 'removal', peer: self, name, from: roster.label, knownBy: name }]
}

/**
 * A member's kept changes with those of a report added, or undefined if the report has nothing new. Each leaf (a daemon
 * that holds only some maps) has a quota, so that its reports cannot displace those of others.
 */
export function withReport(
  known: Known,
  report: readonly LostChange[],
  reporter: PeerId,
): LostChange[] | undefined {
  const { roster } = known
  const before = keptChanges(known)
  const ids = new Set(before.map(idOf))
  let added = report.filter((change) => !ids.has(idOf(change)) && isLacking(roster, change))
  const knownBy = roster.maps.leaf(reporter)?.name
  if (knownBy !== undefined) {
    const used = openChanges(known).filter((one) => one.knownBy === knownBy)
    const room = Math.max(0, LOST_CHANGES_MAX.reported - used.length)
    added = added.slice(0, room).map((change) => ({ ...change, knownBy }))
  }
  const after = keptChanges({ roster, lostChanges: [...before, ...added] })
  return after.some((change) => !ids.has(idOf(change))) ? after : undefined
}
