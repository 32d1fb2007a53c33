/** A real Redis or Valkey as the source of an import, random data for it, and the comparison with what hearsay has afterwards. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync } from 'node:fs'
import path from 'node:path'
import type { ProcessCluster, TestDaemon } from './daemons.ts'
import { hearsay } from './hearsay.ts'
import { WireClient } from './redis.ts'
import { Seeded } from './seeded.ts'
import { until } from './waits.ts'

export type Words = (string | number | Uint8Array)[]

export interface RedisSource {
  dir: string
  socket: string
  client: WireClient
  kill(): void
}

/** It ends with the fleet. */
export async function startRedis(
  fleet: ProcessCluster,
  settings: readonly string[] = [],
  program = 'redis-server',
): Promise<RedisSource> {
  const dir = mkdtempSync(path.join(fleet.dir, 'r'))
  const socket = path.join(dir, 'redis.sock')
  const own = ['--port', '0', '--unixsocket', socket, '--save', '', '--dir', dir]
  const server = spawn(program, [...own, ...settings], { stdio: ['ignore', 'pipe', 'ignore'] })
  let log = ''
  server.stdout.on('data', (chunk: Buffer) => (log += String(chunk)))
  const exited = once(server, 'exit')
  const kill = (): void => void server.kill('SIGKILL')
  fleet.onClose(async () => {
    kill()
    await exited
  })
  await until(`${program} listens`, () => /ready to accept connections/i.test(log))
  const client = new WireClient(socket)
  fleet.onClose(() => client.end())
  return { dir, socket, client, kill }
}

export async function rewriteAppendOnlyFile({ client }: RedisSource): Promise<void> {
  await client.ask('BGREWRITEAOF')
  await until('the rewrite has ended', async () => {
    const info = await client.say('INFO persistence')
    return info.includes('aof_rewrite_in_progress:0') && info.includes('aof_rewrite_scheduled:0')
  })
}

const DATABASES = [0, 1, 15]
const HOUR_MS = 3_600_000

/**
 * Keys that begin with `k` see only what hearsay can hold. Those with `x` also see other types, and commands that import does
 * not run. A server refuses what it does not know, and then does not log it.
 */
export function randomCommands(seed: number, stream: string, count: number): Words[] {
  const random = new Seeded(seed, stream)
  const name = (kind: string): string => {
    const number = random.int(0, count / 40)
    return `${kind}${number}${['', ' \0\xff\r\n', '/ä'][number % 3]}`
  }
  const integer = (): string => String(BigInt.asIntN(random.int(1, 64), bigRandom(random)))
  const value = (): string | Uint8Array =>
    random.pick([
      integer,
      integer,
      () => `0${integer()}`,
      () => random.bytes(random.int(0, 70)),
      () => random.bytes(random.int(0, 300)),
      () => 'abc'.repeat(random.int(0, random.chance(0.1) ? 7000 : 30)),
    ])()
  const field = (): string => random.pick(['f', 'g', '', '7', '-300', '\xff\0', 'long'.repeat(20)])
  const many = (one: () => Words): Words =>
    Array.from({ length: random.chance(0.03) ? 1200 : random.int(1, 4) }, one).flat()
  const member = (): string | Uint8Array => (random.chance(0.5) ? field() : integer())
  const ttl = (): number => random.int(2, 1000) * HOUR_MS
  const moment = (): number => Date.UTC(2100, 0) + ttl()
  const database = (): number => random.pick(DATABASES)

  const held = (key: string, other: () => string): (() => Words)[] => [
    () => ['SET', key, value(), ...random.pick([[], ['NX'], ['XX'], ['KEEPTTL'], ['PX', ttl()]])],
    () => ['SET', key, value(), random.pick(['IFEQ', 'IFNE']), '1'],
    () => ['SET', key, '1'],
    () => ['PSETEX', key, ttl(), value()],
    () => [random.pick(['SETNX', 'GETSET', 'APPEND']), key, value()],
    () => [random.pick(['MSET', 'MSETNX']), key, value(), other(), value()],
    () => ['MSETEX', 2, key, value(), other(), value(), random.pick(['NX', 'XX']), 'PX', ttl()],
    () => ['SETRANGE', key, random.int(0, 50), value()],
    () => [random.pick(['INCRBY', 'DECRBY']), key, random.int(-999, 999)],
    () => ['INCRBYFLOAT', key, '0.25'],
    () => ['GETEX', key, ...random.pick([['PERSIST'], ['PX', ttl()]])],
    () => ['HSET', key, ...many(() => [member(), random.chance(0.9) ? integer() : value()])],
    () => ['HSET', key, field(), value()],
    () => ['HSETNX', key, field(), value()],
    () => ['HSETEX', key, random.pick(['FNX', 'FXX']), 'FIELDS', 1, field(), value()],
    () => ['HINCRBY', key, field(), random.int(-999, 999)],
    () => ['HINCRBYFLOAT', key, field(), '1.5'],
    () => ['HDEL', key, field(), field()],
    () => ['HGETDEL', key, 'FIELDS', 1, field()],
    () => ['SADD', key, ...many(() => [integer()])],
    () => ['SADD', key, ...many(() => [member()])],
    () => ['SREM', key, field(), field()],
    () => [random.pick(['LPUSH', 'RPUSH']), key, ...many(() => [value()])],
    () =>
      random.pick([
        ['LPOP', key] as Words,
        ['RPOP', key, 2],
        ['LTRIM', key, 1, -2],
        ['LMPOP', 1, key, 'LEFT'],
      ]),
    () => ['ZADD', key, ...many(() => [random.pick([random.float(), 7, '-inf']), member()])],
    () => ['ZINCRBY', key, random.float(), field()],
    () =>
      random.pick([
        ['ZPOPMIN', key] as Words,
        ['ZREM', key, field()],
        ['ZREMRANGEBYSCORE', key, 0, 0.5],
      ]),
    () => ['SPOP', key, random.int(1, 3)],
    () => ['SMOVE', other(), key, field()],
    () => [random.pick(['SUNIONSTORE', 'SINTERSTORE', 'SDIFFSTORE']), key, other(), name('k')],
    () => [random.pick(['DEL', 'UNLINK', 'GETDEL', 'PERSIST']), key],
    () => random.pick([['DELEX', key, 'IFEQ', '1'] as Words, ['DELIFEQ', key, '1']]),
    () => ['PEXPIRE', key, random.chance(0.1) ? -1 : ttl()],
    () => ['PEXPIREAT', key, moment(), ...random.pick([[], ['GT'], ['LT'], ['NX']])],
    () => [random.pick(['RENAME', 'RENAMENX']), other(), key],
    () => ['COPY', other(), key, 'DB', database(), ...random.pick([[], ['REPLACE']])],
    () => ['MOVE', key, database()],
    () => [
      'EVAL',
      "redis.call('APPEND', KEYS[1], 's') redis.call('DEL', KEYS[2])",
      2,
      key,
      other(),
    ],
  ]
  const foreign = (key: string): (() => Words)[] => [
    () => ['LINSERT', key, 'BEFORE', '7', value()],
    () => ['RPOPLPUSH', name('x'), key],
    () => ['SORT', name('k'), 'ALPHA', 'STORE', key],
    () => ['ZUNIONSTORE', key, 1, name('k')],
    () => ['XADD', key, '*', 'f', value()],
    () => ['XGROUP', 'CREATE', key, 'g', 0],
    () => ['XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', key, '>'],
    () => ['PFADD', key, value()],
    () => ['PFCOUNT', key],
    () => ['SETBIT', key, random.int(0, 99), 1],
    () => ['BITOP', 'NOT', key, name('k')],
    () => ['HPEXPIRE', key, ttl(), 'FIELDS', 3, 'f', 'g', '7'],
    () => ['HPERSIST', key, 'FIELDS', 2, 'f', 'g'],
    () => ['HSETEX', key, 'PX', ttl(), 'FIELDS', 1, field(), value()],
    () => ['ARSET', key, random.int(0, 9999), value(), 1.5],
    () => ['VADD', key, 'VALUES', 2, random.float(), 1, value()],
  ]
  const one = (): Words => {
    if (random.chance(0.05)) return ['SELECT', database()]
    if (random.chance(0.002)) return ['SWAPDB', database(), database()]
    if (random.chance(0.0003)) return ['FLUSHDB']
    if (random.chance(0.1)) return random.pick(foreign(name('x')))()
    const kind = random.chance(0.7) ? 'k' : 'x'
    return random.pick(held(name(kind), () => name(kind)))()
  }
  return Array.from({ length: count }, () =>
    random.chance(0.02) ? [['MULTI'], one(), one(), ['EXEC']] : [one()],
  ).flat()
}

function bigRandom(random: Seeded): bigint {
  return Buffer.from(random.bytes(8)).readBigInt64LE()
}

interface Held {
  value: unknown
  /** -1 for never. */
  expiresAt: number
}

/** The strings and collections of a server that begin with a prefix, by database and name without that prefix. */
async function contentsOf(client: WireClient, prefix = ''): Promise<Map<string, Held>> {
  const contents = new Map<string, Held>()
  const hasExpireTime = (await client.ask('PEXPIRETIME', 'k')).sign === ':'
  for (const database of DATABASES) {
    await client.ask('SELECT', database)
    for (const { text: key = '' } of (await client.ask('KEYS', `${prefix}*`)).items ?? []) {
      const { text: type = '' } = await client.ask('TYPE', key)
      const read = {
        string: 'GET',
        hash: 'HGETALL',
        set: 'SMEMBERS',
        zset: 'ZRANGE',
        list: 'LRANGE',
      }[type]
      if (read === undefined) continue
      const [reply, time] = await client.all([
        [read, key, ...({ zset: [0, -1, 'WITHSCORES'], list: [0, -1] }[type] ?? [])],
        [hasExpireTime ? 'PEXPIRETIME' : 'PTTL', key],
      ])
      const words = reply!.items?.map(({ text }) => text!) ?? [reply!.text!]
      const pairs = (value: (text: string) => unknown): string[] =>
        words.flatMap((one, at) => (at % 2 ? [] : [`${one}=${String(value(words[at + 1]!))}`]))
      const parts =
        type === 'zset'
          ? pairs((score) => Number(score.replace('inf', 'Infinity')))
          : type === 'list'
            ? words
            : (type === 'hash' ? pairs(String) : words).sort()
      const left = Number(time!.text)
      contents.set(`${database} ${key.slice(prefix.length)}`, {
        value: [type, parts],
        expiresAt: hasExpireTime || left === -1 ? left : left + Date.now(),
      })
    }
  }
  return contents
}

/** Writes random data to a server, and imports it in all three ways. Returns one line about each. */
export async function compareImports(
  fleet: ProcessCluster,
  daemon: TestDaemon,
  { program = 'redis-server', seed = 1, commands = 2000, preamble = 'yes' },
): Promise<string[]> {
  const settings = ['--appendonly', 'yes', '--aof-use-rdb-preamble', preamble]
  const redis = await startRedis(fleet, [...settings, '--maxmemory-policy', 'allkeys-lfu'], program)
  await redis.client.all(randomCommands(seed, 'before', commands))
  await rewriteAppendOnlyFile(redis)
  // Fewer, so that some keys of the base file stay untouched.
  await redis.client.all(randomCommands(seed, 'after', commands).slice(0, commands / 8))
  await redis.client.ask('EXEC')
  await redis.client.ask('SAVE')
  const expected = await contentsOf(redis.client)
  assert.ok(expected.size > commands / 100, `only ${expected.size} keys`)
  // Redis 6 tells only how much time is left.
  const toleranceMs = (await redis.client.ask('PEXPIRETIME', 'k')).sign === ':' ? 0 : 60_000

  const directory = path.join(redis.dir, 'appendonlydir')
  const sources = {
    snapshot: path.join(redis.dir, 'dump.rdb'),
    log: existsSync(directory) ? directory : path.join(redis.dir, 'appendonly.aof'),
    server: redis.socket,
  }
  const target = new WireClient(path.join(daemon.dir, 's-redis.sock'))
  fleet.onClose(() => target.end())
  const report: string[] = []
  for (const [way, source] of Object.entries(sources)) {
    const prefix = `${path.basename(redis.dir)}/${way}/`
    const { code, err } = await hearsay(
      daemon,
      'import',
      source,
      '--prefix',
      prefix,
      '--allow-incomplete',
    )
    assert.equal(code, 0, err)
    const found = await contentsOf(target, prefix)
    for (const key of new Set([...expected.keys(), ...found.keys()])) {
      const [ours, theirs] = [found.get(key), expected.get(key)]
      if (ours === undefined && /^\d+ x/.test(key)) continue
      const place = `${way}: ${JSON.stringify(key)}`
      assert.deepEqual(ours?.value, theirs?.value, place)
      assert.ok(Math.abs(ours!.expiresAt - theirs!.expiresAt) <= toleranceMs, `${place}: expiry`)
    }
    report.push(`${way}: ${found.size} keys equal; ${/left out: .*/.exec(err)?.[0]}`)
  }
  redis.kill()
  return report
}
