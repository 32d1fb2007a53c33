/** Names of daemons. Where two have the same, the end of the peer id follows. */
import type { Member } from '../api/daemon.ts'

const ID_CHARACTERS = 8

export type NameOf = (member: Partial<Pick<Member, 'peer' | 'name' | 'addresses'>>) => string

export function createNameResolver(members: readonly Pick<Member, 'peer' | 'name'>[]): NameOf {
  const byPeer = new Map(members.map((member) => [member.peer, member]))
  const owners = new Map<string, number>()
  for (const { name = '' } of members) owners.set(name, (owners.get(name) ?? 0) + 1)
  return ({ peer, name: given = '', addresses = [] }) => {
    const name = byPeer.get(peer)?.name ?? given
    if (peer === undefined) return addresses[0] ?? '?'
    const id = `…${peer.slice(-ID_CHARACTERS)}`
    if (name === '') return id
    return (owners.get(name) ?? 0) > 1 ? `${name} ${id}` : name
  }
}
