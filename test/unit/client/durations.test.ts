/** A TTL goes to the daemon as a duration, so the clock of the client does not matter. */
import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { connect } from '../../../src/client/index.ts'
import { ScriptedSocket } from '../../harness/scripted-socket.ts'

const WRITTEN = '{"line":1,"written":{"dot":{},"token":"t"}}\n'

describe('Node client: durations', () => {
  const daemon = new ScriptedSocket()
  const open = () =>
    daemon.answer(connect({ socket: daemon.socketPath, waitForReady: false }), '{}')

  async function answer(status: number, body: string): Promise<Record<string, unknown>> {
    const { request, response } = await daemon.next()
    const sent = await text(request)
    response.writeHead(status, { 'hearsay-version': '0.9.0' }).end(body)
    return JSON.parse(sent) as Record<string, unknown>
  }

  it('sends no time of its own clock', async () => {
    const map = await open()
    const expired = map.expire('k', 60_000)
    assert.deepEqual(await answer(200, WRITTEN), { op: 'expire', key: 'k', ttlMs: 60_000 })
    const written = map.batch([{ op: 'put', key: 'k', value: 'v', ttlMs: 5 }])
    assert.deepEqual(await answer(200, WRITTEN), { op: 'put', key: 'k', value: 'v', ttlMs: 5 })
    await Promise.all([expired, written])
  })
})
