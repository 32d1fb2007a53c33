/** Formats the answer to "has the fleet converged?". */
import type {
  Converged,
  ConvergedFleet,
  ConvergedLeaves,
  ConvergedPeer,
  ConvergedSide,
} from '../../api/daemon.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { formatPeerNames } from '../../text/roster.ts'
import { formatCount, formatNumber, formatTimeSpan } from '../../text/quantities.ts'

const REASONS: Record<NonNullable<Converged['reason']>, string> = {
  alone: 'no peer is connected, although some are configured or known',
  'linked-meanwhile': 'a peer connected in the meantime: ask again',
  loss: 'the store of this daemon was damaged, and its peers have not sent everything back yet: see "hearsay status"',
  'store-failed': 'the store of this daemon has failed: see "hearsay status"',
  busy: 'the daemon is answering too many of these questions: ask again',
}

const STANDINGS: Record<string, string> = {
  behind: 'changes are still arriving',
  'held-removals': 'removals are held back, see "hearsay removals"',
  unsettled:
    'different values were found, and one comparison could not repair them; see "hearsay doctor"',
  late: 'no comparison finished in time',
  'link-lost': 'the connection was lost',
  'linked-meanwhile': 'a peer connected in the meantime',
  'no-answer': 'no answer',
  'not-asked': 'not asked',
  loss: 'its store was damaged, and its peers have not sent everything back yet',
  'store-failed': 'its store has failed',
  busy: 'it is answering too many of these questions',
  'member-behind': 'its member has not caught up with this one',
  diverged: 'the copy of the leaf has diverged, see "hearsay map resync"',
}

/** The name of a daemon, by its peer id. */
type PeerNameLookup = (peer: string) => string

/** Leaves are in no list of members, so an answer has their names. */
function withFallbackNames(
  nameOf: PeerNameLookup,
  more: readonly { peer: string; name?: string }[],
): PeerNameLookup {
  const names = new Map(more.map(({ peer, name }) => [peer, name]))
  return (peer) =>
    nameOf(peer) === peer ? sanitizeForTerminal(names.get(peer) || peer) : nameOf(peer)
}

function formatNoPeersResult({ asOf, absentWriters }: Converged | ConvergedFleet): string {
  const alone = absentWriters
    ? 'there is no other member, and no leaf is connected'
    : 'no other daemon is known'
  return `yes: ${alone} (as of ${new Date(asOf).toISOString()})`
}

export function formatConvergenceReport(answer: Converged, memberName: PeerNameLookup): string[] {
  const { converged, asOf, peers, unlinked, reason, absentWriters = [] } = answer
  const nameOf = withFallbackNames(memberName, [...peers, ...absentWriters])
  const moment = new Date(asOf).toISOString()
  const lines: string[] = []
  if (converged && peers.length === 0) {
    lines.push(formatNoPeersResult(answer))
  } else if (converged) {
    const all = `this daemon and ${formatCount(peers.length, 'connected peer')}`
    lines.push(`yes: everything written before ${moment} is on ${all}`)
  } else {
    lines.push(`no, as of ${moment}`)
    if (reason !== undefined) lines.push(`  ${REASONS[reason]}`)
    for (const peer of peers)
      lines.push(...formatPeerConvergence(peer, nameOf).map((line) => `  ${line}`))
  }
  if (unlinked.length > 0) {
    lines.push(`not checked: not connected: ${unlinked.map(nameOf).join(', ')}`)
  }
  return lines
}

/** Of the readers that lag. `--json` has all. */
const LAGGARDS_MAX = 20

export function formatLeafConvergenceReport(
  answer: ConvergedLeaves,
  nameOf: PeerNameLookup,
): string[] {
  const { converged, asOf, peers, unlinked, absentWriters = [], leaves } = answer
  const { listed, confirmed, laggards, absent } = leaves
  const writers = new Set(absentWriters.map(({ peer }) => peer))
  const members = { ...answer, unlinked: unlinked.filter((peer) => !writers.has(peer)) }
  const [first = '', ...rest] = formatConvergenceReport(members, nameOf)
  const more = laggards.length - LAGGARDS_MAX
  return [
    converged && peers.length === 0 ? `yes, as of ${new Date(asOf).toISOString()}` : first,
    ...rest,
    listed === 0
      ? 'no leaf holds this map: to ask about the map of a device, add --map NAME'
      : `confirmed by ${formatNumber(confirmed)} of ${formatCount(listed, 'leaf', 'leaves')}`,
    ...laggards
      .slice(0, LAGGARDS_MAX)
      .map(
        ({ name, why, ...lag }) =>
          `  ${sanitizeForTerminal(name)}: ${formatLag({ standing: why, ...lag })}`,
      ),
    ...(more > 0 ? [`  and ${formatNumber(more)} more: see --json`] : []),
    ...(absent.length > 0
      ? [`  offline, or with a member that does not answer: ${formatPeerNames(absent)}`]
      : []),
  ]
}

export function formatFleetConvergenceReport(
  answer: ConvergedFleet,
  memberName: PeerNameLookup,
): string[] {
  const { converged, asOf, laggards, unreached, reason, absentWriters = [] } = answer
  const nameOf = withFallbackNames(memberName, absentWriters)
  const moment = new Date(asOf).toISOString()
  const lines: string[] = []
  if (converged && answer.count === 1) {
    lines.push(formatNoPeersResult(answer))
  } else if (converged) {
    const all = `all ${formatCount(answer.count, 'daemon')} that can be reached`
    lines.push(`yes: everything written before ${moment} is on ${all}`)
  } else {
    lines.push(`no, as of ${moment}; ${formatCount(answer.count, 'daemon')} answered`)
    if (reason !== undefined) lines.push(`  ${REASONS[reason]}`)
    for (const { peer, name, why, ...lag } of laggards) {
      // A daemon that is not known here gives its own name in the answer.
      const who =
        nameOf(peer) === peer && name !== ''
          ? `${sanitizeForTerminal(name)} (${peer})`
          : nameOf(peer)
      lines.push(`  ${who}: ${formatLag({ standing: why, ...lag })}`)
    }
  }
  if (unreached.length > 0) {
    lines.push(`not checked: not reached: ${unreached.map(nameOf).join(', ')}`)
  }
  return lines
}

function formatPeerConvergence(
  { peer, here, there }: ConvergedPeer,
  nameOf: PeerNameLookup,
): string[] {
  const who = nameOf(peer)
  if (here.standing === there.standing && here.standing !== 'behind') {
    return [`${who}: ${here.standing === 'has-all' ? 'has all' : formatLag(here)}`]
  }
  const lines: string[] = []
  if (here.standing !== 'has-all') lines.push(`${who}: missing here: ${formatLag(here)}`)
  if (there.standing !== 'has-all' && there.standing !== 'not-asked') {
    lines.push(`${who}: missing there: ${formatLag(there)}`)
  }
  return lines.length > 0 ? lines : [`${who}: has all`]
}

function formatLag({ standing, lacking = 0, missingMs }: ConvergedSide): string {
  const why = STANDINGS[standing] ?? standing
  if (lacking === 0) return why
  const age =
    missingMs === undefined ? '' : `, the first one missing for ${formatTimeSpan(missingMs)}`
  const lag = `${formatCount(lacking, 'change')}${age}`
  return standing === 'behind' ? lag : `${why}; ${lag}`
}
