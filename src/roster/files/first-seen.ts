/**
 * When this daemon first saved each entry of the roster: a member, a leaf (a daemon that holds only some maps) or a
 * grant of access to a map. The time is local, so a thief of the admin key cannot backdate an entry (A10 first-seen).
 */
import type { Grant, NamedPeer } from '../../api/roster.ts'
import type { Roster } from '../records/roster.ts'

/** The wall-clock time in milliseconds for each fact. A fact is a text that identifies a member, a leaf or a grant. */
export type FirstSeen = Readonly<Record<string, number>>

/** The fact of a peer includes its role and name, because another role or name gives other rights. */
export const factOfPeer = (roster: Roster, { peer, name }: NamedPeer): string =>
  `${roster.membershipOf(peer)} ${peer} ${name}`

export const factOfGrant = ({ pattern, access, map }: Grant): string =>
  `grant ${pattern} ${access} ${map}`

/** The times of the facts that the roster has now. A new fact gets the time `now`, and a past one is dropped. */
export function withNewFacts(known: FirstSeen | undefined, roster: Roster, now: number): FirstSeen {
  const peers = roster.memberAndLeafNodes().map((one) => factOfPeer(roster, one))
  const facts = [...peers, ...roster.maps.grants().map(factOfGrant)]
  return Object.fromEntries(facts.map((fact) => [fact, known?.[fact] ?? now]))
}
