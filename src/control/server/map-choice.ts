/** Which map a request means: the one in its path, or else that of its token or socket, or else `default`. */
import { unescape } from 'node:querystring'
import type { FastifyRequest, onRequestHookHandler } from 'fastify'
import { HearsayError } from '../../errors.ts'
import { splitMapPath } from '../format/map-path.ts'
import { stripOrigin } from './key-path.ts'
import { rowOf } from './route-rows.ts'

/** The only map that a request may use. */
const permittedMapByRequest = new WeakMap<FastifyRequest, string>()

/** The name or pattern in the path of a request. */
export function mapInPath(request: FastifyRequest): string | undefined {
  const { map } = splitMapPath(stripOrigin(request.originalUrl))
  return map === undefined ? undefined : unescape(map)
}

/** Lets a request use only this map. Returns NO_SUCH_MAP if it names another, whether or not that exists. */
export function restrictToMap(
  request: FastifyRequest,
  map: string,
  by: 'token' | 'socket',
): HearsayError | undefined {
  permittedMapByRequest.set(request, map)
  const named = mapInPath(request)
  if (named === undefined || named === map) return undefined
  const message = `this ${by} is only for the map ${JSON.stringify(map)}, not for ${JSON.stringify(named)}`
  return new HearsayError('NO_SUCH_MAP', message)
}

export function onlyPermittedMapOf(request: FastifyRequest): string | undefined {
  return permittedMapByRequest.get(request)
}

/** Settles when a map is no longer being opened; without a name, all. Undefined if none is. */
export type MapOpening = (map?: string) => Promise<void> | undefined

/**
 * The sockets open before the named maps. This hook holds a request until the maps of its answer
 * are open, so that no client misses a map, or gets a partial list. It must run after `restrictToMap`.
 */
export function createWaitForOpenMapsHook(
  opening: MapOpening,
  socketMap: string,
): onRequestHookHandler {
  return (request, _reply, proceed) => {
    const { scope = 'daemon', awaitsMaps } = rowOf(request) ?? {}
    if (awaitsMaps === 'none') return proceed()
    const map = mapInPath(request) ?? onlyPermittedMapOf(request) ?? socketMap
    const isOfOne = scope !== 'daemon' && awaitsMaps !== 'all' && !map.endsWith('*')
    const opened = isOfOne ? opening(map) : opening()
    if (opened === undefined) proceed()
    else opened.then(() => proceed(), proceed)
  }
}
