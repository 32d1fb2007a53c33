/** Libraries for Redis, used as programs use them. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import KeyvRedis from '@keyv/redis'
import { createClient } from '@redis/client'
import { createAdapter } from '@socket.io/redis-adapter'
import { RedisStore } from 'connect-redis'
import session from 'express-session'
import { Redis } from 'ioredis'
import { Keyv } from 'keyv'
import { PROJECT_ROOT, until } from '../../harness/daemons.ts'
import { RedisWorld } from '../../harness/redis.ts'

const run = promisify(execFile)

describe('Redis client libraries:', () => {
  const world = new RedisWorld()
  after(() => world.end())

  it('the example in the manual runs', async () => {
    const { socket } = await world.start()
    const page = readFileSync(path.join(PROJECT_ROOT, 'docs/reference/redis.md'), 'utf8')
    const [, example = ''] = /^```js\n(.*?)^```$/ms.exec(page) ?? []
    const { stdout } = await run(process.execPath, ['--input-type=module', '-e', example], {
      cwd: PROJECT_ROOT,
      env: { ...process.env, REDIS_SOCKET: socket },
    })
    assert.equal(stdout, 'hello 1 Ann\n')
  })

  for (const RESP of [2, 3] as const) {
    it(`node-redis works with RESP${RESP}`, async () => {
      const { socket } = await world.start()
      const client = createClient({ RESP, database: 2, socket: { path: socket, tls: false } })
      await client.connect()
      assert.equal(await client.hSet('h', { a: '1', b: '2' }), 2)
      assert.deepEqual({ ...(await client.hGetAll('h')) }, { a: '1', b: '2' })
      await client.sAdd('s', ['x', 'y'])
      assert.deepEqual([...(await client.sMembers('s'))].sort(), ['x', 'y'])
      assert.deepEqual(await client.multi().incr('n').get('n').get('none').exec(), [1, '1', null])
      const keys: string[] = []
      for await (const page of client.scanIterator({ COUNT: 1 })) keys.push(...page)
      assert.deepEqual(keys, ['h', 'n', 's'])
      await client.select(0)
      assert.equal(await client.dbSize(), 0)
      await assert.rejects(client.pfAdd('l', 'a'), /ERR unknown command 'PFADD'/)
      await client.close()
    })
  }

  for (const protocol of [2, 3] as const) {
    it(`ioredis works with RESP${protocol}`, async () => {
      const { socket } = await world.start()
      const client = new Redis(socket, { protocol, db: 1, lazyConnect: true })
      await client.connect()
      assert.equal(await client.set('a', 'x', 'EX', 10, 'NX'), 'OK')
      assert.equal(await client.set('a', 'y', 'NX'), null)
      await client.hset('h', { a: 1, b: 2 })
      assert.deepEqual(await client.hgetall('h'), { a: '1', b: '2' })
      const results = await client.pipeline().incr('n').incrby('n', 4).get('n').exec()
      assert.deepEqual(results, [
        [null, 1],
        [null, 5],
        [null, '5'],
      ])
      assert.deepEqual(await client.multi().incr('n').get('a').exec(), [
        [null, 6],
        [null, 'x'],
      ])
      const found: string[] = []
      for await (const keys of client.scanStream({ match: '[ah]', count: 1 }))
        found.push(...(keys as string[]))
      assert.deepEqual(found.sort(), ['a', 'h'])
      await client.quit()
    })
  }

  it('ioredis and node-redis subscribers both receive a published message', async () => {
    const { socket } = await world.start()
    const listener = new Redis(socket)
    const publisher = createClient({ socket: { path: socket, tls: false } })
    const other = publisher.duplicate()
    await Promise.all([publisher.connect(), other.connect()])
    const heard = new Promise((resolve) => listener.once('message', (...said) => resolve(said)))
    await listener.subscribe('news')
    const alsoHeard = new Promise((resolve) => {
      void other
        .pSubscribe('n*', (text, channel) => resolve([channel, text]))
        .then(async () => {
          assert.equal(await publisher.publish('news', 'hello'), 2)
        })
    })
    assert.deepEqual(await Promise.all([heard, alsoHeard]), [
      ['news', 'hello'],
      ['news', 'hello'],
    ])
    await Promise.all([listener.quit(), publisher.close(), other.close()])
  })

  it('an Express session store saves, lists and destroys sessions', async () => {
    const { socket } = await world.start()
    const client = createClient({ socket: { path: socket, tls: false } })
    await client.connect()
    const store = new RedisStore({ client, ttl: 100 })
    const one = { cookie: new session.Cookie(), user: 'ann' }
    await store.set('one', one)
    assert.equal(((await store.get('one')) as unknown as typeof one).user, 'ann')
    await store.touch('one', one)
    assert.equal(await store.length(), 1)
    assert.deepEqual(await store.ids(), ['one'])
    await store.destroy('one')
    assert.equal(await store.get('one'), null)
    await client.close()
  })

  it('keyv stores values with a TTL, and clears its namespace', async () => {
    const { socket } = await world.start()
    const keyv = new Keyv(new KeyvRedis({ socket: { path: socket, tls: false } }), {
      namespace: 'cache',
    })
    await keyv.set('a', { b: 1 }, 60_000)
    assert.deepEqual(await keyv.get('a'), { b: 1 })
    assert.equal(await keyv.has('a'), true)
    await keyv.clear()
    assert.equal(await keyv.get('a'), undefined)
    await keyv.disconnect()
  })

  it('the socket.io adapter delivers events between two servers', async () => {
    const { socket } = await world.start()
    const clients = Array.from({ length: 4 }, () => new Redis(socket))
    const serverOf = (at: number) => {
      const heard: unknown[] = []
      const nsp = {
        name: '/',
        server: { encoder: { encode: (packet: unknown) => [packet] } },
        sockets: new Map(),
        _onServerSideEmit: (said: unknown[]) => heard.push(said),
      }
      const adapter = createAdapter(clients[at]!, clients[at + 1]!)(nsp)
      return { adapter, heard }
    }
    const [one, two] = [serverOf(0), serverOf(2)]
    await until('they know each other', async () => (await one.adapter.serverCount()) === 2)
    one.adapter.serverSideEmit(['hello', 1])
    await until('the other one hears it', () => two.heard.length === 1)
    assert.deepEqual(two.heard, [['hello', 1]])
    await Promise.all([one.adapter.close(), two.adapter.close()])
    await Promise.all(clients.map((client) => client.quit()))
  })
})
