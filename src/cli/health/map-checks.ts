/** Checks of leaves and named maps. A leaf that is offline is no problem of a member. */
import type { Completeness, MapProblem, Status } from '../../api/daemon.ts'
import { detectInStatus, MAP_RULES } from '../../api/map-health.ts'
import { DEFAULT_MAP } from '../../api/maps.ts'
import type { MapProblemKind } from '../../api/problems.ts'
import { formatShellWord } from '../output/shell-words.ts'
import { adviseOnLeafProblem, formatLeafProblem } from '../../text/leaves.ts'
import { adviseOnReaderAhead, suggestForwarding } from '../../text/maps.ts'
import {
  formatCount,
  formatInstant,
  formatNumber,
  stripPeerId,
  formatTimeSpan,
} from '../../text/quantities.ts'
import { describeLeafNodeCounts } from '../../text/roster.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { formatTruncatedNames } from '../output/names.ts'
import type { Check } from './check.ts'
import { withFullStop } from './member-checks.ts'
import { formatTruncatedList } from '../../text/some-of.ts'

/** Whether the status is of a leaf that does not hold the map `default`. It then says nothing of one map. */
export function isLeafWithoutDefaultMap({ map }: Status): boolean {
  return map !== undefined && map.role === undefined
}

export function describeSyncState(completeness: Completeness, now: number): string {
  if (completeness.state === 'complete') return 'complete'
  if (completeness.state === 'syncing') return 'syncing: missing keys may arrive soon'
  return `complete as of ${formatInstant(completeness.asOf, now)}`
}

export function describeUpstreamMember({ leaf }: Status): string {
  const member = leaf?.member
  return member ? `${sanitizeForTerminal(member.name)} at ${stripPeerId(member.address)}` : 'none'
}

const IMPAIRMENTS = new Map([
  ['cut-off', 'reaches no other member, so their writes may be missing'],
  ['behind', 'is far behind another member, whose writes may be missing'],
  ['store-failing', 'cannot store writes'],
])

/** Only for a leaf. */
export const link: Check = {
  name: 'member',
  problem({ leaf, roster }) {
    if (leaf?.member !== undefined) return undefined
    if (roster?.wasRemoved === true) return 'This leaf has no member, because it was removed.'
    const why = withFullStop(sanitizeForTerminal(leaf?.failure ?? 'the first dial has not ended'))
    return (
      `This leaf has no member: ${why} It serves what it has, and keeps dialling. ` +
      'Check the network, and that a member runs. If a member refuses it, run "hearsay doctor" there.'
    )
  },
  note({ leaf }) {
    const member = leaf?.member
    const impairment = member?.impairment ?? (member?.isCutOff === true ? 'cut-off' : undefined)
    if (impairment === undefined) return undefined
    const why = IMPAIRMENTS.get(impairment) ?? 'is impaired'
    return `Its member ${sanitizeForTerminal(member!.name)} ${why}. This leaf looks for another one.`
  },
  fine: describeUpstreamMember,
}

/** For a reader that differs from its member. A resync makes no room in a full map. */
export function adviseDifferingReader(map: string, { memory }: Status): string {
  return memory.nearlyFull
    ? 'The map is full here, and may have skipped values.'
    : `If a member is away, bring it back first. If the members were restored from a backup, "hearsay map resync ${map}" saves what differs, and copies them.`
}

/** Only for a leaf, in place of the check of a member. */
export const leafCompleteness: Check = {
  name: 'completeness',
  problem(status, now) {
    const { map, leaf } = status
    const divergence = detectInStatus('diverged', status, now)
    if (map !== undefined && divergence !== undefined) {
      const { since, changesAhead, itemsMissing } = divergence
      return (
        `The map ${map.name} has differed from that of the member for ${formatTimeSpan(now - since)}: ${formatCount(changesAhead, 'change is', 'changes are')} only here, and at least ` +
        `${formatCount(itemsMissing, 'value is', 'values are')} missing. If the member is right, "hearsay map resync ${map.name}" saves what differs, and copies the member.`
      )
    }
    const completeness = detectInStatus('incomplete', status, now)
    if (completeness === undefined) return undefined
    const until =
      leaf?.member === undefined
        ? 'It has no member.'
        : `If this lasts, run "hearsay doctor" on its member ${sanitizeForTerminal(leaf.member.name)}.${map?.role === 'reader' ? ` ${adviseDifferingReader(map.name, status)}` : ''}`
    return completeness.state === 'syncing'
      ? `Syncing: data is still being copied, so missing keys may arrive soon. ${until}`
      : `Complete as of ${formatInstant(completeness.asOf, now)}. Later writes may be missing here. ${until}`
  },
  fine: () => 'complete, as its member confirms',
}

/** Only for a member. */
export const leaves: Check = {
  name: 'leaves',
  problem(status, now) {
    const { leaves: all, map } = status
    const { listed, connected, connectedMax } = all!
    const diverged = detectInStatus('readers-diverged', status, now)
    const texts = [
      diverged &&
        `Readers of ${map?.name} have diverged: ${formatTruncatedNames(diverged)}. If this member has the right data: "hearsay map resync ${map?.name}".`,
      listed > connected &&
        connected >= connectedMax &&
        `Further leaves are refused, because ${formatNumber(connected)} are connected: raise connections.leaves, or add a member.`,
    ]
    return texts.filter(Boolean).join(' ') || undefined
  },
  fine: ({ leaves: all }) => describeLeafNodeCounts(all!),
}

/** One check for each kind of problem that leaves have, anywhere in the fleet. */
export function createLeafProblemChecks({ leaves: all }: Status): Check[] {
  return (all?.problems ?? []).map(({ kind, count: many, names }) => {
    const who = `${formatCount(many, 'leaf', 'leaves')}, ${formatTruncatedList(names, { total: many })}`
    const cure = adviseOnLeafProblem(formatShellWord(names[0] ?? ''), { kind })
    const text = `${who}: ${sanitizeForTerminal(formatLeafProblem({ kind }))}. ${cure} "hearsay leaves --problems" says more.`
    return createCheckWithConstantResult(
      `leaves ${sanitizeForTerminal(kind)}`,
      text,
      kind === 'silent' || kind === 'old-key',
    )
  })
}

function createCheckWithConstantResult(name: string, text: string, isNote: boolean): Check {
  return { name, problem: () => (isNote ? undefined : text), note: () => text, fine: () => text }
}

const openFiles: Check = {
  name: 'open files',
  problem({ maps }) {
    const { needed, limit } = maps!.openFiles!
    if (needed <= limit) return undefined
    return (
      `The maps and leaves need about ${formatNumber(needed)} open files, and the limit is ${formatNumber(limit)}. ` +
      'Raise it (LimitNOFILE under systemd, or ulimit -Hn), and restart the daemon.'
    )
  },
  fine: ({ maps }) =>
    `about ${formatNumber(maps!.openFiles!.needed)} are needed, of ${formatNumber(maps!.openFiles!.limit)}`,
}

/** In these texts, NAME stands for a map that has the problem. */
const ASK = '"hearsay --map NAME doctor" says what to do.'

const PROBLEMS: Record<MapProblemKind, [what: string, advice: string]> = {
  unopened: ['Cannot be opened', 'The daemon tries again every minute.'],
  'store-failing': ['The store fails', ASK],
  'store-damaged': ['The store was damaged', ASK],
  'dot-conflict': ['A data directory was copied: two changes have one dot', ASK],
  'rolled-back': ['The store was an old copy', ASK],
  'removals-held': ['Removals are held back', '"hearsay --map NAME removals" shows them.'],
  'not-held': [
    'Named by a socket or a token, but not held',
    'Their clients get NO_SUCH_MAP. Create or grant the map, or correct the settings.',
  ],
  resynced: [
    'A resync has dropped values that the members lack',
    'If they are still wanted, run "hearsay --map NAME import FILE" on a member. Then delete the file.',
  ],
  unlisted: [
    'On this disk, but not served, because the roster does not give them to this daemon',
    'Their keys are kept. With the admin key, "hearsay map create NAME" serves one again.',
  ],
  diverged: ['Diverged from the member', 'If the member is right: "hearsay map resync NAME".'],
  ahead: ['This leaf has changes that its member lacks', adviseOnReaderAhead('NAME')],
  'readers-diverged': ['Readers have diverged', ASK],
  full: ['Full, or nearly so', `${suggestForwarding('NAME')} ${ASK}`],
  'garbage-waits': ['Expired or deleted keys wait for absent members', ASK],
  'journal-gap': ['Entries of the journal are lost', ASK],
  'append-stalled': ['An "append --journal" has stopped, or stalls', ASK],
  stuck: ['Repair is stuck', ASK],
  'changes-lost': ['Changes are missing that no connected peer has', ASK],
  'writers-doubted': ['One peer reports changes that no other knows', ASK],
  differs: ['The data differs from that of a peer', ASK],
  'clock-in-doubt': ['The clock is in doubt', ASK],
  'extensions-lost': ['Keys whose TTL was extended had been deleted elsewhere', ASK],
  'arrived-expired': ['Values of leaves have arrived expired', ASK],
  overloaded: ['Writes were refused because too many waited for the disk', ASK],
  incomplete: ['Not complete for minutes', ASK],
  behind: ['Behind a member for minutes', ASK],
  'out-of-order': ['Writes may show out of order', ASK],
}

function mapProblemToCheck(
  { kind, count: many, names, reason }: MapProblem,
  status: Status,
): Check {
  const [what, advice] = PROBLEMS[kind as MapProblemKind] ?? [sanitizeForTerminal(kind), ASK]
  // The other checks have said what to do about the status's own map.
  const own = status.map?.name ?? DEFAULT_MAP
  const map = formatShellWord(names.find((name) => name !== own) ?? names[0] ?? '')
  const cure =
    kind === 'unlisted' && status.leaf !== undefined
      ? `Their keys are kept. With the admin key, "hearsay fleet grant ${formatShellWord(status.name)} --write ${map}" serves one again.`
      : advice.replaceAll('NAME', () => map)
  const why = reason === undefined ? '' : ` (${sanitizeForTerminal(reason)})`
  const text = `${what}: ${formatCount(many, 'map')}, ${formatTruncatedList(names, { total: many })}${why}. ${cure}`
  return createCheckWithConstantResult(
    `maps ${kind}`,
    text,
    MAP_RULES[kind as MapProblemKind]?.isNote === true,
  )
}

const allMaps: Check = {
  name: 'maps',
  problem: () => undefined,
  note({ maps }) {
    if (maps!.held > 0 || maps!.problems.length > 0) return undefined
    return 'This leaf holds no map yet. On a member, "hearsay fleet grant" gives it one.'
  },
  fine: ({ maps }) => `${formatNumber(maps!.held)} held`,
}

const OF_NO_OTHER_CHECK = new Set(['not-held', 'ahead', 'resynced'])

/** One check for each kind of problem that a map has. The other checks report those of the status's own map. */
export function createMapChecks(status: Status): Check[] {
  const { maps, map, leaf } = status
  if (maps === undefined) return []
  const isOffline = leaf !== undefined && leaf.member === undefined
  // Without leaves or named maps, a status does not name its map.
  const own = map?.name ?? DEFAULT_MAP
  const problems = maps.problems.filter(
    ({ kind, count: many, names }) =>
      !(many === 1 && names[0] === own && !OF_NO_OTHER_CHECK.has(kind)) &&
      !(isOffline && (kind === 'incomplete' || kind === 'clock-in-doubt')),
  )
  return [
    allMaps,
    ...problems.map((problem) => mapProblemToCheck(problem, status)),
    ...(maps.openFiles ? [openFiles] : []),
  ]
}
