/**
 * What Redis clients cost one daemon, beside redis-server and other builds (`--beside`). The clients are 50 of
 * `redis-benchmark`: a client in Node would be slower than the daemon. Each load runs before it is measured, so that its code is
 * optimised.
 */
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { promisify } from 'node:util'
import type { Turn, Workload } from '../bench-run.ts'
import { metered } from '../meter.ts'
import { withFleets } from '../running-fleets.ts'
import { hearsay } from '../systems/hearsay.ts'
import { versionOf } from '../systems/server.ts'
import { VALUE_BYTES } from '../systems/system.ts'
import type { Cluster } from '../systems/system.ts'

const CLIENTS = 50
const KEYS = 1_000
const MANY_KEYS = 100_000
const WARM_UPS = 4
const VALUE = 'v'.repeat(VALUE_BYTES)
/** A rate limiter with a fixed window. */
const LIMITER = `local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return { count, redis.call('PTTL', KEYS[1]) }`
const LIMITER_SHA = createHash('sha1').update(LIMITER).digest('hex')

interface Load {
  requests: number
  pipeline: number
  /** `redis-benchmark` replaces `__rand_int__` by a number below this. */
  keys?: number
  words: string[]
}

const SET = ['SET', 'key:__rand_int__', VALUE]
const GET = ['GET', 'key:__rand_int__']
const LOADS: Record<string, Load> = {
  SET: { requests: 5_000, pipeline: 1, words: SET },
  'SET, pipeline of 16': { requests: 16_000, pipeline: 16, words: SET },
  GET: { requests: 30_000, pipeline: 1, words: GET },
  'GET, pipeline of 16': { requests: 160_000, pipeline: 16, words: GET },
}
/** The writes come first, and make nearly all keys that the reads ask for. */
const LOADS_OF_MANY_KEYS: Record<string, Load> = {
  'SET, pipeline of 16': { requests: 48_000, pipeline: 16, words: SET, keys: MANY_KEYS },
  'GET, pipeline of 16': { requests: 160_000, pipeline: 16, words: GET, keys: MANY_KEYS },
}
/** `LPUSH` comes before `LRANGE`, and makes its list. */
const COLLECTION_LOADS: Record<string, Load> = {
  HSET: {
    requests: 10_000,
    pipeline: 1,
    words: ['HSET', 'cart:__rand_int__', 'f', '__rand_int__'],
  },
  ZADD: { requests: 10_000, pipeline: 1, words: ['ZADD', 'top', '__rand_int__', '__rand_int__'] },
  LPUSH: { requests: 10_000, pipeline: 1, words: ['LPUSH', 'feed', VALUE] },
  'LRANGE of ten': { requests: 20_000, pipeline: 1, words: ['LRANGE', 'feed', '0', '9'] },
}
export const INCR: Load = { requests: 10_000, pipeline: 1, words: ['INCR', 'count:__rand_int__'] }
const SCRIPT: Load = {
  requests: 3_000,
  pipeline: 1,
  words: ['EVALSHA', LIMITER_SHA, '1', 'limit:__rand_int__', '600000'],
}

const run = promisify(execFile)

/** Fails at the first error reply. */
async function send(
  socket: string,
  { requests, pipeline, words, keys = KEYS }: Load,
): Promise<void> {
  const flags = { '-s': socket, '-c': CLIENTS, '-r': keys, '-n': requests, '-P': pipeline }
  await run('redis-benchmark', ['-q', ...Object.entries(flags).flat().map(String), ...words])
}

function socketOf({ nodes }: Cluster): string {
  return nodes[0]!.redisSocket!
}

/** Returns the requests per second. */
export async function measureRequests(
  cluster: Cluster,
  name: string,
  load: Load,
  turn: Turn,
): Promise<number> {
  const { requests } = load
  const socket = socketOf(cluster)
  if (turn.repetition === 1) await send(socket, { ...load, requests: WARM_UPS * requests })
  const { window } = await metered(cluster.nodes, () => send(socket, load))
  turn.note(name, 'requests/s', requests / window.seconds)
  turn.note(`${name}, CPU`, 'µs each', (window.cpuSeconds / requests) * 1e6)
  return requests / window.seconds
}

async function measureScript(cluster: Cluster, turn: Turn): Promise<void> {
  const increments = await measureRequests(cluster, 'INCR', INCR, turn)
  const { stdout } = await run('redis-cli', ['-s', socketOf(cluster), 'SCRIPT', 'LOAD', LIMITER])
  // An older build may have no scripts.
  if (stdout.trim() !== LIMITER_SHA && turn.system !== hearsay) return
  const rate = await measureRequests(cluster, 'rate limiter in Lua', SCRIPT, turn)
  turn.note('rate limiter in Lua, times the rate of INCR', '', rate / increments, '≥ 0.5')
}

export const redisWorkload: Workload = {
  id: 'redis',
  title: 'Redis clients on one node',
  async run(bench) {
    if (versionOf('redis-benchmark', /([\d.]+)/) === undefined) {
      return bench.progress('redis  left out: redis-benchmark is not installed')
    }
    const setting = `${CLIENTS} clients, ${KEYS} keys`
    const rivals = bench.rivalsAmong('redis, always')
    await withFleets(bench, async (fleets) => {
      const alternate = async (at: string, loads: Record<string, Load>): Promise<void> => {
        for (const [name, load] of Object.entries(loads))
          await fleets.alternate(at, (cluster, turn) => measureRequests(cluster, name, load, turn))
      }
      for (const system of [hearsay, ...rivals]) await fleets.open(system, 1)
      await alternate(setting, LOADS)
      await fleets.alternate(setting, measureScript)
      await alternate(setting, COLLECTION_LOADS)
      if (!bench.quick) await alternate(`${CLIENTS} clients, ${MANY_KEYS} keys`, LOADS_OF_MANY_KEYS)
    })
    for (const { name: build } of bench.rivalsAmong()) {
      for (const name of Object.keys(LOADS)) bench.compare(setting, `${name}, CPU`, build, '≤ 1')
      for (const name of ['INCR', 'rate limiter in Lua', ...Object.keys(COLLECTION_LOADS)])
        bench.compare(setting, `${name}, CPU`, build, '≤ 1')
    }
  },
}
