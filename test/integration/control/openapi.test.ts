/** Compares the API description that the daemon serves with what the daemon does. */
import assert from 'node:assert/strict'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { request, type IncomingMessage } from 'node:http'
import { ControlClient } from '../../../src/control/client/client.ts'
import type { Completeness } from '../../../src/api/daemon.ts'
import { rawRequest, utf8, type Raw } from '../../harness/control.ts'
import { WATCH_KEYS_MAX, daemonWorld, type ControlWorld } from '../../harness/control-worlds.ts'
import { routesOf } from '../../harness/description.ts'
import { until } from '../../harness/waits.ts'

interface Media {
  schema: object
}
interface Response {
  headers?: Record<string, { schema: object }>
  content?: Record<string, Media>
}
interface Operation {
  responses: Record<string, Response>
  requestBody?: { content: Record<string, Media> }
}
interface Description {
  openapi: string
  paths: Record<string, Record<string, Operation>>
  components: { schemas: Record<string, object> }
}

/** A request, the status that it must get, and the route in the description that it belongs to. */
type Case = [route: string, method: string, target: string, status: number, body?: string]

const CASES: Case[] = [
  ['/v1/ready', 'GET', '/v1/ready', 200],
  ['/v1/status', 'GET', '/v1/status', 200],
  ['/v1/last-hour', 'GET', '/v1/last-hour', 200],
  ['/v1/id', 'GET', '/v1/id', 200],
  ['/v1/metrics', 'GET', '/v1/metrics', 200],
  ['/v1/peers', 'GET', '/v1/peers', 200],
  ['/v1/peers', 'POST', '/v1/peers', 200, '{"address":"FAR"}'],
  ['/v1/peers', 'GET', '/v1/peers', 200],
  ['/v1/peers', 'POST', '/v1/peers', 502, '{"address":"NOBODY"}'],
  ['/v1/peers', 'POST', '/v1/peers', 400, '{}'],
  ['/v1/peers/known', 'GET', '/v1/peers/known', 200],
  ['/v1/members', 'GET', '/v1/members', 200],
  ['/v1/leaves', 'GET', '/v1/leaves?problems=true&silent=1000', 200],
  ['/v1/leaves', 'GET', '/v1/leaves?silent=soon', 400],
  ['/v1/network-key', 'GET', '/v1/network-key', 200],
  ['/v1/network-key/reload', 'POST', '/v1/network-key/reload', 409],
  ['/v1/allow', 'GET', '/v1/allow', 200],
  ['/v1/allow', 'POST', '/v1/allow', 409, '{"remove":["OWN_PEER"]}'],
  ['/v1/allow', 'POST', '/v1/allow', 400, '{"everyone":true}'],
  ['/v1/allow', 'POST', '/v1/allow', 200, '{"addLinked":true}'],
  ['/v1/allow', 'GET', '/v1/allow', 200],
  ['/v1/allow', 'DELETE', '/v1/allow', 200],
  ['/v1/roster', 'GET', '/v1/roster', 409],
  ['/v1/roster', 'POST', '/v1/roster', 400, '{"newKey":"perhaps"}'],
  ['/v1/roster/copy', 'GET', '/v1/roster/copy', 409],
  ['/v1/roster/recovery-key', 'POST', '/v1/roster/recovery-key', 400, '{"publicKey":"short"}'],
  ['/v1/roster/review', 'POST', '/v1/roster/review', 409, '{}'],
  ['/v1/roster/admin-key', 'POST', '/v1/roster/admin-key', 409, '{"dryRun":true}'],
  ['/v1/roster/tickets', 'POST', '/v1/roster/tickets', 409, '{"name":"pump-7"}'],
  ['/v1/roster/removals', 'POST', '/v1/roster/removals', 409, '{"member":"pump-7"}'],
  [
    '/v1/roster/grants',
    'POST',
    '/v1/roster/grants',
    409,
    '{"pattern":"*","map":"m","access":"read"}',
  ],
  ['/v1/roster/maps', 'POST', '/v1/roster/maps', 409, '{"name":"m"}'],
  ['/v1/roster/drops', 'POST', '/v1/roster/drops', 409, '{"name":"m"}'],
  ['/v1/roster/resyncs', 'POST', '/v1/roster/resyncs', 409, '{"name":"m"}'],
  ['/v1/maps', 'GET', '/v1/maps', 200],
  ['/v1/views', 'POST', '/v1/views', 200],
  ['/v1/views/{view}', 'DELETE', '/v1/views/unknown', 410],
  ['/v1/removals', 'GET', '/v1/removals', 200],
  ['/v1/removals', 'POST', '/v1/removals', 400, '{"decision":"perhaps"}'],
  ['/v1/removals', 'POST', '/v1/removals', 200, '{"decision":"refuse"}'],
  ['/v1/repair', 'POST', '/v1/repair', 200, '{}'],
  ['/v1/converged', 'GET', '/v1/converged?timeout=10000', 200],
  ['/v1/converged', 'GET', '/v1/converged?timeout=0', 400],
  ['/v1/converged/fleet', 'GET', '/v1/converged/fleet', 200],
  ['/v1/converged/leaves', 'GET', '/v1/converged/leaves?connected=true', 200],
  ['/v1/repair', 'POST', '/v1/repair', 404, '{"peer":"stranger"}'],
  ['/v1/verify', 'POST', '/v1/verify', 200],
  ['/v1/resync', 'POST', '/v1/resync', 400],
  ['/v1/snapshot', 'GET', '/v1/snapshot', 200],
  ['/v1/status', 'GET', '/v1/status', 200],
  ['/v1/keys/{key}', 'PUT', '/v1/keys/plain?ttl=100000', 200, 'value'],
  ['/v1/keys/{key}', 'GET', '/v1/keys/plain', 200],
  ['/v1/keys/{key}', 'HEAD', '/v1/keys/plain', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/%FF', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/%FF?all=true', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/absent', 404],
  ['/v1/keys/{key}', 'GET', '/v1/keys/%zz', 400],
  ['/v1/keys/{key}', 'PUT', '/v1/keys/plain?ttl=0', 400, 'value'],
  ['/v1/keys/{key}', 'DELETE', '/v1/keys/absent', 200],
  ['/v1/keys/{key}', 'PUT', '/v1/keys/waited?wait=1&timeout=20000', 200, 'value'],
  ['/v1/keys/{key}', 'PUT', '/v1/keys/waited?wait=9&timeout=1', 504, 'value'],
  ['/v1/keys/{key}', 'GET', '/v1/keys/waited?max-staleness=60000', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/waited?after=nonsense', 400],
  ['/v1/keys/{key}', 'DELETE', '/v1/keys/waited?wait=1&timeout=20000', 200],
  ['/v1/read', 'POST', '/v1/read', 200, '{"key":"plain"}\n{"keyBase64":"/w=="}'],
  ['/v1/read', 'POST', '/v1/read', 400, '{}'],
  ['/v1/keys', 'GET', '/v1/keys', 200],
  ['/v1/keys', 'GET', '/v1/keys?values=true', 200],
  ['/v1/keys', 'GET', '/v1/keys?limit=0', 400],
  ['/v1/page', 'GET', '/v1/page?values=true&limit=1', 200],
  ['/v1/export', 'GET', '/v1/export', 200],
  ['/v1/members/unknown', 'DELETE', '/v1/members/unknown', 200],
  ['/v1/peers/{peer}', 'DELETE', '/v1/peers/stranger', 404],
  ['/v1/peers/{peer}', 'DELETE', '/v1/peers/PEER_ID', 200],
  [
    '/v1/write',
    'POST',
    '/v1/write',
    200,
    '{"op":"put","key":"a","value":"1"}\n{"op":"delete","key":"b"}\nbad\n',
  ],
  ['/v1/keys/{key}', 'DELETE', '/v1/keys/plain', 200],
  ['/v1/batch', 'POST', '/v1/batch?wait=1&timeout=20000', 200, '{"op":"delete","key":"b"}'],
  ['/v1/batch', 'POST', '/v1/batch', 400, '{"op":"delete","key":"b"}\nbad'],
  ['/v1/append', 'POST', '/v1/append?prefix=', 400, 'one'],
  ['/v1/append', 'POST', '/v1/append?prefix=out/', 200, 'one\ntwo'],
  [
    '/v1/batch',
    'POST',
    '/v1/batch',
    200,
    [
      '{"op":"incr","key":"n","by":5}',
      '{"op":"hset","key":"h","field":"a","value":"1"}',
      '{"op":"hincr","key":"h","fieldBase64":"/w==","by":"-9007199254740993"}',
      '{"op":"sadd","key":"s","member":"a"}',
      '{"op":"zadd","key":"z","member":"a","score":"-inf","greater":true}',
      '{"op":"zincr","key":"z","member":"b","by":0.5}',
      '{"op":"rpush","key":"l","value":"a"}',
      '{"op":"lpush","key":"l","valueBase64":"/w=="}',
      '{"op":"lpop","key":"l"}',
      '{"op":"incrfloat","key":"f","by":"0.1"}',
      `{"op":"expire","key":"s","expiresAt":${Date.UTC(2100, 0)}}`,
    ].join('\n'),
  ],
  ['/v1/batch', 'POST', '/v1/batch', 409, '{"op":"sadd","key":"n","member":"a"}'],
  ['/v1/write', 'POST', '/v1/write', 200, '{"op":"incr","key":"n"}\n{"op":"incr","key":"h"}'],
  ['/v1/keys/{key}', 'GET', '/v1/keys/n', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/n?all=true', 200],
  ['/v1/keys/{key}', 'HEAD', '/v1/keys/h', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/h', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/h?all=true', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/h?all=true&parts=fields', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/h?field=%FF', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/h?field=b', 404],
  ['/v1/keys/{key}', 'GET', '/v1/keys/n?field=b', 409],
  ['/v1/keys/{key}', 'GET', '/v1/keys/s', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/s?member=a', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/s?parts=fields', 409],
  ['/v1/keys/{key}', 'GET', '/v1/keys/s?stop=1', 409],
  ['/v1/keys/{key}', 'GET', '/v1/keys/z?reverse=true', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/z?parts=scores&member=a', 200],
  ['/v1/keys/{key}', 'GET', '/v1/keys/l?start=-1', 200],
  ['/v1/keys', 'GET', '/v1/keys?values=true', 200],
  ['/v1/export', 'GET', '/v1/export', 200],
]

describe('the OpenAPI description', () => {
  let world: ControlWorld
  let description: Description
  let ajv: Ajv2020

  before(async () => {
    world = await daemonWorld()
    const { daemon, far, socketPath } = world
    await far.put(utf8('from far'), utf8('v'))
    // The token of a key that does not exist: it has seen nothing.
    const { token } = await daemon.delete(Buffer.from([255]))
    await daemon.put(Buffer.from([255]), Buffer.from([254]), { expiresAt: Date.now() + 100_000 })
    await daemon.put(Buffer.from([255]), utf8('sibling'), { token })
    description = (await new ControlClient({ socketPath }).openapi()) as unknown as Description
    ajv = new Ajv2020({ strict: false, allErrors: true, coerceTypes: false })
    ajv.addFormat('binary', true)
    ajv.addFormat('byte', /^[A-Za-z0-9+/]*={0,2}$/)
    ajv.addSchema({ $id: 'description', ...description })
  })
  after(() => world.close())

  function check(schema: object, value: unknown, what: string): void {
    // References to components begin at the root of the description.
    const rooted = JSON.parse(JSON.stringify(schema).replaceAll('"#/', '"description#/')) as object
    const validate = ajv.compile(rooted)
    assert.ok(
      validate(value),
      `${what}: ${JSON.stringify(value).slice(0, 300)} ${ajv.errorsText(validate.errors)}`,
    )
  }

  function responseOf(route: string, method: string, status: number): Response {
    const operation = description.paths[route]?.[method.toLowerCase()]
    assert.ok(operation, `${method} ${route} is not described`)
    const range = `${String(status)[0]}XX`
    const response = operation.responses[status] ?? operation.responses[range]
    assert.ok(response, `${method} ${route} ${status} is not described`)
    return response
  }

  function checkAnswer(route: string, method: string, answer: Raw): void {
    const what = `${method} ${route} ${answer.status}`
    const response = responseOf(route, method, answer.status)
    for (const [name, { schema }] of Object.entries(response.headers ?? {})) {
      const text = answer.headers[name.toLowerCase()]
      // Only the response to a request of a session has them.
      if (['Hearsay-Session', 'Hearsay-Behind'].includes(name) && text === undefined) continue
      assert.ok(text !== undefined, `${what}: header ${name} is missing`)
      const number = (schema as { type: string }).type === 'integer'
      check(schema, number ? Number(text) : text, `${what}: header ${name}`)
    }
    const type = String(answer.headers['content-type']).split(';')[0] ?? ''
    const media = response.content?.[type]
    assert.ok(media, `${what}: ${type} is not described`)
    if (method === 'HEAD') return
    const text = String(answer.body)
    if (type === 'application/json') check(media.schema, JSON.parse(text), what)
    else if (type === 'application/x-ndjson') {
      const lines = text.split('\n').filter((line) => line !== '')
      assert.ok(lines.length > 0, `${what}: no lines`)
      for (const line of lines) check(media.schema, JSON.parse(line), what)
    } else check(media.schema, text, what)
  }

  for (const [route, method, target, status, body] of CASES) {
    it(`matches the actual ${status} response to "${method} ${target}"`, async () => {
      const { daemon, far, socketPath, farAddress, nobodyAddress } = world
      const named = body
        ?.replace('OWN_PEER', daemon.peerId)
        .replace('FAR', farAddress)
        .replace('NOBODY', nobodyAddress)
      const answer = await rawRequest(
        socketPath,
        method,
        target.replace('PEER_ID', far.peerId),
        named === undefined ? {} : { body: named },
      )
      assert.equal(answer.status, status, String(answer.body))
      checkAnswer(route, method, answer)
    })
  }

  it('matches the responses of a daemon that is still syncing or may be stale', async () => {
    const { daemon, socketPath } = world
    const states: Completeness[] = [
      { state: 'syncing' },
      { state: 'complete-as-of', asOf: 1_700_000_000_000 },
    ]
    const completeness = daemon.completeness.bind(daemon)
    for (const state of states) {
      daemon.completeness = () => state
      checkAnswer('/v1/ready', 'GET', await rawRequest(socketPath, 'GET', '/v1/ready'))
      checkAnswer('/v1/keys/{key}', 'GET', await rawRequest(socketPath, 'GET', '/v1/keys/absent'))
    }
    daemon.completeness = completeness
  })

  it('matches the events of a watch, and its end', async () => {
    const { daemon, socketPath } = world
    const message = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ socketPath, path: '/v1/watch', agent: false }, resolve).on('error', reject).end()
    })
    let text = ''
    message.on('data', (chunk: Buffer) => (text += String(chunk)))
    await until('the watch has begun', () => text.startsWith('\n'))
    await daemon.put(utf8('told'), Buffer.from([255]))
    await until('a put is told', () => text.includes('"valueBase64":"/w=="'))
    await daemon.delete(utf8('told'))
    await until('a delete is told', () => text.includes('"siblings":[]'))
    // In one step, before the watch can take any of them.
    const many = Array.from({ length: WATCH_KEYS_MAX + 10 }, (_, n) => utf8(`k${n}`))
    await daemon.write(many.map((key) => ({ op: 'put', key, value: key })))
    await until('the watch has ended', () => message.complete)
    assert.match(text, /WATCH_OVERFLOW/)
    const { headers } = message
    checkAnswer('/v1/watch', 'GET', { status: 200, headers, body: Buffer.from(text) })
  })

  // The last request: a daemon stops after it.
  it('matches the actual response to "POST /v1/leave"', async () => {
    checkAnswer('/v1/leave', 'POST', await rawRequest(world.socketPath, 'POST', '/v1/leave'))
  })

  it('describes exactly the routes that this test calls', () => {
    const described = routesOf(description.paths).flatMap(([route, operations]) =>
      Object.keys(operations).map((method) => `${method.toUpperCase()} ${route}`),
    )
    const tried = new Set(CASES.map(([route, method]) => `${method} ${route}`))
      .add('GET /v1/watch')
      .add('POST /v1/leave')
    assert.deepEqual(described.sort(), [...tried].sort())
    assert.equal(description.openapi, '3.1.0')
  })

  it('has a schema that accepts valid write mutations and rejects invalid ones', () => {
    const mutation = description.components.schemas.Mutation
    assert.ok(mutation)
    check(mutation, { op: 'put', key: 'a', valueBase64: '/w==', expiresAt: 5, token: 't' }, 'put')
    check(mutation, { op: 'delete', keyBase64: '/w==' }, 'delete')
    for (const bad of [
      { op: 'put', key: 'a' },
      { op: 'delete', key: 'a', keyBase64: 'YQ==' },
      { op: 'delete', key: 'a', value: 'b' },
    ]) {
      assert.throws(() => check(mutation, bad, 'bad'), { name: 'AssertionError' })
    }
  })
})
