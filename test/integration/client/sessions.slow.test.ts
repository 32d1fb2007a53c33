/** Sessions between whole daemons, which exchange nothing by themselves: only a session makes one fetch from another. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import type { IncomingMessage, Server } from 'node:http'
import { isOpenPosition, splitSessionToken } from '../../../src/api/session-token.ts'
import { connect } from '../../../src/client/index.ts'
import type { Client, Session } from '../../../src/client/index.ts'
import { defaultConfig } from '../../../src/index.ts'
import type { Daemon, DaemonConfig } from '../../../src/index.ts'
import { until } from '../../harness/daemons.ts'
import { MapFleet } from '../../harness/map-fleet.ts'
import { WireClient } from '../../harness/redis.ts'
import { typingAt } from '../../harness/typing.ts'

const defaults = defaultConfig('')
const LAZY: Partial<DaemonConfig> = {
  gossip: { ...defaults.gossip, enabled: false },
  repair: { ...defaults.repair, interval: 3_600_000 },
}

describe('a session', () => {
  let fleet: MapFleet
  let daemons: Map<string, Daemon>
  const proxies: Server[] = []

  beforeEach(() => {
    fleet = new MapFleet()
    daemons = new Map()
  })
  afterEach(async () => {
    for (const proxy of proxies.splice(0)) proxy.close().closeAllConnections()
    await fleet.end()
  })

  const socketOf = (name: string): string => defaultConfig(fleet.path(name)).socket.path
  const at = (name: string, map?: string): Promise<Client> =>
    connect({ socket: socketOf(name), waitForReady: true, ...(map !== undefined && { map }) })
  const redisOf = (name: string): Partial<DaemonConfig> => ({
    extraSockets: [
      { path: fleet.path(`${name}.redis`), protocol: 'redis', access: 'full', map: 'default' },
    ],
  })

  /** A hub, and members that are linked only to it. */
  async function star(...spokes: string[]): Promise<Client[]> {
    daemons.set('hub', await fleet.found({ ...LAZY, ...redisOf('hub') }))
    for (const name of spokes)
      daemons.set(name, await fleet.join({ name }, { ...LAZY, listen: [], ...redisOf(name) }))
    const clients = await Promise.all([...daemons.keys()].map((name) => at(name)))
    for (const daemon of daemons.values()) {
      await until('all members, and no repair that is due', async () => {
        const { converged, count } = await daemon.waits.convergedFleet({ timeoutMs: 5_000 })
        return converged && count === daemons.size
      })
    }
    return clients
  }

  async function collect<T>(all: AsyncIterable<T>): Promise<T[]> {
    const collected: T[] = []
    for await (const one of all) collected.push(one)
    return collected
  }

  function ask(
    name: string,
    path: string,
    session: string,
    method = 'GET',
  ): Promise<IncomingMessage> {
    const headers = { 'hearsay-session': session }
    return new Promise((resolve, reject) =>
      request({ socketPath: socketOf(name), path, method, headers }, (response) =>
        response.resume().once('end', () => resolve(response)),
      )
        .on('error', reject)
        .end(),
    )
  }

  it('reads each kind of its writes on a daemon that is two links away, and stays small', async () => {
    const [, a, b] = (await star('a', 'b')) as [Client, Client, Client]
    const steps: [
      (one: Session) => Promise<unknown>,
      (one: Session) => Promise<unknown>,
      unknown,
    ][] = [
      [(one) => one.put('k', 'v'), (one) => one.get('k'), 'v'],
      [(one) => one.delete('k'), (one) => one.getAll('k'), []],
      [(one) => one.incr('n', 2), (one) => one.getMany(['n']), ['2']],
      [(one) => one.hset('h', { f: '1' }), (one) => one.hgetall('h'), { f: '1' }],
      [(one) => one.sadd('s', 'm'), (one) => one.sismember('s', 'm'), true],
      [(one) => one.rpush('l', 'x', 'y'), (one) => one.lrange('l'), ['x', 'y']],
      [(one) => one.append('log/', ['1', '2']), (one) => one.count('log/'), 2],
      [
        (one) => one.batch([{ op: 'put', key: 'p/1', value: 'v' }]),
        (one) => collect(one.list('p/')),
        [{ key: 'p/1', value: 'v' }],
      ],
      [
        (one) => Promise.all(Array.from({ length: 2_000 }, (_, i) => one.put(`many/${i}`, 'v'))),
        (one) => one.count('many/'),
        2_000,
      ],
    ]
    let token: string | undefined
    for (const [index, [write, read, expected]] of steps.entries()) {
      const [here, there] = index % 2 === 0 ? [a, b] : [b, a]
      const writer = here.session(token)
      await write(writer)
      const reader = there.session(writer.token)
      assert.deepEqual(await read(reader), expected)
      token = reader.token
      assert.match(token, /^[\w-]{1,100}$/)
    }
  })

  it('never sees a key again that it has seen deleted by another client, and replaces its own writes', async () => {
    const [hub, a, b] = (await star('a', 'b')) as [Client, Client, Client]
    await hub.put('k', 'old')
    await fleet.hub.waits.convergedFleet({ timeoutMs: 30_000 })
    await a.delete('k')
    const session = a.session()
    assert.equal(await session.get('k'), undefined)
    const moved = b.session(session.token)
    assert.equal(await moved.get('k'), undefined)
    await moved.put('k', 'first')
    const back = a.session(moved.token)
    await back.put('k', 'second')
    assert.deepEqual(await back.getAll('k'), ['second'])
  })

  it('goes on without a daemon that has stopped, and on that one after its restart, cut off', async () => {
    const [hub, a] = (await star('a')) as [Client, Client]
    const session = a.session()
    await session.put('k', 'v')
    await daemons.get('a')!.stop()
    await hub.put('other', 'v')
    assert.equal(await hub.session(session.token).get('k'), 'v')
    await fleet.hub.stop()
    await fleet.restart('a', { ...LAZY, listen: [] })
    await a.put('later', 'v')
    assert.equal(await a.session(session.token, { timeoutMs: 0 }).get('k'), 'v')
  })

  it('fails behind a partition, names the cause, writes nothing and keeps its token', async () => {
    const [, a, b] = (await star('a', 'b')) as [Client, Client, Client]
    await fleet.hub.stop()
    const session = a.session(undefined, { timeoutMs: 0 })
    await session.put('k', 'v')
    assert.equal(await session.get('k'), 'v')
    const moved = b.session(session.token, { timeoutMs: 300 })
    const late = {
      code: 'NOT_HERE_YET',
      message: /a write of a, the daemon that served it last, has not arrived/,
    }
    await assert.rejects(moved.put('k', 'second'), late)
    await assert.rejects(collect(moved.list()), late)
    assert.equal(moved.token, session.token)
    assert.equal(await b.get('k'), undefined)
  })

  it('moves between a leaf that writes, its member and a leaf that reads', async () => {
    await star()
    await fleet.admin.createMap({ name: 'shop' })
    await fleet.admin.grant({ pattern: 'till', map: 'shop', access: 'write' })
    await fleet.admin.grant({ pattern: 'sign', map: 'shop', access: 'read' })
    for (const name of ['till', 'sign']) {
      const leaf = await fleet.join({ name, leaf: true }, LAZY)
      await until('the map', () => leaf.maps.names().includes('shop'))
    }
    const [till, sign, hub] = await Promise.all(
      ['till', 'sign', 'hub'].map((name) => at(name, 'shop')),
    )
    const first = till!.session()
    await first.put('price', '1')
    const second = sign!.session(first.token)
    assert.equal(await second.get('price'), '1')
    // A listing that is longer than the chunk which is held back.
    await first.put('long', 'v'.repeat(200_000))
    const open = String(
      (await ask('sign', '/v1/maps/shop/keys?values=true', first.token)).headers['hearsay-session'],
    )
    assert.ok(isOpenPosition(open))
    assert.equal(await hub!.session(open).get('price'), '1')
    const third = hub!.session(second.token)
    await third.put('price', '2')
    assert.deepEqual(await till!.session(third.token).getAll('price'), ['2'])
    assert.equal((await ask('hub', '/v1/maps/sh*/keys', third.token)).statusCode, 400)
    const ofDefault = (await at('hub')).session(third.token)
    await assert.rejects(ofDefault.get('price'), { code: 'BAD_TOKEN', message: /another map/ })
  })

  it('keeps all of concurrent requests that a proxy spreads over many daemons, within its limit', async () => {
    const names = ['a', 'b', 'c', 'd', 'e']
    const [hub] = (await star(...names)) as [Client]
    let requests = 0
    const proxy = createServer((incoming, response) => {
      const { url: path, method, headers } = incoming
      const socketPath = socketOf(names[requests++ % names.length]!)
      const forwarded = request({ socketPath, path, method, headers }, (answer) =>
        answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
      )
      incoming.pipe(forwarded)
    })
    proxies.push(proxy)
    await new Promise<void>((resolve) => proxy.listen(fleet.path('proxy'), resolve))
    const balanced = await connect({ socket: fleet.path('proxy') })
    for (const count of [2, 5]) {
      const session = balanced.session()
      const keys = Array.from({ length: count }, (_, i) => `${count}/${i}`)
      await Promise.all(keys.map((key) => session.put(key, 'v')))
      assert.ok(session.token.length <= 363, session.token)
      const moved = hub.session(session.token)
      assert.equal(await moved.count(`${count}/`), count)
      assert.match(moved.token, /^[\w-]{28,100}$/)
    }
  })

  it('covers what its watch shows later', async () => {
    const [hub, a] = (await star('a')) as [Client, Client]
    await a.put('k', 'first')
    const session = a.session()
    for await (const { value } of session.watch('k')) {
      if (value === 'second') break
      await session.get('other')
      await a.put('k', 'second')
    }
    assert.equal(await hub.session(session.token).get('k'), 'second')
  })

  it('needs its daemon no longer with the first request after a stream that it has left', async () => {
    const [, a] = (await star('a')) as [Client, Client]
    await a.put('k', 'v')
    const session = a.session('')
    for (const stream of [() => session.watch('k'), () => session.list('k')]) {
      for await (const { key } of stream()) if (key === 'k') break
      await session.get('k')
      assert.ok(!splitSessionToken(session.token).some(isOpenPosition))
    }
  })

  it('has the same token in HTTP, a Redis client and the command line', async () => {
    await star('a')
    const [hub, a] = ['hub', 'a'].map((name) => new WireClient(fleet.path(`${name}.redis`))) as [
      WireClient,
      WireClient,
    ]
    await a.ask('SET', 'k', 'of Redis')
    const { text: token } = await a.ask('HEARSAY.SESSION')
    const response = await ask('hub', '/v1/keys/k', token!, 'DELETE')
    await a.ask('HEARSAY.SESSION', String(response.headers['hearsay-session']), '30000')
    assert.equal(await a.say('EXISTS k'), ':0')

    const file = fleet.path('session')
    assert.equal((await typingAt(socketOf('a'))(['--session', file, 'put', 'k', 'typed'])).code, 0)
    await hub.ask('HEARSAY.SESSION', readFileSync(file, 'utf8').trim())
    assert.equal(await hub.say('GET k'), '"typed"')
    assert.match(await hub.say('HEARSAY.SESSION nonsense'), /^-ERR the session token is damaged/)
    for (const client of [hub, a]) client.end()
  })

  it('is refused if its token is damaged anywhere, or if it cannot be obeyed', async () => {
    const [hub] = (await star()) as [Client]
    const session = hub.session()
    await session.put('k', 'v')
    const { token } = session
    const damaged = Array.from(
      token,
      (one, i) => token.slice(0, i) + (one === 'A' ? 'B' : 'A') + token.slice(i + 1),
    )
    for (const bad of [
      ...damaged,
      token.slice(0, -4),
      '',
      `${token}; wait`,
      `${token}; timeout=99999999`,
    ]) {
      const { statusCode, headers } = await ask('hub', '/v1/keys/k', bad)
      assert.deepEqual([statusCode, headers['hearsay-session']], [400, undefined], bad)
    }
    assert.equal((await ask('hub', '/v1/keys/k?view=1', token)).statusCode, 400)
    assert.throws(() => hub.session('a cookie'), { code: 'BAD_TOKEN' })
    assert.throws(() => (session as unknown as Client).map('other'), TypeError)
  })

  it('fails at a daemon that ignores it', async () => {
    const old = createServer((_request, response) => {
      response
        .writeHead(200, { 'hearsay-version': '0.6.0', 'hearsay-completeness': 'complete' })
        .end('{}')
    })
    proxies.push(old)
    await new Promise<void>((resolve) => old.listen(fleet.path('old'), resolve))
    const client = await connect({ socket: fleet.path('old'), waitForReady: false })
    await assert.rejects(client.session().get('k'), {
      code: 'UNKNOWN_VERSION',
      message: /ignored the session/,
    })
  })
})
