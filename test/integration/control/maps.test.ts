/** How HTTP and the clients choose a map. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect } from '../../../src/client/index.ts'
import { ControlClient, defaultConfig } from '../../../src/index.ts'
import type { WatchEvent } from '../../../src/index.ts'
import { collect, rawRequest, utf8 } from '../../harness/control.ts'
import { hasSynced, MapFleet, textOf } from '../../harness/map-fleet.ts'
import { WireClient } from '../../harness/redis.ts'

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString()
const TOKEN = 'a-token-of-the-orders-application-0123456789'

describe('map selection:', () => {
  const fleet = new MapFleet()
  const noSuchMap = { code: 'NO_SUCH_MAP' }
  let socket: string

  before(async () => {
    const main = defaultConfig(fleet.path('hub')).socket
    socket = main.path
    writeFileSync(fleet.path('token'), TOKEN, { mode: 0o600 })
    const tokens = [{ file: fleet.path('token'), access: 'write', map: 'orders' } as const]
    await fleet.found({
      extraSockets: [
        { path: fleet.path('orders.sock'), access: 'full', map: 'orders' },
        { path: fleet.path('jobs.sock'), access: 'full', map: 'jobs', protocol: 'redis' },
      ],
      http: { listen: '/ip4/127.0.0.1/tcp/0', tokens },
    })
    for (const name of ['orders', 'pump-1', 'pump-ä']) await fleet.admin.createMap({ name })
  })
  after(() => fleet.end())

  it('writes, reads and exports use only the selected map', async () => {
    const client = await connect({ socket })
    await client.map('orders').put('a/b', 'order')
    await collect(fleet.client('hub', 'orders').write([{ op: 'delete', key: utf8('none') }]))
    assert.equal(await client.get('a/b'), undefined)
    assert.equal(text((await rawRequest(socket, 'GET', '/v1/maps/orders/keys/a/b')).body), 'order')
    assert.equal((await collect(await fleet.client('hub', 'orders').export())).length, 1)
    assert.equal((await fleet.client('hub', 'orders').status()).keys, 1)
    assert.equal((await fleet.client('hub', 'default').status()).keys, 0)
  })

  it('an unknown map is reported as NO_SUCH_MAP, not as a missing key', async () => {
    await assert.rejects(connect({ socket, map: 'order' }), noSuchMap)
    await assert.rejects(fleet.client('hub', 'own').put(utf8('k'), utf8('v')), noSuchMap)
    assert.equal((await rawRequest(socket, 'GET', '/v1/maps/order/keys/k')).status, 421)
    assert.equal((await rawRequest(socket, 'PUT', '/v1/maps/pump-*/keys/k')).status, 400)
    assert.equal((await rawRequest(socket, 'POST', '/v1/maps/orders/leave')).status, 404)
    assert.throws(() => fleet.client('hub', '..'), { code: 'BAD_ARGUMENT' })
  })

  for (const by of ['socket', 'token']) {
    it(`a ${by === 'token' ? 'bearer token' : by} that is bound to one map cannot access other maps`, async () => {
      const url = (await fleet.hub.status()).http!.url
      const client = new ControlClient(
        by === 'socket'
          ? { socketPath: fleet.path('orders.sock') }
          : { url, tokenFile: fleet.path('token') },
      )
      await client.put(utf8(by), utf8('mine'))
      assert.equal(textOf(fleet.hub.map('orders'), by), 'mine')
      assert.equal((await client.map('orders').get(utf8(by))).found, true)
      for (const other of ['default', 'pump-1', '*'])
        await assert.rejects(client.map(other).list(), noSuchMap)
      assert.deepEqual(
        (await client.maps()).map(({ name }) => name),
        ['orders'],
      )
      await assert.rejects(client.createMap({ name: 'more' }), { code: 'NEEDS_SOCKET' })
    })
  }

  it('Redis commands fail if their socket is bound to a map that does not exist', async () => {
    const say = (command: string) => new WireClient(fleet.path('jobs.sock')).say(command)
    assert.match(await say('SET job 1'), /^-ERR NO_SUCH_MAP: there is no map "jobs"/)
    const { problems } = (await fleet.hub.status()).maps!
    assert.deepEqual(problems, [{ kind: 'not-held', count: 1, names: ['jobs'] }])
    await fleet.admin.createMap({ name: 'jobs' })
    const client = new WireClient(fleet.path('jobs.sock'))
    assert.equal(await client.say('SET job 1'), '+OK')
    assert.deepEqual(
      [textOf(fleet.hub.map('jobs'), 'job'), textOf(fleet.hub, 'job')],
      ['1', undefined],
    )
    const closed = once(client.socket, 'close')
    await fleet.admin.dropMap('jobs')
    await closed
    assert.match(await say('GET job'), /was dropped/)
  })

  it('the socket.map setting selects the map for the main HTTP and Redis sockets', async () => {
    const main = { ...defaultConfig(fleet.path('wind')).socket, map: 'own' }
    const wind = await fleet.join({ name: 'wind', leaf: true, ownMap: true }, { socket: main })
    await new ControlClient({ socketPath: main.path }).put(utf8('http'), utf8('1'))
    await hasSynced(wind, 'wind')
    const redis = new WireClient(fleet.path('wind', 'hearsay-redis.sock'))
    assert.equal(await redis.say('INCR http'), ':2')
    redis.end()
    assert.equal(textOf(wind.map('wind'), 'http'), '2')
  })

  it('a glob pattern lists and watches all matching maps, including a map created later', async () => {
    const put = (map: string, key: string) => fleet.hub.map(map).put(utf8(key), utf8('v'))
    await Promise.all([put('pump-1', 't/1'), put('pump-1', 't/2'), put('pump-ä', 't/1')])
    const pumps = fleet.client('hub', 'pump-*')
    const latest = await collect(await pumps.list({ reverse: true, limit: 1 }))
    assert.deepEqual(
      latest.map(({ map, key }) => `${map} ${text(key)}`),
      ['pump-1 t/2', 'pump-ä t/1'],
    )
    assert.equal((await pumps.count()).count, 3)
    await assert.rejects(fleet.client('hub', 'fan-*').list(), noSuchMap)

    const events = (await pumps.watch(utf8('t/'), { after: '' }))[Symbol.asyncIterator]()
    const next = async (): Promise<string> => {
      const { map, key, notice } = (await events.next()).value as WatchEvent
      return notice ?? `${map} ${text(key)}`
    }
    assert.equal(await next(), 'anew')
    const all = [await next(), await next(), await next()]
    assert.deepEqual(all.sort(), ['pump-1 t/1', 'pump-1 t/2', 'pump-ä t/1'])
    assert.equal(await next(), 'caught-up')
    await fleet.admin.dropMap('pump-1')
    await fleet.admin.createMap({ name: 'pump-2' })
    await put('orders', 't/3')
    await put('pump-2', 't/4')
    assert.equal(await next(), 'pump-2 t/4')
    await events.return?.()
  })
})
