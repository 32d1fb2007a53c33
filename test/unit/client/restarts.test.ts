/** How long the small client waits for a daemon that is away, and which calls it repeats. */
import assert from 'node:assert/strict'
import { connect } from '../../../src/client/index.ts'
import { Calls, MapCalls } from '../../../src/client/calls.ts'
import { defaultConfig } from '../../../src/config/config.ts'
import { ControlClient } from '../../../src/control/client/client.ts'
import { HearsayError } from '../../../src/errors.ts'
import { ScriptedSocket } from '../../harness/scripted-socket.ts'
import { NOW } from '../../harness/status-fixture.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { turns } from '../../harness/turns.ts'

describe('Node client (daemon down)', () => {
  const time = useStoppedTime()
  const callsFor = (retryTimeoutMs: number) =>
    new MapCalls(new Calls({ retryTimeoutMs }), new ControlClient({ socketPath: 'unused' }))
  const retryRead = (ms: number, ask: () => never) => callsFor(ms).read({}, ask)
  const retryWrite = (ms: number, ask: () => never) =>
    callsFor(ms).write({ op: 'persist', key: Uint8Array.of(1) }, {}, ask)

  for (const [what, call, code, times] of [
    ['a write', retryWrite, 'NO_DAEMON', [0, 100, 200]],
    ['a write', retryWrite, 'STOPPING', [0, 100, 200]],
    ['a write', retryWrite, 'OVERLOADED', [0, 100, 300]],
    ['a write', retryWrite, 'DAEMON_FAILED', [0]],
    ['a read', retryRead, 'DAEMON_FAILED', [0, 100, 200]],
    ['a read', retryRead, 'TOO_STALE', [0]],
  ] as const) {
    it(`${times.length > 1 ? 'retries' : 'does not retry'} ${what} after the error ${code}`, async () => {
      const asked: number[] = []
      const ask = (): never => {
        assert.ok(asked.push(Date.now() - NOW) < 10, 'it does not give up')
        throw new HearsayError(code, 'no')
      }
      await Promise.all([assert.rejects(call(200, ask), { code }), time.passAll()])
      assert.deepEqual(asked, times)
    })
  }
})

describe('Node client with default settings', () => {
  const daemon = new ScriptedSocket()
  const time = useStoppedTime()

  it('repeats a write for longer than the default drain of a daemon takes', async () => {
    const map = await daemon.answer(
      connect({ socket: daemon.socketPath, waitForReady: false }),
      '{}',
    )
    const write = map.put('k', 'v')
    for (const ms of [100, defaultConfig('').drainTimeout! + 5_000, 100]) {
      await daemon.answer(Promise.resolve(), '{"code":"STOPPING","message":"later"}', 503)
      // A read has gone both ways by its answer, so the client has seen the refusal.
      await daemon.answer(map.get('other'), '{}', 404)
      await time.pass(ms)
    }
    assert.equal((await daemon.answer(write, '{"token":"t"}')).token, 't')
  })
})

describe('Node client on Deno', () => {
  const daemon = new ScriptedSocket()
  afterEach(() => delete process.versions['deno'])

  it('sends no write on a reused connection, where the runtime would repeat it', async () => {
    process.versions['deno'] = '2.9.6'
    const map = await daemon.answer(
      connect({ socket: daemon.socketPath, waitForReady: false }),
      '{}',
    )
    const sockets = new Set<unknown>()
    for (const call of [
      () => map.get('k'),
      () => map.incr('k'),
      () => map.incr('k'),
      () => map.put('k', 'v'),
      () => map.delete('k'),
    ]) {
      const done = call()
      const { request, response } = await daemon.next()
      sockets.add(request.socket)
      response.end('{"written":{}}')
      await done
      await turns()
    }
    assert.equal(sockets.size, 5)
  })
})

describe('Node client: connect', () => {
  const daemon = new ScriptedSocket()
  const stopping = { code: 'STOPPING', message: 'later' }
  const refuse = <T>(call: Promise<T>): Promise<T> =>
    daemon.answer(call, JSON.stringify(stopping), 503)

  it('explains how to fix a missing socket', async () => {
    const socket = `${daemon.socketPath}.none`
    const message = `no daemon: there is no socket ${socket}. Start hearsayd, or name its socket: connect({ socket }) or HEARSAY_SOCKET`
    await assert.rejects(connect({ socket }), { code: 'NO_DAEMON', message })
    await assert.rejects(connect({ socket: '' }), {
      code: 'BAD_ARGUMENT',
      message: /^socket: the path is empty/,
    })
  })

  it('waits for the daemon only if retryTimeoutMs is set', async () => {
    const socket = daemon.socketPath
    await assert.rejects(refuse(connect({ socket })), stopping)
    const patient = connect({ socket, waitForReady: false, retryTimeoutMs: 60_000 })
    await refuse(Promise.resolve())
    assert.equal((await daemon.answer(patient, '{}')).socket, socket)
  })

  it('passes its retry timeout on to later calls', async () => {
    const map = await daemon.answer(
      connect({ socket: daemon.socketPath, waitForReady: false, retryTimeoutMs: 0 }),
      '{}',
    )
    await assert.rejects(refuse(map.get('k')), stopping)
  })
})
