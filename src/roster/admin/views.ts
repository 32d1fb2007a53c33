/**
 * Views of the roster: who is a member, invited or removed, who has not confirmed a removal, and which maps to hold. A
 * member confirms removals in a signed *receipt*. A *leaf* is a daemon that holds only the maps that it is granted.
 */
import { DEFAULT_MAP } from '../../api/maps.ts'
import type { MapRole } from '../../api/maps.ts'
import { HearsayError } from '../../errors.ts'
import type { PeerId } from '../../net/transport.ts'
import type {
  Invitation,
  NamedPeer,
  Removal,
  RosterMember,
  RosterSummary,
  RosterView,
} from '../../api/roster.ts'
import type { RosterState } from '../files/files.ts'
import type { Roster } from '../records/roster.ts'
import { mapsAwaitingDecision } from '../files/standing.ts'
import type { OpenTicket } from '../tickets/tickets.ts'

/** The most entries that a status shows of each list. */
export const LISTED_MAX = 100
/** The least length at which a text is matched against the end of a peer id. */
const ID_END_MIN = 6

export interface RemovalConfirmations {
  members: RosterMember[]
  removed: Removal[]
  /** The members that have not confirmed the removal of this peer. */
  missingFor(peer: PeerId): RosterMember[]
}

export function peerRemovalConfirmations(roster: Roster): RemovalConfirmations {
  // Members are grouped by the removals that their receipts name, so that the history is walked once per group.
  const groups = new Map<string, { lacks: Set<PeerId>; members: RosterMember[] }>()
  const members = roster.members().map(({ peer, name }): RosterMember => {
    const receipt = roster.removalReceiptOf(peer)
    const latest = receipt?.latest ?? []
    const key = latest.toSorted().join()
    const group = groups.get(key) ?? {
      lacks: removedPeersUnknownToMember(roster, latest),
      members: [],
    }
    groups.set(key, group)
    const member = { peer, name, joined: receipt !== undefined, unconfirmed: group.lacks.size }
    group.members.push(member)
    return member
  })
  const missingFor = (peer: PeerId): RosterMember[] =>
    [...groups.values()].flatMap((group) => (group.lacks.has(peer) ? group.members : []))
  const removals = new Map([...roster.removals.values()].map((one) => [one.peer, one]))
  const removed = [...removals.values()].map(({ peer, name, at }) => ({
    peer,
    name,
    at,
    unconfirmed: missingFor(peer).length,
  }))
  return {
    members: members.sort(byName),
    removed: removed.sort((a, b) => b.at - a.at),
    missingFor: (peer) => missingFor(peer).sort(byName),
  }
}

const byName = (a: { name: string }, b: { name: string }): number => a.name.localeCompare(b.name)

/** The removed peers whose removal is neither among `hashesKnownToMember` nor an ancestor of those. */
function removedPeersUnknownToMember(
  roster: Roster,
  hashesKnownToMember: readonly string[],
): Set<PeerId> {
  const history = roster.hashesWithAncestors(hashesKnownToMember)
  const peers = new Set([...roster.removals.values()].map(({ peer }) => peer))
  for (const [hash, { peer }] of roster.removals) if (history.has(hash)) peers.delete(peer)
  return peers
}

export function invitationOf({ type, name, usesLeft, expiresAt }: OpenTicket): Invitation {
  return { name, usesLeft, expiresAt, ...(type === 'inviteLeaf' && { leaf: true }) }
}

type MapsView = Pick<RosterView, 'leaves' | 'grants' | 'maps' | 'droppedMaps'>
export type MembersView = Omit<RosterView, keyof MapsView>

export function mapsViewOf({ maps }: Roster): MapsView {
  if (!maps.isUsed) return {}
  return {
    leaves: maps.leafNodes().sort(byName),
    grants: maps.grants(),
    maps: [...maps.sizeLimitsByMap].map(([name, bytesMax]) => ({ name, bytesMax })).sort(byName),
    droppedMaps: [...maps.droppedMaps].sort(),
  }
}

export function summariseRoster(
  { maps }: Roster,
  view: MembersView,
  peersWithOtherRoster: ReadonlySet<PeerId>,
): RosterSummary {
  const { members, invited, removed, ...rest } = view
  const withOtherRoster = members
    .filter(({ peer }) => peersWithOtherRoster.has(peer))
    .map(({ peer, name }) => ({ peer, name }))
  const pending = members.filter(({ joined, unconfirmed }) => !joined || unconfirmed > 0)
  const unconfirmedFirst = removed.toSorted((a, b) => +(b.unconfirmed > 0) - +(a.unconfirmed > 0))
  return {
    ...rest,
    counts: {
      members: members.length,
      invited: invited.length,
      removed: removed.length,
      pending: pending.length,
      ...(maps.isUsed && { leaves: maps.leafCount, maps: maps.sizeLimitsByMap.size }),
    },
    ...(rest.lostChanges && { lostChanges: rest.lostChanges.slice(0, LISTED_MAX) }),
    invited: invited.slice(0, LISTED_MAX),
    removed: unconfirmedFirst.slice(0, LISTED_MAX),
    pending: pending.slice(0, LISTED_MAX),
    ...(withOtherRoster.length > 0 && { withOtherRoster: withOtherRoster.slice(0, LISTED_MAX) }),
  }
}

/** Finds a peer by its name, its peer id, or the end of its peer id. Throws BAD_ARGUMENT if several match. */
export function findPeerByNameOrId(
  peers: readonly NamedPeer[],
  text: string,
): NamedPeer | undefined {
  const found = peers.filter((one) => matchesNameOrId(one, text))
  if (found.length <= 1) return found[0]
  const each = found.map(({ peer }) => peer).join(', ')
  const message = `${found.length} members have the name ${JSON.stringify(text)}; use the peer id: ${each}`
  throw new HearsayError('BAD_ARGUMENT', message)
}

export function matchesNameOrId({ peer, name }: NamedPeer, text: string): boolean {
  const end = text.replace(/^…/, '')
  return name === text || (end.length >= ID_END_MIN && peer.endsWith(end))
}

/** A map that this daemon must hold. */
export interface WantedMap {
  name: string
  /** The size limit of the map. Undefined for `default`. */
  bytesMax: number | undefined
  role: MapRole
  /** How often the operator has ordered the map's read-only replicas to resync. */
  resyncs: number
}

/** The maps of a member, or those that `leaf` is granted. A leaf always has a roster. */
export function mapsToHost(state: RosterState | undefined, leaf: PeerId | undefined): WantedMap[] {
  const table = state?.roster.maps
  const wanted = (name: string, role: MapRole): WantedMap => ({
    name,
    bytesMax: table?.sizeLimitsByMap.get(name),
    role,
    resyncs: table?.resyncRequestCount(name) ?? 0,
  })
  if (leaf === undefined)
    return [DEFAULT_MAP, ...(table?.sizeLimitsByMap.keys() ?? [])].map((name) =>
      wanted(name, 'member'),
    )
  const undecided = mapsAwaitingDecision(state!, leaf)
  return [...table!.accessOf(leaf)]
    .filter(([name, access]) => access === 'write' || !undecided.has(name))
    .map(([name, access]) => wanted(name, access === 'write' ? 'writer' : 'reader'))
}
