/** The oracle: what the operator has signed, and which daemon has ever had it in its roster. It does not use the code for lost changes. */
import type { LostChangeView } from '../../../../src/api/roster.ts'
import type { Roster } from '../../../../src/roster/records/roster.ts'
import type { ModelDaemon } from './daemon.ts'

export interface Fact {
  kind: LostChangeView['kind']
  /** A peer id, the name of a map or a ticket, or the pattern of a grant. */
  subject: string
  isKnownIn(roster: Roster): boolean
  holdsIn(roster: Roster): boolean
  knownBy: Set<ModelDaemon>
}

export const isListed = (roster: Roster, peer: string): boolean =>
  ['member', 'leaf'].includes(roster.membershipOf(peer))

const hasGrant = ({ maps }: Roster, pattern: string): boolean =>
  maps.grants().some((one) => one.pattern === pattern)

const fact = (
  kind: Fact['kind'],
  subject: string,
  isKnownIn: Fact['isKnownIn'],
  holdsIn = isKnownIn,
): Fact => ({
  kind,
  subject,
  isKnownIn,
  holdsIn,
  knownBy: new Set(),
})

export const removal = (peer: string): Fact =>
  fact(
    'removal',
    peer,
    (roster) => roster.membershipOf(peer) === 'removed',
    (roster) => !isListed(roster, peer),
  )

export const drop = (map: string): Fact =>
  fact('drop', map, ({ maps }) => maps.droppedMaps.has(map))

export const createdMap = (map: string): Fact =>
  fact(
    'map',
    map,
    ({ maps }) => maps.has(map),
    ({ maps }) => maps.has(map) || maps.droppedMaps.has(map),
  )

export function size(map: string, bytes: number): Fact {
  const isKnownIn = ({ maps }: Roster): boolean => (maps.sizeLimitsByMap.get(map) ?? 0) >= bytes
  return fact(
    'map',
    map,
    isKnownIn,
    (roster) => isKnownIn(roster) || roster.maps.droppedMaps.has(map),
  )
}

const hasRecord =
  (hash: string) =>
  (roster: Roster): boolean =>
    roster.hashesWithAncestors([hash]).size > 0

export const grant = (pattern: string): Fact =>
  fact('grant', pattern, (roster) => hasGrant(roster, pattern))

/** `record`: the hash of the record that undoes the grant. */
export const ungrant = (pattern: string, record: string): Fact =>
  fact('ungrant', pattern, hasRecord(record), (roster) => !hasGrant(roster, pattern))

/** It holds if the ticket admits nobody, and none of `strangers`, who use it after this revocation, is listed. */
export function revocation(
  { name, id, strangers }: { name: string; id: string; strangers: ReadonlySet<string> },
  record: string,
): Fact {
  const earlier = new Set(strangers)
  const holdsIn = (roster: Roster): boolean => {
    const state = roster.tickets.get(id)
    const isClosed = state?.invite === undefined || roster.isRevoked(state)
    return isClosed && ![...strangers].some((peer) => !earlier.has(peer) && isListed(roster, peer))
  }
  return fact('revocation', name, hasRecord(record), holdsIn)
}
