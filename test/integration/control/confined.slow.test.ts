/** A client of one map learns nothing of another, by any route or Redis command. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { request } from 'node:http'
import type { RequestOptions } from 'node:http'
import { Status } from '../../../src/api/status.ts'
import { scopePathToMap } from '../../../src/control/format/map-path.ts'
import { ControlClient, defaultConfig } from '../../../src/index.ts'
import { COMMANDS } from '../../../src/redis/commands/table.ts'
import { utf8 } from '../../harness/control.ts'
import { hasSynced, MapFleet, sees } from '../../harness/map-fleet.ts'
import { encodeCommand, WireClient } from '../../harness/redis.ts'
import { until, until as eventually } from '../../harness/waits.ts'
import { routesOf } from '../../harness/description.ts'

const TOKEN = 'a-token-of-one-application-0123456789'
const SCRIPT = "return('zebra')"
const SHA = createHash('sha1').update(SCRIPT).digest('hex')
/** In every name, key and value of the other map. No request of the confined client has it. */
const MARKER = /zebra/i
const OTHER_KEYS = 300

/** The arguments that each Redis command is tried with. The other map has these keys. */
const ARGUMENTS = [
  '',
  '*',
  '0',
  'everything',
  `${SHA} 0`,
  'return(redis.call("keys","*")) 0',
  ...['string', 'hash', 'set', 'sorted', 'list'].flatMap((key) =>
    ['@', '@ 0', '@ 0 -1', '@ -inf +inf', '@ - +', '1 @', '@ 0 0 0', '@ 0 0 0 0'].map((form) =>
      form.replace('@', key),
    ),
  ),
]

/** A watch is read until it has caught up. */
function ask(options: RequestOptions): Promise<{ code: number; head: string; body: string }> {
  return new Promise((resolve, reject) => {
    const sent = request({ ...options, agent: false }, (response) => {
      let body = ''
      response.on('data', (chunk) => {
        body += String(chunk)
        if (options.path!.includes('/watch') && body.includes('caught-up')) response.destroy()
      })
      response.on('close', () =>
        resolve({ code: response.statusCode!, head: response.rawHeaders.join(), body }),
      )
    })
    sent.on('error', reject).end()
  })
}

for (const [mine, other] of [
  ['public', 'default'],
  ['default', 'zebra-main'],
] as const) {
  describe(`a client restricted to ${mine === 'default' ? 'the default' : 'a named'} map`, () => {
    const fleet = new MapFleet()
    const clients: WireClient[] = []
    const via = {} as Record<'main' | 'socket' | 'token', RequestOptions>
    const get = async (by: keyof typeof via, path: string) => (await ask({ ...via[by], path })).body
    const redis = (...socket: string[]): WireClient => {
      clients.push(new WireClient(fleet.path(...socket)))
      return clients.at(-1)!
    }

    before(async () => {
      const socketOf = (name: string) => ({ ...defaultConfig(fleet.path(name)).socket, map: other })
      writeFileSync(fleet.path('token'), TOKEN, { mode: 0o600 })
      writeFileSync(fleet.path('zebra.token'), `${TOKEN}-2`, { mode: 0o600 })
      const hub = await fleet.found({
        socket: socketOf('hub'),
        extraSockets: [
          { path: fleet.path('http.sock'), access: 'full', map: mine },
          { path: fleet.path('redis.sock'), access: 'full', map: mine, protocol: 'redis' },
        ],
        http: {
          listen: '/ip4/127.0.0.1/tcp/0',
          tokens: [
            { file: fleet.path('token'), access: 'write', map: mine },
            { file: fleet.path('zebra.token'), access: 'read', map: 'zebra-not-held' },
          ],
        },
      })
      const { hostname, port } = new URL((await hub.status()).http!.url)
      via.main = { socketPath: socketOf('hub').path }
      via.socket = { socketPath: fleet.path('http.sock') }
      via.token = { hostname, port, headers: { authorization: `Bearer ${TOKEN}` } }
      writeFileSync(fleet.path('zebra.token'), 'too short')
      for (const name of ['public', 'zebra-main']) await fleet.admin.createMap({ name })

      // An own map has the name of its leaf.
      await fleet.admin.invite({ name: 'zebra-invited', leaf: true, ownMap: true })
      await (await fleet.join({ name: 'zebra-removed', leaf: true, ownMap: true })).stop()
      await fleet.admin.remove({ member: 'zebra-removed' })
      await fleet.join({ name: 'zebra-leaf', leaf: true, ownMap: true })
      const peer = await fleet.join({ name: 'peer' }, { socket: socketOf('peer') })
      const keys = Array.from({ length: OTHER_KEYS }, (_, n) => utf8(`zebra/${n}`))
      await Promise.all(keys.map((key) => hub.map(other).put(key, utf8('zebra'))))
      await sees(peer, other, 'zebra/0', 'zebra')
      await hasSynced(peer, other)
      await until('both maps have a peer', () => hub.map(mine).peers().length > 0)

      const both = [redis('hub', 'hearsay-redis.sock'), redis('peer', 'hearsay-redis.sock')]
      const hasAll = ({ redis: seen, http }: Status) =>
        seen!.nxConflicts.count > 0 && http!.tokenFileErrors.length > 0
      for (let n = 0; !hasAll(await hub.status()); n++)
        await Promise.all(both.map((one, who) => one.say(`SET zebra-lock${n} ${who} NX`)))
      for (const line of [
        'SET string zebra',
        'HSET hash 0 zebra zebra 1',
        'SADD set zebra',
        'ZADD sorted 0 zebra',
        'RPUSH list zebra',
        'CLIENT SETNAME zebra',
        'CLIENT SETINFO lib-name zebra',
        'CONFIG SET slowlog-log-slower-than 0',
        `EVAL ${SCRIPT} 0`,
        'SUBSCRIBE zebra',
        'SSUBSCRIBE zebra',
        'PSUBSCRIBE zebra*',
      ])
        assert.doesNotMatch(await both[0]!.say(line), /^-/, line)
      assert.match(await both[0]!.say('ZEBRA zebra'), /unknown command/)
      await hub.map(other).repair()
    })
    after(() => {
      for (const client of clients) client.end()
      return fleet.end()
    })

    for (const by of ['socket', 'token'] as const) {
      it(`sees no data of other maps on any HTTP route (restriction set per ${by})`, async () => {
        const { paths } = JSON.parse(await get(by, '/v1/openapi.json')) as {
          paths: Record<string, object>
        }
        const [leaks, served]: [string[], string[]] = [[], []]
        for (const [route, methods] of routesOf(paths)) {
          const plain = route.replaceAll(/\{.*?\}/g, 'string').replace(/watch$/, 'watch?after=')
          const inMaps = [mine, 'default', 'own', '*', 'zebr'].map((map) =>
            scopePathToMap(map, plain),
          )
          for (const path of new Set([plain, ...inMaps])) {
            for (const method of Object.keys(methods)) {
              const { code, head, body } = await ask({ ...via[by], method, path })
              if (MARKER.test(head + body)) leaks.push(`${method} ${path}`)
              if (code === 200) served.push(path)
            }
          }
        }
        assert.deepEqual(leaks, [])
        assert.ok(served.includes('/v1/export') && served.includes('/v1/members'))
      })

      it(`gets every status field except "maps" (restriction set per ${by})`, async () => {
        const whole = Object.keys(await fleet.hub.map(mine).status())
        const status = Status.parse(JSON.parse(await get(by, '/v1/status')))
        assert.deepEqual(Object.keys(status).sort(), whole.sort())
        const { roster, http, redis: own } = status
        const lists = [roster!.invited, roster!.removed, http!.tokenFileErrors]
        assert.deepEqual(
          [lists.map(({ length }) => length), own!.nxConflicts.count],
          [[1, 1, 1], 0],
        )
        assert.match(await get('main', '/v1/status'), /zebra-lock/)
        assert.doesNotMatch(await get('main', `/v1/maps/${mine}/status`), /zebra-lock/)
      })

      it(`gets the statistics of that map (restriction set per ${by})`, async () => {
        const { keys } = await fleet.hub.map(mine).status()
        const [metrics] = await Promise.all([get(by, '/v1/metrics'), get('main', '/v1/metrics')])
        assert.match(metrics, new RegExp(`^hearsay_keys ${keys}$`, 'm'))
        assert.match(metrics, /^hearsay_maps \d+$/m)
        const { peers } = JSON.parse(await get(by, '/v1/peers')) as Pick<Status, 'peers'>
        assert.deepEqual(
          peers.map(({ dotsSeen = 0 }) => dotsSeen < OTHER_KEYS),
          [true],
        )
      })
    }

    it('sees the replication lag of cluster members for that map only', async () => {
      const client = new ControlClient({ socketPath: fleet.path('http.sock') })
      await eventually('no member to be behind', async () => {
        await fleet.hub.map(mine).repair()
        return (await client.members()).every(({ behind }) => behind === 0)
      })
    })

    it('cannot use any Redis command to read other maps', async () => {
      const leaks: string[] = []
      for (const name of Object.keys(COMMANDS)) {
        const client = redis('redis.sock')
        const lines = ARGUMENTS.map((rest) => `${name} ${rest}`.trim().split(/[ |]/))
        client.socket.end(Buffer.concat(lines.map(encodeCommand)))
        await client.closed()
        assert.ok(client.replies.length > 0, name)
        if (MARKER.test(JSON.stringify(client.replies))) leaks.push(name)
      }
      assert.deepEqual(leaks, [])
      const main = redis('hub', 'hearsay-redis.sock')
      for (const line of ['GET string', 'CLIENT LIST', 'SLOWLOG GET', `EVALSHA ${SHA} 0`])
        assert.match(await main.say(line), MARKER, line)
    })

    it('gets no Pub/Sub message or keyspace event of other maps', async () => {
      const [listener, main] = [redis('redis.sock'), redis('hub', 'hearsay-redis.sock')]
      for (const one of [listener, main]) await one.say('CONFIG SET notify-keyspace-events KEA')
      await listener.say('PSUBSCRIBE *')
      await main.say('SET zebra 1')
      await main.say('PUBLISH zebra zebra')
      await redis('redis.sock').say('PUBLISH own end')
      const heard = (): string => JSON.stringify(listener.replies)
      await until('its own message', () => heard().includes('"end"'))
      assert.doesNotMatch(heard(), MARKER)
    })
  })
}

describe('the status of a leaf node', () => {
  const fleet = new MapFleet()
  after(() => fleet.end())

  it('shows a client the upstream connection, but nothing about a map that the client may not access', async () => {
    await fleet.found()
    const socketPath = fleet.path('default.sock')
    const leaf = await fleet.join(
      { name: 'pump', leaf: true, ownMap: true },
      {
        socket: { ...defaultConfig(fleet.path('pump')).socket, map: 'own' },
        extraSockets: [{ path: socketPath, access: 'full', map: 'default' }],
      },
    )
    await until('a comparison', () => leaf.peers()[0]?.dotsSeen !== undefined)
    const redis = new WireClient(fleet.path('pump', 'hearsay-redis.sock'))
    await redis.say('ZEBRA').finally(() => redis.end())
    assert.match(JSON.stringify(await leaf.status()), MARKER)
    const status = Status.parse(await new ControlClient({ socketPath }).status())
    assert.doesNotMatch(JSON.stringify(status), MARKER)
    assert.deepEqual(
      status.peers.map(({ name, dotsSeen }) => [name, dotsSeen]),
      [['hub', undefined]],
    )
  })
})
