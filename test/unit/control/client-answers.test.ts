/** What a client sends for each call, and what it makes of good and bad answers. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import path from 'node:path'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { readBody, connectionError } from '../../../src/control/client/http.ts'
import { ControlClient } from '../../../src/control/client/client.ts'
import { ANSWER_BYTES_MAX } from '../../../src/control/format/limits.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { ScriptedSocket } from '../../harness/scripted-socket.ts'
import { turnsUntil } from '../../harness/turns.ts'
import { endpointOf } from '../../../src/control/client/endpoint.ts'

const [key, value] = [utf8('k'), utf8('v')]
const BUSY = { code: 'BUSY', message: 'not now' }
const JSON_TYPE = 'application/json'
const waiting = { wait: 2, timeoutMs: 5 }

/** The request line, then those of Content-Type, If-Match and the body that it has. */
const SENT: [(client: ControlClient) => Promise<unknown>, ...string[]][] = [
  [(c) => c.get(key), 'GET /v1/keys/k'],
  [
    (c) => c.getAll(key, { after: 'T', staleMs: 0, timeoutMs: 5 }),
    'GET /v1/keys/k?all=true&after=T&max-staleness=0&timeout=5',
  ],
  [
    (c) => c.put(key, value, { ttlMs: 9, token: 'T', ...waiting }),
    'PUT /v1/keys/k?ttl=9&wait=2&timeout=5',
    'application/octet-stream',
    '"T"',
    'v',
  ],
  [(c) => c.delete(key, { token: 'T', ...waiting }), 'DELETE /v1/keys/k?wait=2&timeout=5', '"T"'],
  [
    (c) => c.batch([{ op: 'persist', key }], waiting),
    'POST /v1/batch?wait=2&timeout=5',
    'application/x-ndjson',
    '{"op":"persist","key":"k"}\n',
  ],
  [(c) => c.follow(key, { after: 'C' }), 'GET /v1/watch?prefix=k&after=C'],
  [(c) => c.kinds.field(key, value), 'GET /v1/keys/k?field=v'],
  [(c) => c.kinds.fieldsWithAll(key), 'GET /v1/keys/k?parts=fields&all=true'],
  [(c) => c.forget('a/b'), 'DELETE /v1/peers/a%2Fb'],
  [(c) => c.changeAllowList({ off: true }), 'DELETE /v1/allow'],
  [(c) => c.repair('far'), 'POST /v1/repair', JSON_TYPE, '{"peer":"far"}'],
  [(c) => c.converged({ timeoutMs: 60_000 }), 'GET /v1/converged?timeout=60000'],
  [(c) => c.convergedFleet({ timeoutMs: 60_000 }), 'GET /v1/converged/fleet?timeout=60000'],
]

describe('the control API client', () => {
  const daemon = new ScriptedSocket()
  const exported = (): Promise<string[]> => daemon.client.export().then(collect)

  for (const [call, ...expected] of SENT) {
    it(`sends "${expected[0]}", and throws if the daemon replies with an error`, async () => {
      const refused = assert.rejects(call(daemon.client), BUSY)
      const { request, response } = await daemon.next()
      const { method, url, headers } = request
      const sent = [
        `${method} ${url}`,
        headers['content-type'],
        headers['if-match'],
        await text(request),
      ]
      response.writeHead(400).end(JSON.stringify(BUSY))
      await refused
      assert.deepEqual(sent.filter(Boolean), expected)
    })
  }

  it('rejects a key or value that is not a Uint8Array, and names the argument', async () => {
    const { client } = daemon
    const string = 'text' as unknown as Uint8Array
    const calls: [string, Promise<unknown>][] = [
      ['key', client.get(string)],
      ['key', client.getAll(string)],
      ['key', client.put(string, value)],
      ['key', client.delete(string)],
      ['key', client.kinds.about(string)],
      ['key', client.kinds.field(string, value)],
      ['key', client.kinds.members(string)],
      ['key', client.batch([{ op: 'delete', key: string }])],
      ['value', client.batch([{ op: 'put', key, value: string }])],
      ['member', client.batch([{ op: 'sadd', key, member: string }])],
    ]
    await Promise.all(
      calls.map(([name, call]) =>
        assert.rejects(call, new TypeError(`${name} must be a Uint8Array, not a string`)),
      ),
    )
  })

  for (const [status, body, message] of [
    [200, '<html>', "the daemon's answer is not JSON"],
    [502, '<html>', 'the daemon answered HTTP 502 and gave no reason'],
    [409, '{"code":"NEWER","message":"no"}', 'no (NEWER)'],
  ] as const) {
    it(`throws DAEMON_FAILED for the unexpected HTTP ${status} response '${body}'`, async () => {
      await assert.rejects(daemon.answer(daemon.client.id(), body, status), {
        code: 'DAEMON_FAILED',
        message,
      })
    })
  }

  it("does not blame the daemon's version for an ordinary error", async () => {
    const older = { 'hearsay-version': '0.1.0' }
    await assert.rejects(daemon.answer(daemon.client.id(), JSON.stringify(BUSY), 503, older), BUSY)
  })

  it('does not report a key as absent if the 404 response has an unknown sync state', async () => {
    const unknown = { 'hearsay-completeness': 'partial' }
    await assert.rejects(
      daemon.answer(daemon.client.get(key), '{}', 404, unknown),
      /does not say how complete it is/,
    )
  })

  it('says why a key is absent', async () => {
    const { client } = daemon
    const body = '{"message":"gone"}'
    const absent = { completeness: { state: 'complete' }, message: 'gone' }
    assert.deepEqual(await daemon.answer(client.getAll(key), body, 404), absent)
    assert.deepEqual(await daemon.answer(client.get(key), body, 404), { ...absent, found: false })
    assert.deepEqual(await daemon.answer(client.kinds.about(key), '', 404), {
      ...absent,
      found: false,
      message: 'the key is not there',
    })
  })

  it('gets the reason why a HEAD request was rejected', async () => {
    const refused = assert.rejects(daemon.client.kinds.about(key), BUSY)
    for (const method of ['HEAD', 'GET']) {
      const { request, response } = await daemon.next()
      assert.equal(request.method, method)
      response.writeHead(503).end(JSON.stringify(BUSY))
    }
    await refused
  })

  it('skips heartbeats, and reads a last line without a newline', async () => {
    assert.deepEqual(await daemon.answer(exported(), '\n[1]\n\n[2]'), ['[1]', '[2]'])
  })

  it('fails an export if the response contains an error or invalid UTF-8', async () => {
    await assert.rejects(
      daemon.answer(exported(), `one\n${JSON.stringify({ error: BUSY })}\n`),
      BUSY,
    )
    await assert.rejects(
      daemon.answer(exported(), Buffer.from([10, 255, 10])),
      /line 2 of the answer is not-utf8/,
    )
  })

  it('disconnects from a program that is not a daemon', async () => {
    const refused = assert.rejects(daemon.client.id(), /is not a hearsay daemon/)
    const { response } = await daemon.next()
    response.removeHeader('hearsay-version')
    response.flushHeaders()
    await refused
    await turnsUntil('the client disconnected', () => response.destroyed)
  })

  it('also times out if the response stalls midway', async () => {
    const client = new ControlClient({ socketPath: daemon.socketPath, timeoutMs: 500 })
    const refused = assert.rejects(client.id(), { code: 'TIMEOUT', message: /within 0\.5 s/ })
    const { response } = await daemon.next()
    response.write('{')
    await refused
  })

  it('does not retry a read that failed on a new connection', async () => {
    const refused = assert.rejects(daemon.client.id(), /closed the connection/)
    const { response } = await daemon.next()
    response.destroy()
    await refused
  })

  it('throws the abort reason if its signal aborts before a watch has begun', async () => {
    const stop = new AbortController()
    const reason = new Error('no longer needed')
    const watch = () => assert.rejects(daemon.client.watch(key, { signal: stop.signal }), reason)
    const first = watch()
    await daemon.next()
    stop.abort(reason)
    await first
    await watch()
  })

  it('reports what is at the socket path if no daemon listens there', async () => {
    const directory = path.dirname(daemon.socketPath)
    const file = path.join(directory, 'file')
    writeFileSync(file, '')
    for (const [socketPath, found] of [
      [directory, `${directory} is a directory, not a socket`],
      [file, `${file} is not a socket`],
      [`${file}/s`, `there is no socket ${file}/s`],
    ] as const) {
      await assert.rejects(new ControlClient({ socketPath }).id(), {
        code: 'NO_DAEMON',
        message: `no daemon: ${found}`,
      })
    }
  })

  it('says what to do if the socket belongs to another user', () => {
    const { message } = connectionError(
      endpointOf({ socketPath: 's' }),
      Object.assign(new Error('denied'), { code: 'EACCES' }),
    )
    assert.match(
      message,
      /^no access to the socket s: it belongs to another user\. Run as that user/,
    )
  })

  it('aborts a response that is too large to buffer', async () => {
    const megabyte = Buffer.alloc(1024 * 1024)
    const chunks = Array.from({ length: ANSWER_BYTES_MAX / megabyte.length + 1 }, () => megabyte)
    const message = Readable.from(chunks) as IncomingMessage
    await assert.rejects(
      readBody({ status: 200, header: () => undefined, message }),
      /the answer is longer than/,
    )
  })
})
