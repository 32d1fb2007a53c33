/** Which routes a read-only socket and a bearer token may use. A route that is not listed is refused, so a new one is closed. */
import type { FastifyRequest } from 'fastify'
import type { TokenFile } from '../../config/config.ts'
import { HearsayError } from '../../errors.ts'
import { KEY_ROUTE, pathOf } from './key-path.ts'

/** For GET and HEAD. `/v1/snapshot` is left out: it copies the daemon's own records too, and pins files of the store. */
const READS = new Set([
  KEY_ROUTE,
  '/v1/keys',
  '/v1/export',
  '/v1/watch',
  '/v1/ready',
  '/v1/status',
  '/v1/last-hour',
  '/v1/id',
  '/v1/metrics',
  '/v1/converged',
  '/v1/converged/fleet',
  '/v1/maps',
  '/v1/members',
  '/v1/peers',
  '/v1/openapi.json',
])

/** Reads that belong to administration. A read-only socket answers them, and the TCP port does not. */
const ADMINISTRATION_READS = new Set([
  '/v1/peers/known',
  '/v1/roster',
  '/v1/allow',
  '/v1/network-key',
  '/v1/removals',
])

/** What a token with `access: write` may do besides reading. */
const WRITES = new Set([
  `PUT ${KEY_ROUTE}`,
  `DELETE ${KEY_ROUTE}`,
  'POST /v1/batch',
  'POST /v1/write',
])

/** The READ_ONLY error, unless the route of the request only reads. */
export function readOnlyRefusal(request: FastifyRequest): HearsayError | undefined {
  if (isRead(request, READS) || isRead(request, ADMINISTRATION_READS)) return undefined
  const message = `this socket is read-only, and does not accept ${nameOf(request)}: use the daemon's main socket`
  return new HearsayError('READ_ONLY', message)
}

/** The READ_ONLY or NEEDS_SOCKET error, unless a token with this access may use the route of the request. */
export function tokenRefusal(
  request: FastifyRequest,
  access: TokenFile['access'],
): HearsayError | undefined {
  if (isRead(request, READS)) return undefined
  if (!WRITES.has(`${request.method} ${request.routeOptions.url}`)) {
    const message = `${nameOf(request)} is administration, which no token allows: it needs the unix socket, on the machine of the daemon`
    return new HearsayError('NEEDS_SOCKET', message)
  }
  if (access === 'write') return undefined
  const message = `this token is read-only, and does not allow ${nameOf(request)}: use one with write access`
  return new HearsayError('READ_ONLY', message)
}

function isRead({ method, routeOptions }: FastifyRequest, routes: Set<string>): boolean {
  return (method === 'GET' || method === 'HEAD') && routes.has(routeOptions.url ?? '')
}

function nameOf({ method, originalUrl }: FastifyRequest): string {
  return `${method} ${pathOf(originalUrl).split('?', 1)[0]}`
}
