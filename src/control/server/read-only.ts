/** What a socket with `access: read` answers. A route that is not listed is refused, so a new one is closed by default. */
import type { FastifyRequest } from 'fastify'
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
  '/v1/members',
  '/v1/peers',
  '/v1/peers/known',
  '/v1/roster',
  '/v1/allow',
  '/v1/network-key',
  '/v1/removals',
  '/v1/openapi.json',
])

/** The READ_ONLY error, unless the route of the request only reads. */
export function readOnlyRefusal(request: FastifyRequest): HearsayError | undefined {
  const { method, routeOptions, originalUrl } = request
  if ((method === 'GET' || method === 'HEAD') && READS.has(routeOptions.url ?? '')) return undefined
  const [path] = pathOf(originalUrl).split('?', 1)
  const message = `this socket is read-only, and does not accept ${method} ${path}: use the daemon's main socket`
  return new HearsayError('READ_ONLY', message)
}
