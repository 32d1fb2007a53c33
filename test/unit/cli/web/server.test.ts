/** Which requests the server of `hearsay web` accepts, and what it forwards to the daemon. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { ClientRequest, request } from 'node:http'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { text } from 'node:stream/consumers'

import { startWeb } from '../../../../src/cli/web/server.ts'
import type { Web } from '../../../../src/cli/web/server.ts'
import { LINE_BYTES_MAX } from '../../../../src/control/format/limits.ts'
import { useCannedDaemon } from '../../../harness/canned-daemon.ts'
import { useReplacements } from '../../../harness/replacements.ts'
import { status } from '../../../harness/status-fixture.ts'

type Headers = Record<string, string | undefined>

const NO_LINK = '403 open the link that "hearsay web" has printed\n'

describe('the server of the web UI', () => {
  const daemon = useCannedDaemon()
  const replace = useReplacements()
  let web: Web
  let link: URL
  let token: string

  beforeEach(async () => {
    web = await startWeb({ socketPath: daemon.socket }, 0)
    link = new URL(web.link)
    token = link.searchParams.get('token')!
    daemon.answers['/v1/members'] = {}
    daemon.answers['/v1/batch'] = {}
  })
  afterEach(() => web.close())

  /** A request as the page sends it. `changed` replaces or removes headers. */
  function send(line: string, changed: Headers = {}, body?: string | Buffer): ClientRequest {
    const [method, path] = line.split(' ')
    const all: Headers = { authorization: `Bearer ${token}`, origin: link.origin, ...changed }
    const headers = Object.fromEntries(
      Object.entries(all).filter(([, value]) => value !== undefined),
    )
    const sent = request({
      host: link.hostname,
      port: link.port,
      method,
      path,
      headers,
      agent: false,
    })
    return sent.on('error', () => undefined).end(body)
  }

  async function open(...args: Parameters<typeof send>): Promise<IncomingMessage> {
    const [message] = (await once(send(...args), 'response')) as [IncomingMessage]
    return message
  }

  async function ask(...args: Parameters<typeof send>): Promise<string> {
    const message = await open(...args)
    return `${message.statusCode} ${await text(message)}`
  }

  /** Resolves when the daemon has the request. The test answers it. */
  const arrival = (path: string) =>
    new Promise<ServerResponse>((resolve) => (daemon.answers[path] = resolve))

  it('with --read-only forwards only GET requests', async () => {
    assert.equal(await ask('GET /access'), '200 {}')
    await web.close()
    web = await startWeb({ socketPath: daemon.socket }, 0, true)
    link = new URL(web.link)
    token = link.searchParams.get('token')!
    let isPassed = false
    void arrival('/v1/batch').then(() => (isPassed = true))
    assert.match(await ask('POST /v1/batch', {}, '{}'), /^403 .*"READ_ONLY"/)
    for (const method of ['POST', 'PUT', 'PATCH', 'DELETE']) {
      for (const path of ['/v1/batch', '/v1/./batch', '/key?key=k', '/v1/keys/k', '/v1/members']) {
        assert.match(await ask(`${method} ${path}`), /^40[34] /, `${method} ${path}`)
      }
    }
    assert.equal(isPassed, false)
    assert.equal(await ask('GET /v1/members'), '200 {}')
    assert.equal(await ask('GET /access'), '200 {"readOnly":"started with --read-only"}')
  })

  it('serves the HTML page at the URL that "hearsay web" prints, and sets no cookie', async () => {
    const message = await open(`GET /${link.search}`, {
      authorization: undefined,
      origin: undefined,
    })
    assert.equal(message.headers['set-cookie'], undefined)
    assert.match(await text(message), /src="page.js"/)
  })

  it('accepts its main token repeatedly, but a single-use token only once', async () => {
    const session = `200 {"token":"${token}"}`
    assert.deepEqual([await ask('POST /session'), await ask('POST /session')], [session, session])
    const single = {
      authorization: `Bearer ${new URL(web.singleLink()).searchParams.get('token')}`,
    }
    assert.equal(await ask('GET /v1/members', single), NO_LINK)
    assert.equal(await ask('POST /session', single), session)
    assert.equal(await ask('POST /session', single), NO_LINK)
  })

  it('accepts the token only in the Authorization header', async () => {
    const cookie = `hearsay-${link.port}=${token}`
    const wrong = [undefined, token, 'Bearer ', `Bearer ${token}x`, `Bearer ${'x'.repeat(32)}`]
    for (const line of ['POST /session', 'POST /v1/batch', 'GET /rows', 'GET /changes']) {
      for (const authorization of wrong) {
        const answer = await ask(`${line}${link.search}`, { authorization, cookie })
        assert.equal(answer, NO_LINK, `${line} with ${authorization}`)
      }
    }
    assert.deepEqual(daemon.asked, [])
  })

  const cases: [what: string, line: string, Headers, answer: string][] = [
    [
      'accepts a request through a tunnel from another localhost port',
      'GET /v1/members',
      { host: 'localhost:8642', origin: 'http://localhost:8642' },
      '200 {}',
    ],
    [
      'rejects a foreign Host header',
      'GET /',
      { host: 'other.example' },
      '403 the web UI is served only at 127.0.0.1 and localhost\n',
    ],
    [
      'rejects a foreign Origin header',
      'GET /',
      { origin: 'http://other.example' },
      '403 another page may not use this server\n',
    ],
    [
      'rejects a write without an Origin header',
      'POST /v1/batch',
      { origin: undefined },
      '403 a change must come from the page itself: Origin is missing\n',
    ],
    ['rejects a request target that is not a path', 'GET *', {}, '403 no such address\n'],
    ['rejects a malformed path', 'GET //', {}, '403 no such address\n'],
    ['needs no Origin header for HEAD', 'HEAD /nothing', { origin: undefined }, '404 '],
    ['serves no static file for POST', 'POST /', {}, '404 '],
    ['forwards only the routes that the page needs', 'GET /v1/id', {}, '404 '],
    [
      'forwards an error of the daemon',
      'GET /key?key=k',
      {},
      '404 {"code":"NOT_FOUND","message":"not there"}',
    ],
  ]
  for (const [what, line, headers, answer] of cases) {
    it(what, async () => assert.equal(await ask(line, headers), answer))
  }

  it('sets the content type of each response, and forbids framing', async () => {
    const types = {
      '/': 'text/html; charset=utf-8',
      '/icon.svg': 'image/svg+xml',
      '/v1/members': 'application/json',
    }
    for (const [path, type] of Object.entries(types)) {
      const { headers } = (await open(`GET ${path}`)).resume()
      assert.equal(headers['content-type'], type)
      assert.match(String(headers['content-security-policy']), /frame-ancestors 'none'/)
    }
  })

  it('translates reads of keys and rows, and writes, into daemon requests', async () => {
    daemon.answers['/v1/keys'] = (response) =>
      response.end(
        response.req.url!.includes('count') ? '{"count":10001,"scanned":10001}' : '{"key":"ac:1"}',
      )
    assert.match(
      await ask('GET /rows?prefix=a&after=ab'),
      /^200 \{"rows":\[\{"folder":"ac.*","name":"c:","keys":10000,"hasMore":true\}\]\}$/,
    )
    await ask('GET /key?key=a%FF')
    await ask('GET /key?key=k&parts=20')
    await ask('POST /v1/batch', {}, '{"key":"k"}')
    assert.deepEqual(daemon.asked, [
      'GET /v1/keys?prefix=a&after=ab&limit=200&values=true',
      'GET /v1/keys?prefix=ac%3A&limit=10001&count=true',
      'GET /v1/keys/a%FF?all=true',
      'GET /v1/keys/k?all=true&parts=20',
      'POST /v1/batch {"key":"k"}',
    ])
  })

  it('serves the findings of "hearsay doctor"', async () => {
    daemon.answers['/v1/status'] = status
    assert.match(await ask('GET /doctor'), /^200 \[\{"check":"store","level":"ok"/)
  })

  it('has a timeout of 6 seconds for a read, and of 30 for a write', async () => {
    const waits: number[] = []
    replace(ClientRequest.prototype, 'setTimeout', (ms: number) => waits.push(ms))
    await ask('GET /v1/members')
    await ask('POST /v1/batch')
    assert.deepEqual(waits, [6_000, 30_000])
  })

  it('rejects a write that is too large', async () => {
    assert.match(
      await ask('POST /v1/batch', {}, Buffer.alloc(LINE_BYTES_MAX + 1)),
      /^413 .*VALUE_TOO_LARGE/,
    )
  })

  it('aborts its request to the daemon when the page disconnects', async () => {
    const sent = send('GET /v1/status')
    // Otherwise the timeout would end it, too.
    replace(ClientRequest.prototype, 'setTimeout', () => undefined)
    const waiting = await arrival('/v1/status')
    sent.destroy()
    await once(waiting, 'close')
  })

  it('aborts a response that the daemon aborts', async () => {
    const opened = open('GET /v1/status')
    const answer = await arrival('/v1/status')
    answer.write('{')
    const message = await opened
    answer.destroy()
    await assert.rejects(text(message), { code: 'ECONNRESET' })
  })

  it('streams the changes under a prefix until it is closed', async () => {
    const opened = open('GET /changes?prefix=a')
    const watch = await arrival('/v1/watch')
    watch.write('{"key":"a1","siblings":[]}\n')
    const message = await opened
    assert.equal(message.headers['content-type'], 'application/x-ndjson')
    assert.match(String(await once(message, 'data')), /^\{"keys":\[/)
    assert.deepEqual(daemon.asked, ['GET /v1/watch?prefix=a&after=now'])
    await Promise.all([web.close(), once(watch, 'close')])
  })

  it('aborts the change feed if the daemon rejects the watch', async () => {
    await assert.rejects(ask('GET /changes'), { code: 'ECONNRESET' })
  })

  it('suggests --port if its port is in use', async () => {
    await assert.rejects(startWeb({ socketPath: daemon.socket }, Number(link.port)), {
      code: 'LISTEN_FAILED',
      message: /Choose another --port$/,
    })
  })
})
