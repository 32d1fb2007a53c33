/** Which routes a read-only socket, the socket of one map and a bearer token may use, by `access` in `format/routes.ts`. */
import type { FastifyRequest } from 'fastify'
import type { TokenFile } from '../../config/config.ts'
import { HearsayError } from '../../errors.ts'
import { stripOrigin } from './key-path.ts'
import { restrictToMap } from './map-choice.ts'
import { rowOf } from './route-rows.ts'

/** The READ_ONLY error, unless the route of the request only reads. */
export function checkReadOnlyAccess(request: FastifyRequest): HearsayError | undefined {
  if (isRead(request) || rowOf(request)?.access === 'inspect') return undefined
  const message = `this socket is read-only, and does not accept ${methodAndPath(request)}: use the daemon's main socket`
  return new HearsayError('READ_ONLY', message)
}

/** The NO_SUCH_MAP or NEEDS_SOCKET error, unless the socket of this map may serve the request. */
export function checkMapSocketAccess(
  request: FastifyRequest,
  map: string,
): HearsayError | undefined {
  if (isRead(request) || isWrite(request)) return restrictToMap(request, map, 'socket')
  const message = `${methodAndPath(request)} is administration, and this socket is only for the map ${map}: use the daemon's main socket`
  return new HearsayError('NEEDS_SOCKET', message)
}

/** The NO_SUCH_MAP, READ_ONLY or NEEDS_SOCKET error, unless a token with these rights may use the route of the request. */
export function checkTokenAccess(
  request: FastifyRequest,
  { access, map }: Required<Omit<TokenFile, 'file'>>,
): HearsayError | undefined {
  if (isRead(request) || (access === 'write' && isWrite(request)))
    return restrictToMap(request, map, 'token')
  if (!isWrite(request)) {
    const message = `${methodAndPath(request)} is administration, which no token allows: it needs the unix socket, on the machine of the daemon`
    return new HearsayError('NEEDS_SOCKET', message)
  }
  const message = `this token is read-only, and does not allow ${methodAndPath(request)}: use one with write access`
  return new HearsayError('READ_ONLY', message)
}

function isRead(request: FastifyRequest): boolean {
  return rowOf(request)?.access === 'read'
}

function isWrite(request: FastifyRequest): boolean {
  return rowOf(request)?.access === 'write'
}

function methodAndPath({ method, originalUrl }: FastifyRequest): string {
  return `${method} ${stripOrigin(originalUrl).split('?', 1)[0]}`
}
