/**
 * The comparison of a roster with its successor, which finds every lost change (A8 report-losses). It has an entry for each type of
 * record. An entry may name more than is lost: `lost-changes.ts` drops what the successor has.
 * Rules: docs/internals/admin-key.md#adoption
 */
import type { Grant } from '../api/roster.ts'
import type { Loss, Statement } from './records.ts'
import type { Roster } from './roster.ts'

type Comparison = (roster: Roster, successor: Roster) => Iterable<Loss>

export const isSameGrant = (a: Grant, b: Grant): boolean =>
  a.pattern === b.pattern && a.map === b.map && a.access === b.access

export const hasGrant = ({ maps }: Roster, grant: Grant): boolean =>
  [...maps.grantRecords.values()].some((one) => isSameGrant(one, grant))

/** A daemon that knows of a revocation knows every use before it, so a user that it does not list has come later. */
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
    // The own map of a lost leaf returns with that leaf.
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
    // A successor of 0.7.0 does not say which grants were undone, so a missing one means nothing.
    if (!successor.lineage.namesSignersSince(roster.lineage)) return
    for (const [id, grant] of roster.maps.grantsById()) yield { kind: 'grant', id, ...grant }
  },

  // A successor also lacks the tickets that have expired or are used up. So a lost one is named when a device asks (A13 no-silent-lockout).
  invite: nothing,
  inviteLeaf: nothing,
  handover: nothing,
  // A reader that has missed a resync reports that it has diverged (L8 reader-divergence).
  resync: nothing,
  // The changes that these have settled are kept, and are open again under a successor that lacks them.
  dismiss: nothing,
  retired: nothing,
  // A daemon adopts only a higher lineage with its recovery key (A2 first-certificate, A4 only-upward).
  endorsement: nothing,
  recovery: nothing,
}

export const compareRosters = (roster: Roster, successor: Roster): Loss[] =>
  Object.values(COMPARISONS).flatMap((compare) => [...compare(roster, successor)])
