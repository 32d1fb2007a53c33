/**
 * `hearsay status`: first the verdict, then the problems and what to do, then the facts. A pure function of the status, so
 * that every sentence can be tested.
 */
import type { PeerStatus, Status } from '../../api/daemon.ts'
import { evaluateChecks } from './checks.ts'
import { describeGarbage, describeTombstones } from './expiry-checks.ts'
import { displayNamesFromStatus } from '../output/names.ts'
import { formatTable } from '../../terminal/table.ts'
import type { Style } from '../../terminal/output.ts'
import { formatPeerTable, isAgreeing, needsAttention } from '../output/peer-lines.ts'
import { formatByteSize, formatCount, formatNumber, formatTimeSpan } from '../../text/quantities.ts'
import { lag } from './lag-checks.ts'
import { describeWriteOrder } from './order-check.ts'
import { describeHttpStatus } from './http-check.ts'
import { describeSyncState, isLeafWithoutDefaultMap, describeUpstreamMember } from './map-checks.ts'
import { describeLeafNodeCounts } from '../../text/roster.ts'

/** All peers of a full mesh are listed. Of more, only a few are, the exceptions first. */
const FULL_TABLE_PEERS_MAX = 24
const SHORT_TABLE_PEERS = 10

export function formatStatus(status: Status, now: number, style: Style): string {
  const title = `${status.name}  hearsay ${status.version}, up ${formatTimeSpan(status.upMs)}`
  const missing = status.leaf === undefined ? status.members.missing : 0
  const lines = [
    style('bold', title),
    '',
    ...formatHealthSummary(status, now, style),
    '',
    ...formatTable(buildStatusRows(status, now), '  '),
    '',
    style(
      'bold',
      `${formatCount(status.peers.length, 'peer')} connected${missing === 0 ? '' : `, ${missing} missing: "hearsay members"`}`,
    ),
    ...formatPeers(status, now, style).map((line) => `  ${line}`),
  ]
  return `${lines.join('\n')}\n`
}

function formatPeers(status: Status, now: number, style: Style): string[] {
  const { peers } = status
  const nameOf = displayNamesFromStatus(status)
  if (peers.length <= FULL_TABLE_PEERS_MAX) return formatPeerTable(peers, nameOf, now, style)
  const sorted = peers.toSorted(
    (a, b) => +needsAttention(b) - +needsAttention(a) || +isAgreeing(a) - +isAgreeing(b),
  )
  const rest = sorted.splice(SHORT_TABLE_PEERS)
  return [
    ...formatPeerTable(sorted, nameOf, now, style),
    `and ${formatNumber(rest.length)} more, of which ${formatNumber(rest.filter(isAgreeing).length)} agree: "hearsay peers"`,
  ]
}

function formatHealthSummary(status: Status, now: number, style: Style): string[] {
  const { problems, notes } = evaluateChecks(status, now)
  if (problems.length > 0) {
    const marked = problems.map((problem) => `${style(['bold', 'yellow'], '!')} ${problem}`)
    return [...marked, ...notes]
  }
  if (isLeafWithoutDefaultMap(status)) {
    const { completeness } = status
    const isWell = completeness.state === 'complete' && notes.length === 0
    const said = `This leaf is connected to ${describeUpstreamMember(status)}`
    return isWell ? [style('green', `All is well. ${said}.`)] : [`${said}.`, ...notes]
  }
  const { peers } = status
  const agreeing = peers.filter((peer) => peer.lastDigest?.agreed === true).length
  // The note of the lag says more than the comparisons do.
  if (lag.note?.(status, now) !== undefined)
    return ['Complete, but not all have caught up.', ...notes]
  if (agreeing < peers.length)
    return [`Complete, and ${describeDifferingPeers(peers, agreeing)}`, ...notes]
  const state = peers.length === 0 ? 'no peer is connected' : describeInSyncPeers(agreeing)
  if (notes.length > 0) return [`Complete, and ${state}.`, ...notes]
  const alone = status.leaves ? 'no peer is connected' : 'no other daemon is known'
  return [style('green', `All is well: complete, and ${peers.length === 0 ? alone : state}.`)]
}

/** A comparison often differs because changes are still arriving. One that differed is no problem by itself. */
function describeDifferingPeers(peers: readonly PeerStatus[], agreeing: number): string {
  const behind = peers.reduce((dots, peer) => Math.max(dots, peer.dotsBehind ?? 0), 0)
  const lacks =
    behind === 0
      ? 'up to date with all peers'
      : `${formatCount(behind, 'change')} behind; they are being copied`
  const agreed = `${lacks}. ${agreeing} of ${formatCount(peers.length, 'peer')} agreed when last compared`
  const fresh = peers.filter((peer) => peer.lastDigest === undefined).length
  const others = peers.length - agreeing - fresh
  if (others === 0) return `${agreed}; ${fresh === 1 ? 'the other' : fresh} will be compared soon.`
  return (
    `${agreed}; ${others === 1 ? 'the other' : `the other ${others}`} had different data, ` +
    'which is usual during writes. They are compared again within seconds.'
  )
}

function describeInSyncPeers(peerCount: number): string {
  return peerCount === 1 ? 'the connected peer agrees' : `all ${peerCount} connected peers agree`
}

/** The facts that say nothing on a leaf without the map. */
const OF_A_MAP = new Set([
  'answers',
  'order',
  'keys',
  'changes',
  'digest',
  'clock',
  'format',
  'actor',
])

function buildStatusRows(status: Status, now: number): string[][] {
  const own = buildDaemonStatusRows(status, now).filter(([name = '']) => {
    if (name === 'address') return status.leaf === undefined
    return !(isLeafWithoutDefaultMap(status) && OF_A_MAP.has(name))
  })
  return [...buildMapStatusRows(status, now), ...own]
}

function buildMapStatusRows(status: Status, now: number): string[][] {
  const { map, maps, leaf, leaves } = status
  if (map === undefined) return []
  const readers = map.readers?.connected ?? 0
  const as = leaf
    ? `, as a ${map.role}`
    : readers > 0
      ? `, ${formatCount(readers, 'reader')} connected`
      : ''
  const each = (maps?.each ?? []).map(({ name, role, completeness, diverged }) => [
    '',
    `${name} (${role}): ${diverged ? 'DIVERGED, ' : ''}${describeSyncState(completeness, now)}`,
  ])
  return [
    ...(leaf ? [['leaf of', describeUpstreamMember(status)]] : []),
    ...(leaves ? [['leaves', describeLeafNodeCounts(leaves)]] : []),
    ...(maps ? [['maps', `${formatNumber(maps.held)} held: "hearsay map list"`], ...each] : []),
    ...(isLeafWithoutDefaultMap(status) ? [] : [['map', map.name + as]]),
  ]
}

function buildDaemonStatusRows(status: Status, now: number): string[][] {
  const { context, digest, cluster, store } = status
  const waits = describeGarbage(status)
  const tombstones = describeTombstones(status)
  const expired =
    status.itemsExpired === 0
      ? ''
      : `; to be freed later: ${formatCount(status.itemsExpired, 'item')} of expired or deleted keys${waits === undefined ? '' : `; ${waits}`}`
  const gaps = context.gaps === 0 ? 'no gaps' : formatCount(context.gaps, 'gap')
  const more = context.catchingUp ? '; peers have reported more' : ''
  const { indexes } = status.memory
  const addresses = status.addresses.length === 0 ? ['none'] : status.addresses
  return [
    ['answers', describeSyncState(status.completeness, now)],
    ['order', describeWriteOrder(status)],
    ['keys', `${formatNumber(status.keys)}${expired}`],
    [
      'changes',
      `${formatNumber(context.dots)} seen, of ${formatCount(context.actors, 'writer')}, ${gaps}${more}`,
    ],
    ['digest', `context ${digest.context}  fingerprint ${digest.fingerprint}`],
    ['clock', describeClock(status.clock)],
    [
      'data',
      `${status.dataDir}, ${formatByteSize(store.sizeBytes)}${store.failing === undefined ? '' : ', FAILED'}`,
    ],
    ['memory', describeMemory(status)],
    ...(indexes?.count
      ? [['indexes', `${indexes.count}, of ${formatByteSize(indexes.bytes)} together`]]
      : []),
    ...(tombstones === undefined ? [] : [['resets', tombstones]]),
    ...(status.socket === undefined ? [] : [['socket', status.socket]]),
    ...(status.http === undefined ? [] : [['http', describeHttpStatus(status.http)]]),
    ['cluster', cluster.local ? 'local: no network key, this machine only' : cluster.id],
    ['peer id', status.peerId],
    ['actor', status.actor ?? 'none yet: nothing was written since the start'],
    ...addresses.map((address, i) => [i === 0 ? 'address' : '', address]),
  ]
}

function describeMemory(status: Status): string {
  const { rssBytes, mapBytes, mapBytesMax, valuesOnDisk } = status.memory
  if (isLeafWithoutDefaultMap(status)) return formatByteSize(rssBytes)
  const { bytes = 0 } = valuesOnDisk ?? {}
  const onDisk = bytes === 0 ? '' : `, with ${formatByteSize(bytes)} of values on disk`
  return `${formatByteSize(rssBytes)}; the map has ${formatByteSize(mapBytes)} of ${bytes === 0 ? 'at most' : 'roughly'} ${formatByteSize(mapBytesMax)}${onDisk}`
}

function describeClock({ doubt, reason }: Status['clock']): string {
  if (!doubt) return 'fine'
  return `not trusted yet${reason === undefined ? '' : `: ${reason}`}; expired keys are hidden and will be deleted later`
}
