/** Redis clients made of nothing but a socket, the server of a lone daemon's core, and the real redis-server where it is installed. */
import { spawn, spawnSync } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pino } from 'pino'
import { defaultConfig } from '../../src/config/config.ts'
import type { DaemonConfig } from '../../src/config/config.ts'
import type { CoreDriver } from '../../src/daemon/engine/core-driver.ts'
import { ReplicationWaiter } from '../../src/daemon/data/replication-waiter.ts'
import { liveNetwork } from './sim-transport.ts'
import { startRedisServer } from '../../src/redis/server.ts'
import type { RedisServer, RedisServerOptions } from '../../src/redis/server.ts'
import { Drivers } from './driver.ts'
import { until } from './waits.ts'
import type { ServedMap } from '../../src/redis/served-maps.ts'

/** A reply as it stands on the wire: its first character, and its text or its parts. */
export interface WireReply {
  sign: string
  text?: string
  items?: WireReply[]
}

const AGGREGATES = '*%~>'

/** Reads one reply from `at`; undefined where it has not all come. */
export function readReply(
  bytes: Buffer,
  at: number,
): { reply: WireReply; end: number } | undefined {
  const line = bytes.indexOf('\r\n', at)
  if (line === -1) return undefined
  const sign = String.fromCharCode(bytes[at]!)
  const head = bytes.toString('latin1', at + 1, line)
  let end = line + 2
  const count = Number(head)
  if (AGGREGATES.includes(sign) && count >= 0) {
    const items: WireReply[] = []
    for (let left = sign === '%' ? 2 * count : count; left > 0; left--) {
      const item = readReply(bytes, end)
      if (item === undefined) return undefined
      items.push(item.reply)
      end = item.end
    }
    return { reply: { sign, items }, end }
  }
  if ((sign !== '$' && sign !== '=') || count < 0) return { reply: { sign, text: head }, end }
  if (bytes.length < end + count + 2) return undefined
  const text = bytes.toString('latin1', end, end + count)
  return { reply: { sign, text }, end: end + count + 2 }
}

type Word = string | number | Uint8Array

export function encodeCommand(words: readonly Word[]): Buffer {
  const parts: Buffer[] = [Buffer.from(`*${words.length}\r\n`)]
  for (const word of words) {
    const bytes = typeof word === 'object' ? Buffer.from(word) : Buffer.from(String(word), 'latin1')
    parts.push(Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from('\r\n'))
  }
  return Buffer.concat(parts)
}

export class WireClient {
  readonly socket: Socket
  readonly replies: WireReply[] = []
  isClosed = false
  #bytes = Buffer.alloc(0)
  #wake: () => void = () => undefined

  constructor(where: string | number) {
    this.socket = typeof where === 'string' ? connect(where) : connect(where, '127.0.0.1')
    this.socket.on('data', (chunk: Buffer) => {
      this.#bytes = Buffer.concat([this.#bytes, chunk])
      for (let next = readReply(this.#bytes, 0); next; next = readReply(this.#bytes, 0)) {
        this.replies.push(next.reply)
        this.#bytes = this.#bytes.subarray(next.end)
      }
      this.#wake()
    })
    this.socket.on('close', () => {
      this.isClosed = true
      this.#wake()
    })
    this.socket.on('error', () => undefined)
  }

  /** Sends them in one write, and waits for as many replies. */
  async all(commands: readonly (readonly Word[])[]): Promise<WireReply[]> {
    this.socket.write(Buffer.concat(commands.map(encodeCommand)))
    return this.next(commands.length)
  }

  async ask(...words: Word[]): Promise<WireReply> {
    const [reply] = await this.all([words])
    return reply!
  }

  /** What `ask` gives, as redis-cli would print it in one line. */
  async say(line: string): Promise<string> {
    return shown(await this.ask(...line.split(' ')))
  }

  async next(count = 1): Promise<WireReply[]> {
    while (this.replies.length < count) {
      if (this.isClosed) throw new Error('the server closed the connection')
      await new Promise<void>((resolve) => (this.#wake = resolve))
    }
    return this.replies.splice(0, count)
  }

  async closed(): Promise<void> {
    while (!this.isClosed) await new Promise<void>((resolve) => (this.#wake = resolve))
  }

  end(): void {
    this.socket.destroy()
  }
}

export function shown({ sign, text, items }: WireReply): string {
  if (items !== undefined) return `${sign}[${items.map(shown).join(' ')}]`
  return sign === '$' && text !== '-1' ? `"${text}"` : `${sign}${text}`
}

/** A RESP2 client that is subscribed may only send PING. The answer comes after all events. */
export async function eventsUntilNow(listener: WireClient): Promise<string[]> {
  listener.socket.write(encodeCommand(['PING']))
  const events: string[] = []
  for (;;) {
    const [reply] = await listener.next()
    if (reply?.items?.[0]?.text === 'pong') return events
    events.push(shown(reply!))
  }
}

export type WorldOptions = Partial<RedisServerOptions> & Partial<ServedMap>

export class RedisWorld {
  readonly #drivers = new Drivers()
  readonly #ends: (() => unknown)[] = []

  /** The server of a lone daemon's core. */
  async start(
    redis: DaemonConfig['redis'] = {},
    options: WorldOptions = {},
  ): Promise<{ server: RedisServer; driver: CoreDriver; socket: string }> {
    const network = liveNetwork()
    const data = await this.#drivers.dataDirectory()
    let changed: (keys: Iterable<string>) => void = () => undefined
    const transport = network.transport('a')
    const driver = await this.#drivers.start('a', transport, data, undefined, {
      changed: (keys) => changed(keys),
    })
    const socket = { path: path.join(data.path, 'hearsay.sock'), mode: 0o600 }
    const config = options.config ?? { ...defaultConfig(data.path), socket }
    const map: ServedMap = {
      driver,
      onChange: (listener) => {
        changed = listener
        return () => undefined
      },
      fleet: {
        status: () => Promise.reject(new Error('a core without a daemon has no status')),
        waits: new ReplicationWaiter({
          driver: () => driver,
          members: () => [],
          expectsPeers: () => false,
          silent: () => [],
        }),
      },
    }
    const server = await startRedisServer({
      mapOf: () => ({ ...map, ...options }),
      about: { name: 'a', version: '0.0.0', peerId: 'a' },
      memoryBytes: 2 ** 32,
      log: pino({ level: 'silent' }),
      ...options,
      config: { ...config, redis: { ...config.redis, ...redis } },
    })
    this.#ends.push(() => server.close())
    return { server, driver, socket: server.socket ?? '' }
  }

  async directory(): Promise<string> {
    const dir = await mkdtemp(path.join(tmpdir(), 'hearsay-redis-'))
    this.#ends.push(() => rm(dir, { recursive: true }))
    return dir
  }

  /** Settings for TCP on any free port of loopback. */
  async withPassword(password: string): Promise<{ listen: string; passwordFile: string }> {
    const passwordFile = path.join(await this.directory(), 'password')
    await writeFile(passwordFile, `${password}\n`, { mode: 0o600 })
    return { listen: '/ip4/127.0.0.1/tcp/0', passwordFile }
  }

  client(where: string | number): WireClient {
    const client = new WireClient(where)
    this.#ends.push(() => client.end())
    return client
  }

  /** The socket of a real redis-server that keeps nothing; undefined where none is installed. */
  async redisServer(): Promise<string | undefined> {
    if (spawnSync('redis-server', ['--version']).error !== undefined) return undefined
    const dir = await this.directory()
    const socket = path.join(dir, 'redis.sock')
    const settings = ['--port', '0', '--unixsocket', socket, '--save', '', '--dir', dir]
    const process = spawn('redis-server', settings, { stdio: ['ignore', 'pipe', 'ignore'] })
    let log = ''
    process.stdout.on('data', (chunk: Buffer) => (log += String(chunk)))
    const exited = new Promise((resolve) => process.once('exit', resolve))
    this.#ends.push(async () => {
      process.kill()
      await exited
    })
    // The file of the socket is there before the server listens.
    await until('redis-server listens', () => /ready to accept connections/i.test(log))
    return socket
  }

  async end(): Promise<void> {
    for (const end of this.#ends.splice(0).reverse()) await end()
    await this.#drivers.end()
  }
}
