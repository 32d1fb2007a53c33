/** A path chooses its map: `/v1/maps/NAME/keys` is `/v1/keys` of that map (N7 map-routing). */
import { scopeOfPath } from './routes.ts'

const MAPS = '/v1/maps/'

export function isMapScopedPath(path: string): boolean {
  return scopeOfPath(path) !== 'daemon'
}

/** Whether the route reads or writes keys, and so takes part in a session. */
export function isSessionPath(path: string): boolean {
  return scopeOfPath(path) === 'keys'
}

/** The path of a request for this map. That of a request for the daemon stays as it is. */
export function scopePathToMap(map: string, path: string): string {
  return isMapScopedPath(path) ? MAPS + encodeURIComponent(map) + path.slice('/v1'.length) : path
}

/** The reverse of `scopePathToMap`. `map` is still percent-encoded, and undefined if the path names none. */
export function splitMapPath(path: string): { map: string | undefined; path: string } {
  const end = path.startsWith(MAPS) ? path.indexOf('/', MAPS.length) : -1
  const rest = end === -1 ? '' : `/v1${path.slice(end)}`
  return isMapScopedPath(rest)
    ? { map: path.slice(MAPS.length, end), path: rest }
    : { map: undefined, path }
}
