/** Checks of replication lag: who is behind, by how much, and whether that is getting better. */
import type { PeerStatus, Status } from '../../api/daemon.ts'
import { detectInStatus } from '../../api/map-health.ts'
import { formatCount, formatTimeSpan } from '../../text/quantities.ts'
import { createMemberNameLookup } from '../output/member-lines.ts'
import { displayNamesFromStatus, joinFirstFew } from '../output/names.ts'
import { isSignificantLag } from '../output/peer-lines.ts'
import { byRule } from './check.ts'
import type { Check } from './check.ts'

const NAMED_MAX = 5
const LOOPBACK = /^\/(?:ip4\/127\.|ip6\/::1\/)/

/** A sentence with its leading space, or nothing: no path to this machine's own addresses drops large packets. */
export function suggestMtuCheck(peers: readonly PeerStatus[]): string {
  return peers.every(({ address }) => LOOPBACK.test(address))
    ? ''
    : ' If small packets pass, as those of ping, large ones may vanish: check the MTU of the path, above all of a tunnel or VPN.'
}

/** Why this daemon cannot take the changes of peers, if the cause lies with itself. */
function findOwnObstacle(status: Status, now: number): string | undefined {
  if (detectInStatus('store-failing', status, now))
    return 'The store of this daemon takes no writes.'
  if (detectInStatus('full', status, now) && (status.counters['itemsLeftOut'] ?? 0) > 0)
    return 'This daemon has no room for them.'
  return undefined
}

export const lag: Check = {
  name: 'lag',
  problem: byRule('stuck', (stuck, status, now) => {
    const nameOf = displayNamesFromStatus(status)
    const each = stuck.map((peer) => {
      const { dotsBehind = 0, behindMs = 0, stuckMs = 0, lastReceipt } = peer
      const why = lastReceipt?.outcome === 'failed' ? ` (${lastReceipt.reason ?? 'failed'})` : ''
      return `${formatCount(dotsBehind, 'change')} of ${nameOf(peer)} missing for ${formatTimeSpan(behindMs)}, none came for ${formatTimeSpan(stuckMs)}${why}`
    })
    const advice =
      findOwnObstacle(status, now) ??
      `Run "hearsay repair" and read its output. Read the logs of both daemons.${suggestMtuCheck(stuck)}`
    return `Repair is stuck: ${joinFirstFew(each, '; ')}. ${advice}`
  }),
  note(status, now) {
    const nameOf = displayNamesFromStatus(status)
    const here = longestFirst(detectInStatus('behind', status, now) ?? [], 'behindMs')
      .slice(0, 1)
      .map(
        (peer) =>
          `This daemon has been behind ${nameOf(peer)} for ${formatTimeSpan(peer.behindMs ?? 0)}, and lacks ${formatCount(peer.dotsBehind ?? 0, 'change')}.`,
      )
    const others = longestFirst(
      status.peers.filter(({ aheadMs }) => isSignificantLag(aheadMs)),
      'aheadMs',
    )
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

function longestFirst(peers: readonly PeerStatus[], time: 'behindMs' | 'aheadMs'): PeerStatus[] {
  return peers.toSorted((a, b) => (b[time] ?? 0) - (a[time] ?? 0))
}

/** One stall may be a pulled cable. A second one, after a handshake and a comparison have passed, is a pattern. */
const STALLS_NOTED = 2

export const packets: Check = {
  name: 'packets',
  problem: () => undefined,
  note(status) {
    const linked = status.peers.filter(({ stalledLinks = 0 }) => stalledLinks >= STALLS_NOTED)
    // The exchange of rosters is large enough to stall before there is a link.
    const missing = status.members.named.filter(({ stalled }) => stalled === true)
    const names = [
      ...linked.map(displayNamesFromStatus(status)),
      ...missing.map(createMemberNameLookup(status.members.named)),
    ]
    if (names.length === 0) return undefined
    return (
      `Connections with ${joinFirstFew(names)} open, and then stall as soon as data is sent. Small packets pass, and large ones seem to ` +
      'vanish: lower the MTU of the interface, or clamp the TCP MSS on the router or tunnel.'
    )
  },
  fine: () => 'no sign that large ones vanish',
}
