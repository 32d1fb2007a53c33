/** The file of the socket, and what a client says if no daemon listens there. */
import assert from 'node:assert/strict'
import { execFileSync, fork, type ChildProcess } from 'node:child_process'
import { existsSync, statSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { createServer as createHttpServer } from 'node:http'
import { connect, createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { ControlClient } from '../../../src/control/client/client.ts'
import { listenOnSocket, SOCKET_PATH_BYTES_MAX } from '../../../src/listeners/socket-file.ts'
import { prepareControlServer, type ControlServer } from '../../../src/control/server/server.ts'
import { HearsayError, type ErrorCode } from '../../../src/errors.ts'
import { collect, rawRequest, silent, utf8 } from '../../harness/control.ts'
import { within } from '../../harness/daemons.ts'
import { describeOneMap } from '../../harness/each-map.ts'
import { useReplacements } from '../../harness/replacements.ts'
import { until } from '../../harness/waits.ts'

function refused(code: ErrorCode, ...patterns: (string | RegExp)[]) {
  return (error: unknown): true => {
    assert.ok(error instanceof HearsayError, String(error))
    assert.equal(error.code, code, error.message)
    for (const pattern of patterns) {
      if (typeof pattern === 'string') assert.ok(error.message.includes(pattern), error.message)
      else assert.match(error.message, pattern)
    }
    return true
  }
}

describeOneMap('control API: the Unix socket', (served) => {
  const replace = useReplacements()
  let directory: string
  let socketPath: string
  const servers: (ControlServer | Server)[] = []

  beforeEach(async () => {
    directory = await mkdtemp(path.join(tmpdir(), 'hearsay-socket-'))
    socketPath = path.join(directory, 'socket')
  })
  afterEach(async () => {
    for (const server of servers.splice(0)) await server.close()
    await rm(directory, { recursive: true, force: true })
  })

  async function start(
    options: { mode?: number; group?: string; at?: string } = {},
  ): Promise<ControlServer> {
    const { at = socketPath, ...rest } = options
    const open = await prepareControlServer({
      daemon: served.daemon,
      socketPath: at,
      version: '1',
      log: silent,
      ...rest,
    })
    const server = await open()
    servers.push(server)
    return server
  }

  it('is never accessible to others before its mode is set', async () => {
    const server = createServer()
    const listen = server.listen.bind(server)
    let atFirst = 0o777
    server.listen = ((at: string, done: () => void) => {
      const listening = listen(at, done)
      atFirst = statSync(at).mode & 0o777
      return listening
    }) as typeof server.listen
    servers.push(server)
    const umask = process.umask(0)
    try {
      await listenOnSocket(server, { socketPath, mode: 0o660 })
    } finally {
      process.umask(umask)
    }
    assert.equal(atFirst & 0o077, 0, `it began with the mode ${atFirst.toString(8)}`)
  })

  it('has file mode 0600 unless another mode is configured', async () => {
    const umask = process.umask(0)
    try {
      await start()
      assert.equal((await stat(socketPath)).mode & 0o777, 0o600)
      const wide = path.join(directory, 'wide')
      await start({ at: wide, mode: 0o666 })
      assert.equal((await stat(wide)).mode & 0o777, 0o666)
      assert.equal(process.umask(), 0, 'the umask is as it was')
    } finally {
      process.umask(umask)
    }
  })

  it('gets the configured group, by id or by name', async () => {
    const gid = process.getgid?.() ?? 0
    await start({ group: String(gid), mode: 0o660 })
    assert.equal((await stat(socketPath)).gid, gid)
    await assert.rejects(
      start({ at: path.join(directory, 'b'), group: 'no-such-group-here' }),
      refused('SOCKET_UNUSABLE', 'no-such-group-here'),
    )
    assert.equal(existsSync(path.join(directory, 'b')), false)
    const named = path.join(directory, 'c')
    await start({ at: named, group: execFileSync('id', ['-gn'], { encoding: 'utf8' }).trim() })
    assert.equal((await stat(named)).gid, gid)
  })

  it('is removed on close, and can be opened again', async () => {
    const server = await start()
    await server.close()
    assert.equal(existsSync(socketPath), false)
    await start()
    assert.equal((await new ControlClient({ socketPath }).ready()).ready, true)
  })

  it('is replaced if a dead daemon left it behind', async () => {
    const child = listeningProcess(socketPath)
    await listening(child)
    child.kill('SIGKILL')
    await new Promise((resolve) => child.once('exit', resolve))
    assert.ok((await stat(socketPath)).isSocket(), 'left over')
    await assert.rejects(
      new ControlClient({ socketPath }).status(),
      refused('NO_DAEMON', socketPath, 'has exited'),
    )
    await start()
    assert.equal((await new ControlClient({ socketPath }).ready()).ready, true)
  })

  it('is not replaced while a live daemon listens on it', async () => {
    await start()
    await assert.rejects(start(), refused('SOCKET_IN_USE', socketPath))
    assert.equal((await new ControlClient({ socketPath }).ready()).ready, true)
  })

  it('is not replaced while its daemon is paused', async () => {
    const child = listeningProcess(socketPath)
    try {
      await listening(child)
      child.kill('SIGSTOP')
      await assert.rejects(start(), refused('SOCKET_IN_USE', socketPath))
      // And a client does not wait for it forever.
      const client = new ControlClient({ socketPath, timeoutMs: 200 })
      const told = refused('TIMEOUT', socketPath, '0.2 s')
      await assert.rejects(client.status(), told)
      // A read may also wait for other daemons, for this much longer.
      await assert.rejects(client.get(utf8('k'), { timeoutMs: 0 }), told)
      await assert.rejects(client.watch(utf8('')), told)
      await assert.rejects(collect(client.write([])), told)
    } finally {
      child.kill('SIGKILL')
    }
  })

  it('never replaces a file that is not a socket', async () => {
    await writeFile(socketPath, 'precious')
    await assert.rejects(start(), refused('SOCKET_UNUSABLE', socketPath, 'not a socket'))
    assert.equal(await readFile(socketPath, 'utf8'), 'precious')
    const link = path.join(directory, 'link')
    await symlink(socketPath, link)
    await assert.rejects(start({ at: link }), refused('SOCKET_UNUSABLE', 'not a socket'))
    await mkdir(path.join(directory, 'dir'))
    await assert.rejects(start({ at: path.join(directory, 'dir') }), refused('SOCKET_UNUSABLE'))
    await assert.rejects(
      start({ at: path.join(directory, 'none', 's') }),
      refused('SOCKET_UNUSABLE', 'directory does not exist'),
    )
    await assert.rejects(
      start({ at: path.join(socketPath, 's') }),
      refused('SOCKET_UNUSABLE', 'directory does not exist'),
    )
    await assert.rejects(
      new ControlClient({ socketPath }).status(),
      refused('NO_DAEMON', socketPath),
    )
  })

  it('is rejected if its path is too long', async () => {
    const fitting = pathOf(directory, SOCKET_PATH_BYTES_MAX)
    await start({ at: fitting })
    const client = new ControlClient({ socketPath: fitting })
    assert.equal((await client.ready()).ready, true)
    const long = pathOf(directory, SOCKET_PATH_BYTES_MAX + 1)
    const told = refused(
      'SOCKET_PATH_TOO_LONG',
      `${SOCKET_PATH_BYTES_MAX + 1} bytes`,
      `${SOCKET_PATH_BYTES_MAX}`,
      long,
    )
    await assert.rejects(start({ at: long }), told)
    await assert.rejects(new ControlClient({ socketPath: long }).status(), told)
  })

  it('is named in the NO_DAEMON error that a client throws if nothing listens', async () => {
    const client = new ControlClient({ socketPath })
    const told = refused('NO_DAEMON', socketPath)
    await assert.rejects(client.status(), told)
    await assert.rejects(client.get(utf8('k')), told)
    await assert.rejects(client.list(), told)
    await assert.rejects(client.watch(utf8('')), told)
    await assert.rejects(collect(client.write([])), told)
  })

  it('fails client requests with DAEMON_FAILED if a program other than hearsay listens on it', async () => {
    const client = new ControlClient({ socketPath })
    const http = createHttpServer((_request, response) => response.end('{}'))
    servers.push(http.listen(socketPath))
    await assert.rejects(
      client.status(),
      refused('DAEMON_FAILED', socketPath, 'not a hearsay daemon'),
    )
    await new Promise((resolve) => http.close(resolve))
    const other = createServer((socket) => socket.resume().end('220 mail.example.org\r\n'))
    servers.push(other.listen(socketPath))
    await assert.rejects(client.status(), refused('DAEMON_FAILED', socketPath, 'HTTP'))
    await new Promise((resolve) => other.close(resolve))
    servers.push(createServer((socket) => socket.destroy()).listen(socketPath))
    await assert.rejects(client.status(), refused('DAEMON_FAILED'))
    await assert.rejects(collect(client.write([])), refused('DAEMON_FAILED'))
  })

  it('fails client requests with DAEMON_FAILED if the connection closes in the middle of a response', async () => {
    const headers =
      'HTTP/1.1 200 OK\r\nhearsay-version: 1\r\nhearsay-completeness: complete\r\ntransfer-encoding: chunked\r\n\r\n'
    const server = createServer((socket) => {
      socket.on('error', () => {})
      socket.once('data', () => socket.write(`${headers}5\r\n{"pee`, () => socket.destroy()))
    })
    servers.push(server.listen(socketPath))
    const client = new ControlClient({ socketPath })
    await assert.rejects(client.peers(), refused('DAEMON_FAILED', 'before the answer was complete'))
    await assert.rejects(
      async () => collect(await client.list()),
      refused('DAEMON_FAILED', 'before the answer was complete'),
    )
    await assert.rejects(
      collect(client.write([{ op: 'delete', key: utf8('k') }])),
      refused('DAEMON_FAILED', 'may be done or not'),
    )
  })

  it('times out a stalled body, but not a slow one', async () => {
    const control = await served.listen({ bodyStallMs: 2_000 })
    const head =
      'PUT /v1/keys/k HTTP/1.1\r\nhost: l\r\nconnection: close\r\ncontent-length: 8\r\n\r\n'
    const stalled = connect(control.socketPath)
    stalled.write(`${head}half`)
    const slow = connect(control.socketPath)
    slow.write(head)
    const sent = (async () => {
      for (const letter of 'complete') {
        slow.write(letter)
        await new Promise((resolve) => setTimeout(resolve, 300))
      }
    })()
    const answers = await Promise.all(
      [stalled, slow].map(async (socket) =>
        Buffer.concat(await collect(socket as AsyncIterable<Buffer>)).toString(),
      ),
    )
    await sent
    assert.match(answers[0]!, /^HTTP\/1\.1 408 .*nothing more of the request body arrived for 2 s/s)
    assert.match(answers[1]!, /^HTTP\/1\.1 200 /)
  })

  it('rejects new requests during shutdown, and does not wait for a stalled body', async () => {
    const control = await served.listen({ bodyStallMs: 600_000 })
    const { client } = control
    const { daemon } = served
    const completeness = daemon.completeness.bind(daemon)
    let begun = 0
    replace(daemon, 'completeness', () => {
      begun++
      return completeness()
    })
    const [stalled, late] = [connect(control.socketPath), connect(control.socketPath)]
    const [, answer] = [stalled, late].map((socket) => collect(socket as AsyncIterable<Buffer>))
    stalled.write('PUT /v1/keys/k HTTP/1.1\r\nhost: l\r\ncontent-length: 8\r\n\r\nhalf')
    await until('the request with half a body has come', () => begun > 0)
    // By then, the server has accepted the connection that asks later.
    await client.ready()
    const closed = within('the end of the server', control.close(), 20_000)
    late.write('GET /v1/ready HTTP/1.1\r\nhost: l\r\nconnection: close\r\n\r\n')
    assert.match(Buffer.concat((await answer)!).toString(), /^HTTP\/1\.1 503 .*"STOPPING"/s)
    await closed
  })

  it('responds with 400 to input that is not HTTP, and keeps serving', async () => {
    const control = await served.listen({ version: '9.9.9-test' })
    const socket = connect(control.socketPath)
    socket.end('hello?\r\n\r\n')
    const answer = Buffer.concat(await collect(socket as AsyncIterable<Buffer>)).toString()
    assert.match(answer, /^HTTP\/1\.1 400 /)
    assert.match(answer, /hearsay-version: 9\.9\.9-test/)
    assert.match(answer, /\{"code":"BAD_REQUEST","message":"not HTTP/)
    assert.equal((await rawRequest(control.socketPath, 'GET', '/v1/ready')).status, 200)
  })
})

/** A text with this many bytes, but fewer characters. */
function pathOf(directory: string, bytes: number): string {
  return `${directory}/ü`.padEnd(bytes - 1, 's')
}

function listeningProcess(socketPath: string): ChildProcess {
  const program = new URL('../../harness/listening-process.js', import.meta.url)
  return fork(program, [JSON.stringify({ path: socketPath })])
}

function listening(child: ChildProcess): Promise<unknown> {
  return new Promise((resolve, reject) => {
    child.once('message', resolve)
    child.once('exit', () => reject(new Error('the child is gone')))
  })
}
