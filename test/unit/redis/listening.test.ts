/** Where the server listens, what it logs, and how it shuts down. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { mock } from 'node:test'
import { defaultConfig } from '../../../src/config/config.ts'
import type { DaemonConfig } from '../../../src/config/config.ts'
import { CLOSE_GRACE_MS } from '../../../src/api/limits.ts'
import { startRedisServer } from '../../../src/redis/server.ts'
import type { RedisServer } from '../../../src/redis/server.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'
import { RedisWorld, shown } from '../../harness/redis.ts'
import type { WorldOptions } from '../../harness/redis.ts'

describe('the server for Redis clients', () => {
  const world = new RedisWorld()
  let server: RedisServer | undefined
  let log: CollectedLog
  afterEach(async () => {
    await world.end()
    await server?.close()
    server = undefined
  })
  const memory = MemoryRedis.forEachTest()

  async function start(
    redis: DaemonConfig['redis'] = {},
    { publishPubsub, ...options }: WorldOptions = {},
    rights: { group?: string } = {},
  ): Promise<RedisServer> {
    const dir = await world.directory()
    const socket = { path: `${dir}/own.sock`, mode: 0o600, ...rights }
    const config = { ...defaultConfig(dir), socket, redis }
    const { driver, fleet, about } = memory.serverState
    log = new CollectedLog()
    const mapOf = () => ({ driver, fleet, publishPubsub, onChange: () => () => undefined })
    const parts = { mapOf, about, config, memoryBytes: 2 ** 32, log: log.logger }
    server = await startRedisServer({ ...parts, ...options })
    return server
  }

  it('logs where it listens, and knows the address of each client', async () => {
    const { socket, port } = await start(await world.withPassword('secret'))
    const line = log.take('info', /^open for Redis clients$/)
    assert.deepEqual([line['socket'], line['port']], [socket, port])
    const client = world.client(port!)
    assert.match(await client.say('PING'), /^-NOAUTH/)
    assert.equal(await client.say('AUTH secret'), '+OK')
    const list = await world.client(socket!).say('CLIENT LIST')
    assert.deepEqual(list.match(/(?<= addr=)\S+/g), [
      `127.0.0.1:${client.socket.localPort}`,
      'unix:0',
    ])
  })

  it('sets TCP_NODELAY, as Redis does', async () => {
    const { port } = await start(await world.withPassword('secret'))
    const { mock: spy } = mock.method(Socket.prototype, 'setNoDelay')
    try {
      await world.client(port!).say('AUTH secret')
      const calls = spy.calls.map((call) => [(call.this as Socket).localPort, ...call.arguments])
      assert.deepEqual(calls, [[port, true]])
    } finally {
      spy.restore()
    }
  })

  it('keeps its password when the password file becomes invalid, and warns', async () => {
    const settings = await world.withPassword('secret')
    const open = await start(settings)
    writeFileSync(settings.passwordFile, '')
    assert.throws(() => open.reloadPassword(), { code: 'BAD_CONFIG' })
    const client = world.client(open.port!)
    assert.match(await client.say('AUTH '), /^-WRONGPASS/)
    log.take('warn', /^only the Redis password that was loaded works: .*expected one line/)
    assert.equal(await client.say('AUTH secret'), '+OK')
  })

  it('logs nothing when it is switched off', async () => {
    await start({ socket: 'off' })
    assert.equal(log.text(), '')
  })

  it('opens no socket if it cannot assign the group of the control socket', async () => {
    const { socket } = await start({}, {}, { group: 'no-such-group' })
    assert.equal(socket, undefined)
    log.take('warn', /^no socket for Redis clients .*"no-such-group"/)
  })

  it('accepts only TCP addresses, and by default only loopback', async () => {
    // Without a password file, the server stops after the check of the address.
    for (const listen of ['/ip4/127.0.0.2/tcp/0', '/ip6/::1/tcp/0']) {
      await assert.rejects(start({ listen }), /needs redis.passwordFile/, listen)
    }
    for (const listen of ['/ip4/0.0.0.0/tcp/0', '/ip6/::/tcp/0']) {
      await assert.rejects(start({ listen }), /can be reached from other .* redis.allowRemote/)
      await assert.rejects(start({ listen, allowRemote: true }), /needs redis.passwordFile/)
    }
    for (const listen of ['/dns4/127.invalid/tcp/0', '/ip4/127.0.0.1/udp/0']) {
      await assert.rejects(start({ listen }), /or is not a TCP address/, listen)
    }
  })

  it('closes idle connections immediately on shutdown, and leaves no socket, port or timer', async () => {
    const timers = memory.clock.countTimers()
    const open = await start(await world.withPassword('secret'), { publishPubsub: () => undefined })
    const clients = [world.client(open.socket!), world.client(open.port!)]
    for (const client of clients) await client.say('AUTH secret')
    open.pubsubOf('default')!.reannounceSubscriptionsSoon()
    await open.close()
    assert.equal(existsSync(open.socket!), false, 'the socket is left')
    assert.equal(memory.clock.countTimers(), timers, 'timers')
    for (const client of clients) await client.closed()
    await start({
      ...(await world.withPassword('secret')),
      listen: `/ip4/127.0.0.1/tcp/${open.port}`,
    })
  })

  it('waits on shutdown for an in-flight write, beyond the grace period', async () => {
    const open = await start()
    const client = world.client(open.socket!)
    memory.holdDisk()
    const reply = client.say('INCR n')
    while (!memory.driver.isWriting) await memory.settle()
    const closed = open.close(() => memory.driver.isWriting)
    await memory.clock.tickAsync(5 * CLOSE_GRACE_MS)
    memory.releaseDisk()
    assert.equal(await reply, ':1')
    await closed
  })

  it('gives a blocked command a grace period on shutdown, and then disconnects', async () => {
    const open = await start()
    const client = world.client(open.socket!)
    client.socket.write('SET a 1\r\nWAIT 1 0\r\n')
    await client.next()
    const closed = open.close().then(() => performance.now())
    await memory.clock.tickAsync(CLOSE_GRACE_MS)
    assert.equal(await closed, CLOSE_GRACE_MS, 'milliseconds until it has closed')
    await client.closed()
  })

  it('answers a write after its client has half-closed', async () => {
    const { socket } = await start()
    const [client, other] = [world.client(socket!), world.client(socket!)]
    memory.holdDisk()
    client.socket.end('INCR n\r\n')
    await once(client.socket, 'finish')
    await other.say('PING')
    await memory.settle()
    memory.releaseDisk()
    assert.deepEqual((await client.next()).map(shown), [':1'])
  })

  it('rejects a client above the limit, and accepts one after another has left', async () => {
    const { socket } = await start({}, { clientsMax: 1 })
    const first = world.client(socket!)
    assert.equal(await first.say('PING'), '+PONG')
    assert.equal(await world.client(socket!).say('PING'), '-ERR max number of clients reached')
    await first.say('QUIT')
    await first.closed()
    assert.equal(await world.client(socket!).say('PING'), '+PONG')
  })
})
