/** The order, the deadlines and the queue of the client's calls, against a daemon whose answers the test gives. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { text } from 'node:stream/consumers'
import { Calls, MapCalls } from '../../../src/client/calls.ts'
import { connect } from '../../../src/client/index.ts'
import type { CallOptions, Client, ConnectOptions } from '../../../src/client/index.ts'
import { HearsayError } from '../../../src/errors.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { ScriptedSocket } from '../../harness/scripted-socket.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { turns } from '../../harness/turns.ts'

const outcome = (call: Promise<unknown>): Promise<unknown> =>
  call.catch(({ code }: HearsayError) => code)
const written = (line: number): string => `{"line":${line},"written":{"token":"t","dot":{}}}\n`
const refused = (line: number, code: string, message = 'no'): string =>
  `${JSON.stringify({ line, error: { code, message } })}\n`
const STOPPING = '{"error":{"code":"STOPPING","message":"later"}}\n'
const WRITTEN = { token: 't', superseded: 0 }

describe('Node client: writes of one key', () => {
  const daemon = new ScriptedSocket()
  const open = (options?: ConnectOptions) =>
    daemon.answer(connect({ socket: daemon.socketPath, waitForReady: false, ...options }), '{}')

  /** The next request, with the values that it puts. */
  async function next() {
    const { request, response } = await daemon.next()
    const body = await text(request)
    const values = request.method === 'PUT' ? [body] : body.match(/(?<="value":")\w+/g)!
    return { values: values.join(' '), response }
  }

  /** Puts a, b and c behind an earlier write of their key, so that they share a request. */
  async function share(map: Client, options = {}) {
    const first = map.put('k', 'first')
    const puts = ['a', 'b', 'c'].map(async (value) => (await map.put('k', value, options)).token)
    await daemon.answer(first, '{}')
    const { values, response } = await next()
    assert.equal(values, 'a b c')
    return { results: Promise.all(puts.map(outcome)), response }
  }

  it('keep the results that arrived before their shared request was interrupted', async () => {
    const { results, response } = await share(await open())
    response.end(written(1))
    assert.deepEqual(await results, ['t', 'DAEMON_FAILED', 'DAEMON_FAILED'])
  })

  it('are repeated in their order, before a later one, if a stopping daemon has not begun them', async () => {
    const map = await open()
    const { results, response } = await share(map)
    const later = map.put('k', 'd')
    response.end(written(1) + STOPPING)
    const sent: string[] = []
    while (sent.length < 3) {
      const again = await next()
      const values = again.values.split(' ')
      sent.push(...values)
      again.response.end(
        values.length === 1 ? '{"token":"t"}' : values.map((_, at) => written(at + 1)).join(''),
      )
    }
    await later
    assert.deepEqual([sent.join(' '), await results], ['b c d', ['t', 't', 't']])
  })

  it('are not repeated after a later one was applied', async () => {
    const { results, response } = await share(await open())
    response.end(refused(1, 'OVERLOADED') + written(2) + refused(3, 'OVERLOADED'))
    const again = await next()
    again.response.end('{"token":"again"}')
    assert.deepEqual([again.values, await results], ['c', ['OVERLOADED', 't', 'again']])
  })

  it('wait for an aborted write that is in flight, and skip one that was aborted in the queue', async () => {
    const map = await open()
    const abort = new AbortController()
    const aborted = ['sent', 'queued'].map((value) => map.put('k', value, { signal: abort.signal }))
    const last = map.put('k', 'last')
    const first = await next()
    abort.abort(new Error('left'))
    for (const one of aborted) await assert.rejects(one, /left/)
    // A write of another key passes, so that the last one would have arrived by now.
    await daemon.answer(map.put('other', 'v'), '{"token":"other"}')
    first.response.end('{}')
    const second = await next()
    second.response.end('{"token":"last"}')
    assert.deepEqual([first.values, second.values, (await last).token], ['sent', 'last', 'last'])
  })

  it('are sent while their predecessor is applied and awaits replication', async () => {
    const map = await open()
    const [confirmed, later] = [map.put('k', 'a', { wait: 1 }), map.put('k', 'b')]
    const first = await next()
    first.response.writeProcessing()
    await daemon.answer(later, '{}')
    first.response.writeHead(503).end('{"code":"STOPPING","message":"later"}')
    await assert.rejects(confirmed, { code: 'STOPPING' })
  })
})

describe('Node client: deadlines and signals', () => {
  const daemon = new ScriptedSocket()
  const CALLS: Record<string, (map: Client, options: CallOptions) => Promise<unknown>> = {
    get: (map, options) => map.get('k', options),
    getMany: (map, options) => map.getMany(['k'], options),
    list: (map, options) => collect(map.list('', options)),
    count: (map, options) => map.count('', options),
    zrange: (map, options) => map.zrange('k', options),
    put: (map, options) => map.put('k', 'v', options),
    zadd: (map, options) => map.zadd('k', { a: 1 }, options),
    sadd: (map, options) => map.sadd('k', 'a', 'b', options),
    update: (map, options) => map.update('k', () => 'v', options),
    append: (map, options) => map.append('k/', 'v', options),
    ready: (map, options) => map.ready(options),
    lease: (map, options) => map.lease('k', 'v', options),
  }

  for (const [name, call] of Object.entries(CALLS)) {
    it(`end ${name} at a daemon that does not answer`, async () => {
      const client = new AbortController()
      const { signal } = client
      const map = await daemon.answer(
        connect({ socket: daemon.socketPath, waitForReady: false, signal }),
        '{}',
      )
      const late = { code: 'TIMEOUT', message: /deadline of 5 ms/ }
      await assert.rejects(call(map, { deadlineMs: 5 }), late)
      await assert.rejects(call(map.session(null, { deadlineMs: 5 }), {}), late)
      const own = new AbortController()
      const ends = [
        assert.rejects(call(map, { signal: own.signal }), /of the call/),
        assert.rejects(call(map, {}), /of the client/),
      ]
      await turns()
      own.abort(new Error('of the call'))
      client.abort(new Error('of the client'))
      await Promise.all(ends)
      await assert.rejects(call(map, {}), /of the client/)
      assert.deepEqual(getEventListeners(own.signal, 'abort'), [])
    })
  }

  it('take any timeoutMs on a call that waits for no other daemon', async () => {
    const map = await daemon.answer(
      connect({ socket: daemon.socketPath, waitForReady: false }),
      '{}',
    )
    for (const timeoutMs of [Infinity, NaN, -1, 0.5, 2 ** 40]) {
      assert.deepEqual(await daemon.answer(map.hgetall('k', { timeoutMs }), ''), {})
      assert.equal(
        (await daemon.answer(map.put('k', 'v', { timeoutMs }), '{"token":"t"}')).token,
        't',
      )
    }
  })

  it('give a session and a wait for peers each their own timeoutMs', async () => {
    const map = await daemon.answer(
      connect({ socket: daemon.socketPath, waitForReady: false }),
      '{}',
    )
    const position = 'A'.repeat(28)
    const call = map.session(position, { timeoutMs: 5_000 }).get('k', { after: 't', timeoutMs: 7 })
    const { request, response } = await daemon.next()
    response.writeHead(404, { 'hearsay-session': position }).end('{}')
    await call
    assert.deepEqual(
      [request.url, request.headers['hearsay-session']],
      ['/v1/keys/k?after=t&timeout=7', `${position}; timeout=5000`],
    )
  })

  it('deduct the wait of a refused write from the timeouts of later writes in its session', async () => {
    const map = await daemon.answer(
      connect({ socket: daemon.socketPath, waitForReady: false }),
      '{}',
    )
    const session = map.session('A'.repeat(28), { timeoutMs: 5 })
    const writes = ['a', 'b'].map((key) => outcome(session.put(key, 'v')))
    const timeouts: unknown[] = []
    for (const write of writes) {
      const { request, response } = await daemon.next()
      timeouts.push(String(request.headers['hearsay-session']).split('=')[1])
      await new Promise((done) => setTimeout(done, 10))
      response.writeHead(503).end('{"code":"NOT_HERE_YET","message":"no"}')
      assert.equal(await write, 'NOT_HERE_YET')
    }
    assert.deepEqual(timeouts, ['5', '0'])
  })

  it('reject an invalid number before sending a request, and name its option', async () => {
    const socket = daemon.socketPath
    const map = await daemon.answer(connect({ socket, waitForReady: false }), '{}')
    const calls: [string, (value: number) => Promise<unknown>, number[]][] = [
      [
        'timeoutMs',
        (timeoutMs) => map.session(null, { timeoutMs }).get('k'),
        [Infinity, -1, 0.5, 60_001],
      ],
      ['timeoutMs', (timeoutMs) => map.put('k', 'v', { wait: 1, timeoutMs }), [Infinity, -1]],
      ['timeoutMs', (timeoutMs) => map.hgetall('k', { staleMs: 0, timeoutMs }), [Infinity]],
      ['timeoutMs', (timeoutMs) => daemon.client.get(utf8('k'), { timeoutMs }), [Infinity]],
      ['wait', (wait) => map.sadd('k', 'a', { wait }), [0, 1.5, Infinity]],
      ['staleMs', (staleMs) => map.get('k', { staleMs }), [-1, -Infinity]],
      ['ttlMs', (ttlMs) => map.update('k', () => 'v', { ttlMs }), [0, Infinity]],
      ['ttlMs', (ttlMs) => map.append('k', 'v', { ttlMs }), [0, 2 ** 50]],
      ['limit', (limit) => map.count('', { limit }), [0, -Infinity]],
      ['start', (start) => map.lrange('k', { start }), [0.5, Infinity]],
      ['stop', (stop) => map.lrange('k', { stop }), [0.5, -Infinity]],
      ['from', (from) => map.zrange('k', { from }), []],
      ['deadlineMs', (deadlineMs) => map.get('k', { deadlineMs }), []],
      ['waitMs', (waitMs) => map.ready({ waitMs }), []],
      ['retryTimeoutMs', (retryTimeoutMs) => connect({ socket, retryTimeoutMs }), []],
      ['readyTimeoutMs', (readyTimeoutMs) => connect({ socket, readyTimeoutMs }), []],
    ]
    for (const [name, call, values] of calls) {
      const wrong = { code: 'BAD_REQUEST', message: new RegExp(`^${name} must be`) }
      for (const value of [NaN, ...values]) await assert.rejects(call(value), wrong)
    }
    const last = map.put('last', 'v')
    const { request, response } = await daemon.next()
    response.end('{}')
    await last
    assert.equal(request.url, '/v1/keys/last')
  })
})

describe('Node client: the queue', () => {
  const daemon = new ScriptedSocket()
  const time = useStoppedTime()
  const open = (retryTimeoutMs = 0) => new MapCalls(new Calls({ retryTimeoutMs }), daemon.client)
  const never = (): Promise<never> => new Promise(() => undefined)
  const put = (key: string, bytes = 1) =>
    ({ op: 'put', key: utf8(key), value: new Uint8Array(bytes), token: 't' }) as const
  const times = <T>(count: number, make: (at: number) => T): T[] =>
    Array.from({ length: count }, (_, at) => make(at))

  it('fails the waiting calls when the daemon has answered nothing for a whole timeout', async () => {
    const calls = open()
    const silent = (): Promise<never> => Promise.reject(new HearsayError('TIMEOUT', 'silent'))
    const sent = times(32, (at) => assert.rejects(calls.write(put(`${at}`), {}, silent), /silent/))
    const unsent = ['0', 'other', 'other'].map((key) =>
      assert.rejects(
        calls.write(put(key), {}, () => assert.fail('it was sent')),
        /was not sent/,
      ),
    )
    await Promise.all([...sent, ...unsent])
    assert.equal(await calls.write(put('0'), {}, async () => WRITTEN), WRITTEN)
  })

  it('sends large values one after the other', async () => {
    const calls = open()
    const steps: string[] = []
    const write = async () => {
      steps.push('sent')
      await new Promise(setImmediate)
      steps.push('answered')
      return WRITTEN
    }
    await Promise.all(['a', 'b'].map((key) => calls.write(put(key, 16 * 1024 * 1024), {}, write)))
    assert.deepEqual(steps, ['sent', 'answered', 'sent', 'answered'])
  })

  it('serves other calls while requests of many wait targets get no answer', async () => {
    const calls = open()
    for (let wait = 2; wait < 40; wait++)
      for (let at = 0; at < 300; at++) void calls.write(put(`${wait}/${at}`), { wait }, never)
    assert.equal(await calls.read({}, async () => 'v'), 'v')
    assert.equal(await calls.read({ after: 't' }, async () => 'v'), 'v')
    assert.equal(await calls.write(put('k'), { wait: 1 }, async () => WRITTEN), WRITTEN)
  })

  for (const fails of [false, true]) {
    it(`gives each wait of a long burst its whole timeoutMs, if the earlier ones ${fails ? 'fail' : 'succeed'}`, async () => {
      const calls = open()
      const asked = new Set<unknown>()
      const ask = async (_: unknown, ms: number | undefined) => {
        asked.add(ms)
        await new Promise((done) => setTimeout(done, 1_500))
        if (fails) throw new HearsayError('TOO_FEW_PEERS', 'no')
        return WRITTEN
      }
      const all = times(1_000, (at) =>
        outcome(calls.write(put(`${at}`), { wait: 1, timeoutMs: 2_000 }, ask)),
      )
      await time.pass(60_000)
      await Promise.all(all)
      assert.deepEqual([...asked], [2_000])
    })
  }

  it('ends the wait of a queued call before its deadline', async () => {
    const calls = open()
    times(300, () => void calls.read({ after: 't', timeoutMs: 60_000 }, never))
    const asked: unknown[] = []
    void calls.read({ after: 't', timeoutMs: 100, deadlineMs: 3_000 }, async (_, ms) =>
      asked.push(ms),
    )
    await time.pass(2_499)
    assert.deepEqual(asked, [])
    await time.pass(1)
    assert.deepEqual(asked, [0])
  })

  for (const [title, fails, withinMs] of [
    ['gives each request of a long burst the whole default timeout', false, 10_000],
    ['fails a burst with default timeouts together once one of its waits has timed out', true, 0],
  ] as const) {
    it(title, async () => {
      const calls = open()
      let lastMs: number | undefined
      const ask = async (_: unknown, ms: number | undefined): Promise<void> => {
        lastMs = ms
        if (ms! > 0) await new Promise((done) => setTimeout(done, fails ? ms : 4_000))
        if (fails) throw new HearsayError('TOO_STALE', 'no')
      }
      const all = times(1_000, () => outcome(calls.read({ staleMs: 0 }, ask)))
      await time.pass(fails ? 10_010 : 60_000)
      await Promise.all(all)
      assert.equal(lastMs, withinMs)
    })
  }

  it('ends a wait for other daemons before the deadline', async () => {
    assert.equal(await open().read({ after: 't', deadlineMs: 3_000 }, async (_, ms) => ms), 2_500)
  })

  it('fails the queued writes of one key together when the daemon stays down', async () => {
    const calls = open(1_000)
    const away = (): Promise<never> => Promise.reject(new HearsayError('NO_DAEMON', 'away'))
    const all = times(50, () => outcome(calls.write(put('k'), {}, away)))
    await time.pass(1_000)
    assert.deepEqual(new Set(await Promise.all(all)), new Set(['NO_DAEMON']))
    time.assertNoTimers()
  })

  it('refuses a call beyond the 100,000 that the manual states', async () => {
    const calls = open(Infinity)
    let resolve!: (value: string) => void
    const promise = new Promise<string>((done) => (resolve = done))
    const all = times(100_000, () => calls.run({}, () => promise))
    await assert.rejects(
      calls.read({}, () => promise),
      { code: 'OVERLOADED', message: /not sent/ },
    )
    resolve('v')
    await Promise.all(all)
    assert.equal(await calls.read({}, () => promise), 'v')
  })
})
