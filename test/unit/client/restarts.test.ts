/** How long the small client waits for a daemon that is away, and which calls it repeats. */
import assert from 'node:assert/strict'
import { connect } from '../../../src/client/index.ts'
import { Calls, MapCalls } from '../../../src/client/calls.ts'
import { ControlClient } from '../../../src/control/client/client.ts'
import { HearsayError } from '../../../src/errors.ts'
import { ScriptedSocket } from '../../harness/scripted-socket.ts'
import { NOW } from '../../harness/status-fixture.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'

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

  it('waits for the daemon only if patienceMs is set', async () => {
    const socket = daemon.socketPath
    await assert.rejects(refuse(connect({ socket })), stopping)
    const patient = connect({ socket, patienceMs: 60_000 })
    await refuse(Promise.resolve())
    assert.equal((await daemon.answer(patient, '{}')).socket, socket)
  })

  it('passes its retry timeout on to later calls', async () => {
    const map = await daemon.answer(connect({ socket: daemon.socketPath, patienceMs: 0 }), '{}')
    await assert.rejects(refuse(map.get('k')), stopping)
  })
})
