/**
 * Compares a roster with its *successor*, the roster of the next admin key, to find the *lost changes*: what the old
 * roster had and the successor lacks (A8 report-losses). The operator can *accept* a lost change, which signs it again.
 * Each type of record has one comparison. It may yield more than is lost, because `lost-changes.ts` filters out what
 * the successor has.
 * Rules: docs/internals/admin-key.md#adoption
 */
import type { Grant } from '../../api/roster.ts'
import type { Loss, Statement } from './records.ts'
import type { Roster } from './roster.ts'

type Comparison = (roster: Roster, successor: Roster) => Iterable<Loss>

export const isSameGrant = (a: Grant, b: Grant): boolean =>
  a.pattern === b.pattern && a.map === b.map && a.access === b.access

export const hasGrant = ({ maps }: Roster, grant: Grant): boolean =>
  [...maps.grantRecords.values()].some((one) => isSameGrant(one, grant))

/**
 * The peers that have joined with a revoked ticket and that only the successor lists. A roster with the revocation has
 * every earlier use of the ticket, so these peers have joined despite the revocation.
 */
export function lateJoinsOf(ticket: string, roster: Roster, successor: Roster): Loss[] {
  return [...(successor.tickets.get(ticket)?.usedBy ?? [])]
    .filter((peer) => roster.membershipOf(peer) === 'unlisted' && successor.lists(peer))
    .map((peer) => ({ kind: 'lateJoin', peer, name: successor.nameOf(peer)! }))
}

const nothing: Comparison = () => []

const COMPARISONS: Record<Statement['type'], Comparison> = {
  *remove(roster) {
    for (const { peer, name } of roster.removals.values()) {
      const endsTickets = roster.distrusts(peer) && !roster.isOrWasLeaf(peer)
      yield { kind: 'removal', peer, name, ...(endsTickets && { endsTickets }) }
    }
  },

  *drop({ maps }) {
    for (const map of maps.droppedMaps) yield { kind: 'drop', map }
  },

  *revoke(roster, successor) {
    for (const [ticket, state] of roster.tickets) {
      if (!roster.isRevoked(state)) continue
      yield* lateJoinsOf(ticket, roster, successor)
      yield { kind: 'revocation', ticket }
    }
  },

  *ungrant(roster, successor) {
    const hasIds = successor.lineage.namesSignersSince(roster.lineage)
    for (const [id, grant] of roster.maps.undoneGrants) {
      if (roster.maps.grantsById().has(id)) continue
      yield { kind: 'ungrant', id }
      if (hasIds || grant === undefined || hasGrant(roster, grant)) continue
      for (const [other, one] of successor.maps.grantsById())
        if (isSameGrant(one, grant)) yield { kind: 'ungrant', id: other }
    }
  },

  *member(roster) {
    for (const { peer, name } of roster.members())
      yield { kind: 'machine', peer, name, isLeaf: false, ticket: roster.ticketOf(peer) }
  },

  *leaf(roster) {
    for (const { peer, name, ownMap } of roster.maps.leafNodes()) {
      const ownMapBytes = ownMap ? roster.maps.sizeLimitsByMap.get(name) : undefined
      const ticket = roster.ticketOf(peer)
      yield { kind: 'machine', peer, name, isLeaf: true, ownMapBytes, ticket }
    }
  },

  *map({ maps }, successor) {
    // A leaf, a daemon that holds only some maps, may have a map of its own. That map is not yielded as a missing map,
    // because accepting the lost leaf creates it too. Its size limit is still yielded, like that of every map.
    const own = new Set(
      maps
        .leafNodes()
        .filter(({ peer, ownMap }) => ownMap && successor.membershipOf(peer) !== 'removed')
        .filter(({ peer, name }) => (successor.nameOf(peer) ?? name) === name)
        .map(({ name }) => name),
    )
    for (const [map, bytesMax] of maps.sizeLimitsByMap) {
      if (!own.has(map)) yield { kind: 'map', map, bytesMax }
      yield { kind: 'map', map, bytesMax, isResize: true }
    }
  },

  *grant(roster, successor) {
    // Release 0.7.0 does not copy revoked access grants into a successor, so a missing grant need not be a lost one.
    if (!successor.lineage.namesSignersSince(roster.lineage)) return
    for (const [id, grant] of roster.maps.grantsById()) yield { kind: 'grant', id, ...grant }
  },

  // A successor also omits expired and used-up tickets, so a missing ticket need not be a lost one. A lost ticket is
  // reported only when a device tries to redeem it (A13 no-silent-lockout).
  invite: nothing,
  inviteLeaf: nothing,
  handover: nothing,
  // A lost order to resync a map needs no report: a read-only replica that has missed one detects and reports its
  // divergence itself (L8 reader-divergence).
  resync: nothing,
  // These records only say that the operator has decided on earlier changes. If the successor lacks a dismissal, the
  // dismissed change itself is reported again, because a daemon keeps it.
  dismiss: nothing,
  retired: nothing,
  // These records hold the history of the admin key, which cannot be lost: a daemon switches to a successor only if its
  // history supersedes the daemon's own, and names the same offline recovery key (A2 first-certificate,
  // A4 only-upward).
  endorsement: nothing,
  recovery: nothing,
}

export const compareRosters = (roster: Roster, successor: Roster): Loss[] =>
  Object.values(COMPARISONS).flatMap((compare) => [...compare(roster, successor)])
