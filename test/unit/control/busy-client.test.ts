/** A program that blocks its event loop must not blame the daemon for the time that has passed. */
import assert from 'node:assert/strict'
import { ControlClient } from '../../../src/control/client/client.ts'
import { endpointOf } from '../../../src/control/client/endpoint.ts'
import { readBody, sendAndAwaitHeaders } from '../../../src/control/client/http.ts'
import { utf8 } from '../../harness/control.ts'
import { ScriptedSocket } from '../../harness/scripted-socket.ts'
import { turns } from '../../harness/turns.ts'

function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

describe('a client in a busy process', () => {
  const daemon = new ScriptedSocket()
  const TIMEOUT_MS = 1000
  const impatient = () =>
    new ControlClient({ socketPath: daemon.socketPath, timeoutMs: TIMEOUT_MS })

  it('does not apply the timeout of idle connections to one that is connecting', async () => {
    const endpoint = endpointOf({ socketPath: daemon.socketPath })
    const agent = endpoint.newAgent({ keepAlive: true, timeout: 1 })
    // The timers then run before the connection is reported.
    await new Promise(setImmediate)
    const call = { method: 'GET', path: '/v1/id', timeoutMs: 300_000 } as const
    const answer = sendAndAwaitHeaders(endpoint, call, agent)
    process.nextTick(block, 20)
    assert.equal((await Promise.race([answer, daemon.answer(answer, '{}')])).status, 200)
  })

  it('reads an answer that came during a pause longer than its timeout', async () => {
    const asked = impatient().id()
    const { response } = await daemon.next()
    response.end('{"peerId":"a"}')
    block(1.2 * TIMEOUT_MS)
    assert.equal((await asked).peerId, 'a')
  })

  it('sends a write on a new connection if the daemon has just said farewell on the kept one', async () => {
    const first = daemon.client.put(utf8('k'), utf8('v'))
    const { request, response } = await daemon.next()
    response.end('{}')
    await first
    await turns()
    const written = daemon.client.put(utf8('k'), utf8('v'))
    request.socket.write('HTTP/1.1 503 Service Unavailable\r\n\r\n')
    request.socket.destroy()
    const again = daemon.answer(written, '{"token":"t"}')
    assert.equal((await Promise.race([written, again])).token, 't')
  })

  it('sends a write on a new connection if the agent hands out one that it has just destroyed', async () => {
    const endpoint = endpointOf({ socketPath: daemon.socketPath })
    const agent = endpoint.newAgent({ keepAlive: true })
    const call = { method: 'PUT', path: '/v1/keys/k', body: 'v', timeoutMs: 300_000 } as const
    const firsts = [0, 1].map(() => sendAndAwaitHeaders(endpoint, call, agent).then(readBody))
    for (const { response } of [await daemon.next(), await daemon.next()]) response.end('{}')
    await Promise.all(firsts)
    await turns()
    // That is what a farewell causes. The agent skips only the destroyed connections that are the oldest.
    Object.values(agent.freeSockets)[0]![1]!.destroy()
    const answer = sendAndAwaitHeaders(endpoint, call, agent)
    assert.equal((await Promise.race([answer, daemon.answer(answer, '{}')])).status, 200)
    agent.destroy()
  })

  it('still gives up on a silent daemon after a pause', async () => {
    const asked = impatient().id()
    await daemon.next()
    block(0.6 * TIMEOUT_MS)
    await assert.rejects(asked, { code: 'TIMEOUT', message: /did not answer within 1 s/ })
  })

  it('sends a body again that the daemon gave up on during the pause', async () => {
    const written = impatient().put(utf8('k'), utf8('v'), { timeoutMs: 0 })
    const { response } = await daemon.next()
    response.writeHead(408, { connection: 'close' }).end('{"code":"BAD_REQUEST","message":"late"}')
    block(0.6 * TIMEOUT_MS)
    const again = daemon.answer(written, '{"token":"t"}')
    assert.equal((await Promise.race([written, again])).token, 't')
  })
})
