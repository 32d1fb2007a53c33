/** How long a client waits for each kind of call. The timeout of its socket shows that, so no test has to wait. */
import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import type { ControlClient } from '../../../src/control/client/client.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { ScriptedSocket } from '../../harness/scripted-socket.ts'
import { turnsUntil } from '../../harness/turns.ts'

const key = utf8('k')
const FOR_EVER = 0
const timeoutMs = 5000

/** Seconds of silence that the client accepts before the answer begins, and within it. */
const CALLS: [
  name: string,
  call: (client: ControlClient) => Promise<unknown>,
  before: number,
  within: number,
][] = [
  ['a status request', (c) => c.status(), 30, 30],
  ['a read', (c) => c.get(key), 40, 40],
  ['a synchronously replicated write', (c) => c.put(key, key, { wait: 1, timeoutMs }), 35, 35],
  ['a write', (c) => c.put(key, key), 40, 40],
  ['the removal of a member', (c) => c.removeMember({ member: 'x' }), 40, 40],
  ['a repair', (c) => c.repair(), 600, 600],
  ['a watch', (c) => c.watch(key).then(collect), 30, FOR_EVER],
  ['an export', (c) => c.exportBytes().then(collect), 30, FOR_EVER],
  ['a stream of writes', (c) => collect(c.write([])), 30, FOR_EVER],
  [
    'a synchronously replicated write stream',
    (c) => collect(c.write([], { wait: 1, timeoutMs })),
    35,
    FOR_EVER,
  ],
]

describe('the control API client', () => {
  const daemon = new ScriptedSocket()
  let socket: Socket
  const opened = (message: unknown): void => void ({ socket } = message as { socket: Socket })

  for (const [name, call, before, within] of CALLS) {
    const title =
      within === FOR_EVER
        ? `waits ${before} s for the response headers of ${name}, then has no timeout`
        : `has an idle timeout of ${before} s for ${name}`
    it(title, async () => {
      subscribe('net.client.socket', opened)
      const broken = assert.rejects(call(daemon.client), { code: 'DAEMON_FAILED' })
      const { response } = await daemon
        .next()
        .finally(() => unsubscribe('net.client.socket', opened))
      const seconds = (): number => socket.timeout! / 1000
      const first = seconds()
      response.flushHeaders()
      await turnsUntil('the answer began', () => socket.bytesRead > 0)
      const found = { before: first, within: seconds() }
      response.destroy()
      await broken
      assert.deepEqual(found, { before, within })
    })
  }
})
