/** Peers as aligned lines: the name, whether it agrees, which changes are missing here, and how good the connection is. */
import type { PeerStatus } from '../../api/daemon.ts'
import { isClockSkewed, LAG_SHOWN_MS } from '../../api/map-health.ts'
import type { DisplayNameLookup } from './names.ts'
import { formatTable } from '../../terminal/table.ts'
import type { Style } from '../../terminal/output.ts'
import { formatCount, stripPeerId, formatTimeSpan } from '../../text/quantities.ts'

/** A peer answers within milliseconds, a busy one within a second. A longer silence is shown. */
const SILENCE_SHOWN_MS = 2_000

export function isSignificantLag(ms: number | undefined): ms is number {
  return ms !== undefined && ms >= LAG_SHOWN_MS
}

/** The time after a number of changes; empty if it is not worth mentioning. */
export function formatLagSuffix(ms: number | undefined): string {
  return isSignificantLag(ms) ? ` (${formatTimeSpan(ms)})` : ''
}

export function formatPeerTable(
  peers: readonly PeerStatus[],
  nameOf: DisplayNameLookup,
  now: number,
  style: Style,
): string[] {
  if (peers.length === 0) return []
  const header = ['PEER', 'STATE', 'COMPARED', 'CLOCK', 'LINK', 'ADDRESS']
  const [first = '', ...lines] = formatTable([
    header,
    ...peers.map((peer) => [nameOf(peer), ...peerRow(peer, now)]),
  ])
  const coloured = lines.map((line, i) => {
    const peer = peers[i]
    if (peer === undefined) return line
    const state = describePeerState(peer)
    return line.replace(state, style(colourOf(peer), state))
  })
  return [style('dim', first), ...coloured]
}

function peerRow(peer: PeerStatus, now: number): string[] {
  return [
    describePeerState(peer),
    peer.lastDigest === undefined ? 'not yet' : `${formatTimeSpan(now - peer.lastDigest.at)} ago`,
    formatClockOffset(peer.clockOffsetMs),
    formatLink(peer, now),
    stripPeerId(peer.address),
  ]
}

/** Whether the peer was asked and does not answer: it is stopped or overloaded, or the network loses the messages. */
export function isUnresponsive(peer: PeerStatus): boolean {
  return (peer.unansweredMs ?? 0) >= SILENCE_SHOWN_MS
}

export function describePeerState(peer: PeerStatus): string {
  if (isUnresponsive(peer)) return `no answer for ${formatTimeSpan(peer.unansweredMs ?? 0)}`
  const lacks = describeLag(peer)
  if (peer.repairing) return ['repairing', ...lacks].join(', ')
  if (peer.lastDigest === undefined) return 'not compared'
  if (peer.lastDigest.agreed) return peer.complete === false ? 'agrees, syncing itself' : 'agrees'
  if (lacks.length > 0) return ['differs', ...lacks].join(', ')
  // Both may have received the missing changes by now. The next comparison comes soon and will tell.
  return peer.dotsBehind === 0 ? 'differed, we lack nothing' : 'differs'
}

function describeLag({ dotsBehind = 0, behindMs, dotsAhead = 0, aheadMs }: PeerStatus): string[] {
  return [
    ...(dotsBehind > 0
      ? [`we lack ${formatCount(dotsBehind, 'change')}${formatLagSuffix(behindMs)}`]
      : []),
    ...(isSignificantLag(aheadMs)
      ? [`it lacks ${formatCount(dotsAhead, 'change')}${formatLagSuffix(aheadMs)}`]
      : []),
  ]
}

/** Whether the peer's row shows something that an operator may have to act on. */
export function needsAttention(peer: PeerStatus): boolean {
  return (
    isUnresponsive(peer) ||
    !peer.gossip ||
    isClockSkewed(peer.clockOffsetMs) ||
    [peer.behindMs, peer.aheadMs].some(isSignificantLag)
  )
}

export function isAgreeing(peer: PeerStatus): boolean {
  return peer.lastDigest?.agreed === true && !peer.repairing && !isUnresponsive(peer)
}

function colourOf(peer: PeerStatus): 'green' | 'yellow' {
  return isAgreeing(peer) ? 'green' : 'yellow'
}

export function formatClockOffset(offsetMs: number | undefined): string {
  if (offsetMs === undefined) return '?'
  if (!isClockSkewed(offsetMs)) return 'same'
  return `${formatTimeSpan(Math.abs(offsetMs))} ${offsetMs > 0 ? 'ahead' : 'behind'}`
}

function formatLink(peer: PeerStatus, now: number): string {
  const since = `${peer.direction === 'inbound' ? 'from it' : 'to it'}, ${formatTimeSpan(peer.linkedMs ?? now - peer.connectedAt)}`
  return peer.gossip ? since : `${since}, no gossip`
}
