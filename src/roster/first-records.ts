/**
 * The records with which `--init` and `hearsay fleet init` start a roster, or add this daemon to a restored one. The
 * *lineage* of an admin key is the chain of signed key changes (*endorsements*) that leads to it.
 * Rules: docs/internals/admin-key.md and docs/internals/maps.md
 */
import { generateKeyPair } from '@libp2p/crypto/keys'
import type { PrivateKey } from '@libp2p/interface'
import { NAME } from '../api/maps.ts'
import type { Member } from '../api/membership.ts'
import type { NamedPeer, RosterMap } from '../api/roster.ts'
import type { NetworkKey } from '../config/key-file.ts'
import { HearsayError, NO_ROSTER_ADVICE } from '../errors.ts'
import type { PeerId } from '../net/transport.ts'
import { describeJoinStep, describeNotJoined } from '../text/roster.ts'
import type { RosterFiles, RosterState } from './files/files.ts'
import { Lineage } from './records/lineage.ts'
import type { RosterRecord } from './records/records.ts'
import { keyToText } from './records/signed.ts'
import type { Signed } from './records/signed.ts'
import type { RosterNetwork } from './protocol/network.ts'
import { Roster } from './records/roster.ts'
import { redeemableTickets, takeOverJoinTickets, withPeerIdSuffix } from './tickets/tickets.ts'

/**
 * Throws ROSTER_EXISTS if a connected peer has a roster, because a second roster would have another admin key, and the
 * removal of a machine in one would not reach the other.
 */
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

/** @param holder a connected peer that has a roster, if there is one */
export function noRosterError(holder: NamedPeer | undefined, ownName: string): HearsayError {
  if (holder === undefined) return new HearsayError('NO_ROSTER', NO_ROSTER_ADVICE)
  return new HearsayError('NO_ROSTER', `this daemon ${describeNotJoined(holder.name, ownName)}`)
}

export function withMemberName(peer: PeerId, members: { all(): readonly Member[] }): NamedPeer {
  return { peer, name: members.all().find((member) => member.peer === peer)?.name || peer }
}

interface NewRoster {
  self: NamedPeer
  /** If undefined, a new admin key is generated. */
  adminKey: PrivateKey | undefined
  /** The key to save if the daemon has no network key yet. An existing key file is not overwritten. */
  networkKey: NetworkKey | undefined
  before?: RosterState | undefined
  knownMembers?: readonly Member[]
  restoredMaps?: readonly RosterMap[] | undefined
}

/**
 * Signs and saves a roster that lists `self`. The roster inherits the members and maps of `before`, or else lists
 * `knownMembers`. The roster is written after the keys, so an interrupted run can be repeated.
 */
export async function createRoster(
  files: RosterFiles,
  { self, adminKey, networkKey, before, knownMembers = [], restoredMaps }: NewRoster,
): Promise<RosterState> {
  const key = adminKey ?? (await generateKeyPair('Ed25519'))
  const roster = new Roster(key.publicKey)
  const lineage = adminKey && (await files.readLineage(adminKey))
  for (const endorsement of lineage?.endorsements ?? [])
    await roster.append(key, { type: 'endorsement', endorsement })
  await roster.append(key, { type: 'member', ...self })
  for (const member of before?.roster.members() ?? toNamedPeers(knownMembers)) {
    if (member.peer !== self.peer) await roster.append(key, { type: 'member', ...member })
  }
  for (const statement of before?.roster.maps.statements() ?? [])
    await roster.append(key, statement)
  await addRestoredMaps(roster, key, restoredMaps)
  const state: RosterState = {
    joinedWith: [],
    ...before,
    roster,
    adopts: networkKey !== undefined,
    pendingTicket: undefined,
    wasRemoved: undefined,
    lacksLineage: adminKey !== undefined && lineage === undefined ? true : undefined,
    losses: undefined,
    keptOut: undefined,
    secrets: new Map<string, string>(),
  }
  if (networkKey !== undefined) await files.createNetworkKey(networkKey)
  if (adminKey === undefined) await files.writeAdminKey(key, roster.lineage)
  await files.write(state)
  return state
}

/**
 * Repairs a roster that was begun from a key file without a lineage (A15 tolerant-key-files). Once a peer has sent the
 * endorsements, returns a roster of the same records with the endorsements first, because they count only at the start
 * of a roster. Returns undefined while the records hold no valid lineage.
 */
export async function withLineageFirst(roster: Roster): Promise<Roster | undefined> {
  const all = roster.recordsMissingFrom([])
  const first: RosterRecord[] = []
  const endorsements: Signed[] = []
  for (const record of all) {
    const { statement, parents } = record
    if (statement?.type !== 'endorsement' || parents.join() !== (first.at(-1)?.hash ?? '')) continue
    first.push(record)
    endorsements.push(statement.endorsement)
  }
  try {
    const lineage = new Lineage(keyToText(roster.admin), endorsements)
    if (lineage.length === 0 || lineage.admin !== keyToText(roster.admin)) return undefined
    await lineage.verify()
  } catch {
    return undefined
  }
  // Records may have arrived during the verification, so they are read again. The constructor skips duplicates.
  const records = [...first, ...roster.recordsMissingFrom([])].map(({ signed }) => signed)
  return new Roster(roster.admin, { records, receipts: roster.removalReceiptsSince(0) })
}

/**
 * Adds `self` as a member to a roster that was copied from another machine, and makes `self` the member that accepts
 * that machine's join tickets. Returns the number of those tickets.
 */
export async function addSelf(
  state: RosterState,
  self: NamedPeer,
  key: PrivateKey,
  restoredMaps: readonly RosterMap[] | undefined,
): Promise<number> {
  const { roster, secrets } = state
  await roster.append(key, { type: 'member', ...self })
  await addRestoredMaps(roster, key, restoredMaps)
  const inherited = redeemableTickets(roster, Date.now()).filter(({ ticket }) =>
    secrets.has(ticket),
  )
  return takeOverJoinTickets(state, { peer: self.peer, key }, inherited)
}

/**
 * Adds maps that were restored from a backup to the roster. Their first replica is not created, because the fleet has
 * done that (N1 map-creation). If the fleet has dropped a map since, the drop wins when the rosters merge.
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
