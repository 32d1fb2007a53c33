/** Ties the routes of the server to their rows in `format/routes.ts`. */
import assert from 'node:assert/strict'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { routeOf, scopeOfPath } from '../format/routes.ts'
import type { Route } from '../format/routes.ts'

/** Undefined for a request that has reached no route. */
export function rowOf({ method, routeOptions }: FastifyRequest): Route | undefined {
  return routeOf(method, routeOptions.url)
}

/**
 * Makes the registration of a route throw unless the table describes it. Without a row, a client of a named map would send the
 * request to `default`, and without its session.
 */
export function requireRows(
  scope: FastifyInstance,
  { hasSessions }: { hasSessions: boolean },
): void {
  scope.addHook('onRoute', ({ url, method: methods }) => {
    for (const method of [methods].flat()) {
      const [name, row] = [`${method} ${url}`, routeOf(method, url)]
      assert(row !== undefined, `${name} has no row in src/control/format/routes.ts`)
      assert(
        row.scope === scopeOfPath(url),
        `${name} must have the scope of the paths that begin like it`,
      )
      assert(
        hasSessions || row.scope !== 'keys',
        `${name} is about keys: list it in MAP_ROUTES of server.ts`,
      )
    }
  })
}
