/** The records with which `hearsay fleet init` starts a roster, or takes over a restored one. */
import type { PrivateKey } from '@libp2p/interface'
import { NAME } from '../api/maps.ts'
import type { Member } from '../api/membership.ts'
import type { NamedPeer, RosterMap } from '../api/roster.ts'
import type { PeerId } from '../net/transport.ts'
import { Roster } from './roster.ts'
import { withPeerIdSuffix } from './tickets.ts'

/**
 * Signs a new roster that lists `self`. It inherits the members and maps of the `previous` roster.
 * Without one, it lists the members that this daemon knows.
 */
export async function signNewRoster(
  key: PrivateKey,
  self: NamedPeer,
  previous: Roster | undefined,
  knownMembers: () => readonly Member[],
): Promise<Roster> {
  const roster = new Roster(key.publicKey)
  await roster.append(key, { type: 'member', ...self })
  for (const member of previous?.members() ?? toNamedPeers(knownMembers())) {
    if (member.peer !== self.peer) await roster.append(key, { type: 'member', ...member })
  }
  for (const statement of previous?.maps.statements() ?? []) await roster.append(key, statement)
  return roster
}

/**
 * Lists maps that were restored from a backup. Their fleet met L3 leaf-prerequisites and
 * N1 map-creation when it created them. If it has dropped one since, the drop wins.
 */
export async function addRestoredMaps(
  roster: Roster,
  key: PrivateKey,
  maps: readonly RosterMap[] = [],
): Promise<void> {
  for (const { name, bytesMax } of maps)
    await roster.append(key, { type: 'map', map: name, bytesMax })
}

/** A name that a roster cannot hold is replaced by one derived from the peer id. */
export function toNamedPeer(peer: PeerId, name: string): NamedPeer {
  return { peer, name: NAME.test(name) ? name : withPeerIdSuffix('peer', peer) }
}

function toNamedPeers(members: readonly Member[]): NamedPeer[] {
  return members.flatMap(({ peer, name = '', state }) =>
    peer === undefined || state === 'replaced' ? [] : [toNamedPeer(peer, name)],
  )
}
