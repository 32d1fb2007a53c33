/** Checks of replication lag: who is behind, by how much, and whether that is getting better. */
import type { PeerStatus } from '../../api/daemon.ts'
import { stuckPeers } from '../../api/map-health.ts'
import { formatCount, formatTimeSpan } from '../../text/quantities.ts'
import { createMemberNameLookup } from '../output/member-lines.ts'
import { missingMembers, displayNamesFromStatus, joinFirstFew } from '../output/names.ts'
import { isSignificantLag } from '../output/peer-lines.ts'
import type { Check } from './check.ts'

const NAMED_MAX = 5

export const MTU_HINT =
  'If small packets pass, as those of ping, large ones may vanish: check the MTU of the path, above all of a tunnel or VPN.'

export const lag: Check = {
  name: 'lag',
  problem(status) {
    const nameOf = displayNamesFromStatus(status)
    const stuck = stuckPeers(status.peers)
    if (stuck.length === 0) return undefined
    const each = stuck.map((peer) => {
      const { dotsBehind = 0, behindMs = 0, stuckMs = 0, lastReceipt } = peer
      const why = lastReceipt?.outcome === 'failed' ? ` (${lastReceipt.reason ?? 'failed'})` : ''
      return `${formatCount(dotsBehind, 'change')} of ${nameOf(peer)} missing for ${formatTimeSpan(behindMs)}, none came for ${formatTimeSpan(stuckMs)}${why}`
    })
    return (
      `Repair is stuck: ${joinFirstFew(each, '; ')}. Run "hearsay repair" and read its output. Read the logs of both ` +
      `daemons. ${MTU_HINT}`
    )
  },
  note(status) {
    const nameOf = displayNamesFromStatus(status)
    const here = laggingPeers(status.peers, 'behindMs')
      .slice(0, 1)
      .map(
        (peer) =>
          `This daemon has been behind ${nameOf(peer)} for ${formatTimeSpan(peer.behindMs ?? 0)}, and lacks ${formatCount(peer.dotsBehind ?? 0, 'change')}.`,
      )
    const others = laggingPeers(status.peers, 'aheadMs')
    const there = others
      .slice(0, NAMED_MAX)
      .map(
        (peer) =>
          `${nameOf(peer)} is ${formatTimeSpan(peer.aheadMs ?? 0)} behind, and lacks ${formatCount(peer.dotsAhead ?? 0, 'change')}.`,
      )
    if (others.length > NAMED_MAX) there.push('"hearsay members" shows the others.')
    return [...here, ...there].join(' ') || undefined
  },
  fine: ({ peers }) => {
    const dots = peers.reduce((most, peer) => Math.max(most, peer.dotsBehind ?? 0), 0)
    if (dots > 0) return `${formatCount(dots, 'change')} behind; they are being copied`
    return peers.length === 0 ? 'no peer is connected' : 'up to date with all peers'
  },
}

/** The peers whose lag is worth mentioning, the longest first. */
function laggingPeers(peers: readonly PeerStatus[], time: 'behindMs' | 'aheadMs'): PeerStatus[] {
  return peers
    .filter((peer) => isSignificantLag(peer[time]))
    .sort((a, b) => (b[time] ?? 0) - (a[time] ?? 0))
}

/** One stall may be a pulled cable. A second one, after a handshake and a comparison have passed, is a pattern. */
const STALLS_NOTED = 2

export const packets: Check = {
  name: 'packets',
  problem: () => undefined,
  note(status) {
    const linked = status.peers.filter(({ stalledLinks = 0 }) => stalledLinks >= STALLS_NOTED)
    // The exchange of rosters is large enough to stall before there is a link.
    const missing = missingMembers(status).filter(({ stalled }) => stalled === true)
    const names = [
      ...linked.map(displayNamesFromStatus(status)),
      ...missing.map(createMemberNameLookup(missingMembers(status))),
    ]
    if (names.length === 0) return undefined
    return (
      `Connections with ${joinFirstFew(names)} open, and then stall as soon as data is sent. Small packets pass, and large ones seem to ` +
      'vanish: lower the MTU of the interface, or clamp the TCP MSS on the router or tunnel.'
    )
  },
  fine: () => 'no sign that large ones vanish',
}
