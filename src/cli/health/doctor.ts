/**
 * `hearsay doctor`: every check of the status, and those that need more than the status: whether bootstrap peers can be
 * reached from here, keys with very many siblings, and what was dropped or refused since the start.
 */
import { connect } from 'node:net'
import { multiaddr } from '@multiformats/multiaddr'
import type { PeerStatus, Status } from '../../api/daemon.ts'
import { detectInStatus } from '../../api/map-health.ts'
import { VERSION } from '../../version.ts'
import type { Finding } from '../../api/web-ui.ts'
import { runChecks } from './checks.ts'
import { diagnoseLargeCounters } from './counter-check.ts'
import { diagnoseLockConflicts, diagnoseRefusedCommands } from './redis-findings.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { isWebSocket } from '../../text/addresses.ts'
import { formatCount } from '../../text/quantities.ts'
import { formatTruncatedList } from '../../text/some-of.ts'

/** What the doctor examines besides the status. */
export interface Probes {
  /** Bootstrap addresses that were tried. `failure` says why one cannot be reached; it is undefined if it can. */
  reach: { address: string; failure: string | undefined }[]
  /** Keys with the largest number of concurrent values that is allowed, or nearly so many. */
  keysNearSiblingLimit: { key: string; siblings: number }[]
}

export function diagnose(status: Status, probes: Probes, now: number): Finding[] {
  return [
    ...runChecks(status, now),
    ...(status.leaf === undefined ? [diagnoseBootstrapAddresses(status, probes)] : []),
    diagnoseSiblingLimit(status, probes),
    diagnoseLargeCounters(status),
    diagnoseCopiedDataDir(status, now),
    diagnoseDroppedTraffic(status, now),
    ...diagnoseRedisUsage(status),
    diagnoseVersionMismatch(status),
  ]
}

function diagnoseRedisUsage({ redis }: Status): Finding[] {
  if (redis === undefined || redis.connections === 0) return []
  return [
    { check: 'redis', ...diagnoseRefusedCommands(redis) },
    { check: 'locks', ...diagnoseLockConflicts(redis) },
  ]
}

function diagnoseBootstrapAddresses(status: Status, { reach }: Probes): Finding {
  const check = 'bootstrap'
  const failed = reach.filter(({ failure }) => failure !== undefined)
  const configured = status.bootstrap.length
  if (failed.length === 0) {
    const all = `${formatCount(configured, 'address', 'addresses')}, all connected or reachable`
    return { check, level: 'ok', text: configured === 0 ? 'no address is configured' : all }
  }
  const each = failed.map(({ address, failure }) => `${address}: ${failure}`).join('; ')
  // Several addresses are configured so that one may be down. If none works, the daemon cannot find its fleet again.
  const none = failed.length === Math.min(configured, REACH_MAX)
  const tried = failed.length < configured ? ` (${failed.length} of ${configured} were tried)` : ''
  const text = `${each}. ${
    none
      ? `No bootstrap address can be reached from here${tried}: check the network, the firewall and the addresses.`
      : 'The others can be reached, so this daemon finds its fleet.'
  }`
  return { check, level: none && status.peers.length === 0 ? 'problem' : 'note', text }
}

function diagnoseSiblingLimit(
  { siblingsMax }: Status,
  { keysNearSiblingLimit: crowded }: Probes,
): Finding {
  const check = 'siblings'
  if (crowded.length === 0) {
    return { check, level: 'ok', text: 'no key is near the limit of concurrent values' }
  }
  const each = crowded.map(({ key, siblings }) => `${key} (${siblings})`)
  const keys = formatTruncatedList(each, { shownMax: KEYS_SHOWN_MAX })
  const text =
    `${formatCount(crowded.length, 'key')} near the limit of ${siblingsMax} concurrent values: ${keys}. ` +
    'At the limit, writes with old version tokens are refused (TOO_MANY_SIBLINGS). "hearsay get KEY --all" shows the values, ' +
    'and an ordinary "hearsay put KEY VALUE" replaces them all. Then find the program that writes with old tokens.'
  return { check, level: 'problem', text }
}

const KEYS_SHOWN_MAX = 5

function diagnoseCopiedDataDir(status: Status, now: number): Finding {
  const check = 'copies'
  const conflicts = detectInStatus('dot-conflict', status, now)
  if (conflicts === undefined) {
    return { check, level: 'ok', text: 'no sign of a data directory that was copied or restored' }
  }
  const text =
    `${formatCount(conflicts, 'change')} arrived with two different contents under one dot: a data directory was copied, or replaced ` +
    'by an older copy. One content is kept everywhere; the other one is in conflicts.jsonl in the data directory. The log names ' +
    'the peers. Give each daemon its own data directory, and use "hearsay restore" for backups.'
  return { check, level: 'problem', text }
}

/** What a daemon drops or refuses. Each is repaired automatically. A high count shows where to look. */
const DROPPED: [what: string, read: (status: Status, now: number) => number | undefined][] = [
  [
    'writes refused because too many waited for the disk',
    (status, now) => detectInStatus('overloaded', status, now),
  ],
  [
    'changes from gossip dropped because too many waited',
    ({ counters }) => counters['gossipDropped'],
  ],
  [
    'messages dropped because a connection was full or closed',
    ({ transport }) => transport.messagesDropped,
  ],
  ['broadcasts that could not be decoded', ({ transport }) => transport.gossipRejected],
  [
    'values from peers refused because they exceed a limit',
    ({ counters }) => counters['itemsRefused'],
  ],
  ['peers refused when they connected', ({ counters }) => counters['peersRefused']],
  [
    'connections closed because the peer broke the protocol',
    ({ counters, transport }) =>
      (counters['protocolViolations'] ?? 0) + transport.protocolViolations,
  ],
]

function diagnoseDroppedTraffic(status: Status, now: number): Finding {
  const check = 'dropped'
  const some = DROPPED.map(([what, read]) => ({ what, times: read(status, now) ?? 0 })).filter(
    ({ times }) => times > 0,
  )
  if (some.length === 0) return { check, level: 'ok', text: 'nothing was dropped or refused' }
  const text = `since the start: ${some.map(({ what, times }) => `${what} (${times})`).join('; ')}; repair brings back what was dropped`
  return { check, level: 'note', text }
}

function diagnoseVersionMismatch({ version }: Status): Finding {
  const check = 'version'
  if (version === VERSION) return { check, level: 'ok', text: version }
  const text = `the daemon runs ${version}, this command is ${VERSION}: restart hearsayd to run the installed version`
  return { check, level: 'note', text }
}

/** A connection on a LAN takes milliseconds, around the world half a second. */
const REACH_TIMEOUT_MS = 3_000
/** Bootstrap addresses that are tried; two or three are usual. */
const REACH_MAX = 16

/**
 * Tries the bootstrap addresses of peers that are not connected. Connected peers are not tried, because they would count a
 * connection without a handshake as an unauthenticated one.
 */
export function probeBootstrapAddresses(status: Status): Promise<Probes['reach']> {
  const { peers, leaf } = status
  const bootstrap = leaf === undefined ? status.bootstrap : []
  return Promise.all(
    bootstrap
      .filter((address) => !peers.some((peer) => isPeerAtAddress(peer, address)))
      .slice(0, REACH_MAX)
      .map(async (address) => ({
        address,
        failure: isWebSocket(address)
          ? lastDialFailure(status, address)
          : await unreachableReason(address),
      })),
  )
}

/** Why the daemon's own last dial failed. Only the daemon has the proxy and the CA that a WebSocket may need. */
function lastDialFailure(status: Status, address: string): string | undefined {
  const { peer } = parseHostAndPort(address)
  const member = status.members.named.find(
    (one) =>
      (peer !== undefined && one.peer === peer) ||
      [...one.addresses, ...(one.configuredAt ?? [])].includes(address),
  )
  return member?.reason && sanitizeForTerminal(member.reason).replace(/\.$/, '')
}

/** Whether a connected peer is the one at a bootstrap address, as far as this can be known. */
function isPeerAtAddress(peer: PeerStatus, address: string): boolean {
  const bootstrap = parseHostAndPort(address)
  if (bootstrap.peer !== undefined) return bootstrap.peer === peer.peer
  const linked = parseHostAndPort(peer.address)
  if (bootstrap.host !== linked.host) return false
  // A peer that dialled us used any port, so it may be any of several daemons on this machine.
  return (
    linked.port === bootstrap.port || (peer.direction === 'inbound' && !isLoopback(linked.host))
  )
}

interface Place {
  host: string | undefined
  port: string | undefined
  peer: string | undefined
}

function parseHostAndPort(address: string): Place {
  const parts = multiaddr(address).getComponents()
  const valueOf = (wanted: string) => parts.find(({ name }) => name === wanted)?.value
  return { host: parts[0]?.value, port: valueOf('tcp'), peer: valueOf('p2p') }
}

function isLoopback(host: string | undefined): boolean {
  return host === '::1' || host?.startsWith('127.') === true
}

const REASONS: Record<string, string> = {
  ECONNREFUSED: 'nothing listens there',
  EHOSTUNREACH: 'no route to that machine',
  ENETUNREACH: 'no route to that network',
  ENOTFOUND: 'the DNS name does not resolve',
  EAI_AGAIN: 'the DNS server does not answer',
  ETIMEDOUT: 'no answer',
  EADDRNOTAVAIL: 'no route to that machine',
  EAFNOSUPPORT: 'this machine does not have that IP version',
  EACCES: 'a firewall or a security policy of this machine forbids it',
  EPERM: 'a firewall or a security policy of this machine forbids it',
}

const LINK_LOCAL = /^fe[89ab][0-9a-f]:/i
const NO_ZONE =
  'a link-local address needs a zone, which hearsay does not support; use another address of that machine'

/** Why nothing listens at a multiaddr. Undefined if something does, or if TCP cannot tell. */
function unreachableReason(address: string): Promise<string | undefined> {
  const { host, port } = parseHostAndPort(address)
  if (host === undefined || port === undefined) return Promise.resolve(undefined)
  if (LINK_LOCAL.test(host)) return Promise.resolve(NO_ZONE)
  return new Promise((resolve) => {
    const socket = connect({ host, port: Number(port) })
    const end = (failure: string | undefined): void => {
      socket.destroy()
      resolve(failure)
    }
    socket.setTimeout(REACH_TIMEOUT_MS, () => end(`no answer in ${REACH_TIMEOUT_MS / 1_000}s`))
    socket.once('connect', () => end(undefined))
    socket.once('error', (error: NodeJS.ErrnoException) =>
      end(REASONS[error.code ?? ''] ?? error.message),
    )
  })
}
