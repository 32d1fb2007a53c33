/** How probes, programs and Redis clients learn that a daemon has not copied the map yet. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { Redis } from 'ioredis'
import { connect } from '../../../src/client/index.ts'
import { resolveConfig } from '../../../src/config/resolve.ts'
import { ControlClient } from '../../../src/control/client/client.ts'
import { formatNetworkKey, newNetworkKey } from '../../../src/index.ts'
import type { Daemon } from '../../../src/index.ts'
import { Responder } from '../../../src/core/anti-entropy/responder.ts'
import { startMetricsPort } from '../../../src/listeners/metrics-port.ts'
import { COMMANDS } from '../../../src/redis/commands/table.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { deadAddress, freePort } from '../../harness/free-port.ts'
import { RedisWorld, shown } from '../../harness/redis.ts'
import { replacements } from '../../harness/replacements.ts'
import { typingAt } from '../../harness/typing.ts'
import { until } from '../../harness/waits.ts'

async function get(port: number, path: string, method = 'GET'): Promise<string> {
  const answer = await fetch(`http://127.0.0.1:${port}${path}`, { method })
  return `${answer.status} ${await answer.text()}`.trim()
}

describe('during its initial sync, a daemon', () => {
  const daemons = new EmbeddedCluster()
  const world = new RedisWorld()
  const socket = () => daemons.path('new', 'hearsay.sock')
  const redisSocket = () => daemons.path('new', 'hearsay-redis.sock')
  afterEach(async () => {
    await world.end()
    await daemons.end()
  })

  /** Its only peer does not run, so it cannot sync until `sync` is called. */
  async function start(settings = {}) {
    const daemon = await daemons.start('new', { bootstrap: [await deadAddress()], ...settings })
    const sync = async (): Promise<void> => {
      const old = await daemons.start('old')
      await old.put(utf8('blocked'), utf8('secret-value'))
      await daemon.connect((await old.status()).addresses[0]!)
    }
    return { daemon, sync }
  }

  it('is live but not ready on the metrics port, which serves no data', async () => {
    const port = await freePort()
    const { daemon, sync } = await start({ metrics: { listen: `127.0.0.1:${port}` } })
    assert.equal(await get(port, '/healthz'), '200 ok')
    assert.equal(await get(port, '/readyz'), '503 syncing')
    await sync()
    await connect({ socket: socket() })
    assert.equal(await get(port, '/readyz?verbose'), '200 ready')
    assert.equal(await get(port, '/readyz', 'HEAD'), '200')
    const metrics = await get(port, '/metrics')
    assert.match(metrics, /^hearsay_keys 1$/m)
    assert.doesNotMatch(metrics, /secret-value/)
    for (const path of ['/', '/v1/keys/blocked', '/v1/status', '/metrics/x', '/constructor']) {
      assert.match(await get(port, path), /^404/, path)
    }
    for (const method of ['POST', 'PUT', 'DELETE']) {
      assert.match(await get(port, '/metrics', method), /^405/)
    }
    const taken = daemons.start('b', { metrics: { listen: `127.0.0.1:${port}` } })
    await assert.rejects(taken, { code: 'LISTEN_FAILED', message: /^metrics.listen .*EADDRINUSE/ })
    await daemon.stop()
    await assert.rejects(get(port, '/healthz'), /fetch failed/)
  })

  it('answers reads at once if a client does not wait, while ready() returns false', async () => {
    const { sync } = await start({ redis: { loadingUntilReady: false } })
    const map = await connect({ socket: socket(), waitForReady: false })
    assert.deepEqual([await map.ready(), await map.get('blocked')], [false, undefined])
    assert.equal(await world.client(redisSocket()).say('GET blocked'), '$-1')
    assert.equal(await map.ready({ waitMs: 1 }), false)
    await assert.rejects(map.ready({ waitMs: Infinity, signal: AbortSignal.timeout(1) }))
    const [isReady] = await Promise.all([map.ready({ waitMs: Infinity }), sync()])
    assert.deepEqual([isReady, await map.get('blocked')], [true, 'secret-value'])
  })

  it('holds back what depends on absence in a client that does not wait', async () => {
    const { sync } = await start({ redis: { loadingUntilReady: false } })
    assert.match(await world.client(redisSocket()).say('SETNX blocked mine'), /^-LOADING/)
    const hasty = await connect({ socket: socket(), waitForReady: false, retryTimeoutMs: 0 })
    for (const write of [
      () => hasty.update('blocked', () => 'default'),
      () => hasty.delete('blocked'),
      () => hasty.hdel('h', 'f'),
      () => hasty.lpop('l'),
      () => hasty.expire('blocked', 60_000),
      () =>
        hasty.batch([
          { op: 'put', key: 'k', value: 'v' },
          { op: 'delete', key: 'blocked' },
        ]),
    ]) {
      await assert.rejects(write, { code: 'NOT_READY' }, String(write))
    }
    assert.equal(await hasty.count(), 0)
    await hasty.put('own', 'v')
    await hasty.expire('own', 60_000)
    await hasty.delete('own')
    const patient = await connect({ socket: socket(), waitForReady: false })
    await Promise.all([patient.delete('blocked'), sync()])
    assert.deepEqual([await patient.ready(), await patient.count()], [true, 0])
  })

  it('makes export and del wait, and keeps the old file of an export that gives up', async () => {
    const { daemon, sync } = await start()
    const hearsay = typingAt(socket())
    const file = daemons.path('nightly')
    writeFileSync(file, 'yesterday')
    assert.equal((await hearsay(`export ${file} --timeout 1ms`)).code, 5)
    assert.equal(readFileSync(file, 'utf8'), 'yesterday')
    assert.equal((await hearsay('export --allow-incomplete')).code, 0)
    const [{ code, out }] = await Promise.all([hearsay('del --prefix block --json'), sync()])
    assert.deepEqual([code, daemon.get(utf8('blocked'))], [0, undefined], out)
  })

  it('refuses a whole key that would keep an existing one, unless it is forced', async () => {
    await start()
    const control = new ControlClient({ socketPath: socket() })
    const key = { op: 'restore', key: utf8('k'), kind: 'register', existing: 'keep' } as const
    const restore = async (force: boolean) => {
      const [answer] = await collect(
        control.restoreKeys([{ ...key, parts: [{ value: utf8('v') }] }], force),
      )
      return 'error' in answer! ? answer.error.code : 'written'
    }
    assert.deepEqual([await restore(false), await restore(true)], ['NOT_READY', 'written'])
  })

  it('serves no reads to a Node client, even after a disk replacement', async () => {
    const { daemon, sync } = await start()
    const options = { socket: socket(), retryTimeoutMs: 0 }
    await assert.rejects(connect({ ...options, readyTimeoutMs: 1 }), { code: 'NOT_READY' })
    const reading = connect(options).then(async (map) => [map, await map.get('blocked')] as const)
    await sync()
    const [map, value] = await reading
    assert.equal(value, 'secret-value')
    await daemon.stop()
    rmSync(daemons.path('new'), { recursive: true })
    await start()
    for (const read of [
      () => map.get('blocked'),
      () => map.getAll('blocked'),
      () => map.list().next(),
      () => map.hgetall('h'),
      () => map.sismember('s', 'x'),
    ]) {
      await assert.rejects(read, { code: 'NOT_READY' }, String(read))
    }
  })

  it('makes Redis clients wait with a LOADING error', async () => {
    const { sync } = await start()
    const client = world.client(redisSocket())
    for (const [name, { does, arity }] of Object.entries(COMMANDS)) {
      if (does === 'connection' && name !== 'ping') continue
      const words = [name, ...Array<string>(Math.abs(arity) - 1).fill('1')]
      assert.match(shown(await client.ask(...words)), /^-LOADING /, name)
    }
    assert.equal(await client.say('SELECT 0'), '+OK')
    assert.match(await client.say('INFO persistence'), /^loading:1\r$/m)
    const redis = new Redis({ path: redisSocket(), maxLoadingRetryTime: 20 })
    try {
      const value = redis.get('blocked')
      await once(redis, 'connect')
      await sync()
      assert.equal(await value, 'secret-value')
    } finally {
      redis.disconnect()
    }
    assert.match(await client.say('INFO persistence'), /^loading:0\r$/m)
  })
})

describe('a daemon that has served clients as the only one', () => {
  const daemons = new EmbeddedCluster()
  const { replace, restore } = replacements()
  afterEach(async () => {
    restore()
    await daemons.end()
  })

  /** Fills a peer, which then meets "a", and sends it nothing but its digest. */
  async function meetPeer(settings: object): Promise<{ a: Daemon; networkKey: string }> {
    const networkKey = daemons.path('key')
    writeFileSync(networkKey, formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    const a = await daemons.start('a', { networkKey })
    const b = await daemons.start('b', { networkKey, ...settings })
    await a.put(utf8('k'), utf8('v'))
    await b.writeBlock(
      Array.from({ length: 5000 }, (_, at) => ({
        op: 'put',
        key: utf8(`${at}`),
        value: utf8('v'),
      })),
    )
    replace(Responder.prototype, 'sendChunk', () => ({ bytes: 2 ** 40, keys: 0 }))
    await b.connect((await a.status()).addresses[0]!)
    await until('it has noticed', async () => (await a.status()).completeness.state === 'syncing')
    await b.stop()
    return { a, networkKey }
  }

  it('stays ready when a new member has older writes, also after a restart', async () => {
    const { a, networkKey } = await meetPeer({ bootstrap: [await deadAddress()], drainTimeout: 0 })
    const read = async (): Promise<unknown> => {
      const socket = daemons.path('a', 'hearsay.sock')
      return (await connect({ socket, readyTimeoutMs: 1, retryTimeoutMs: 0 })).get('k')
    }
    assert.equal(await read(), 'v')
    await a.stop()
    await daemons.start('a', { networkKey })
    assert.equal(await read(), 'v')
  })

  it('begins its first sync when it meets a fleet that has most of the map', async () => {
    const { a } = await meetPeer({ drainTimeout: 0 })
    assert.equal(a.completeness().state, 'syncing')
  })
})

describe('the metrics port', () => {
  it('reports not ready but live during shutdown, and unhealthy while the store fails', async () => {
    const port = await freePort()
    let ailment: string | undefined = undefined
    const server = await startMetricsPort({
      address: `127.0.0.1:${port}`,
      daemon: {
        metrics: () => Promise.resolve(''),
        completeness: () => ({ state: 'complete' }),
        ailment: () => ailment,
      },
      isStopping: () => true,
      log: new CollectedLog().logger,
    })
    try {
      assert.equal(await get(port, '/readyz'), '503 stopping')
      assert.equal(await get(port, '/healthz'), '200 ok')
      ailment = 'no space left'
      assert.equal(await get(port, '/healthz'), '503 the store is failing')
    } finally {
      await server.close()
    }
  })
})

describe('the setting metrics.listen', () => {
  it('requires an explicit port', () => {
    for (const address of ['0.0.0.0', 'localhost', '[::1]']) {
      const env = { HEARSAY_DATA: '/d', HEARSAY_METRICS_LISTEN: address }
      const at = { env, root: false, home: '/home/ann', hostname: 'a', platform: 'linux' }
      assert.throws(() => resolveConfig({ at, cwd: '/' }), /such as 0.0.0.0:9464.*has no port/)
    }
  })
})
