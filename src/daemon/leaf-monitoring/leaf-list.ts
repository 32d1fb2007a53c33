/** The leaves of the fleet as an operator sees them: the roster joined with the records. */
import { isOutdated } from '../../api/releases.ts'
import type { Leaf, LeafFilter, LeafList, LeafProblem, LeavesStatus } from '../../api/daemon.ts'
import { LEAF_PROBLEMS } from '../../api/problems.ts'
import type { Member } from '../../api/membership.ts'
import type { RosterLeaf } from '../../api/roster.ts'
import type { MapRoom } from '../../api/status.ts'
import type { PeerId } from '../../net/transport.ts'
import { formatClockOffset } from '../../text/leaves.ts'
import { formatCount, formatTimeSpan } from '../../text/quantities.ts'
import type { LeafRecord } from './messages.ts'

/** A leaf may be offline, so only a long silence is worth a mention. */
const SILENT_MS = 24 * 60 * 60_000
/** A copy that was stopped leaves no other trace, so it is shown until somebody has looked. */
const CLONE_SHOWN_MS = 24 * 60 * 60_000
const NAMED_MAX = 5

export interface LeafSources {
  listed: readonly RosterLeaf[]
  members: readonly Member[]
  recordOf(leaf: PeerId): LeafRecord | undefined
  isConnectedHere(leaf: PeerId): boolean
  obeysOldKey(leaf: RosterLeaf, admin: string | undefined): boolean
  roomOf(map: string): MapRoom | undefined
  /** The setting `expiry.skew`. */
  skewMs: number
  /** Wall clock. */
  now: number
}

export function listLeaves(sources: LeafSources, filter: LeafFilter = {}): LeafList {
  const { silentMs, problems: hasProblem = false } = filter
  const members = new Map(sources.members.map((member) => [member.peer, member]))
  const all = sources.listed.map((listed) => {
    const leaf = buildLeafNodeStatus(listed, members, sources)
    if (!leaf.connected && leaf.silentMs >= (silentMs ?? SILENT_MS))
      leaf.problems.push({ kind: 'silent', detail: formatTimeSpan(leaf.silentMs) })
    return leaf
  })
  const isWanted = ({ problems }: Leaf): boolean =>
    hasProblem ? problems.length > 0 : silentMs === undefined || problems.at(-1)?.kind === 'silent'
  const unheard = sources.members.filter(
    (member) =>
      member.state !== 'self' &&
      member.state !== 'replaced' &&
      !canMemberReportItsLeaves(member, sources),
  )
  return {
    listed: all.length,
    connected: all.filter(({ connected }) => connected).length,
    leaves: all.filter(isWanted).sort((a, b) => (a.name < b.name ? -1 : 1)),
    unheard: unheard.flatMap(({ name, peer }) => name ?? peer ?? []),
  }
}

/** For a status, whose size must not grow with the fleet. */
export function summariseLeafProblems(
  leaves: readonly Leaf[],
): NonNullable<LeavesStatus['problems']> {
  const affected = leaves.filter(({ problems }) => problems.length > 0)
  return LEAF_PROBLEMS.flatMap((kind) => {
    const some = affected.filter(({ problems }) => problems.some((one) => one.kind === kind))
    const names = some.slice(0, NAMED_MAX).map(({ name }) => name)
    return some.length === 0 ? [] : [{ kind, count: some.length, names }]
  })
}

/** Whether the records of a member arrive here. Right after a start, `known` is only presumed. */
function canMemberReportItsLeaves({ state }: Member, { members }: LeafSources): boolean {
  return state === 'linked' || (state === 'known' && members.some((one) => one.state === 'linked'))
}

function buildLeafNodeStatus(
  listed: RosterLeaf,
  members: ReadonlyMap<PeerId | undefined, Member>,
  sources: LeafSources,
): Leaf {
  const { peer, name, ownMap } = listed
  const { now } = sources
  const record = sources.recordOf(peer)
  const room = ownMap ? sources.roomOf(name) : undefined
  const own = room && { ownMap: { bytes: room.mapBytes, bytesMax: room.mapBytesMax } }
  const problems = findLeafProblems(name, record, room, sources)
  if (sources.obeysOldKey(listed, record?.admin)) {
    const detail = 'the new key is not endorsed'
    if (listed.joined) problems.push({ kind: 'old-key' })
    else
      problems.splice(Number(problems[0]?.kind === 'cloned'), 0, { kind: 'cannot-adopt', detail })
  }
  if (record?.member === undefined) {
    const silentMs = Math.max(0, now - (record?.seenAt ?? now))
    return { peer, name, connected: false, silentMs, ...own, problems }
  }
  const member = members.get(record.member)
  const isVouchedFor =
    record.isConnected && member !== undefined && canMemberReportItsLeaves(member, sources)
  const connected = isVouchedFor || sources.isConnectedHere(peer)
  // The leaves of a member that is away were last seen when that member was.
  const seenAt = Math.max(record.seenAt, record.isConnected ? (member?.lastSeen ?? 0) : 0)
  const lastSeen = connected ? now : Math.min(now, seenAt)
  const { address, release, clockOffsetMs, backlog, arrivedExpired } = record
  return {
    peer,
    name,
    connected,
    member: { peer: record.member, name: member?.name ?? record.member },
    ...(address !== undefined && { address }),
    lastSeen,
    silentMs: now - lastSeen,
    ...(release !== undefined && { release }),
    ...(clockOffsetMs !== undefined && { clockOffsetMs }),
    ...(connected && backlog && { backlog }),
    ...own,
    ...(arrivedExpired !== undefined && { arrivedExpired }),
    problems,
  }
}

function findLeafProblems(
  name: string,
  record: LeafRecord | undefined,
  room: MapRoom | undefined,
  { skewMs, now }: LeafSources,
): LeafProblem[] {
  const { clone, clockOffsetMs = 0, arrivedExpired, problems: reported = [] } = record ?? {}
  const problems: LeafProblem[] = []
  if (isOutdated(record?.release)) problems.push({ kind: 'outdated', detail: record.release })
  if (clone !== undefined && now - clone.at < CLONE_SHOWN_MS)
    problems.push({
      kind: 'cloned',
      detail: `at ${clone.address}, ${formatTimeSpan(now - clone.at)} ago`,
    })
  if (Math.abs(clockOffsetMs) > skewMs) {
    const lost = arrivedExpired ? `; ${formatCount(arrivedExpired, 'value')} arrived expired` : ''
    problems.push({ kind: 'clock-skew', detail: formatClockOffset(clockOffsetMs) + lost })
  }
  // Silence is this member's verdict, and comes last.
  problems.push(...reported.filter(({ kind }) => kind !== 'silent'))
  const isFullHere = room?.nearlyFull === true && room.boundBy === 'size'
  if (isFullHere && !reported.some(({ kind }) => kind === 'full'))
    problems.push({ kind: 'full', detail: `map ${name}` })
  return problems
}
