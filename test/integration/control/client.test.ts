/** The connections of a client: which requests share one, and what happens to a request whose connection was closed. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer as createHttpServer, type ServerResponse } from 'node:http'
import { createServer, type Server, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { ControlClient } from '../../../src/control/client/client.ts'
import type { HearsayError } from '../../../src/errors.ts'
import { defaultConfig } from '../../../src/config/config.ts'
import { VERSION } from '../../../src/version.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { until } from '../../harness/waits.ts'

const EMPTY = { 'hearsay-version': '1', 'hearsay-completeness': 'complete' }
const ANSWER = 'HTTP/1.1 200 OK\r\nhearsay-version: 1\r\ncontent-length: 2\r\n\r\n{}'

describe('control API clients', () => {
  let directory: string
  let socketPath: string
  let client: ControlClient
  const servers: Server[] = []
  const daemons = new EmbeddedCluster()
  after(() => daemons.end())

  beforeEach(async () => {
    directory = await mkdtemp(path.join(tmpdir(), 'hearsay-client-'))
    socketPath = path.join(directory, 'socket')
    client = new ControlClient({ socketPath })
  })
  afterEach(async () => {
    for (const server of servers.splice(0)) server.close()
    await rm(directory, { recursive: true, force: true })
  })

  async function open(server: Server): Promise<void> {
    servers.push(server)
    await new Promise<void>((resolve) => server.listen(socketPath, resolve))
  }

  /**
   * Calls it for each request with its method, the number of its connection, and its own number on that connection. Both
   * count from 1.
   */
  async function listen(
    asked: (socket: Socket, method: string, connection: number, request: number) => void,
  ): Promise<void> {
    let connections = 0
    const server = createServer((socket) => {
      const connection = ++connections
      let requests = 0
      // A test that closes a connection breaks what is being sent on it.
      socket.on('error', () => {})
      socket.on('data', (bytes) =>
        asked(socket, String(bytes).split(' ', 1)[0]!, connection, ++requests),
      )
    })
    await open(server)
  }

  it('reuse a connection for sequential requests, and open one for each stream', async () => {
    const connections = new Set<Socket>()
    const http = createHttpServer((request, response) => {
      connections.add(request.socket)
      response.writeHead(200, EMPTY).end(request.url === '/v1/status' ? '{}' : '')
    })
    await open(http)
    for (let i = 0; i < 5; i++) await client.status()
    assert.equal(connections.size, 1)
    await collect(await client.list())
    assert.equal(connections.size, 2)
    await client.status()
    assert.equal(connections.size, 2)
    await Promise.all(Array.from({ length: 3 }, () => client.status()))
    assert.equal(connections.size, 4, 'no request waits for another one')
  })

  it("leak no listener on the caller's long-lived abort signal", async () => {
    await open(createHttpServer((_, response) => response.writeHead(200, EMPTY).end()))
    const { signal } = new AbortController()
    for (let count = 0; count < 3; count++) {
      assert.deepEqual(await collect(await client.watch(utf8(''), { signal })), [])
    }
    const left = (): number => getEventListeners(signal, 'abort').length
    await until('no request listens to the signal', () => left() === 0)
  })

  it('advise a restart if a daemon of another version does not know the route', async () => {
    const error = { code: 'BAD_REQUEST', message: 'there is no /v1/members' }
    let version = '0.1.0'
    const http = createHttpServer((_, response) => {
      response.writeHead(404, { 'hearsay-version': version }).end(JSON.stringify(error))
    })
    await open(http)
    const message = /still runs version 0\.1\.0.*restart hearsayd.*there is no \/v1\/members$/
    await assert.rejects(client.members(), { code: 'BAD_REQUEST', message })
    version = VERSION
    await assert.rejects(client.members(), error)
  })

  it('reconnect after the daemon restarts', async () => {
    for (let run = 0; run < 3; run++) {
      const daemon = await daemons.start('a', {
        socket: { ...defaultConfig('').socket, path: socketPath },
      })
      await client.put(utf8('k'), utf8(`v${run}`))
      const found = await client.get(utf8('k'))
      assert.ok(found.found && Buffer.from(found.value).toString() === `v${run}`)
      await daemon.stop()
    }
  })

  it('lose no request if an idle connection was closed', async () => {
    const sockets: Socket[] = []
    const methods: string[] = []
    await listen((socket, method) => {
      sockets.push(socket)
      methods.push(method)
      socket.write(ANSWER)
    })
    for (const [method, call] of [
      ['PUT', () => client.put(utf8('k'), utf8('v'))],
      ['DELETE', () => client.delete(utf8('k'))],
      ['GET', () => client.status()],
    ] as const) {
      await client.status()
      methods.length = 0
      // Closed in the same turn of the event loop in which the client asks, so the client does not know yet.
      for (const socket of sockets.splice(0)) socket.destroy()
      await call()
      assert.deepEqual(methods, [method])
    }
  })

  it('report an unknown outcome for a write without a response, and retry a read', async () => {
    const read: string[] = []
    await listen((socket, method, connection, request) => {
      read.push(`${method} ${connection}`)
      if (request === 1) socket.write(ANSWER)
      else socket.destroy()
    })
    await client.status()
    await client.status()
    assert.deepEqual(read.splice(0), ['GET 1', 'GET 1', 'GET 2'])
    await client.status()
    await assert.rejects(client.put(utf8('k'), utf8('v')), {
      code: 'DAEMON_FAILED',
      message: /may be done or not/,
    })
    assert.deepEqual(read, ['GET 3', 'PUT 3'])
  })

  it('apply the request timeout to a reused connection too', async () => {
    await listen((socket, _method, _connection, request) => {
      if (request === 1) socket.write(ANSWER)
    })
    const noRetry = new ControlClient({ socketPath, timeoutMs: 1_000 })
    await noRetry.status()
    await assert.rejects(noRetry.status(), { code: 'TIMEOUT' })
  })

  it('extend the timeout only by the time that the daemon may wait for peers', async () => {
    const noRetry = new ControlClient({ socketPath, timeoutMs: 50 })
    // The answers come only after later requests, which wait for no peer, have timed out.
    const held: ServerResponse[] = []
    const late = createHttpServer((request, response) => {
      request.resume()
      if (request.url !== '/v1/status') held.push(response)
    })
    await open(late)
    const [key, value, timeoutMs] = [utf8('k'), utf8('v'), 60_000]
    const confirmed = { wait: 1, timeoutMs }
    const waiting: Promise<unknown>[] = [
      noRetry.get(key, { after: 'token', timeoutMs }),
      noRetry.get(key, { staleMs: 0, timeoutMs }),
      noRetry.getAll(key, { after: 'token', timeoutMs }),
      noRetry.put(key, value, confirmed),
      noRetry.delete(key, confirmed),
      noRetry.batch([{ op: 'put', key, value }], confirmed),
      collect(noRetry.write([{ op: 'put', key, value }], confirmed)),
      noRetry.converged({ timeoutMs }),
      noRetry.convergedFleet({ timeoutMs }),
    ]
    const settled = Promise.allSettled(waiting)
    await until('all requests', () => held.length === waiting.length)
    for (let times = 0; times < 3; times++)
      await assert.rejects(noRetry.status(), { code: 'TIMEOUT' })
    // The answers are empty, so some are refused for that.
    for (const response of held) response.writeHead(200, EMPTY).end('{}\n')
    const ends = await settled
    const codes = ends.map((end) => end.status === 'rejected' && (end.reason as HearsayError).code)
    assert.ok(!codes.includes('TIMEOUT'), codes.join(' '))
  })
})
