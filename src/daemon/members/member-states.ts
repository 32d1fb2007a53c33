/**
 * How each member is shown: a pure function of the member list and of what this daemon sees itself.
 * A member is *missing* if the list has no path to it.
 */
import { isOutdated } from '../../api/releases.ts'
import { hasDeparted } from '../../core/members/member-entry.ts'
import type { MemberEntry } from '../../core/members/member-entry.ts'
import type { Now } from '../../core/base/now.ts'
import type { Member, MemberSummary } from '../../api/membership.ts'
import type { BookEntry } from '../../net/address/address-book.ts'
import { addressWithoutPeerId, hostOf, isLoopback } from '../../net/address/addresses.ts'
import type { Failure } from '../../net/dial/dial-failures.ts'
import type { PeerNameAndRelease } from '../../net/member-view.ts'
import type { Neighbour, PeerId } from '../../net/transport.ts'
import type { LocalNotes } from './member-file.ts'
import { isMissing } from '../../api/missing-member.ts'

/** A linked daemon that has said hello. */
export interface LinkedMember extends Neighbour, PeerNameAndRelease {
  /** How many changes it had seen at the last comparison. */
  dots?: number
  lag?: Pick<Member, 'behind' | 'behindMs' | 'ahead' | 'aheadMs'>
}

export interface MemberSources {
  self: PeerId
  addresses: string[]
  now: Now
  /** Changes seen here. */
  dots: number
  /** The member list, with this daemon. */
  entries: readonly MemberEntry[]
  notes: ReadonlyMap<PeerId, LocalNotes>
  linked: ReadonlyMap<PeerId, LinkedMember>
  failures: readonly Failure[]
  book: ReadonlyMap<PeerId, BookEntry>
  allows(peer: PeerId): boolean
}

/** When a link ends, the list needs a moment to find another path. */
const REROUTE_MS = 2_000

/** The state of every member: missing ones first, then by name. */
export function buildMemberList(sources: MemberSources): Member[] {
  const { self, linked, book, addresses } = sources
  const entries = new Map(sources.entries.map((entry) => [entry.record.peer, entry]))
  const failures = failuresByPeer(sources)
  const ids = new Set([...linked.keys(), ...entries.keys(), ...book.keys()])
  const shown = [...ids].filter((peer) => {
    const entry = entries.get(peer)
    const isThere = linked.has(peer) || entry === undefined || !isHiddenFromLists(entry)
    return peer !== self && isThere && sources.allows(peer)
  })
  const members: Member[] = [
    { peer: self, ...nameAndReleaseOf(entries.get(self)), addresses, state: 'self', behind: 0 },
    ...shown.map((peer) =>
      buildMemberStatus(peer, sources, {
        entry: entries.get(peer),
        failure: failures.get(peer),
      }),
    ),
    ...neverConnectedMembers(sources, new Set([...shown, ...departedPeers(sources)])),
  ]
  return markMembersReplacedByNamesake(members, entries).sort(
    (a, b) => +isMissing(b) - +isMissing(a) || displayName(a).localeCompare(displayName(b)),
  )
}

/** Whether the member is left out of lists: it has left or was forgotten, and has not returned. */
export function isHiddenFromLists(entry: MemberEntry): boolean {
  const showsReplaced =
    entry.record.replacedBy !== undefined && !entry.isOverdue && !entry.isForgotten
  return hasDeparted(entry) && !showsReplaced
}

function departedPeers({ entries }: MemberSources): PeerId[] {
  return entries.flatMap(({ record }) => (record.isGone ? [record.peer] : []))
}

export function nameAndReleaseOf(
  entry: Pick<MemberEntry, 'record'> | undefined,
): PeerNameAndRelease {
  const { name = '', release } = entry?.record ?? {}
  return { ...(name === '' ? {} : { name }), ...(release === undefined ? {} : { release }) }
}

/** Entries of each list in a status. */
const NAMED_MAX = 100

export function summariseMembers(
  members: readonly Member[],
  silent: readonly Member[] = [],
): MemberSummary {
  const missing = members.filter(isMissing)
  const known = members.filter(({ state }) => state !== 'replaced')
  const tooOld = known.filter(({ release }) => isOutdated(release)).slice(0, NAMED_MAX)
  return {
    known: known.length,
    missing: missing.length,
    named: missing.slice(0, NAMED_MAX),
    ...(tooOld.length === 0 ? {} : { tooOld }),
    ...(silent.length === 0 ? {} : { silent: silent.slice(0, NAMED_MAX) }),
  }
}

const displayName = ({ name, peer, addresses }: Member): string =>
  name ?? peer ?? addresses[0] ?? ''

interface ReachabilityEvidence {
  /** Absent for a peer of which only the address is known. */
  entry: MemberEntry | undefined
  failure: Failure | undefined
}

function buildMemberStatus(
  peer: PeerId,
  sources: MemberSources,
  evidence: ReachabilityEvidence,
): Member {
  const { notes, linked, book, dots } = sources
  const { entry } = evidence
  const link = linked.get(peer)
  const { configuredAt, dots: theirDots } = notes.get(peer) ?? {}
  const member = {
    peer,
    ...nameAndReleaseOf(entry),
    ...(link?.name === undefined ? {} : { name: link.name }),
    ...(link?.release === undefined ? {} : { release: link.release }),
    addresses: book.get(peer)?.addresses ?? [],
    ...(configuredAt === undefined ? {} : { configuredAt }),
  }
  if (link !== undefined) {
    const addresses = member.addresses.length > 0 ? member.addresses : [link.address]
    return { ...member, addresses, state: 'linked', ...link.lag }
  }
  // A reachable member gets the changes through others, so the last comparison says nothing.
  if (entry?.isReachable === true) return { ...member, state: 'known', lastSeen: sources.now.wall }
  const lastSeen = entry?.lastSeen ?? book.get(peer)?.lastSeen
  return {
    ...member,
    ...(lastSeen === undefined ? {} : { lastSeen }),
    ...(theirDots === undefined ? {} : { behind: Math.max(0, dots - theirDots) }),
    ...classifyUnreachableMember(evidence, sources.now.mono),
  }
}

function classifyUnreachableMember(
  { entry, failure }: ReachabilityEvidence,
  mono: number,
): Pick<Member, 'state' | 'reason' | 'cause' | 'stalled' | 'replacedBy'> {
  const replacedBy = entry?.record.replacedBy
  if (replacedBy !== undefined) return { state: 'replaced', replacedBy }
  const isRerouted = entry === undefined || mono - entry.unreachableAt >= REROUTE_MS
  if (failure !== undefined && failure.kind !== 'pruned' && failure.mono >= (entry?.seenAt ?? 0)) {
    const why = {
      reason: failure.reason,
      cause: failure.kind,
      ...(failure.isStalled && { stalled: true }),
    }
    if (failure.kind !== 'unreachable') return { ...why, state: 'refused' }
    if (isRerouted) return { ...why, state: 'away' }
  }
  return { state: isRerouted && entry !== undefined ? 'away' : 'known' }
}

/** The latest failure of each peer. A failure at a configured address belongs to the daemon that answered there before. */
function failuresByPeer({ failures, notes }: MemberSources): Map<PeerId, Failure> {
  const answered = new Map<string, PeerId>()
  for (const [peer, { configuredAt = [] }] of notes) {
    for (const address of configuredAt) answered.set(address, peer)
  }
  const byPeer = new Map<PeerId, Failure>()
  for (const failure of failures) {
    const peer = failure.peer ?? answered.get(failure.address ?? '')
    if (peer !== undefined && failure.mono >= (byPeer.get(peer)?.mono ?? 0))
      byPeer.set(peer, failure)
  }
  return byPeer
}

/** Configured addresses where no daemon was met yet, or only one that was forgotten. */
function neverConnectedMembers(
  { failures, notes, book, linked }: MemberSources,
  members: ReadonlySet<PeerId>,
): Member[] {
  const met = new Set([
    ...[...notes.values()].flatMap(({ configuredAt = [] }) => configuredAt),
    ...[...book.values()].flatMap(({ addresses }) => addresses),
  ])
  // A daemon that dialled this one did so from any port, and may not be reachable from here.
  const hosts = new Set(
    [...linked.values()]
      .filter(({ address }) => !isLoopback(address))
      .map(({ address }) => hostOf(address)),
  )
  return failures
    .filter(({ peer = '' }) => !members.has(peer))
    .flatMap(({ address, ...failure }) => (address === undefined ? [] : [{ address, ...failure }]))
    .filter(({ address }) => !met.has(addressWithoutPeerId(address)) && !hosts.has(hostOf(address)))
    .map(({ address, reason, kind, isStalled }) => {
      const cause = kind === 'pruned' ? 'unreachable' : kind
      const state = cause === 'unreachable' ? 'unreached' : 'refused'
      return { addresses: [address], state, reason, cause, ...(isStalled && { stalled: true }) }
    })
}

/**
 * Marks as replaced each missing daemon whose name a later one has: its disk or its pod was replaced. Both names must have been set,
 * because many devices have the same host name. If a third daemon has had that name in its lifetime or since, the successor must have its address, too.
 */
function markMembersReplacedByNamesake(
  members: readonly Member[],
  entries: ReadonlyMap<PeerId, MemberEntry>,
): Member[] {
  const hasSetName = ({ peer = '' }: Member): boolean =>
    entries.get(peer)?.record.hasSetName === true
  const present = members
    .filter(({ state, peer = '' }) => state === 'linked' || entries.get(peer)?.isReachable === true)
    .filter(hasSetName)
  return members.map((member) => {
    const { name, lastSeen, cause: _cause, reason: _reason, stalled: _stalled, ...rest } = member
    if (!isMissing(member) || !hasSetName(member) || name === undefined || lastSeen === undefined)
      return member
    const namesakes = present.filter((other) => other.name === name)
    if (namesakes.length === 0) return member
    const isShared = namesakes.length > 1 || sharesNameWithOfflinePeer(member, entries)
    const successor = namesakes.find(
      ({ peer = '', addresses }) =>
        (entries.get(peer)?.firstSeen ?? 0) > lastSeen &&
        (!isShared ||
          addresses.some((one) => member.addresses.includes(addressWithoutPeerId(one)))),
    )
    if (successor?.peer === undefined) return member
    return { ...rest, name, lastSeen, state: 'replaced', replacedBy: successor.peer }
  })
}

/** Whether a daemon that is unreachable now had the name of this member, and was no predecessor of it. */
function sharesNameWithOfflinePeer(
  { peer = '', name }: Member,
  entries: ReadonlyMap<PeerId, MemberEntry>,
): boolean {
  const since = entries.get(peer)?.firstSeen ?? 0
  return [...entries.values()].some(
    ({ record, isReachable, lastSeen }) =>
      record.name === name &&
      record.peer !== peer &&
      !isReachable &&
      record.replacedBy === undefined &&
      lastSeen > since,
  )
}
