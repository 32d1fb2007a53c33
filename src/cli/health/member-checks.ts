/** Checks of the members: is a daemon missing, and do two daemons refuse each other? */
import type { PeerStatus, Status } from '../../api/daemon.ts'
import type { Member } from '../../api/membership.ts'
import { OLDEST_PEER_RELEASE, UPGRADE_STEP } from '../../api/releases.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import type { Check } from './check.ts'
import { formatAbsence, createMemberNameLookup } from '../output/member-lines.ts'
import { joinFirstFew } from '../output/names.ts'
import { formatShellWord } from '../output/shell-words.ts'
import { isWebSocket } from '../../text/addresses.ts'
import { formatCount } from '../../text/quantities.ts'
import { formatPeerArgument, peersInStatus } from '../../text/roster.ts'
import { formatTruncatedList } from '../../text/some-of.ts'

/** Most restarts of a daemon or its machine take less time. */
const AWAY_LONG_MS = 3 * 60_000
const NAMED_MAX = 5

/** Daemons that have another network key. */
export function membersWithOtherNetworkKey(status: Status): Member[] {
  return status.members.named.filter(({ cause }) => cause === 'network-key')
}

const networkKey: Check = {
  name: 'network key',
  problem(status) {
    const others = membersWithOtherNetworkKey(status)
    if (others.length === 0) return undefined
    const who = formatNames(others, status)
    const [hold, them] = others.length === 1 ? ['holds', 'it'] : ['hold', 'them']
    if (status.cluster.local) {
      return (
        `This daemon has no network key, and ${who} ${hold} another secret, so it cannot connect to ${them}. Daemons without ` +
        'a key file connect only if they run 0.10.0 or later, as the same user with the same home directory. If the fleet has ' +
        'a key file, copy it to this machine and start hearsayd with --network-key FILE.'
      )
    }
    if (status.roster !== undefined) {
      // Whoever has no peer is the one that was left behind.
      const stale = status.peers.length === 0 ? status.name : others[0]!.name
      const invite = stale
        ? `"hearsay fleet invite ${formatShellWord(stale)}"`
        : '"hearsay fleet invite"'
      return (
        `${who} ${hold} another network key than this daemon, so they cannot connect. A machine that has missed a key rotation ` +
        `needs a ticket: run ${invite} on a member with the current key, and start the machine with it. It keeps its data.`
      )
    }
    return (
      `${who} ${hold} another network key than this daemon, so they cannot connect. All daemons of a fleet need the same key ` +
      'file: copy it to the machine that is new, and restart hearsayd there.'
    )
  },
  fine: () => 'no daemon with another network key was found',
}

export const members: Check = {
  name: 'members',
  problem(status, now) {
    const missing = status.members.named.filter(({ cause }) => cause !== 'network-key')
    const nameOf = createMemberNameLookup(peersInStatus(status))
    const refused = missing.filter(({ state }) => state === 'refused')
    const texts = refused
      .slice(0, NAMED_MAX)
      .map((one) =>
        withFullStop(
          `${nameOf(one)} and this daemon do not accept each other: ${sanitizeForTerminal(one.reason ?? 'no reason given')}`,
        ),
      )
    if (refused.length > NAMED_MAX) texts.push('"hearsay members" shows the others.')
    const away = missing.filter(({ state }) => state === 'away')
    const isLong = away.some(({ lastSeen = now }) => now - lastSeen >= AWAY_LONG_MS)
    const isAbsent = missing.some(({ state }) => state !== 'refused')
    const isIsolated = status.peers.length === 0 && isAbsent
    if (isLong || isIsolated) {
      const nobody = isIsolated ? 'No other member is connected. ' : ''
      texts.push(
        `${nobody}${describeAbsences(missing, status, now)} Check that the machine is on, that hearsayd runs there, and the network ` +
          `between. It catches up when it is back. ${suggestRemoval(away, status, now)}`,
      )
    }
    return texts.length === 0 ? undefined : texts.join(' ')
  },
  note(status, now) {
    const missing = status.members.named.filter(({ state }) => state !== 'refused')
    return missing.length === 0 ? describePartition(status) : describeAbsences(missing, status, now)
  },
  fine(status) {
    const { peers } = status
    const { known } = status.members
    if (known === 1) return `no other ${status.leaves ? 'member' : 'daemon'} is known`
    // Any other missing daemon is a problem or a note of this check.
    const refused = membersWithOtherNetworkKey(status).length
    const missing = refused === 0 ? 'none is missing' : `${refused} with another network key`
    return `${formatCount(known, 'daemon')}, ${missing}; ${describeConnectedPeers(peers)}`
  },
}

/** Names the member that has been away the longest. */
function suggestRemoval(away: readonly Member[], status: Status, now: number): string {
  const [longest] = away.toSorted((a, b) => (a.lastSeen ?? now) - (b.lastSeen ?? now))
  if (longest?.peer === undefined)
    return 'If it will not return: remove it from the setting bootstrap.'
  const who = formatPeerArgument({ ...longest, peer: longest.peer }, peersInStatus(status))
  return `If ${away.length === 1 ? 'it' : who} will not return: "hearsay remove ${who}".`
}

/** A note and no problem: `members.forgetAfter` ends the alarm about a silent member. */
function describePartition(status: Status): string | undefined {
  const { silent = [], unknown = false } = status.members
  if (status.peers.length > 0 || (silent.length === 0 && !unknown)) return undefined
  const why =
    silent.length === 0
      ? 'the data is from the backup of a fleet'
      : `${formatNames(silent, status)} fell silent`
  // Off the member list alone, it would still have to confirm every removal from the roster.
  const revoke =
    status.roster === undefined || silent.length === 0
      ? ''
      : ` A member that will not return must also leave the roster: "hearsay remove --revoke --keep-tickets ${silent[0]!.peer}".`
  return (
    `No other member is connected, and ${why}. So this daemon is not converged or fresh. ` +
    `If it is the whole fleet now: "hearsay remove --away 0s".${revoke}`
  )
}

const versions: Check = {
  name: 'versions',
  problem(status) {
    const old = status.members.tooOld ?? []
    if (old.length === 0) return undefined
    return `${formatNames(old, status)} last ran a release older than ${OLDEST_PEER_RELEASE}. ${UPGRADE_STEP}.`
  },
  fine: () => 'every known member is new enough',
}

/** Ends a text with a full stop, unless it has one. */
export function withFullStop(text: string): string {
  return /[.?]$/.test(text) ? text : `${text}.`
}

function describeConnectedPeers(peers: readonly PeerStatus[]): string {
  const agreeing = peers.filter((peer) => peer.lastDigest?.agreed === true).length
  return `${peers.length} connected, ${agreeing} agreed at the last comparison`
}

/** `c has been away for 3h, d for 2m. No daemon has answered yet at ADDRESS.` */
function describeAbsences(missing: readonly Member[], status: Status, now: number): string {
  const nameOf = createMemberNameLookup(peersInStatus(status))
  const away = missing.filter(({ state }) => state === 'away')
  const unreached = missing.filter(({ state }) => state === 'unreached')
  const total = status.members.missing
  const each = away
    .slice(0, NAMED_MAX)
    .map((one, i) => `${nameOf(one)}${i === 0 ? ' has been away' : ''}${formatAbsence(one, now)}`)
  return [
    ...(away.length === 0 ? [] : [`${formatTruncatedList(each, { total: away.length })}.`]),
    // Behind a proxy or a web server, the cause is often not the member itself.
    ...away
      .slice(0, NAMED_MAX)
      .filter(({ addresses, reason }) => reason !== undefined && addresses.some(isWebSocket))
      .map((one) =>
        withFullStop(`The last dial of ${nameOf(one)}: ${sanitizeForTerminal(one.reason ?? '')}`),
      ),
    ...(unreached.length === 0
      ? []
      : [`No daemon has answered yet at ${formatNames(unreached, status)}.`]),
    // A status names only so many.
    ...(total > status.members.named.length
      ? [`In all, ${formatCount(total, 'member')} are missing.`]
      : []),
  ].join(' ')
}

/** The names of `some`, unambiguous in the status. */
function formatNames(some: readonly Member[], status: Status): string {
  return joinFirstFew(some.map(createMemberNameLookup([...some, ...peersInStatus(status)])))
}

export const memberChecks: readonly Check[] = [networkKey, members, versions]
