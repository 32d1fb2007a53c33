// The trials of libraries from npm. Each uses one server through `A`, and must see the result through `B`.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import Redis from 'ioredis'
import { createClient } from 'redis'

const { A, B, PASSWORD, FREE_PORT } = process.env
const URLS = [A, B].map((port) => `redis://:${PASSWORD}@127.0.0.1:${port}`)
const ioredis = (options) => URLS.map((url) => new Redis(url, options))
const nodeRedis = (options) =>
  Promise.all(URLS.map((url) => createClient({ url, ...options }).connect()))
const load = async (name) => {
  const module = await import(name)
  return { ...module.default, ...module }
}

async function soon(read, expected) {
  for (let tries = 100; ; tries--) {
    try {
      return assert.deepEqual(await read(), expected)
    } catch (error) {
      if (tries === 0) throw error
      await sleep(50)
    }
  }
}

async function serve(handler) {
  const server = createServer(handler).listen(0, '127.0.0.1')
  await once(server, 'listening')
  return { server, url: `http://127.0.0.1:${server.address().port}` }
}

/** Ten requests take turns between the two, against a limit of three. */
async function limited(isAllowed) {
  const passed = []
  for (let at = 0; at < 10; at++) {
    passed.push(await isAllowed(at % 2))
    await sleep(250)
  }
  assert.deepEqual(passed, [true, true, true, ...Array(7).fill(false)])
}

async function isOk(response) {
  const { status } = await response
  assert.ok(status === 200 || status === 429, `HTTP ${status}`)
  return status === 200
}

async function broadcast(adapterOf) {
  const [{ Server }, { io }] = [await load('socket.io'), await load('socket.io-client')]
  const sides = []
  for (const client of await nodeRedis()) {
    const { server, url } = await serve()
    const adapter = adapterOf(client, await client.duplicate().connect())
    sides.push({ url, server: new Server(server, { adapter }) })
  }
  let heard
  io(sides[1].url).on('news', (text) => (heard = text))
  await soon(() => sides[0].server.emit('news', 'hello') && heard, 'hello')
  await soon(async () => (await sides[0].server.fetchSockets()).length, 1)
}

/** A cache that reads between a message and the write before it keeps the old value. So it reads all the time, as on a busy site. */
async function invalidated(read, write, expected) {
  const state = { isOver: false }
  const reading = (async () => {
    for (; !state.isOver; await setImmediate()) await read()
  })()
  await write()
  await soon(read, expected)
  state.isOver = true
  await reading
}

const ROUNDS = 50

const TRIALS = {
  async bentocache() {
    const { BentoCache, bentostore } = await import('bentocache')
    const { memoryDriver } = await import('bentocache/drivers/memory')
    const { redisBusDriver, redisDriver } = await import('bentocache/drivers/redis')
    const [a, b] = [A, B].map((port) => {
      const connection = { host: '127.0.0.1', port: Number(port), password: PASSWORD }
      const store = bentostore()
        .useL1Layer(memoryDriver())
        .useL2Layer(redisDriver({ connection }))
        .useBus(redisBusDriver({ connection }))
      return new BentoCache({ default: 'store', stores: { store }, ttl: '10m' })
    })
    const key = 'page'
    const read = async () => (await b.get({ key }))?.round
    const [, redis] = ioredis()
    await read()
    await soon(async () => (await redis.pubsub('CHANNELS')).length > 0, true)
    for (let round = 0; round < ROUNDS; round++) {
      const value = { round, text: 'x'.repeat(round % 2 === 0 ? 20 : 20_000) }
      await invalidated(read, () => a.set({ key, value }), round)
    }
    await invalidated(read, () => a.delete({ key }), undefined)
  },

  async 'redis-sessions'() {
    const { default: RedisSessions } = await load('redis-sessions')
    const Sessions = RedisSessions.default ?? RedisSessions
    const [a, b] = URLS.map((url) => new Sessions({ options: { url }, cachetime: 600 }))
    await Promise.all([a.toSubscribe, b.toSubscribe])
    for (let round = 0; round < ROUNDS; round++) {
      const { token } = await a.create({ app: 'shop', id: 'ann', ip: '127.0.0.1' })
      const session = { app: 'shop', token }
      const read = async () => (await b.get(session))?.id
      await soon(read, 'ann')
      await invalidated(read, () => a.kill(session), undefined)
    }
  },

  async 'connect-redis'() {
    const { RedisStore } = await load('connect-redis')
    const [a, b] = (await nodeRedis()).map((client) => new RedisStore({ client }))
    const session = { cookie: { expires: new Date(Date.now() + 60_000) }, user: 'ann' }
    await a.set('id', session)
    await soon(async () => (await b.get('id'))?.user, 'ann')
    await b.touch('id', session)
    assert.equal(await b.length(), 1)
    await b.destroy('id')
    await soon(() => a.get('id'), null)
  },

  async unstorage() {
    const { createStorage } = await load('unstorage')
    const { default: driver } = await import('unstorage/drivers/redis')
    const [a, b] = URLS.map((url) => createStorage({ driver: driver({ url, base: 'app' }) }))
    await a.setItem('user:1', { name: 'Ann' }, { ttl: 60 })
    await soon(() => b.getItem('user:1'), { name: 'Ann' })
    assert.deepEqual(await b.getKeys(), ['user:1'])
    await b.clear()
    await soon(() => a.hasItem('user:1'), false)
  },

  async launchdarkly() {
    const { RedisFeatureStore } = await load('@launchdarkly/node-server-sdk-redis')
    const context = { basicConfiguration: {} }
    const [a, b] = ioredis().map((client) => RedisFeatureStore({ client, cacheTTL: 0 })(context))
    const kind = { namespace: 'features', deserialize: JSON.parse, serialize: JSON.stringify }
    const flag = (store) => new Promise((resolve) => store.get(kind, 'new', resolve))
    const features = { new: { key: 'new', version: 1, on: false } }
    await new Promise((resolve) => a.init({ features, segments: {} }, resolve))
    await soon(async () => (await flag(b))?.on, false)
    await new Promise((resolve) => b.upsert(kind, { key: 'new', version: 2, on: true }, resolve))
    await soon(async () => (await flag(a))?.on, true)
  },

  async 'socket.io'() {
    await broadcast((await load('@socket.io/redis-adapter')).createAdapter)
  },

  async 'socket.io-sharded'() {
    await broadcast((await load('@socket.io/redis-adapter')).createShardedAdapter)
  },

  async 'socket.io-streams'() {
    const { createAdapter } = await load('@socket.io/redis-streams-adapter')
    await broadcast((client) => createAdapter(client))
  },

  async 'redis-commander'() {
    await ioredis()[0].hset('user', 'name', 'Ann')
    const redis = ['--redis-host', '127.0.0.1', '--redis-port', B, '--redis-password', PASSWORD]
    const web = ['--address', '127.0.0.1', '--port', FREE_PORT, '--noload', '--nosave']
    const program = 'node_modules/redis-commander/bin/redis-commander.js'
    const child = spawn(process.execPath, [program, ...redis, ...web], { stdio: 'ignore' })
    process.on('exit', () => child.kill())
    const get = async (route) => (await fetch(`http://127.0.0.1:${FREE_PORT}/${route}`)).json()
    const shown = async () => {
      const id = encodeURIComponent((await get('connections')).connections[0].conId)
      const [{ data }, key] = [await get(`apiv2/keystree/${id}`), await get(`apiv2/key/${id}/user`)]
      return [data.length, key.data]
    }
    await soon(shown, [1, { name: 'Ann' }]).catch(() => soon(shown, [1, { name: 'Ann' }]))
  },

  async 'cache-manager'() {
    const [{ createCache }, { createKeyv }] = [
      await load('cache-manager'),
      await load('@keyv/redis'),
    ]
    const [a, b] = URLS.map((url) => createCache({ stores: [createKeyv(url)] }))
    assert.equal(await a.wrap('page', () => 'rendered', 60_000), 'rendered')
    await soon(() => b.get('page'), 'rendered')
    await b.clear()
    await soon(() => a.get('page'), undefined)
  },

  async 'rate-limiter-flexible'() {
    const { RateLimiterRedis } = await load('rate-limiter-flexible')
    const sides = ioredis().map(
      (storeClient) => new RateLimiterRedis({ storeClient, points: 3, duration: 600 }),
    )
    const refused = (answer) => (answer instanceof Error ? Promise.reject(answer) : false)
    await limited((at) => sides[at].consume('ann').then(() => true, refused))
  },

  async 'rate-limit-redis'() {
    const { default: express } = await import('express')
    const [{ rateLimit }, { RedisStore }] = [
      await load('express-rate-limit'),
      await load('rate-limit-redis'),
    ]
    const sides = ioredis().map((client) => {
      const store = new RedisStore({ sendCommand: (...words) => client.call(...words) })
      const limiter = rateLimit({ windowMs: 600_000, limit: 3, store })
      return serve(express().use(limiter, (_request, response) => response.end()))
    })
    await limited(async (at) => isOk(fetch((await sides[at]).url)))
  },

  async 'fastify-rate-limit'() {
    const { default: fastify } = await import('fastify')
    const sides = ioredis().map(async (redis) => {
      const app = fastify()
      await app.register(import('@fastify/rate-limit'), { max: 3, timeWindow: 600_000, redis })
      return app.get('/', () => 'ok').listen({ host: '127.0.0.1', port: 0 })
    })
    await limited(async (at) => isOk(fetch(await sides[at])))
  },

  async 'async-ratelimiter'() {
    const { default: Limiter } = await import('async-ratelimiter')
    const sides = ioredis().map((db) => new Limiter({ db, max: 3, duration: 600_000 }))
    await limited(async (at) => (await sides[at].get({ id: 'ann' })).remaining > 0)
  },

  async 'redis-rank'() {
    const { Leaderboard } = await load('redis-rank')
    const options = { sortPolicy: 'high-to-low', updatePolicy: 'aggregate' }
    const [a, b] = ioredis().map((client) => new Leaderboard(client, 'game', options))
    await a.updateOne('ann', 5)
    await b.updateOne('ann', 2)
    await b.updateOne('bob', 6)
    await soon(async () => (await a.top(2)).map(({ id, score }) => id + score), ['ann7', 'bob6'])
  },

  async 'winston-redis'() {
    const { createLogger } = await load('winston')
    // It needs version 2 of node-redis, and the other trials need version 6 under that name.
    const require = createRequire(import.meta.url)
    require.cache[require.resolve('redis')].exports = require('redis2')
    const Transport = require('winston-redis')
    const transport = new Transport({ host: '127.0.0.1', port: A, auth: PASSWORD, length: 2 })
    const logger = createLogger({ transports: [transport] })
    for (const line of ['one', 'two', 'three']) logger.info(line)
    const [, b] = ioredis()
    await soon(async () => /three/.test(await b.lindex('winston', 0)), true)
  },

  async 'client-side-cache'() {
    const [a, b] = await nodeRedis({ RESP: 3, clientSideCache: { ttl: 0, maxEntries: 10 } })
    for (const value of ['old', 'new']) {
      await a.set('k', value)
      await soon(() => b.get('k'), value)
    }
  },

  async redlock() {
    const { default: Redlock } = await import('redlock')
    const clients = ioredis()
    const [a, b] = clients.map((client) => new Redlock([client], { retryCount: 0 }))
    const lock = await (await a.lock('job', 60_000)).extend(60_000)
    await soon(() => clients[1].exists('job'), 1)
    await assert.rejects(b.lock('job', 60_000))
    await lock.unlock()
    await soon(() => b.lock('job', 60_000).then(() => true), true)
  },

  async bullmq() {
    const { Queue, Worker } = await load('bullmq')
    const [a, b] = ioredis({ maxRetriesPerRequest: null })
    await new Queue('mail', { connection: a }).add('welcome', { to: 'ann' })
    const worker = new Worker('mail', async ({ data }) => data.to, { connection: b })
    assert.equal((await once(worker, 'completed'))[1], 'ann')
  },
}

await TRIALS[process.argv[2]]()
process.exit(0)
