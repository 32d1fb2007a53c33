/** The sessions of a web service on a bad day: in a partition, across restarts, and behind a proxy that drops trailers. */
import assert from 'node:assert/strict'
import { channel } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { Agent, createServer, request } from 'node:http'
import type { IncomingMessage, Server } from 'node:http'
import { connect as dial } from 'node:net'
import { text } from 'node:stream/consumers'
import * as z from 'zod'
import { cookiesOf, sessionOf } from '../../../docs/examples/profile.ts'
import { isOpenPosition, splitSessionToken } from '../../../src/api/session-token.ts'
import { connect } from '../../../src/client/index.ts'
import type { Client, HearsayError, Session } from '../../../src/client/index.ts'
import { defaultConfig } from '../../../src/index.ts'
import type { Daemon } from '../../../src/index.ts'
import { collect } from '../../harness/control.ts'
import { freePort } from '../../harness/free-port.ts'
import { MapFleet } from '../../harness/map-fleet.ts'
import { until } from '../../harness/waits.ts'

const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at))
const isExact = (token: unknown): boolean => !splitSessionToken(String(token)).some(isOpenPosition)

function sessionHeaderOfNextWatch(): Promise<string> {
  const started = channel('http.server.request.start')
  return new Promise((resolve) => {
    started.subscribe(function onRequest(message) {
      const { url, headers } = (message as { request: IncomingMessage }).request
      if (!url!.startsWith('/v1/watch')) return
      started.unsubscribe(onRequest)
      resolve(String(headers['hearsay-session']))
    })
  })
}

describe('Node client: sessions on a bad day', () => {
  let fleet: MapFleet
  let clients: AbortController
  let proxy: Server | undefined
  let hub: Client
  let listen: string[]
  const socketOf = (name: string): string => defaultConfig(fleet.path(name)).socket.path
  const at = (socket: string): Promise<Client> =>
    connect({ socket, waitForReady: true, retryTimeoutMs: Infinity, signal: clients.signal })

  beforeEach(async () => {
    fleet = new MapFleet()
    clients = new AbortController()
    listen = [`/ip4/127.0.0.1/tcp/${await freePort()}`]
    await fleet.found({ listen })
    hub = await at(socketOf('hub'))
  })
  afterEach(async () => {
    clients.abort()
    proxy?.close().closeAllConnections()
    await fleet.end()
  })

  async function join(name: string): Promise<[Daemon, Client]> {
    return [await fleet.join({ name }, { listen: [] }), await at(socketOf(name))]
  }

  async function tokenAfterPut(map: Client, key: string): Promise<string> {
    const session = map.session()
    await session.put(key, 'v')
    return session.token
  }

  /** A member that has no link any more, and the token of a write that only it has. */
  async function cutOff(): Promise<{ far: Client; lost: string; heal: () => Promise<unknown> }> {
    const [alone, far] = await join('far')
    await alone.membership.changeAllowList({ add: [alone.peerId], force: true })
    await until('the partition', () => alone.peers().length + fleet.hub.peers().length === 0)
    const lost = await tokenAfterPut(far, 'lost')
    return { far, lost, heal: () => alone.membership.changeAllowList({ off: true }) }
  }

  function ask(
    path: string,
    headers: Record<string, string>,
    method = 'GET',
  ): Promise<IncomingMessage> {
    const options = { socketPath: socketOf('hub'), path, headers, method, agent: false }
    return new Promise((resolve, reject) => request(options, resolve).on('error', reject).end())
  }

  it('serves others while many sessions, and writes with wait, wait in vain, also on the same key', async () => {
    const { lost } = await cutOff()
    const [, near] = await join('near')
    const [moved, stayed] = [await tokenAfterPut(near, 'b'), await tokenAfterPut(hub, 'c')]
    let givenUp = 0
    const timeoutMs = 60_000
    for (const hopeless of [
      ...times(300, () => hub.session(lost, { timeoutMs }).get('lost')),
      ...times(300, () => hub.session(lost, { timeoutMs }).incr('visits')),
      ...times(300, (n) => hub.put(`three/${n}`, 'v', { wait: 3, timeoutMs })),
    ])
      hopeless.catch(() => givenUp++)
    const results = await Promise.all([
      hub.map('default').session(stayed).get('c'),
      hub.session(moved).get('b'),
      hub.session(moved).incr('visits'),
      hub.put('three/0', 'w', { wait: 1, timeoutMs }).then(() => hub.get('three/0')),
      hub.session(lost).get('c', { allowBehind: true }),
    ])
    assert.deepEqual([results, givenUp], [['v', 'v', 1, 'w', 'v'], 0])
  })

  it('serves others while waiting sessions of any client take all its slots, and ends those when it stops', async () => {
    const { lost } = await cutOff()
    const statuses: unknown[] = []
    const waiting = []
    for (let n = 0; n < 520; n++) {
      const asked = ask('/v1/keys/k', { 'hearsay-session': `${lost}; timeout=60000` }, 'DELETE')
      waiting.push(asked.then(async (one) => statuses.push(JSON.parse(await text(one)).code)))
      if (n % 50 === 0) await hub.get('k')
    }
    await until('the oldest to give way', () => statuses.length >= 8)
    assert.equal((await ask('/v1/keys/k', {})).resume().statusCode, 404)
    await fleet.hub.stop()
    await Promise.all(waiting)
    assert.deepEqual(new Set(statuses), new Set(['OVERLOADED', 'STOPPING']))
  })

  it('answers a read behind if it asks for that, and forgets nothing', async () => {
    const { far, lost, heal } = await cutOff()
    await hub.put('here', 'v')
    const reads: ((session: Session) => Promise<unknown>)[] = [
      (one) => one.get('lost'),
      (one) => one.getMany(['lost']),
      (one) => one.hgetall('none'),
      (one) => one.count(),
      (one) => collect(one.list()),
    ]
    const session = hub.session(lost, { allowBehind: true, timeoutMs: 100 })
    assert.equal(session.behind, false)
    for (const read of reads) await read(session)
    assert.deepEqual([session.behind, splitSessionToken(session.token).length], [true, 2])
    const late = { code: 'NOT_HERE_YET' }
    await assert.rejects(session.put('k', 'v'), late)
    await assert.rejects(
      session.update('k', () => 'v'),
      late,
    )
    for (const map of [hub, far])
      await assert.rejects(map.session(session.token, { timeoutMs: 100 }).get('k'), late)

    const headers = { 'hearsay-session': `${lost}; timeout=0`, 'hearsay-allow-behind': 'true' }
    const behind = await ask('/v1/keys/here', headers)
    assert.deepEqual([await text(behind), behind.headers['hearsay-behind']], ['v', 'true'])
    assert.match(await text(await ask('/v1/keys/here', headers, 'DELETE')), /NOT_HERE_YET/)

    await heal()
    const healed = hub.session(session.token, { timeoutMs: 60_000 })
    assert.deepEqual([await healed.get('lost'), healed.behind], ['v', false])
    assert.equal(splitSessionToken(healed.token).length, 1)
  })

  it('lets a write be behind if it asks for that, and forgets nothing', async () => {
    const { far, lost, heal } = await cutOff()
    const session = hub.session(lost, { allowWriteBehind: true, timeoutMs: 100 })
    await session.put('lost', 'here')
    assert.equal(session.behind, true)
    await Promise.all([
      ...times(300, () => session.incr('visits')),
      session.update('cart', () => 'tea'),
      session.json(z.number()).put('typed', 1),
      session.append('log/', 'v'),
      session.batch([
        { op: 'put', key: 'a', value: 'v' },
        { op: 'delete', key: 'b' },
      ]),
    ])
    const lease = await session.lease('alive', 'v')
    assert.deepEqual([lease.held, await hub.get('visits')], [true, '300'])
    await lease.release()
    const late = { code: 'NOT_HERE_YET' }
    await assert.rejects(session.get('cart'), late)
    await assert.rejects(session.put('k', 'v', { allowWriteBehind: false }), late)
    const back = far.session(session.token, { timeoutMs: 100 })
    await assert.rejects(back.get('cart'), late)
    await back.sadd('set', 'far', { allowWriteBehind: true })

    const headers = {
      'hearsay-session': `${lost}; timeout=0`,
      'hearsay-allow-write-behind': 'true',
    }
    const { statusCode, headers: answer } = (await ask('/v1/keys/a', headers, 'DELETE')).resume()
    assert.deepEqual([statusCode, answer['hearsay-behind']], [200, 'true'])
    assert.match(await text(await ask('/v1/keys/a', headers)), /NOT_HERE_YET/)

    await heal()
    const healed = hub.session(back.token, { timeoutMs: 60_000 })
    assert.deepEqual((await healed.getAll('lost')).toSorted(), ['here', 'v'])
    assert.deepEqual([await healed.smembers('set'), healed.behind], [['far'], false])
  })

  it('does not let a slow response set the cookies of the recipe back', async () => {
    const { far } = await cutOff()
    // A cookie of the application itself is no token, and stays.
    const jar = new Map([['hearsay-theme', 'dark']])
    async function browse(map: Client, handle: (session: Session) => Promise<unknown>) {
      const cookies = [...jar].map((pair) => pair.join('=')).join('; ')
      const session = sessionOf(map, cookies)
      await handle(session)
      return (): void => {
        for (const cookie of cookiesOf(session, cookies)) {
          const [name, value] = cookie.split(/[=;]/) as [string, string]
          if (value === '') jar.delete(name)
          else jar.set(name, value)
        }
      }
    }
    const slow = await browse(hub, (one) => one.get('news'))
    const fast = await browse(far, (one) => one.put('cart', 'tea'))
    fast()
    slow()
    await assert.rejects(
      browse(hub, (one) => one.get('cart', { deadlineMs: 2_000 })),
      { code: 'NOT_HERE_YET' },
    )
    const last = await browse(far, async (one) =>
      assert.equal(await one.get('cart', { allowBehind: true }), 'tea'),
    )
    last()
    assert.deepEqual([jar.size, jar.get('hearsay-theme')], [2, 'dark'])
  })

  it('gets exact tokens through a proxy that drops trailers', async () => {
    proxy = createServer((incoming, response) => {
      const { url: path, method, headers } = incoming
      const pass = (answer: IncomingMessage) =>
        answer.pipe(response.writeHead(answer.statusCode!, answer.headers))
      incoming.pipe(request({ socketPath: socketOf('hub'), path, method, headers }, pass))
    })
    await once(proxy.listen(fleet.path('proxy')), 'listening')
    const map = await at(fleet.path('proxy'))
    const long = 'v'.repeat(100_000)
    await Promise.all([map.hset('small', { a: '1' }), map.hset('large', { a: long, b: long })])
    const calls: Record<string, (session: Session) => Promise<unknown>> = {
      'a small hash': (one) => one.hgetall('small'),
      'a large hash': async (one) =>
        assert.deepEqual(await one.hgetall('large'), { a: long, b: long }),
      'a long listing': async (one) =>
        assert.equal((await collect(one.list('', { fields: true }))).length, 2),
      'a count': (one) => one.count(),
      'writes that share a request': (one) => Promise.all(times(100, (n) => one.put('k', `${n}`))),
    }
    for (const [name, call] of Object.entries(calls)) {
      const session = map.session()
      await call(session)
      assert.ok(isExact(session.token), name)
    }
    for (const path of ['keys/small', 'keys', 'page']) {
      const { headers } = (await ask(`/v1/${path}`, { 'hearsay-session': 'new' })).resume()
      assert.ok(isExact(headers['hearsay-session']), path)
    }
    const page = await ask('/v1/page?fields=true', {
      'hearsay-session': 'new',
      'hearsay-token-in-body': 'true',
    })
    assert.ok(isExact(JSON.parse(await text(page)).session))
  })

  it('keeps watching while its restarted daemon cannot catch up', async () => {
    const [daemon] = await join('away')
    await hub.put('k', 'first')
    const session = hub.session(null, { timeoutMs: 0 })
    const watch = session.watch('k')
    await watch.next()
    // A watch that is left early leaves an open position, which only all members together can confirm.
    for await (const _ of session.watch('k')) break
    await daemon.stop()
    await fleet.hub.stop()
    const next = watch.next().catch(({ code }: HearsayError) => ({ value: code }))
    const header = sessionHeaderOfNextWatch()
    await fleet.restart('hub', { networkKey: fleet.path('fleet.key'), listen })
    // The proof takes a round trip, so a daemon that may not wait finds it only by chance.
    assert.doesNotMatch(await header, /timeout=0$/)
    await hub.put('k', 'second')
    await assert.rejects(session.get('k'), { code: 'NOT_HERE_YET' })
    await fleet.restart('away', { listen: [] })
    assert.deepEqual((await next).value, { key: 'k', value: 'second' })
  })

  it('leaves no request of any client in doubt when it stops', async () => {
    const idle = dial(socketOf('hub'))
    await once(idle, 'connect')
    const agent = new Agent({ keepAlive: true })
    const ends = new Set<unknown>()
    let written = 0
    const put = (): Promise<unknown> =>
      new Promise((resolve) => {
        const options = { socketPath: socketOf('hub'), path: '/v1/keys/k', method: 'PUT', agent }
        const sent = request(options, (one) =>
          one.resume().once('end', () => resolve(one.statusCode)),
        )
        sent.on('error', ({ code }: NodeJS.ErrnoException) =>
          resolve(sent.socket ? code : 'unsent'),
        )
        sent.end('v')
      })
    const writers = times(24, async () => {
      for (let end = await put(); ; end = await put()) {
        if (end !== 200) return ends.add(end)
        written++
      }
    })
    const unconfirmed = assert.rejects(hub.put('w', 'v', { wait: 1, timeoutMs: 60_000 }), {
      code: 'TOO_FEW_PEERS',
    })
    await until('writes', async () => written > 200 && (await hub.get('w')) === 'v')
    const farewell = text(idle)
    await Promise.all([fleet.hub.stop(), unconfirmed, ...writers])
    // After each of these, no daemon has read the request.
    for (const refusal of [503, 'ENOENT', 'ECONNREFUSED', 'EPIPE', 'unsent']) ends.delete(refusal)
    assert.deepEqual([...ends], [])
    assert.match(await farewell, /^HTTP\/1.1 503 [^]*STOPPING/)
  })
})
