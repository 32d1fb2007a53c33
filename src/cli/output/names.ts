/**
 * Names of daemons in text for people. If two daemons have the same name, some characters of the peer id follow. They are
 * from its end, because all peer ids begin alike.
 */
import type { Status } from '../../api/daemon.ts'
import type { PeerId } from '../../api/membership.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { peersInStatus } from '../../text/roster.ts'
import { formatTruncatedList } from '../../text/some-of.ts'

/** A daemon as an answer describes it. Its name is absent or empty while it is unknown. */
interface PeerWithName {
  peer: PeerId
  name?: string
}

export type DisplayNameLookup = (peer: PeerWithName) => string

const ID_CHARACTERS = 8
const LISTED_MAX = 5

/** Names for all daemons in `all`, which may contain one more than once. A daemon without a peer id gets none. */
export function createDisplayNameLookup(
  all: Iterable<Partial<PeerWithName>>,
): DisplayNameLookup & ((peer: Partial<PeerWithName>) => string | undefined) {
  const owners = new Map<string, Set<PeerId>>()
  for (const { peer, name = '' } of all) {
    if (peer === undefined) continue
    owners.set(name, (owners.get(name) ?? new Set()).add(peer))
  }
  function nameOf(peer: PeerWithName): string
  function nameOf(peer: Partial<PeerWithName>): string | undefined
  function nameOf({ peer, name = '' }: Partial<PeerWithName>): string | undefined {
    if (peer === undefined) return undefined
    const id = `…${peer.slice(-ID_CHARACTERS)}`
    if (name === '') return id
    return (owners.get(name)?.size ?? 0) > 1
      ? `${sanitizeForTerminal(name)} ${id}`
      : sanitizeForTerminal(name)
  }
  return nameOf
}

/** Names for all daemons in a status. */
export function displayNamesFromStatus(status: Status): DisplayNameLookup {
  return createDisplayNameLookup(peersInStatus(status))
}

/** The first few texts, and how many more there are. */
export function joinFirstFew(texts: readonly string[], separator = ', '): string {
  return formatTruncatedList(texts, { shownMax: LISTED_MAX, separator })
}

export function formatTruncatedNames(members: readonly Required<PeerWithName>[]): string {
  return joinFirstFew(members.map(({ peer, name }) => sanitizeForTerminal(name || peer)))
}
