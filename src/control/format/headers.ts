/** Names and values of headers that the server and the client share. */
import type { IncomingHttpHeaders } from 'node:http'
import type { Completeness, DaemonMap, KeyRange } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'

/** On every response: the version of this program. A response without it does not come from hearsay. */
export const VERSION_HEADER = 'hearsay-version'
/** On every answer about the map. */
export const COMPLETENESS_HEADER = 'hearsay-completeness'
/** On every answer about the map: whether the writes of other daemons show whole and in order. */
const ORDER_HEADER = 'hearsay-order'
/** On every response of a daemon that was removed from its fleet: `REMOVED_FROM_FLEET`. */
export const WARNING_HEADER = 'hearsay-warning'
/** On a read with `after`: how many changes its token names. With 0, nothing was awaited. */
export const AWAITED_HEADER = 'hearsay-awaited'
/** On a request: `new` or a session token, and perhaps `; timeout=MS`. Its response then has the next token. */
export const SESSION_HEADER = 'hearsay-session'
/** On a read of a session: if the daemon cannot catch up, it answers with what it has. */
export const ALLOW_BEHIND_HEADER = 'hearsay-allow-behind'
/** The same for a write, which may then leave a sibling beside an earlier write of the session. */
export const ALLOW_WRITE_BEHIND_HEADER = 'hearsay-allow-write-behind'
/** On the answer to either: the daemon may have lacked what the session has written or seen. */
export const BEHIND_HEADER = 'hearsay-behind'
/** On a request of a session: a stream whose header has an open position ends with the exact token, since proxies drop trailers. */
export const TOKEN_IN_BODY_HEADER = 'hearsay-token-in-body'
/** How that last line begins. The server begins no other line like this. */
export const TOKEN_LINE_START = '{"session":'
/** On a write with `wait`: the interim response 102 says that it is applied here, and now waits for peers. */
export const APPLIED_HEADER = 'hearsay-report-applied'
/** How many siblings the key has. */
export const SIBLINGS_HEADER = 'hearsay-siblings'
/** The winner's timestamp: milliseconds, a dot, and the tick within that millisecond. */
export const TIME_HEADER = 'hearsay-time'
/** The winner's dot: actor, a colon, counter. */
export const DOT_HEADER = 'hearsay-dot'
export const KIND_HEADER = 'hearsay-kind'
/** The rank of a member of a sorted set. */
export const RANK_HEADER = 'hearsay-rank'
/** How many elements a collection has. */
export const SIZE_HEADER = 'hearsay-size'
/** On an export: whether it is that of a range. The client of 0.9.0 refuses a part without it. */
export const PARTIAL_HEADER = 'hearsay-partial'
export const WRITER_HEADER = 'hearsay-writer'
export const EXPIRES_HEADER = 'hearsay-expires-at'

/** On the answer to a put with an expiry, if the clock of the machine may be wrong: the reason. */
export const CLOCK_DOUBT_HEADER = 'hearsay-clock-doubt'

/**
 * A stream in HTTP/1.0 ends with its connection, so a crash of the daemon looks like the end, also
 * to the client of a proxy that speaks HTTP/1.0, as nginx does by default. If such a request has
 * this header, the response has it too, and its body ends with END_MARKER, which no JSON contains.
 */
export const END_MARKER_HEADER = 'hearsay-end-marker'
export const END_MARKER = '\x04'

/**
 * The path of a request as its client has sent it. A proxy that normalizes paths turns the key
 * `a/../b` into `b`; with this header, the daemon rejects such a request.
 */
export const SENT_PATH_HEADER = 'hearsay-path'

/** On a stream whose reader waits for each line. By default nginx would fill a buffer first. */
export const UNBUFFERED = { 'x-accel-buffering': 'no' }

export const NDJSON = 'application/x-ndjson'
export const EVENT_STREAM = 'text/event-stream'
export const BYTES = 'application/octet-stream'

const AS_OF = 'complete-as-of='

export function formatSyncStateHeader(completeness: Completeness): string {
  return completeness.state === 'complete-as-of' ? AS_OF + completeness.asOf : completeness.state
}

/** The headers of every answer about the map: its completeness, and the order of writes. */
export function buildReplicaStateHeaders(
  map: Pick<DaemonMap, 'completeness' | 'order'>,
): Record<string, string> {
  return {
    [COMPLETENESS_HEADER]: formatSyncStateHeader(map.completeness()),
    [ORDER_HEADER]: map.order(),
  }
}

/** Undefined for a text that no daemon of this version sends. */
export function parseSyncStateHeader(text: string | undefined): Completeness | undefined {
  if (text === 'complete' || text === 'syncing') return { state: text }
  if (text?.startsWith(AS_OF) !== true) return undefined
  const asOf = Number(text.slice(AS_OF.length))
  return Number.isSafeInteger(asOf) ? { state: 'complete-as-of', asOf } : undefined
}

/** Whether the export of this range is less than the whole map. */
export function isKeyRangeRestricted({ prefix, from, before }: KeyRange): boolean {
  return (prefix?.length ?? 0) > 0 || (from ?? before) !== undefined
}

export function etag(token: string): string {
  return `"${token}"`
}

/** HTTP headers that make a write depend on the current value. */
const CONDITIONS = ['if-none-match', 'if-unmodified-since'] as const

/** Refuses conditional writes: one that ignored its condition would replace the value that it should protect. Throws BAD_REQUEST. */
export function rejectConditionalHeaders(headers: IncomingHttpHeaders): void {
  const name = CONDITIONS.find((condition) => headers[condition] !== undefined)
  if (name === undefined) return
  throw new HearsayError(
    'BAD_REQUEST',
    `${name}: ${headers[name]}: a write cannot depend on the current value, because another daemon may write the key at the same ` +
      'time. Write without this header, and then read the key to see concurrent values',
  )
}

/**
 * The token of an If-Match header, with or without quotes. If-Match means less here than in HTTP: it names the values that
 * the writer has seen. The write never fails because the key has changed since. A proxy that
 * compresses a response makes its ETag weak, which names the same values.
 */
export function parseIfMatch(text: string | undefined): { token?: string } {
  if (text === undefined) return {}
  const token = /^(?:W\/)?"(.*)"$/.exec(text)?.[1] ?? text
  if (token === '' || /["*,\s]/.test(token) || token.startsWith('W/')) {
    throw new HearsayError(
      'BAD_TOKEN',
      `If-Match must be one version token, taken from an ETag, not ${JSON.stringify(text)}`,
    )
  }
  return { token }
}
