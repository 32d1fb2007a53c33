/** A daemon as a person gives it on the command line: its name, its peer id, or the end of its peer id. */
import type { ControlClient } from '../../control/client/client.ts'
import { HearsayError } from '../../errors.ts'
import type { Member, PeerId } from '../../api/membership.ts'
import { createMemberNameLookup } from '../output/member-lines.ts'

const PEER_ID = /^[1-9A-HJ-NP-Za-km-z]{40,}$/
/** A shorter text is always taken as a name, not as the end of a peer id. */
const ID_END_MIN = 6

export function isPeerIdText(text: string): boolean {
  return PEER_ID.test(text)
}

/** Throws UNKNOWN_PEER, or BAD_ARGUMENT if several daemons have the name. */
export async function resolvePeerArgument(client: ControlClient, text: string): Promise<PeerId> {
  return isPeerIdText(text) ? text : findPeer(await client.members(), text)
}

export function findPeer(members: readonly Member[], text: string): PeerId {
  const nameOf = createMemberNameLookup(members)
  const found = members.flatMap((member) => {
    const { peer, name } = member
    return peer !== undefined &&
      (name === text || nameOf(member) === text || isPeerIdSuffix(peer, text))
      ? [{ peer, member }]
      : []
  })
  const [first, ...others] = found
  if (first === undefined) {
    const message = `no daemon is known by the name ${JSON.stringify(text)}: "hearsay members" lists all`
    throw new HearsayError('UNKNOWN_PEER', message)
  }
  if (others.length === 0) return first.peer
  const each = found.map(({ peer, member }) => `${peer} (${member.state})`).join(', ')
  const message = `${found.length} daemons have the name ${JSON.stringify(text)}; use the peer id: ${each}`
  throw new HearsayError('BAD_ARGUMENT', message)
}

/** Names for daemons that are given by peer id alone; the peer id if the name is unknown. */
export async function fetchPeerNameLookup(client: ControlClient): Promise<PeerNameLookup> {
  const members = await client.members().catch(() => [])
  return createPeerNameLookup([...members, ...(await fetchTimedOutMembers(client, members))])
}

/** The members that are no longer listed after `members.forgetAfter`. They matter only to a daemon without a link. */
export async function fetchTimedOutMembers(
  client: ControlClient,
  listedMembers: readonly Member[],
): Promise<Member[]> {
  if (listedMembers.some(({ state }) => state === 'linked')) return []
  const status = await client.status().catch(() => undefined)
  return status?.members.silent ?? []
}

export type PeerNameLookup = (peer: PeerId) => string

export function createPeerNameLookup(members: readonly Member[]): PeerNameLookup {
  const nameOf = createMemberNameLookup(members)
  const named = members.filter(({ name }) => name !== undefined)
  const names = new Map(named.map((member) => [member.peer, nameOf(member)]))
  return (peer) => names.get(peer) ?? peer
}

function isPeerIdSuffix(peer: PeerId, text: string): boolean {
  const end = text.replace(/^…/, '')
  return end.length >= ID_END_MIN && peer.endsWith(end)
}
