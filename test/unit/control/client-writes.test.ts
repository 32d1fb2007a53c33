/** The client's side of a streaming write: when it takes mutations, and when it stops. */
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { text } from 'node:stream/consumers'
import { CHUNK_BYTES } from '../../../src/control/format/limits.ts'
import type { Operation } from '../../../src/api/daemon.ts'
import { HearsayError } from '../../../src/errors.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { ScriptedSocket, type Exchange } from '../../harness/scripted-socket.ts'
import { turns, turnsUntil } from '../../harness/turns.ts'

const remove = (key: string): Operation => ({ op: 'delete', key: utf8(key) })
const line = (key: string): string => `{"op":"delete","key":"${key}"}\n`
/** Far more than the buffers of a socket hold. */
const MANY = 60

describe('control API: the bulk write client', () => {
  const daemon = new ScriptedSocket()

  async function accept(): Promise<Exchange> {
    const exchange = await daemon.next()
    exchange.response.flushHeaders()
    return exchange
  }

  /** `MANY` large mutations. */
  function source() {
    const state = { taken: 0, closed: false }
    function* mutations(): Generator<Operation> {
      try {
        for (; state.taken < MANY; state.taken++) yield remove('k'.repeat(CHUNK_BYTES / 2))
      } finally {
        state.closed = true
      }
    }
    return { state, mutations: mutations() }
  }

  it('sends its options and mutations, and yields a result for each', async () => {
    const options = { anySiblings: true, wait: 2, timeoutMs: 5 }
    const answers = collect(daemon.client.write([remove('a'), remove('b')], options))
    const { request, response } = await accept()
    assert.equal(request.url, '/v1/write?any-siblings=true&wait=2&timeout=5')
    assert.equal(await text(request), line('a') + line('b'))
    response.end(
      '{"line":1,"written":{"token":"T"}}\n{"line":2,"error":{"code":"BUSY","message":"no"}}\n',
    )
    assert.deepEqual(await answers, [
      { line: 1, written: { token: 'T' } },
      { line: 2, error: new HearsayError('BUSY', 'no') },
    ])
  })

  it('sends each mutation without waiting for the next', async () => {
    const mutations = new PassThrough({ objectMode: true })
    const answers = collect(daemon.client.write(mutations))
    const { request, response } = await accept()
    const chunks = request[Symbol.asyncIterator]()
    for (const key of ['a', 'b']) {
      mutations.write(remove(key))
      assert.equal(String((await chunks.next()).value), line(key))
    }
    mutations.end()
    response.end()
    await answers
  })

  it('applies backpressure to its input stream, and leaks no listeners meanwhile', async () => {
    const warnings: string[] = []
    const warned = ({ name }: Error): void => void warnings.push(name)
    process.on('warning', warned)
    try {
      const { state, mutations } = source()
      const answers = collect(daemon.client.write(mutations))
      const { request, response } = await accept()
      await turns(MANY)
      assert.ok(state.taken < MANY, 'it took all mutations')
      assert.equal((await text(request)).match(/\n/g)?.length, MANY, 'lines that arrived')
      response.end()
      await answers
      assert.ok(!warnings.includes('MaxListenersExceededWarning'), 'Node warns of a leak')
    } finally {
      process.off('warning', warned)
    }
  })

  it('applies backpressure also to an input stream that yields one mutation at a time', async () => {
    const { state, mutations } = source()
    async function* oneByOne(): AsyncGenerator<Operation> {
      for (const mutation of mutations) {
        yield mutation
        await turns(1)
      }
    }
    const answers = collect(daemon.client.write(oneByOne()))
    const { request, response } = await accept()
    await turns(2 * MANY)
    const { taken } = state
    await text(request)
    response.end()
    await answers
    assert.ok(taken < MANY, 'it took all mutations while the daemon read none')
  })

  it('closes its input stream when the connection breaks', async () => {
    const { state, mutations } = source()
    const broken = assert.rejects(collect(daemon.client.write(mutations)), {
      code: 'DAEMON_FAILED',
    })
    const { response } = await accept()
    await turnsUntil('it took a mutation', () => state.taken > 0)
    await turns(MANY)
    response.destroy()
    await broken
    await turnsUntil('it closed the source', () => state.closed)
    assert.ok(state.taken < MANY, 'it took all mutations')
  })

  it('disconnects without consuming its input if the request is rejected', async () => {
    const { state, mutations } = source()
    const refused = assert.rejects(collect(daemon.client.write(mutations)), { code: 'STOPPING' })
    const { request, response } = await daemon.next()
    response.writeHead(503).end('{"code":"STOPPING","message":"later"}')
    await refused
    assert.deepEqual(state, { taken: 0, closed: false })
    await turnsUntil('it disconnected', () => request.socket.destroyed)
  })

  for (const when of ['before', 'after']) {
    it(`rethrows an error that its input stream raises ${when} the response ends`, async () => {
      const mutations = new PassThrough({ objectMode: true })
      const error = new RangeError('the file ends in the middle')
      const failed = assert.rejects(collect(daemon.client.write(mutations)), error)
      const { response } = await accept()
      if (when === 'after') response.end()
      await Promise.all([failed, turns().then(() => mutations.destroy(error))])
    })
  }
})
