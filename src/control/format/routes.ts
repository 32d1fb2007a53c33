/**
 * What each route of the HTTP API is. The server, the client and the OpenAPI document all read this table, and the server refuses to
 * register a route that has no row. docs/internals/extending.md#add-an-http-route has the steps for a new one.
 */

export interface Route {
  /**
   * Who may use it, besides the main socket:
   * - `read`: every token and socket.
   * - `write`: a token with `access: write`, and the socket of one map.
   * - `inspect`: a read-only socket that is not confined to a map.
   * - `admin`: nobody else.
   */
  access: 'read' | 'write' | 'inspect' | 'admin'
  /**
   * What it is about. Routes whose paths begin with the same word after `/v1/` have the same scope.
   * - `keys`: the keys of one map. It also exists below `/v1/maps/NAME`, and takes part in a session.
   * - `map`: the state of one map. It also exists below `/v1/maps/NAME`.
   * - `daemon`: the whole daemon. A client of one map gets only what `server/map-scoped-status.ts` lets through.
   */
  scope: 'keys' | 'map' | 'daemon'
  /** It reads keys at one moment, so it takes the parameter `view`, and a client can refuse it during a first sync. */
  takesView?: true
  /** It goes on reading the map after its headers are sent, so its exact session token is in the trailer. */
  streams?: true
  /** The named maps that must be open before it is served. If absent, its own map, or for a route of the daemon all. */
  awaitsMaps?: 'none' | 'all'
}

/** The key is the rest of the path, and can contain slashes. */
export const KEY_ROUTE = '/v1/keys/:key'

const ROWS: Record<`${'GET' | 'PUT' | 'POST' | 'DELETE'} /v1/${string}`, Route> = {
  [`GET ${KEY_ROUTE}`]: { access: 'read', scope: 'keys', takesView: true },
  [`PUT ${KEY_ROUTE}`]: { access: 'write', scope: 'keys' },
  [`DELETE ${KEY_ROUTE}`]: { access: 'write', scope: 'keys' },
  'GET /v1/keys': { access: 'read', scope: 'keys', takesView: true, streams: true },
  'GET /v1/page': { access: 'read', scope: 'keys', takesView: true, streams: true },
  'GET /v1/export': { access: 'read', scope: 'keys', takesView: true, streams: true },
  'POST /v1/read': { access: 'read', scope: 'keys', takesView: true },
  'GET /v1/watch': { access: 'read', scope: 'keys', streams: true },
  'POST /v1/views': { access: 'read', scope: 'keys' },
  'DELETE /v1/views/:view': { access: 'read', scope: 'keys' },
  'POST /v1/append': { access: 'write', scope: 'keys' },
  'POST /v1/batch': { access: 'write', scope: 'keys' },
  'POST /v1/write': { access: 'write', scope: 'keys' },

  'GET /v1/ready': { access: 'read', scope: 'map' },
  // The status is about one map, but also counts the others.
  'GET /v1/status': { access: 'read', scope: 'map', awaitsMaps: 'all' },
  'GET /v1/converged': { access: 'read', scope: 'map' },
  'GET /v1/converged/fleet': { access: 'read', scope: 'map' },
  'GET /v1/converged/leaves': { access: 'read', scope: 'map' },
  'GET /v1/removals': { access: 'inspect', scope: 'map' },
  'POST /v1/removals': { access: 'admin', scope: 'map' },
  'POST /v1/repair': { access: 'admin', scope: 'map' },
  'POST /v1/resync': { access: 'admin', scope: 'map' },
  'POST /v1/verify': { access: 'admin', scope: 'map' },
  // A snapshot copies the daemon's own records too, and pins files of the store.
  'GET /v1/snapshot': { access: 'admin', scope: 'map' },

  'GET /v1/id': { access: 'read', scope: 'daemon', awaitsMaps: 'none' },
  'GET /v1/openapi.json': { access: 'read', scope: 'daemon', awaitsMaps: 'none' },
  'GET /v1/last-hour': { access: 'read', scope: 'daemon' },
  'GET /v1/metrics': { access: 'read', scope: 'daemon' },
  'GET /v1/maps': { access: 'read', scope: 'daemon' },
  'GET /v1/leaves': { access: 'inspect', scope: 'daemon' },
  'GET /v1/members': { access: 'read', scope: 'daemon', awaitsMaps: 'none' },
  'DELETE /v1/members/unknown': { access: 'admin', scope: 'daemon' },
  'POST /v1/leave': { access: 'admin', scope: 'daemon' },
  'GET /v1/peers': { access: 'read', scope: 'daemon' },
  'POST /v1/peers': { access: 'admin', scope: 'daemon' },
  'GET /v1/peers/known': { access: 'inspect', scope: 'daemon' },
  'DELETE /v1/peers/:peer': { access: 'admin', scope: 'daemon' },
  'GET /v1/allow': { access: 'inspect', scope: 'daemon' },
  'POST /v1/allow': { access: 'admin', scope: 'daemon' },
  'DELETE /v1/allow': { access: 'admin', scope: 'daemon' },
  'GET /v1/network-key': { access: 'inspect', scope: 'daemon' },
  'POST /v1/network-key/reload': { access: 'admin', scope: 'daemon' },
  'GET /v1/roster': { access: 'inspect', scope: 'daemon' },
  'POST /v1/roster': { access: 'admin', scope: 'daemon' },
  'GET /v1/roster/copy': { access: 'inspect', scope: 'daemon' },
  'POST /v1/roster/recovery-key': { access: 'admin', scope: 'daemon' },
  'POST /v1/roster/admin-key': { access: 'admin', scope: 'daemon' },
  'POST /v1/roster/review': { access: 'admin', scope: 'daemon' },
  'POST /v1/roster/tickets': { access: 'admin', scope: 'daemon' },
  'POST /v1/roster/removals': { access: 'admin', scope: 'daemon' },
  'POST /v1/roster/grants': { access: 'admin', scope: 'daemon' },
  'POST /v1/roster/maps': { access: 'admin', scope: 'daemon' },
  'POST /v1/roster/drops': { access: 'admin', scope: 'daemon' },
  'POST /v1/roster/resyncs': { access: 'admin', scope: 'daemon' },
}

/** By method and pattern, such as `DELETE /v1/views/:view`. */
export const ROUTES: ReadonlyMap<string, Route> = new Map(Object.entries(ROWS))

/** The row of a pattern as the server registers it. HEAD has the row of GET. */
export function routeOf(method: string, pattern: string | undefined): Route | undefined {
  return ROUTES.get(`${method === 'HEAD' ? 'GET' : method} ${pattern}`)
}

/** The row of a request as a client sends it: with the value of a last parameter, and perhaps a query. */
export function findRoute(method: string, target: string): Route | undefined {
  const [path = ''] = target.split('?', 1)
  const prefixed = WITH_PARAMETER.filter((one) => path.startsWith(one.split(':', 1)[0]!))
  return [path, ...prefixed].map((one) => routeOf(method, one)).find((row) => row !== undefined)
}

const patternOf = (name: string): string => name.slice(name.indexOf(' ') + 1)
const firstWordOf = (path: string): string | undefined => /^\/v1\/([^/?]*)/.exec(path)?.[1]

const WITH_PARAMETER = [...ROUTES.keys()].map(patternOf).filter((one) => one.includes(':'))
const SCOPE_BY_WORD = new Map(
  [...ROUTES].map(([name, { scope }]) => [firstWordOf(patternOf(name)), scope]),
)

/** The scope of a path, whatever the method. The server needs it before routing, to take the map out of the path. */
export function scopeOfPath(path: string): Route['scope'] {
  return SCOPE_BY_WORD.get(firstWordOf(path)) ?? 'daemon'
}
