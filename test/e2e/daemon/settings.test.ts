/**
 * Every setting reaches the part that it is for. A daemon runs with other values than the defaults, and each of them is seen
 * from outside.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { settingPaths } from '../../../src/config/schema.ts'
import type { Status } from '../../../src/api/daemon.ts'
import { bytes, ProcessCluster, freePort, PROJECT_ROOT, until } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { eventsUntilNow, WireClient } from '../../harness/redis.ts'
import { deadAddress } from '../../harness/free-port.ts'
import { SETTINGS } from '../../harness/fleet-options.ts'

/** Their effect needs a fleet, little memory or a key file. */
const ELSEWHERE: Record<string, string> = {
  'discovery.mdns': 'test/e2e/network/discovery.test.ts',
  'socket.map': 'test/integration/control/maps.test.ts',
  extraSockets: 'test/integration/listeners/read-only.test.ts',
  'http.listen': 'test/integration/listeners/http-port.test.ts',
  'http.tokens': 'test/integration/listeners/http-port.test.ts',
  'http.tlsCertFile': 'test/integration/listeners/http-port.test.ts',
  'http.tlsKeyFile': 'test/integration/listeners/http-port.test.ts',
  'http.behindTlsProxy': 'test/integration/listeners/http-port.test.ts',
  'http.allowOrigins': 'test/integration/listeners/http-port.test.ts',
  'redis.allowRemote': 'test/unit/listeners/redis-port.test.ts',
  'redis.tlsCertFile': 'test/unit/listeners/redis-port.test.ts',
  'redis.tlsKeyFile': 'test/unit/listeners/redis-port.test.ts',
  'redis.loadingUntilReady': 'test/integration/listeners/readiness.test.ts',
  'metrics.listen': 'test/integration/listeners/readiness.test.ts',
  'websocket.tlsCertFile': 'test/integration/net/websocket.test.ts',
  'websocket.tlsKeyFile': 'test/integration/net/websocket.test.ts',
  'websocket.tlsCaFile': 'test/integration/net/websocket.test.ts',
  networkKey: 'test/e2e/membership/membership.test.ts',
  join: 'test/e2e/membership/roster.test.ts',
  init: 'test/e2e/membership/roster.test.ts',
  joinFile: 'test/e2e/membership/roster.test.ts',
  joinWait: 'test/integration/roster/device-life.slow.test.ts',
  adopt: 'test/e2e/membership/membership.test.ts',
  allow: 'test/e2e/membership/membership.test.ts',
  first: 'test/e2e/durability/new-disk.test.ts',
  'gossip.enabled': 'test/e2e/replication/repair.test.ts',
  'gossip.heartbeat': 'test/unit/daemon/network-tuning.test.ts',
  'limits.memory': 'test/e2e/data/memory.test.ts',
  'store.valuesOnDisk': 'test/e2e/data/values-on-disk.test.ts',
  'connections.wanted': 'test/unit/daemon/network-tuning.test.ts',
  'connections.max': 'test/unit/daemon/network-tuning.test.ts',
  'connections.leaves': 'test/unit/net/leaves.slow.test.ts',
  'connections.pingAfter': 'test/e2e/network/changing-networks.test.ts',
  'connections.metered': 'test/integration/daemon/changing-fleets.slow.test.ts',
  'connections.compression': 'test/e2e/network/compression.test.ts',
  'order.wait': 'test/unit/core/order/order.test.ts',
  drainTimeout: 'test/e2e/daemon/leave.test.ts',
  bootstrapExpect: 'test/integration/daemon/changing-fleets.slow.test.ts',
  'members.leaveOnStop': 'test/integration/daemon/changing-fleets.slow.test.ts',
  'members.forgetAfter': 'test/integration/daemon/changing-fleets.slow.test.ts',
}

/** The core gets these as one object, and the simulator runs it with many values. */
function isOfCore(setting: string): boolean {
  const [section = '', name = ''] = setting.split('.')
  const sections: Record<string, object | undefined> = { ...SETTINGS }
  if (name in (sections[section] ?? {})) return true
  // The optional ones have no value there.
  const source = readFileSync(path.join(PROJECT_ROOT, 'src/core/contract/settings.ts'), 'utf8')
  return new RegExp(`^  ${section}: \\{[^}]*^    ${name}[?]?: number$`, 'm').test(source)
}

const GROUP = process.getuid?.() === 0 ? 1 : process.getgid?.()
const VALUE_BYTES = 1024
const PASSWORD = 'of-Redis-clients'
/** With the default of 1 minute, so many dials take two minutes; with 1 second some seconds. */
const DIALS = 8

describe('daemon settings:', () => {
  let fleet: ProcessCluster
  let daemon: TestDaemon
  let redisPort: number
  let redisSocket: string
  let bootstrap: string
  let announced: string

  before(async () => {
    fleet = new ProcessCluster()
    redisPort = await freePort()
    redisSocket = path.join(fleet.dir, 'redis')
    bootstrap = await deadAddress()
    announced = await deadAddress()
    const passwordFile = path.join(fleet.dir, 'password')
    writeFileSync(passwordFile, `${PASSWORD}\n`, { mode: 0o600 })
    daemon = await fleet.start({
      name: 'turned',
      settings: {
        socket: { mode: '0660', group: String(GROUP) },
        redis: {
          socket: redisSocket,
          listen: `/ip4/127.0.0.1/tcp/${redisPort}`,
          passwordFile,
          allowFlush: true,
          loadingUntilReady: false,
          notifyKeyspaceEvents: 'En$',
        },
        announce: [announced],
        bootstrap: [bootstrap],
        log: { level: 'debug', pretty: true },
        limits: {
          valueBytes: `${VALUE_BYTES}B`,
          writeQueueBytes: `${VALUE_BYTES}B`,
          watchKeys: 1,
          watchersMax: 1,
        },
        connections: { dialBackoffMax: '1s' },
        expiry: { fixedPrefixes: ['fixed/'] },
        store: { scrubInterval: '1s' },
      },
    })
  })

  after(() => fleet.close())

  async function status(): Promise<Status> {
    return daemon.client.status()
  }

  const password = async (): Promise<void> => {
    const client = new WireClient(redisPort)
    assert.match(await client.say('GET a'), /^-NOAUTH/)
    assert.equal(await client.say(`AUTH ${PASSWORD}`), '+OK')
    client.end()
  }

  const EFFECTS: Record<string, () => Promise<void> | void> = {
    data: () => assert.ok(existsSync(path.join(daemon.data, 'identity.key'))),
    'socket.path': () => assert.ok(statSync(daemon.socket).isSocket()),
    'socket.mode': () => {
      const modes = [daemon.socket, redisSocket].map((one) =>
        (statSync(one).mode & 0o777).toString(8),
      )
      assert.deepEqual(modes, ['660', '660'])
    },
    'socket.group': () => {
      const groups = [daemon.socket, redisSocket].map((one) => statSync(one).gid)
      assert.deepEqual(groups, [GROUP, GROUP])
    },
    'redis.socket': () => assert.ok(statSync(redisSocket).isSocket()),
    'redis.listen': password,
    'redis.passwordFile': password,
    'redis.allowFlush': async () => {
      const client = new WireClient(redisSocket)
      assert.equal(await client.say('FLUSHDB'), '+OK')
      client.end()
    },
    'redis.notifyKeyspaceEvents': async () => {
      const [listener, client] = [new WireClient(redisSocket), new WireClient(redisSocket)]
      await listener.say('PSUBSCRIBE __keyevent*')
      await client.say('SET notified v')
      const heard = (await eventsUntilNow(listener)).join()
      assert.match(heard, /new.*notified.*set.*notified/)
      for (const one of [listener, client]) one.end()
    },
    'expiry.fixedPrefixes': async () => {
      const client = new WireClient(redisSocket)
      assert.equal(await client.say('SET fixed/k v EX 100'), '+OK')
      assert.match(await client.say('PERSIST fixed/k'), /^-.*fixed TTL/)
      client.end()
    },
    listen: async () => {
      const port = Number(daemon.address.split('/').at(-1))
      const client = new WireClient(port)
      await new Promise((resolve) => client.socket.once('connect', resolve))
      client.end()
    },
    announce: async () => {
      const { addresses } = await status()
      assert.ok(
        addresses.every((one) => one.startsWith(announced)),
        addresses.join(' '),
      )
    },
    bootstrap: async () => assert.deepEqual((await status()).bootstrap, [bootstrap]),
    name: async () => assert.equal((await status()).name, 'turned'),
    'log.level': () =>
      until('a message of the level debug', () => /DEBUG/.test(daemon.log)).then(() => undefined),
    'log.pretty': () => assert.doesNotMatch(daemon.log, /^\{/m),
    'limits.watchersMax': async () => {
      const end = new AbortController()
      await daemon.client.watch(bytes(''), end)
      await assert.rejects(daemon.client.watch(bytes('')), { code: 'OVERLOADED' })
      end.abort()
      await until('the end of the watch', async () => (await status()).counters['watchers'] === 0)
    },
    'limits.watchKeys': async () => {
      const changes = await daemon.client.watch(bytes(''))
      const writer = new WireClient(redisSocket)
      // In one commit, so the watcher cannot read between them.
      await writer.say('MSET one 1 two 2 three 3')
      writer.end()
      const read = async (): Promise<void> => {
        for await (const _ of changes);
      }
      await assert.rejects(read(), { code: 'WATCH_OVERFLOW' })
    },
    'connections.dialBackoffMax': async () => {
      await until(`${DIALS} dials`, () => daemon.logged('dial failed').length >= DIALS, {
        waitMs: 60_000,
      })
    },
    'store.scrubInterval': async () => {
      await until('a check of the store', async () => (await status()).store.check)
    },
  }

  for (const [setting, check] of Object.entries(EFFECTS)) it(`"${setting}" takes effect`, check)

  it('every setting is tested here, in another file, or by the simulator', () => {
    const known = { ...EFFECTS, ...ELSEWHERE }
    const others = settingPaths()
      .map((keys) => keys.join('.'))
      .filter((one) => !(one in known))
    assert.deepEqual(
      others.filter((one) => !isOfCore(one)),
      [],
    )
    for (const [setting, file] of Object.entries(ELSEWHERE)) {
      const source = readFileSync(path.join(PROJECT_ROOT, file), 'utf8')
      const name = setting.split('.').at(-1)!
      const flag = `--${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`
      assert.ok(source.includes(name) || source.includes(flag), `${file} does not set ${setting}`)
    }
  })
})
