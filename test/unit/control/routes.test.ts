/** The table of routes: the server registers nothing else, and a client finds the row of each request. */
import assert from 'node:assert/strict'
import fastify from 'fastify'
import { isSessionPath, scopePathToMap } from '../../../src/control/format/map-path.ts'
import { findRoute, ROUTES } from '../../../src/control/format/routes.ts'
import { requireRows } from '../../../src/control/server/route-rows.ts'

describe('the table of routes', () => {
  const register = (path: string, hasSessions: boolean): void => {
    const app = fastify()
    requireRows(app, { hasSessions })
    app.get(path, () => 'answer')
  }

  it('refuses a route without a row', () => {
    register('/v1/export', true)
    assert.throws(() => register('/v1/count', true), /GET \/v1\/count has no row/)
  })

  it('refuses a route about keys that would ignore sessions', () => {
    register('/v1/status', false)
    assert.throws(() => register('/v1/export', false), /is about keys/)
  })

  it('gives each request of a client its row, its map and its session', () => {
    for (const [name, row] of ROUTES) {
      const [method = '', pattern = ''] = name.split(' ')
      const path = `${pattern.replace(':key', 'a/b').replace(/:\w+/, 'x')}?timeout=1`
      assert.equal(findRoute(method, path), row, name)
      const inMap = row.scope === 'daemon' ? path : path.replace('/v1', '/v1/maps/orders')
      assert.equal(scopePathToMap('orders', path), inMap, name)
      assert.equal(isSessionPath(path), row.scope === 'keys', name)
    }
    assert.equal(findRoute('GET', '/v1/nothing'), undefined)
  })
})
