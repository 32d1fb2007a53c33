/**
 * Programs that use Redis through a library, one on each machine. Each stays connected through a partition and a kill, and finds
 * what all of them wrote afterwards.
 */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { text } from 'node:stream/consumers'
import KeyvRedis from '@keyv/redis'
import { createClient } from '@redis/client'
import { createAdapter } from '@socket.io/redis-adapter'
import { RedisStore } from 'connect-redis'
import session from 'express-session'
import { Redis } from 'ioredis'
import { Keyv } from 'keyv'
import { until } from './daemons.ts'
import { encodeCommand } from './redis.ts'

export interface Program {
  /** While its machine may be partitioned. */
  write(): Promise<unknown>
  /** While its daemon may be killed, until `isOver`. */
  persist?: (isOver: () => boolean) => Promise<unknown>
  /** When all machines have agreed. */
  check(): Promise<void>
  close(): Promise<unknown>
}

/** `at`: the number of the machine; there are three. */
export type Library = (socket: string, at: number) => Promise<Program>

const MACHINES = [0, 1, 2]
const TIMES = 50

/** Adds members until it is over, however often the connection is lost, and remembers which were acknowledged. */
function persistence(add: (member: string) => Promise<unknown>, at: number, kept: Set<string>) {
  return async (isOver: () => boolean): Promise<void> => {
    for (let round = 0; !isOver(); round++) {
      const member = `${at}-${round}`
      while (!kept.has(member)) {
        try {
          await add(member)
          kept.add(member)
        } catch {
          await new Promise((resolve) => setTimeout(resolve, 20))
        }
      }
    }
  }
}

function nodeRedis(): Library {
  const kept = new Set<string>()
  return async (path, at) => {
    const client = createClient({ RESP: at === 0 ? 3 : 2, socket: { path, tls: false } })
    client.on('error', () => undefined)
    await client.connect()
    return {
      write: () =>
        Promise.all([
          ...Array.from({ length: TIMES }, () => client.incr('node:count')),
          client.hSet('node:hash', `by ${at}`, at),
          client.multi().set('node:both', `by ${at}`).expire('node:both', 1000).exec(),
        ]),
      persist: persistence((member) => client.sAdd('node:set', member), at, kept),
      async check() {
        assert.equal(await client.get('node:count'), String(3 * TIMES))
        const hash = Object.fromEntries(MACHINES.map((one) => [`by ${one}`, String(one)]))
        assert.deepEqual({ ...(await client.hGetAll('node:hash')) }, hash)
        assert.deepEqual(new Set(await client.sMembers('node:set')), kept)
        const siblings = await client.sendCommand<string[]>(['HEARSAY.SIBLINGS', 'node:both'])
        assert.ok(siblings.length > 1)
        assert.equal(siblings[0], await client.get('node:both'))
        assert.ok((await client.ttl('node:both')) > 0)
      },
      close: () => client.close(),
    }
  }
}

function ioredis(): Library {
  const kept = new Set<string>()
  return async (path, at) => {
    const client = new Redis(path, {
      db: 2,
      maxRetriesPerRequest: null,
      protocol: at === 0 ? 3 : 2,
    })
    client.on('error', () => undefined)
    return {
      async write() {
        const pipeline = client.pipeline()
        for (let round = 0; round < TIMES; round++) pipeline.incrby('count', 2).decr('count')
        await pipeline.exec()
        await client.setex(`by ${at}`, 1000, at)
      },
      persist: persistence((member) => client.sadd('set', member), at, kept),
      async check() {
        assert.equal(await client.get('count'), String(3 * TIMES))
        assert.deepEqual(await client.mget(MACHINES.map((one) => `by ${one}`)), ['0', '1', '2'])
        assert.deepEqual(new Set(await client.smembers('set')), kept)
        assert.equal(await client.dbsize(), 5)
      },
      close: () => client.quit(),
    }
  }
}

function connectRedis(): Library {
  return async (path, at) => {
    const client = createClient({ socket: { path, tls: false } })
    client.on('error', () => undefined)
    await client.connect()
    const store = new RedisStore({ client, ttl: 1000 })
    const one = { cookie: new session.Cookie(), at }
    if (at === 0) await store.set('old', one)
    return {
      async write() {
        if (at === 0) await store.destroy('old')
        await store.set(`by ${at}`, one)
      },
      async check() {
        assert.deepEqual((await store.ids()).sort(), ['by 0', 'by 1', 'by 2'])
        for (const other of MACHINES) {
          const found = (await store.get(`by ${other}`)) as unknown as typeof one
          assert.equal(found.at, other)
        }
      },
      close: () => client.close(),
    }
  }
}

function keyv(): Library {
  return async (path, at) => {
    const store = new KeyvRedis({ socket: { path, tls: false } })
    const cache = new Keyv(store, { namespace: 'cache' })
    cache.on('error', () => undefined)
    if (at === 0) await cache.set('old', 1)
    return {
      async write() {
        if (at === 0) await cache.delete('old')
        await cache.set(`by ${at}`, { at }, 1_000_000)
      },
      async check() {
        const found = await cache.getMany(['old', ...MACHINES.map((one) => `by ${one}`)])
        assert.deepEqual(found, [undefined, { at: 0 }, { at: 1 }, { at: 2 }])
      },
      close: () => cache.disconnect(),
    }
  }
}

function socketIo(): Library {
  const heard = MACHINES.map((): string[] => [])
  return async (path, at) => {
    const clients = [new Redis(path), new Redis(path)] as const
    for (const client of clients) client.on('error', () => undefined)
    const adapter = createAdapter(...clients)({
      name: '/',
      server: { encoder: { encode: (packet: unknown) => [packet] } },
      sockets: new Map(),
      _onServerSideEmit: ([said]: [string]) => heard[at]!.push(said),
    })
    return {
      // Nobody on the other side of the partition hears it, as with Redis.
      write: async () => adapter.serverSideEmit([`in the cut, ${at}`]),
      async check() {
        await until('the servers know each other', async () => (await adapter.serverCount()) === 3)
        const others = heard.filter((_, machine) => machine !== at)
        const isHeard = (said: string[]): boolean => said.includes(`after it, ${at}`)
        // As with Redis, a client that is just connecting again misses a message.
        await until('the other servers hear it', () => {
          adapter.serverSideEmit([`after it, ${at}`])
          return others.every(isHeard)
        })
        assert.equal(heard[at]!.includes(`after it, ${at}`), false)
      },
      async close() {
        await adapter.close()
        await Promise.all(clients.map((client) => client.quit()))
      },
    }
  }
}

export function isInstalled(program: string): boolean {
  return spawnSync(program, ['--version']).error === undefined
}

async function run(program: string, args: string[], input: Buffer | string = ''): Promise<string> {
  const child = spawn(program, args)
  // A program that needs no input may have ended already.
  child.stdin.on('error', () => undefined).end(input)
  return text(child.stdout)
}

function redisCli(): Library {
  return async (path, at) => ({
    async write() {
      const commands = Array.from({ length: 1000 }, () => encodeCommand(['INCR', 'cli:count']))
      const said = await run('redis-cli', ['-s', path, '--pipe'], Buffer.concat(commands))
      assert.match(said, /errors: 0, replies: 1000/)
      await run('redis-cli', ['-s', path, '-x', 'HSET', 'cli:hash', `by ${at}`], `line\nof ${at}`)
    },
    async check() {
      assert.equal(await run('redis-cli', ['-s', path, 'GET', 'cli:count']), '3000\n')
      const hash = await run('redis-cli', ['-s', path, '--json', '-3', 'HGETALL', 'cli:hash'])
      const lines = MACHINES.map((one) => [`by ${one}`, `line\nof ${one}`])
      assert.deepEqual(JSON.parse(hash), Object.fromEntries(lines))
      const names = await run('redis-cli', ['-s', path, '--scan', '--pattern', 'cli:*'])
      assert.deepEqual(names.trim().split('\n').sort(), ['cli:count', 'cli:hash'])
    },
    close: () => Promise.resolve(),
  })
}

function redisBenchmark(): Library {
  return async (path) => ({
    async write() {
      const options = ['-s', path, '-n', '512', '-c', '10', '-P', '16', '--csv']
      const said = await run('redis-benchmark', [
        ...options,
        '-t',
        'set,get,incr,sadd,hset,spop,mset',
      ])
      assert.equal(said.trim().split('\n').length, 8, said)
    },
    async check() {
      assert.equal(await run('redis-cli', ['-s', path, 'GET', 'counter:__rand_int__']), '1536\n')
    },
    close: () => Promise.resolve(),
  })
}

export const LIBRARIES: Readonly<Record<string, () => Library>> = {
  'node-redis': nodeRedis,
  ioredis,
  'connect-redis': connectRedis,
  '@keyv/redis': keyv,
  'the adapter of socket.io': socketIo,
}

export const TOOLS: typeof LIBRARIES = {
  'redis-cli': redisCli,
  'redis-benchmark': redisBenchmark,
}
