/** The connections of the server: bodies that stall or need memory, broken input, and the close. */
import assert from 'node:assert/strict'
import { connect, type Socket } from 'node:net'
import {
  BODY_STALL_MS,
  INPUT_BYTES_RESERVED_MAX,
  REQUESTS_MAX,
  SNAPSHOT_READ_TIMEOUT_MS,
} from '../../../src/control/format/limits.ts'
import { CLOSE_GRACE_MS, VALUE_BYTES_MAX } from '../../../src/api/limits.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { describeOneMap, watcherCount } from '../../harness/each-map.ts'
import type { ServedMap } from '../../harness/each-map.ts'
import { useHeldCommits } from '../../harness/held-commits.ts'
import { useReplacements } from '../../harness/replacements.ts'
import { useStoppedTimersOf } from '../../harness/stopped-time.ts'
import { turns, turnsUntil } from '../../harness/turns.ts'

const CHUNKED = 'transfer-encoding: chunked'
const head = (request: string, ...headers: string[]): string =>
  [`${request} HTTP/1.1`, 'host: l', ...headers, '\r\n'].join('\r\n')
const PUT = `${head('PUT /v1/keys/k', 'content-length: 1')}v`

class Caller {
  readonly socket: Socket
  received = ''

  constructor(socketPath: string) {
    this.socket = connect(socketPath)
    // The server may close the connection while something is being sent.
    this.socket.on('error', () => {}).on('data', (chunk) => (this.received += String(chunk)))
  }

  async send(text: string): Promise<this> {
    await new Promise((resolve) => this.socket.write(text, resolve))
    await turns()
    return this
  }

  async answered(): Promise<this> {
    await turnsUntil('a response arrived', () => this.state.length > 1)
    return this
  }

  /** The status of each answer so far. */
  get state(): string[] {
    const statuses = this.received.match(/(?<=HTTP\/1\.1 )\d+/g) ?? []
    return [...statuses, this.socket.destroyed ? 'closed' : 'open']
  }
}

// Nested, so that a test closes its connections before `served` waits for its servers to close.
describeOneMap('control API:', (served) => describe('the server', () => serverSuite(served)))

function serverSuite(served: ServedMap): void {
  let control: Awaited<ReturnType<ServedMap['listen']>>
  let log: CollectedLog
  const callers: Caller[] = []
  const holdCommits = useHeldCommits()
  const replace = useReplacements()

  beforeEach(async () => {
    log = new CollectedLog()
    control = await served.listen({ log: log.logger })
  })
  const time = useStoppedTimersOf('/src/control/')
  afterEach(() => {
    for (const { socket } of callers.splice(0)) socket.destroy()
    return control.close()
  })

  function call(text: string): Promise<Caller> {
    const caller = new Caller(control.socketPath)
    callers.push(caller)
    return caller.send(text)
  }

  it('logs its address, but not client errors', async () => {
    assert.equal(log.take('info', /^control socket open$/)['socket'], control.socketPath)
    await control.raw('GET', '/v1/keys?limit=0')
    assert.equal(log.text(), '')
  })

  it('times out a body that stalls midway, also a chunked one', async () => {
    const all = [
      await call(head('PUT /v1/keys/k', 'content-length: 80')),
      await call(head('PUT /v1/keys/k', CHUNKED)),
    ]
    for (const caller of all) await caller.send('1\r\na\r\n')
    await time.pass(BODY_STALL_MS)
    for (const caller of all) assert.deepEqual(caller.state, ['open'])
    await time.pass(BODY_STALL_MS)
    for (const caller of all) {
      assert.deepEqual(caller.state, ['408', 'closed'])
      assert.match(caller.received, /arrived for 10 s, so the request timed out/)
    }
    assert.equal(time.timers(), 0, 'a timer is left')
  })

  it('does not time out a write that waits for the disk, or an idle stream', async () => {
    const commit = holdCommits()
    const put = await call(PUT)
    const stream = await call(head('POST /v1/write', CHUNKED))
    await time.pass(3 * BODY_STALL_MS)
    assert.equal(time.timers(), 0, 'a timer is left')
    commit()
    await put.answered()
    for (const caller of [put, stream]) assert.deepEqual(caller.state, ['200', 'open'])
  })

  it('reserves memory for a maximum-size value for each chunked request, and answers 503 while too little is left', async () => {
    const begin = (request: string, bytes: number): Promise<Caller> =>
      call(`${head(request, `content-length: ${bytes}`)}v`)
    const status = async (request: string, bytes: number): Promise<string | undefined> =>
      (await (await begin(request, bytes)).answered()).state[0]
    await call(head('PUT /v1/keys/small', 'content-length: 1'))
    const large = INPUT_BYTES_RESERVED_MAX / VALUE_BYTES_MAX - 1
    for (let count = 0; count < large; count++) await call(head('PUT /v1/keys/k', CHUNKED))
    assert.equal(await status('PUT /v1/keys/k', 1), '200')
    assert.equal(await status('PUT /v1/keys/k', VALUE_BYTES_MAX + 1), '413')
    for (const request of ['PUT /v1/keys/k', 'DELETE /v1/keys/k', 'POST /v1/batch']) {
      assert.equal(await status(request, VALUE_BYTES_MAX), '503', request)
    }
    await callers[0]!.send('v')
    await callers[0]!.answered()
    assert.deepEqual((await begin('PUT /v1/keys/k', VALUE_BYTES_MAX)).state, ['open'])
  })

  it('accepts requests up to its concurrency limit, and again once they complete', async () => {
    const commit = holdCommits()
    const ready = async (): Promise<number> => (await control.raw('GET', '/v1/ready')).status
    const many = await call(PUT.repeat(REQUESTS_MAX - 1))
    assert.equal(await ready(), 200, 'the last request within the limit')
    await many.send(PUT)
    assert.equal(await ready(), 503, 'the first request above the limit')
    commit()
    await turnsUntil('all were answered', () => many.state.length > REQUESTS_MAX)
    assert.equal(await ready(), 200, 'a request after them')
  })

  it('keeps a connection after a body that is too large', async () => {
    const caller = await call(head('POST /v1/peers', 'content-length: 20000'))
    await caller.send(' '.repeat(20_000) + head('GET /v1/ready'))
    assert.deepEqual(caller.state, ['413', '200', 'open'])
  })

  it('does not write an error into the middle of a response', async () => {
    const caller = await call(head('POST /v1/write', CHUNKED))
    await caller.send('not a chunk\r\n')
    assert.deepEqual(caller.state, ['200', 'closed'])
  })

  it('ends every watch of a closed connection, including a pipelined one', async () => {
    const { socket } = await call(head('GET /v1/watch').repeat(2))
    assert.equal(await watcherCount(served), 2, 'watches that have begun')
    socket.destroy()
    await turns()
    assert.equal(await watcherCount(served), 0, 'watches that are left')
  })

  it('closes as soon as it has answered the requests in progress', async () => {
    const commit = holdCommits()
    const all = [await call(PUT), await call(head('GET /v1/watch'))]
    const closed = control.close()
    await turns()
    commit()
    await turnsUntil('the write was answered', () => all[0]!.socket.destroyed)
    assert.deepEqual(all[0]!.state, ['200', 'closed'])
    // The response of the watch has promised to keep its connection, so a further request may be on its way.
    await time.pass(CLOSE_GRACE_MS / 4)
    await closed
    await turns()
    assert.deepEqual(all[1]!.state, ['200', '503', 'closed'])
    assert.equal(time.timers(), 0, 'a timer is left')
  })

  it('rejects new requests during shutdown, and aborts those that take too long', async () => {
    const stalled = await call(head('PUT /v1/keys/k', CHUNKED))
    const late = await call('GET')
    void control.close()
    await turns()
    await late.send(head(' /v1/ready'))
    assert.match(late.received, /^HTTP\/1\.1 503 .*"STOPPING"/s)
    await time.pass(CLOSE_GRACE_MS - 1)
    assert.deepEqual(stalled.state, ['open'])
    await time.pass(1)
    assert.deepEqual(stalled.state, ['closed'])
  })

  it('does not time out a slow snapshot stream that makes progress, and ends it with STOPPING on shutdown', async () => {
    let parts = 0
    replace(served.map, 'snapshot', async function* () {
      while (++parts < 5) {
        yield { records: [{ key: utf8('k'), value: utf8('v') }] }
        await time.pass(SNAPSHOT_READ_TIMEOUT_MS - 1)
        if (parts === 3) void control.close()
      }
    })
    await assert.rejects(control.client.snapshot().then(collect), { code: 'STOPPING' })
    await control.close()
    await turnsUntil('no timer was left', () => time.timers() === 0)
  })
}
