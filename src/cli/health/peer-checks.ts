/** Checks of the exchange with peers: do their changes arrive, and can this daemon trust them? */
import { byRule } from './check.ts'
import type { Check } from './check.ts'
import type { Formation, PeerStatus, Status } from '../../api/daemon.ts'
import type { Evidence } from '../../api/map-health.ts'
import { DEFAULT_MAP } from '../../api/maps.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { formatShellWord } from '../output/shell-words.ts'
import { suggestMtuCheck } from './lag-checks.ts'
import { membersWithOtherNetworkKey } from './member-checks.ts'
import { displayNamesFromStatus, joinFirstFew } from '../output/names.ts'
import { isUnresponsive } from '../output/peer-lines.ts'
import { formatCount, formatInstant, formatTimeSpan } from '../../text/quantities.ts'
import { describeJoinStep, isUnjoined } from '../../text/roster.ts'
import { adviseDifferingReader } from './map-checks.ts'

const NOBODY = 'no peer is connected'

export const removals: Check = {
  name: 'removals',
  problem: byRule('removals-held', (removalsHeld) => {
    return (
      `Peers say that ${formatCount(removalsHeld, 'key was', 'keys were')} deleted, but nothing proves it, so they are kept for now. Did you delete so ` +
      'many? "hearsay removals" shows them, and approves or refuses the deletion.'
    )
  }),
  fine: () => 'none is held back',
}

export const doubts: Check = {
  name: 'doubts',
  problem: byRule('writers-doubted', (actorsDoubted) => {
    return (
      `A peer reports far more changes of ${formatCount(actorsDoubted, 'writer')} than all others. They are ignored until a second ` +
      'peer reports them, too. The log names them (RANGE_DOUBTED).'
    )
  }),
  fine: () => 'no suspicious changes from peers',
}

export const completeness: Check = {
  name: 'completeness',
  problem: byRule('incomplete', describeSyncProblem),
  fine: () => 'complete: a missing key was deleted, or never written',
}

function describeSyncProblem(state: Evidence<'incomplete'>, status: Status, now: number): string {
  const { peers } = status
  if (state.state === 'complete-as-of') {
    const then =
      peers.length === 0
        ? describeNoPeers(status)
        : 'This ends when a complete peer confirms the data again.'
    return (
      `Complete as of ${formatInstant(state.asOf, now)}, when a complete peer last confirmed it. Later writes from other ` +
      `machines may be missing here. ${then}`
    )
  }
  if (status.formation !== undefined && !peers.some(({ complete }) => complete === true)) {
    return `Syncing: ${describeClusterBootstrapProgress(status.formation)}`
  }
  return `Syncing: data is still being copied, so missing keys may arrive soon. ${peers.length === 0 ? describeNoPeers(status) : describeInitialSync(status)}`
}

const NAMED_MAX = 5

function describeClusterBootstrapProgress({
  expected,
  met,
  unanswered,
  existing,
}: Formation): string {
  const some = (texts: readonly string[]): string =>
    texts.slice(0, NAMED_MAX).map(sanitizeForTerminal).join('; ') +
    (texts.length > NAMED_MAX ? `; and ${texts.length - NAMED_MAX} more` : '')
  if (existing.length > 0) {
    return `this fleet exists already, and this daemon waits to copy the map from one of: ${some(existing)}. Remove each that will not return: "hearsay remove ${formatShellWord(existing[0]!)}".`
  }
  const silent = unanswered.map(
    ({ address, reason }) => `${address} (${reason.replace(/\.$/, '')})`,
  )
  const more = met < expected ? `, waiting for ${expected - met} more` : ''
  const addresses = silent.length === 0 ? '' : ` Waiting for an answer from ${some(silent)}.`
  return `a new fleet is forming. ${met} of ${expected} expected daemons have met${more}.${addresses}`
}

function describeNoPeers(status: Status): string {
  const nobody = 'No peer is connected'
  // A person who starts a separate fleet now would have two.
  if (membersWithOtherNetworkKey(status).length > 0) return `${nobody}, because of the network key.`
  const unjoined = describeUnjoinedMembers(status)
  if (unjoined !== undefined) return unjoined
  const hint = `${nobody}: look at the network and the log, or connect to a daemon with "hearsay connect ADDRESS".`
  if (status.completeness.state !== 'syncing') return hint
  // Whoever has a roster, and not its admin key, has joined a fleet that exists.
  const first =
    status.roster?.isAdmin === false
      ? ''
      : 'Only if no other daemon of this fleet exists yet, start this one with --first.'
  return `${hint} ${namedMapAdvice(status) ?? first}`.trimEnd()
}

/** A member holds named maps only once it has joined the roster, however well it is connected. */
export function describeUnjoinedMembers(status: Status): string | undefined {
  if ((status.map?.name ?? DEFAULT_MAP) === DEFAULT_MAP) return undefined
  const missing = new Set(status.members.named.map(({ peer }) => peer))
  const unjoined = status.roster?.pending.filter((one) => isUnjoined(one) && !missing.has(one.peer))
  const [first] = unjoined ?? []
  if (unjoined === undefined || first === undefined) return undefined
  const name = formatShellWord(sanitizeForTerminal(first.name))
  const names = joinFirstFew(unjoined.map((one) => sanitizeForTerminal(one.name)))
  const [have, hold] = unjoined.length === 1 ? ['has', 'does'] : ['have', 'do']
  return `${names} ${have} not joined the roster, and so ${hold} not hold this map yet. ${describeJoinStep(name, name)}.`
}

/** `--first` does not apply to a named map: `map create` makes its first copy complete. */
function namedMapAdvice({ map }: Status): string | undefined {
  if (map === undefined || map.name === DEFAULT_MAP) return undefined
  return `Only if no daemon has a complete copy of this map, run "hearsay map create ${map.name}" on a member.`
}

function describeInitialSync(status: Status): string {
  const source = status.peers.find((peer) => peer.complete === true)
  if (source === undefined) {
    const advice =
      namedMapAdvice(status) ??
      'In a new fleet start exactly one daemon with --first; in an existing one, connect to a daemon that is complete.'
    return `None of the connected peers is complete. ${advice}`
  }
  return `${displayNamesFromStatus(status)(source)} is complete, and this daemon is copying from it${formatRemainingChanges(source.dotsBehind)}.`
}

function formatRemainingChanges(dots: number | undefined): string {
  return dots === undefined || dots === 0 ? '' : `, ${formatCount(dots, 'change')} left`
}

export const silence: Check = {
  name: 'answers',
  problem(status) {
    // A leaf that falls silent has gone offline, which it may.
    const silent = status.peers.filter((peer) => peer.role === undefined && isUnresponsive(peer))
    if (silent.length === 0) return undefined
    return (
      `No answer from ${formatPeerNames(silent, status)}. Check that it is running, reachable and not overloaded. ` +
      `It catches up when it answers again.${suggestMtuCheck(silent)}`
    )
  },
  fine: ({ peers }) => (peers.length === 0 ? NOBODY : 'every connected peer answers'),
}

export const difference: Check = {
  name: 'agreement',
  problem: byRule('differs', (differing, status) => {
    const nameOf = displayNamesFromStatus(status)
    const each = differing.map(
      (peer) => `${nameOf(peer)} for ${formatTimeSpan(peer.differsMs ?? 0)}`,
    )
    if (status.map?.role === 'reader')
      return `The data differs from that of ${joinFirstFew(each)}. ${adviseDifferingReader(status.map.name, status)}`
    return (
      `The data differs, although no change is known to be missing here: ${joinFirstFew(each)}. The other daemon may be behind: run ` +
      '"hearsay status" there. Then run "hearsay repair" on both. If the data still differs, keep the logs of both for a bug report.'
    )
  }),
  fine: ({ peers }) => (peers.length === 0 ? NOBODY : 'no peer has had different data for long'),
}

export const lost: Check = {
  name: 'lost changes',
  problem: byRule('changes-lost', (dotsLost) => {
    return (
      `No connected peer has ${formatCount(dotsLost, 'change')} that are missing here. If a daemon is away, start it again: it may ` +
      'have them. If its disk is lost, they are lost, too.'
    )
  }),
  fine: () => 'no change is known to be lost',
}

/** A new connection has no gossip for a moment. It is reported only if this lasts longer, milliseconds. */
const GOSSIP_EXPECTED_AFTER_MS = 15_000

export const gossip: Check = {
  name: 'gossip',
  problem(status, now) {
    const silent = status.peers.filter(
      ({ gossip: hasGossip, connectedAt, linkedMs = now - connectedAt }) =>
        !hasGossip && linkedMs > GOSSIP_EXPECTED_AFTER_MS,
    )
    if (silent.length === 0) return undefined
    const question = silent.every(isUnresponsive)
      ? ''
      : ' Is gossip.enabled the same on all daemons?'
    return `No gossip with ${formatPeerNames(silent, status)}: changes arrive only by repair, some seconds later.${question}`
  },
  fine: ({ peers }) => (peers.length === 0 ? NOBODY : 'works with every peer'),
}

function formatPeerNames(peers: readonly PeerStatus[], status: Status): string {
  return joinFirstFew(peers.map(displayNamesFromStatus(status)))
}
