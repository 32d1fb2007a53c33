/**
 * The socket file under system errors, and when another daemon starts or stops at the same moment.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, linkSync, mkdtempSync, renameSync, rmSync, statSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import net from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { listenOnSocket } from '../../../src/listeners/socket-file.ts'
import { turnsUntil } from '../../harness/turns.ts'

const { connect } = net
const systemError = (code: string): Error => Object.assign(new Error(`it says ${code}`), { code })

describe('the control socket file', () => {
  let socketPath: string
  let server: net.Server
  let other: net.Server
  const listen = (more = {}): Promise<void> =>
    listenOnSocket(server, { socketPath, mode: 0o640, ...more })

  beforeEach(() => {
    socketPath = path.join(mkdtempSync(path.join(tmpdir(), 'hearsay-socket-')), 'socket')
    server = net.createServer()
    other = net.createServer()
  })
  afterEach(() => {
    net.connect = connect
    syncBuiltinESMExports()
    server.close()
    other.close()
    rmSync(path.dirname(socketPath), { recursive: true })
  })

  /** A server removes only the name under which it listened. */
  async function leaveDeadSocket(): Promise<void> {
    await once(other.listen(`${socketPath}.old`), 'listening')
    linkSync(`${socketPath}.old`, socketPath)
    await once(other.close(), 'close')
  }

  /** A test cannot make the system give these errors at the right moment. */
  function connectionsFail(code: string, meanwhile = (): void => {}): void {
    net.connect = () => {
      meanwhile()
      return new net.Socket().destroy(systemError(code))
    }
    syncBuiltinESMExports()
  }

  it('is created with the configured permissions, even if a stale socket file exists', async () => {
    await leaveDeadSocket()
    await listen()
    assert.equal(statSync(socketPath).mode.toString(8), '140640')
    assert.deepEqual(server.listeners('error'), [], 'later errors would be lost')
  })

  it('is reported as in use if another daemon listens on it, and the probe connection is closed', async () => {
    await once(other.listen(socketPath), 'listening')
    const knocked = once(other, 'connection') as Promise<[net.Socket]>
    await assert.rejects(listen(), { code: 'SOCKET_IN_USE' })
    const [socket] = await knocked
    await turnsUntil('the connection was closed', () => socket.destroyed)
  })

  it('is still created if the previous socket file disappears during the check for a running daemon', async () => {
    await leaveDeadSocket()
    connectionsFail('ENOENT', () => rmSync(socketPath))
    await listen()
    assert.ok(server.listening)
  })

  it('is reported as in use if another daemon replaces the stale socket first', async () => {
    await leaveDeadSocket()
    await once(other.listen(`${socketPath}.new`), 'listening')
    connectionsFail('ECONNREFUSED', () => renameSync(`${socketPath}.new`, socketPath))
    await assert.rejects(listen(), { code: 'SOCKET_IN_USE' })
  })

  for (const [cause, code, message] of [
    ['EAGAIN', 'SOCKET_IN_USE', /^another daemon listens on /],
    ['EACCES', 'SOCKET_UNUSABLE', /: no permission; it may belong to another user$/],
    ['EPERM', 'SOCKET_UNUSABLE', /: no permission; it may belong to another user$/],
    ['EMFILE', 'SOCKET_UNUSABLE', /cannot be used: it says EMFILE$/],
  ] as const) {
    it(`is not removed if a connection to it fails with ${cause}`, async () => {
      await leaveDeadSocket()
      connectionsFail(cause)
      await assert.rejects(listen(), { code, message })
      assert.ok(existsSync(socketPath), 'it was removed')
    })
  }

  it('is removed if its group cannot be set', async () => {
    for (const group of ['no-such-group-here', '99999999999']) {
      const message = new RegExp(`^the socket \\S+ cannot be given to the group "${group}"`)
      await assert.rejects(listen({ group }), { code: 'SOCKET_UNUSABLE', message })
      assert.ok(!existsSync(socketPath), 'it is still there')
    }
  })
})
