/**
 * Keys in paths.
 *
 * Routers decode paths as UTF-8 and split them at slashes, but a key may be any bytes. So every path below `/v1/keys/` is
 * changed to the pattern of its route before routing, and the key is read from the original path. So is the map.
 */
import type { IncomingMessage } from 'node:http'
import type { FastifyRequest } from 'fastify'
import { lengthWithoutDbPrefix } from '../../core/items/key-length.ts'
import { HearsayError } from '../../errors.ts'
import { latin1Of } from '../../util/latin1.ts'
import { KEY_BYTES_MAX } from '../../api/limits.ts'
import { SENT_PATH_HEADER } from '../format/headers.ts'
import { splitMapPath } from '../format/map-path.ts'
import { percentDecode } from '../format/percent.ts'
import { KEY_ROUTE } from '../format/routes.ts'

const KEYS = '/v1/keys/'

/** A server must also accept a whole URL in place of the path (RFC 9112, section 3.2.2). */
const ORIGIN = /^[a-z][a-z0-9+.-]*:\/\/[^/?#]*/i

export function rewriteKeyPath(request: IncomingMessage): string {
  const target = splitMapPath(stripOrigin(request.url ?? '/')).path
  if (extractKeyFromPath(target) === undefined) return target
  const query = target.indexOf('?')
  return query === -1 ? KEY_ROUTE : KEY_ROUTE + target.slice(query)
}

/** The path of a request target, with its query. */
export function stripOrigin(url: string): string {
  if (url.startsWith('/')) return url
  const path = url.replace(ORIGIN, '')
  return path === '' || path.startsWith('?') ? `/${path}` : path
}

/** Everything after `/v1/keys/`, unchanged; undefined for other paths. The part before may be escaped, too. */
function extractKeyFromPath(target: string): string | undefined {
  if (target.startsWith(KEYS)) return target.slice(KEYS.length)
  const [, before, key] = /^(\/[^/?]*\/[^/?]*\/)([^]*)$/.exec(target) ?? []
  if (before?.includes('%') !== true) return undefined
  const plain = before.replaceAll(/%[0-9a-f]{2}/gi, (byte) =>
    String.fromCharCode(Number.parseInt(byte.slice(1), 16)),
  )
  return plain === KEYS ? key : undefined
}

function decodeKey(url: string): Uint8Array {
  const [path = ''] = splitMapPath(stripOrigin(url)).path.split('?', 1)
  return percentDecode(extractKeyFromPath(path) ?? '', 'key')
}

/** The key that the path of a request names. Throws EMPTY_KEY, KEY_TOO_LARGE, BAD_REQUEST. */
export function parseRequestKey(request: FastifyRequest): Uint8Array {
  const key = decodeKey(request.originalUrl)
  const sentPath = request.headers[SENT_PATH_HEADER]
  // Normalization only shortens a key. A proxy may add a prefix on purpose.
  if (typeof sentPath === 'string' && key.length < decodeKey(sentPath).length) {
    throw new HearsayError(
      'BAD_REQUEST',
      'a proxy has changed the key by normalizing the path. In nginx, give proxy_pass no path',
    )
  }
  if (key.length === 0) {
    throw new HearsayError('EMPTY_KEY', 'the key is empty; a key has at least one byte')
  }
  const length = key.length <= KEY_BYTES_MAX ? key.length : lengthWithoutDbPrefix(latin1Of(key))
  if (length <= KEY_BYTES_MAX) return key
  throw new HearsayError(
    'KEY_TOO_LARGE',
    `the key is ${length} bytes long; at most ${KEY_BYTES_MAX} are allowed`,
  )
}
