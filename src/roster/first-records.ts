/** The records with which `hearsay fleet init` starts a roster, or takes over a restored one. */
import type { PrivateKey } from '@libp2p/interface'
import { NAME } from '../api/maps.ts'
import type { Member } from '../api/membership.ts'
import type { NamedPeer, RosterMap } from '../api/roster.ts'
import { HearsayError, NO_ROSTER_ADVICE } from '../errors.ts'
import type { PeerId } from '../net/transport.ts'
import { describeJoinStep } from '../text/roster.ts'
import type { RosterNetwork } from './network.ts'
import { Roster } from './roster.ts'
import { withPeerIdSuffix } from './tickets.ts'

/** Throws ROSTER_EXISTS: no removal would pass between two rosters. */
export async function assertNoPeerHasRoster(
  network: RosterNetwork,
  members: { all(): readonly Member[] },
  ownName: string,
): Promise<void> {
  const peer = await network.findPeerWithRoster()
  if (peer === undefined) return
  const { name } = withMemberName(peer, members)
  throw new HearsayError(
    'ROSTER_EXISTS',
    `the fleet has a roster already: ${name} holds it. ${describeJoinStep(ownName)}. ` +
      'If the admin key is lost: "hearsay fleet init --new-key"',
  )
}

/** `holder`: a connected peer that has a roster. */
export function noRosterError(holder: NamedPeer | undefined, ownName: string): HearsayError {
  if (holder === undefined) return new HearsayError('NO_ROSTER', NO_ROSTER_ADVICE)
  const message = `this daemon has not joined the roster yet, which ${holder.name} holds. ${describeJoinStep(ownName)}`
  return new HearsayError('NO_ROSTER', message)
}

export function withMemberName(peer: PeerId, members: { all(): readonly Member[] }): NamedPeer {
  return { peer, name: members.all().find((member) => member.peer === peer)?.name || peer }
}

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
