/** Every refusal of a request names what the caller sent. This is tested on every route of the description. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'

import { VERSION } from '../../../src/version.ts'
import type { RawOptions } from '../../harness/control.ts'
import { routesOf } from '../../harness/description.ts'
import { describeOneMap } from '../../harness/each-map.ts'

interface Schema {
  type?: string
  enum?: string[]
  minimum?: number
}
interface Parameter {
  name: string
  in: string
  required?: boolean
  schema: Schema
}
interface Operation {
  parameters?: Parameter[]
}
interface Asked {
  method: string
  route: string
  parameters: Parameter[]
}

/** Routes that accept unknown parameters: probes and scrapers add their own. */
const TAKES_ANY_NAME = /^\/v1\/(?!keys|watch|converged|batch)/

describeOneMap('control API: error responses', (served) => {
  let asked: Asked[]

  before(async () => {
    const { paths } = (await served.client.openapi()) as unknown as {
      paths: Record<string, Record<string, Operation>>
    }
    asked = routesOf(paths).flatMap(([route, operations]) =>
      Object.entries(operations)
        .filter(([method]) => method !== 'head')
        .map(([method, { parameters = [] }]) => ({
          method: method.toUpperCase(),
          route: route.replaceAll(/\{\w+\}/g, 'some'),
          parameters: parameters.filter((one) => one.in === 'query'),
        })),
    )
  })

  async function refusal(method: string, target: string, options: RawOptions = {}) {
    const { status, body } = await served.raw(method, target, options)
    assert(status >= 400 && status < 500, `${method} ${target}: ${status}`)
    return (JSON.parse(body.toString()) as { message: string }).message
  }

  const word = fc.stringMatching(/^[a-zA-Z][\w.-]{0,12}$/)

  it('name an unknown parameter', async () => {
    await fc.assert(
      fc.property(word, fc.nat(), async (name, pick) => {
        const strict = asked.filter(({ route }) => !TAKES_ANY_NAME.test(route))
        const { method, route, parameters } = strict[pick % strict.length]!
        if (parameters.some((one) => one.name === name)) return
        const message = await refusal(method, `${route}?${name}=1`)
        assert(message.startsWith(`unknown parameter ${name}; `), message)
      }),
      { seed: 26, numRuns: 60 },
    )
  })

  it('name the parameter that has a wrong value, and the value', async () => {
    for (const { method, route, parameters } of asked) {
      const needed = parameters
        .filter(({ required, schema }) => required === true && schema.type === 'string')
        .map(({ name }) => `${name}=some&`)
        .join('')
      for (const { name, schema } of parameters) {
        if (schema.type === 'string') continue
        for (const value of ['soon', '-1', '1.5', '']) {
          // Ranks count from the end if they are negative.
          if (value === '-1' && (name === 'start' || name === 'stop')) continue
          const message = await refusal(method, `${route}?${needed}${name}=${value}`)
          const found = value === '' ? 'nothing' : value
          assert(message.startsWith(`${name}: expected `), message)
          assert(message.endsWith(`, found ${found}`), message)
        }
      }
    }
  })

  it('quote the method and the path verbatim', async () => {
    const routes = [...new Set(asked.map(({ route }) => route))]
    await fc.assert(
      fc.property(word, fc.nat(), fc.boolean(), async (name, pick, known) => {
        const route = routes[pick % routes.length]!
        const path = known ? route : `/v1/${name}/${name}/x`
        const message = await refusal('PATCH', path, { body: name })
        const expected = known ? `${path} does not accept PATCH; ` : `there is no ${path}; `
        assert(message.startsWith(expected), message)
      }),
      { seed: 26, numRuns: 60 },
    )
  })

  it('have an error code, an HTTP status, and a message that says what was expected', async () => {
    const cases: [string, string, number, RegExp, string?][] = [
      ['GET', '/', 404, /openapi/],
      ['GET', '/v2/keys', 404, /\/v2\/keys/],
      ['GET', '/v1/keyz?x=1', 404, /\/v1\/keyz/],
      ['GET', '/%zz', 400, /./],
      ['POST', '/v1/keys/k', 405, /GET.*PUT.*DELETE/],
      ['DELETE', '/v1/status', 405, /GET/],
      ['PATCH', '/v1/peers', 405, /GET, POST/],
      ['POST', '/v1/peers', 400, /./, 'not json'],
      ['POST', '/v1/peers', 400, /address/, '{}'],
      ['POST', '/v1/peers', 400, /./, '{"address":"/memory/x","extra":1}'],
      ['POST', '/v1/peers', 400, /./, '[]'],
      ['POST', '/v1/peers', 413, /./, `{"address":"${'x'.repeat(20_000)}"}`],
      ['POST', '/v1/repair', 400, /./, '"peer"'],
    ]
    for (const [method, target, status, message, body] of cases) {
      const answer = await served.raw(method, target, body === undefined ? {} : { body })
      const what = `${method} ${target} ${body?.slice(0, 40)}`
      assert.equal(answer.status, status, what)
      const error = JSON.parse(String(answer.body)) as { code: string; message: string }
      assert.deepEqual(Object.keys(error), ['code', 'message'], what)
      assert.equal(error.code, 'BAD_REQUEST', what)
      assert.match(error.message, message, what)
      assert.equal(answer.headers['hearsay-version'], VERSION, what)
    }
    assert.equal((await served.raw('POST', '/v1/keys/k')).headers.allow, 'GET, HEAD, PUT, DELETE')
  })
})
