/** Which map a request means: the one in its path, or else that of its token or socket, or else `default`. */
import { unescape } from 'node:querystring'
import type { FastifyRequest } from 'fastify'
import { HearsayError } from '../../errors.ts'
import { splitMapPath } from '../format/map-path.ts'
import { pathOf } from './key-path.ts'

/** The only map that a request may use. */
const confined = new WeakMap<FastifyRequest, string>()

/** The name or pattern in the path of a request. */
export function mapInPath(request: FastifyRequest): string | undefined {
  const { map } = splitMapPath(pathOf(request.originalUrl))
  return map === undefined ? undefined : unescape(map)
}

/** Lets a request use only this map. Returns NO_SUCH_MAP if it names another, whether or not that exists. */
export function confine(
  request: FastifyRequest,
  map: string,
  by: 'token' | 'socket',
): HearsayError | undefined {
  confined.set(request, map)
  const named = mapInPath(request)
  if (named === undefined || named === map) return undefined
  const message = `this ${by} is only for the map ${JSON.stringify(map)}, not for ${JSON.stringify(named)}`
  return new HearsayError('NO_SUCH_MAP', message)
}

export function confinedTo(request: FastifyRequest): string | undefined {
  return confined.get(request)
}
