/**
 * One frame of `hearsay top`, as a pure function of two statuses and the size of the screen. Long lines are truncated at
 * the right, and the list of peers at its end. It begins with the peers that need attention most. 80 columns and 24 rows are
 * enough.
 */
import stringWidth from 'string-width'
import wrapAnsi from 'wrap-ansi'
import type { PeerStatus, Status } from '../../api/daemon.ts'
import { isClockSkewed } from '../../api/map-health.ts'
import { evaluateChecks } from '../health/checks.ts'
import { displayNamesFromStatus } from '../output/names.ts'
import { formatTable } from '../../terminal/table.ts'
import type { Style } from '../../terminal/output.ts'
import { formatClockOffset, isUnresponsive } from '../output/peer-lines.ts'
import { formatByteSize, formatCount, formatNumber, formatTimeSpan } from '../../text/quantities.ts'
import { isLeafWithoutDefaultMap } from '../health/map-checks.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'

export interface Sample {
  status: Status
  /** Wall clock, milliseconds. */
  at: number
}

export interface FrameOptions {
  columns: number
  rows: number
  style: Style
  /** The last line. */
  footer: string
}

const PROBLEMS_MAX = 3
const CUT = { hard: true, wordWrap: false, trim: false }

export function renderFrame(
  sample: Sample,
  before: Sample | undefined,
  options: FrameOptions,
): string[] {
  const { columns, rows, style, footer } = options
  const truncate = (line: string): string =>
    stringWidth(line) > columns ? `${wrapAnsi(line, columns - 1, CUT).split('\n')[0]}…` : line
  const { status, at } = sample
  const head = [
    style('bold', truncate(renderTitle(status, at))),
    ...renderSummary(sample, before).map(truncate),
    ...renderProblems(status, at).map((line) => style('yellow', truncate(line))),
    '',
  ]
  const [header, ...peers] = peerTable(status, at)
  const room = Math.max(1, rows - head.length - 2)
  const shown = peers.length > room ? peers.slice(0, room - 1) : peers
  const more = peers.length - shown.length
  const body = [
    style('dim', truncate(header)),
    ...shown.map(({ line, well }) => (well ? truncate(line) : style('yellow', truncate(line)))),
    ...(more > 0 ? [style('dim', truncate(`… and ${formatCount(more, 'more peer')}`))] : []),
  ]
  const filled = [...head, ...body].slice(0, rows - 1)
  return [...filled, style('dim', truncate(footer))]
}

function renderTitle(status: Status, at: number): string {
  const { name, version, upMs, completeness } = status
  const state =
    completeness.state === 'complete-as-of' ? 'not complete as of now' : completeness.state
  const fleet = describeFleet(status)
  return `${name}  hearsay ${version}  up ${formatTimeSpan(upMs)}  ${state}  ${fleet}  ${new Date(at).toISOString().slice(11, 19)}Z`
}

function describeFleet(status: Status): string {
  const { peers, leaf, leaves } = status
  if (leaf !== undefined)
    return leaf.member ? `leaf of ${sanitizeForTerminal(leaf.member.name)}` : 'no member'
  const missing = status.members.missing
  return [
    formatCount(peers.length, 'peer'),
    ...(missing === 0 ? [] : [`${missing} missing`]),
    ...(leaves?.listed ? [`${leaves.connected}/${leaves.listed} leaves`] : []),
  ].join(', ')
}

function renderSummary(sample: Sample, before: Sample | undefined): string[] {
  const { status } = sample
  const { context, store, memory, counters, transport, eventLoop } = status
  const rate = computeRates(sample, before)
  const gaps = context.gaps === 0 ? '' : `, ${formatCount(context.gaps, 'gap')}`
  const stalls =
    eventLoop.stalls === 0
      ? 'none'
      : `${formatNumber(eventLoop.stalls)}, ${formatTimeSpan(eventLoop.stalledMs)}`
  const sum = (name: string): string => formatNumber(counters[name] ?? 0)
  return formatTable([
    [
      'map',
      isLeafWithoutDefaultMap(status)
        ? 'default is not held here: choose one with --map'
        : `${status.map ? `${status.map.name}: ` : ''}${formatCount(status.keys, 'key')}, ${formatCount(context.dots, 'change')} of ${formatCount(context.actors, 'writer')}${gaps}`,
    ],
    [
      'host',
      `store ${formatByteSize(store.sizeBytes)}, ${formatByteSize(store.freeBytes)} free; memory ${formatByteSize(memory.rssBytes)}; stalls ${stalls}`,
    ],
    [
      'writes',
      `${rate((s) => s.counters['writes'])} here; ${rate((s) => s.counters['deltasReceived'])} changes by gossip; ${rate((s) => s.counters['commits'])} commits`,
    ],
    [
      'gossip',
      `in ${rate((s) => s.transport.gossipBytesReceived, 'bytes')}, out ${rate((s) => s.transport.gossipBytesPublished, 'bytes')}; dropped ${sum('gossipDropped')}`,
    ],
    [
      'links',
      `in ${rate((s) => s.transport.bytesReceived, 'bytes')}, out ${rate((s) => s.transport.bytesSent, 'bytes')}; dropped ${formatNumber(transport.messagesDropped)}, dials failed ${formatNumber(transport.dialsFailed)}`,
    ],
    [
      'repair',
      `${rate((s) => s.counters['sessions.equal'])} equal; repaired ${sum('sessions.repaired')}, busy ${sum('sessions.busy')}, failed ${sum('sessions.failed')}; ` +
        `items in ${sum('repairItemsReceived')}, removed ${sum('repairItemsRemoved')}`,
    ],
  ])
}

/** Growth per second between two statuses; a dash while there is only one. */
function computeRates(sample: Sample, before: Sample | undefined) {
  return (read: (status: Status) => number | undefined, unit?: 'bytes'): string => {
    const seconds = before === undefined ? 0 : (sample.at - before.at) / 1_000
    if (before === undefined || seconds <= 0) return '-'
    // The count is lower than before: the daemon was restarted.
    const grown = Math.max(0, (read(sample.status) ?? 0) - (read(before.status) ?? 0)) / seconds
    if (unit === 'bytes') return `${formatByteSize(Math.round(grown))}/s`
    return `${grown < 10 ? grown.toFixed(1) : formatNumber(Math.round(grown))}/s`
  }
}

/** The first few problems. `hearsay doctor` has the rest. */
function renderProblems(status: Status, now: number): string[] {
  const { problems: wrong, notes } = evaluateChecks(status, now)
  const all = [...wrong, ...notes]
  const more = all.length - PROBLEMS_MAX
  const shown = all.slice(0, PROBLEMS_MAX).map((problem) => `! ${problem}`)
  return more > 0 ? [...shown, `! and ${more} more: hearsay doctor`] : shown
}

function peerTable(
  status: Status,
  now: number,
): [header: string, ...peers: { line: string; well: boolean }[]] {
  const nameOf = displayNamesFromStatus(status)
  const sorted = [...status.peers].sort(
    (a, b) => peerProblemSeverity(b) - peerProblemSeverity(a) || (nameOf(a) < nameOf(b) ? -1 : 1),
  )
  const header = ['PEER', 'STATE', 'LACK', 'FOR', 'COMPARED', 'CLOCK', 'GOSSIP', 'LAST REPAIR']
  const [first = '', ...lines] = formatTable([
    header,
    ...sorted.map((peer) => [nameOf(peer), ...peerRow(peer, now)]),
  ])
  return [first, ...lines.map((line, i) => ({ line, well: peerProblemSeverity(sorted[i]!) === 0 }))]
}

/** How much a peer needs attention. */
function peerProblemSeverity(peer: PeerStatus): number {
  if (isUnresponsive(peer)) return Infinity
  if ((peer.dotsBehind ?? 0) > 0) return 2 + (peer.behindMs ?? 0)
  return peer.lastDigest?.agreed === true && !isClockSkewed(peer.clockOffsetMs) ? 0 : 1
}

function peerRow(peer: PeerStatus, now: number): string[] {
  const { lastDigest, dotsBehind, behindMs, lastReceipt } = peer
  return [
    formatPeerState(peer),
    dotsBehind === undefined ? '?' : formatNumber(dotsBehind),
    behindMs === undefined ? '-' : formatTimeSpan(behindMs),
    lastDigest === undefined ? 'never' : `${formatTimeSpan(now - lastDigest.at)} ago`,
    formatClockOffset(peer.clockOffsetMs),
    peer.gossip ? 'open' : 'none',
    lastReceipt === undefined ? '-' : formatRepairResult(lastReceipt),
  ]
}

/** One word, so that the columns fit. */
function formatPeerState(peer: PeerStatus): string {
  if (isUnresponsive(peer)) return 'silent'
  if (peer.repairing && (peer.dotsBehind ?? 0) > 0) return 'repairing'
  if (peer.lastDigest === undefined) return 'new'
  return peer.lastDigest.agreed ? 'agrees' : 'differs'
}

function formatRepairResult({
  outcome,
  reason,
  keysChanged,
  messageBytes,
}: NonNullable<PeerStatus['lastReceipt']>) {
  return outcome === 'failed'
    ? `failed: ${reason ?? '?'}`
    : `${formatCount(keysChanged, 'key')}, ${formatByteSize(messageBytes)}`
}
