/** The probable cause of a failed attempt to connect or to listen, as a helpful message. */
import { HearsayError, REMOVED_FROM_FLEET } from '../../errors.ts'
import { errorCodeOf } from '../../store/durable-files.ts'
import { isLinkLocal, isPeerId, LINK_LOCAL } from '../address/addresses.ts'

/**
 * `network-key`: the other daemon has another network key. `refused`: it does not accept this daemon, or this daemon does
 * not accept it. `unreachable`: nothing answers.
 */
export type FailureKind = 'network-key' | 'refused' | 'unreachable'

export interface FailureCause {
  kind: FailureKind
  /** Human-readable. */
  reason: string
  /** The peer has proved its identity, and then nothing more arrived. */
  isStalled?: true
}

/** The message of an error that `DialFailures.detectHandshakeStall` throws. */
export const HANDSHAKE_STALLED = 'the handshake stalled'
const STALL_REASON =
  'it answered, and then the handshake stalled. Unless it is overloaded, large packets vanish on the way: check the MTU.'

/** A proxy, TLS or a web server kept a WebSocket from opening. The message is the whole reason, for people. */
export class WebSocketError extends Error {
  override readonly name = 'WebSocketError'
}
const WEBSOCKET_ERROR = 'WebSocketError: '

const NO_FAMILY = 'this machine does not have that IP version.'

/** Parts of the messages of libp2p, with the probable cause. The first match is used, so answers come before silence. */
const CAUSES: [RegExp, string, FailureKind?][] = [
  [
    /could not negotiate [^\n]*\/noise/,
    'the peer uses another network key, or is not a hearsay daemon. All daemons of a fleet need the same key file; without one, the same user and home directory.',
    'network-key',
  ],
  [/its roster says removed/, `${REMOVED_FROM_FLEET}.`, 'refused'],
  [
    /its roster says unlisted/,
    'this daemon is not on the roster of the peer. It needs a ticket: "hearsay fleet invite".',
    'refused',
  ],
  [new RegExp(HANDSHAKE_STALLED), STALL_REASON],
  [/ECONNREFUSED/, 'nothing listens there. Is the daemon running, and is the port right?'],
  [/EINVAL:? [^\n]*\bfe[89ab][0-9a-f]:/i, LINK_LOCAL],
  [/EAFNOSUPPORT/, NO_FAMILY],
  [/\bEACCES\b|\bEPERM\b/, 'a firewall or a security policy of this machine forbids it.'],
  [/EMFILE|ENFILE/, 'this process has too many open files. Raise its limit (ulimit -n).'],
  [/ENOTFOUND|EAI_AGAIN/, 'no address was found for its name.'],
  [/EHOSTUNREACH|ENETUNREACH|EADDRNOTAVAIL/, 'there is no route to it from this machine.'],
  [
    /does not match expected remote identity/,
    'another peer answers there, not the one in the address.',
  ],
  [
    /Handshake|decrypt|cipher|crypto|authenticate/i,
    'the handshake failed: the peer pretends to have this network key.',
    'network-key',
  ],
  [/does not speak/, 'it is not a hearsay daemon of this version.', 'refused'],
  [/dial self/, 'it is the address of this daemon itself.'],
  [
    /blocked by gater/,
    'that peer is not on the allow list of this daemon, or not on its roster. To add it: "hearsay allow add", or "hearsay fleet invite".',
    'refused',
  ],
  [
    /ECONNRESET|EPIPE|Unexpected EOF|connection closed/i,
    'the peer closed the connection. If it has an allow list or a roster, this daemon may not be on it.',
    'refused',
  ],
  [
    /ETIMEDOUT|timed? ?out|aborted/i,
    'no answer. Is the machine up, and does a firewall block the port?',
  ],
]

const ELSEWHERE = /expected remote identity|dial self/

/** CONNECT_FAILED for a dial to `address` that ended with `error`. */
export function connectFailedError(address: string, error: unknown): HearsayError {
  const { reason } = classifyDialError(error)
  return new HearsayError('CONNECT_FAILED', `cannot connect to ${address}: ${reason}`, {
    cause: error,
  })
}

/** The probable cause of a failed attempt to connect. */
export function classifyDialError(error: unknown): FailureCause {
  const messages = errorMessagesOf(error)
  // A peer may have many addresses, and some lead to other machines, as those of containers do. They are not the reason why
  // it cannot be reached.
  const relevant = messages.filter((message) => !ELSEWHERE.test(message))
  const ofWebSocket = messages.find((message) => message.startsWith(WEBSOCKET_ERROR))
  const text = (relevant.length > 0 ? relevant : messages)
    .filter((message) => !message.startsWith(WEBSOCKET_ERROR))
    .join('; ')
  const [, reason = text, kind = 'unreachable'] =
    CAUSES.find(([pattern]) => pattern.test(text)) ?? []
  // Only the answer of a daemon, at another address, says more than that of a proxy or a web server.
  if (ofWebSocket !== undefined && kind === 'unreachable') {
    return { kind, reason: ofWebSocket.slice(WEBSOCKET_ERROR.length) }
  }
  return { kind, reason, ...(reason === STALL_REASON && { isStalled: true }) }
}

/** The peers that answered a dial in place of the one that it named. */
export function mismatchedPeerIdsOf(error: unknown): string[] {
  return errorMessagesOf(error)
    .flatMap((message) => /identity key (\w+) does not match expected/.exec(message)?.[1] ?? [])
    .filter(isPeerId)
}

/** Whether a connect was answered with a reset, or by a firewall that rejects it. */
export function isRefusal(error: unknown): boolean {
  return ['ECONNREFUSED', 'ECONNRESET'].includes(errorCodeOf(error) ?? '')
}

export function errorMessagesOf(error: unknown): string[] {
  if (error instanceof AggregateError) return error.errors.flatMap(errorMessagesOf)
  if (!(error instanceof Error)) return [String(error)]
  return [
    `${error.name}: ${error.message}`,
    ...(error.cause === undefined ? [] : errorMessagesOf(error.cause)),
  ]
}

const LISTEN_CAUSES: [RegExp, string][] = [
  [
    /EADDRINUSE/,
    'the port is in use. Is another daemon running? Choose another port, or 0 for any free port.',
  ],
  [/EADDRNOTAVAIL/, 'this machine does not have that address.'],
  [/EACCES/, 'not allowed. Ports below 1024 need a privilege; choose a higher one.'],
  [/EAFNOSUPPORT/, NO_FAMILY],
]

/** LISTEN_FAILED, with the addresses that could not be used. */
export function listenFailedError(listen: readonly string[], error: unknown): HearsayError {
  const text = error instanceof Error ? error.message : String(error)
  const failed = listen.filter((address) => text.includes(`${address}: `))
  const isZoneless = /EINVAL/.test(text) && (failed.length > 0 ? failed : listen).some(isLinkLocal)
  const cause = isZoneless
    ? LINK_LOCAL
    : (LISTEN_CAUSES.find(([code]) => code.test(text))?.[1] ?? text)
  return new HearsayError(
    'LISTEN_FAILED',
    `cannot listen on ${(failed.length > 0 ? failed : listen).join(', ')}: ${cause}`,
    { cause: error },
  )
}
