/**
 * W21: what Redis clients cost one daemon, beside other builds (`--beside`). The clients are 50 of `redis-benchmark`: a client in
 * Node would be slower than the daemon. Each load runs once before it is measured, so that its code is optimised.
 */
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { promisify } from 'node:util'
import { redisSocketOf } from '../../../src/config/config.ts'
import type { Workload } from '../bench-run.ts'
import { metered } from '../meter.ts'
import { hearsay } from '../systems/hearsay.ts'
import type { HearsayNode } from '../systems/hearsay.ts'
import { versionOf } from '../systems/server.ts'
import { VALUE_BYTES } from '../systems/system.ts'

const CLIENTS = 50
const KEYS = 1_000
const VALUE = 'v'.repeat(VALUE_BYTES)
/** A rate limiter with a fixed window. */
const LIMITER = `local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return { count, redis.call('PTTL', KEYS[1]) }`
const LIMITER_SHA = createHash('sha1').update(LIMITER).digest('hex')

interface Load {
  requests: number
  pipeline: number
  /** `redis-benchmark` replaces `__rand_int__` by a number below `KEYS`. */
  words: string[]
}

const SET = ['SET', 'key:__rand_int__', VALUE]
const GET = ['GET', 'key:__rand_int__']
const LOADS: Record<string, Load> = {
  SET: { requests: 10_000, pipeline: 1, words: SET },
  'SET, pipeline of 16': { requests: 24_000, pipeline: 16, words: SET },
  GET: { requests: 50_000, pipeline: 1, words: GET },
  'GET, pipeline of 16': { requests: 240_000, pipeline: 16, words: GET },
  INCR: { requests: 10_000, pipeline: 1, words: ['INCR', 'count:__rand_int__'] },
}
const SCRIPT: Load = {
  requests: 10_000,
  pipeline: 1,
  words: ['EVALSHA', LIMITER_SHA, '1', 'limit:__rand_int__', '600000'],
}

const run = promisify(execFile)

/** Fails at the first error reply. */
async function send(socket: string, { requests, pipeline, words }: Load): Promise<void> {
  const flags = { '-s': socket, '-c': CLIENTS, '-r': KEYS, '-n': requests, '-P': pipeline }
  await run('redis-benchmark', ['-q', ...Object.entries(flags).flat().map(String), ...words])
}

export const w21: Workload = {
  id: 'W21',
  title: 'Redis clients on one node',
  async run(bench) {
    if (versionOf('redis-benchmark', /([\d.]+)/) === undefined) {
      return bench.progress('W21  left out: redis-benchmark is not installed')
    }
    const setting = `${CLIENTS} clients, ${KEYS} keys`
    const builds = bench.rivalsAmong()
    await bench.alternate(setting, [hearsay, ...builds], async ({ system, note }) => {
      const cluster = await system.open(1)
      try {
        const node = cluster.nodes[0]!
        const socket = redisSocketOf({
          socket: { path: (node as HearsayNode).daemon.socket, mode: 0 },
        })
        const measure = async (name: string, load: Load): Promise<number> => {
          const requests = load.requests * bench.size(1, 5)
          await send(socket, load)
          const { window } = await metered([node], () => send(socket, { ...load, requests }))
          note(name, 'requests/s', requests / window.seconds)
          note(`${name}, CPU`, 'µs each', (window.cpuSeconds / requests) * 1e6)
          return requests / window.seconds
        }
        const rates = new Map<string, number>()
        for (const [name, load] of Object.entries(LOADS)) rates.set(name, await measure(name, load))
        const { stdout } = await run('redis-cli', ['-s', socket, 'SCRIPT', 'LOAD', LIMITER])
        // An older build may have no scripts.
        if (stdout.trim() !== LIMITER_SHA && system !== hearsay) return
        const rate = await measure('rate limiter in Lua', SCRIPT)
        note('rate limiter in Lua, times the rate of INCR', '', rate / rates.get('INCR')!, '≥ 0.5')
      } finally {
        await cluster.close()
      }
    })
    for (const { name: build } of builds) {
      for (const name of Object.keys(LOADS)) bench.compare(setting, `${name}, CPU`, build, '≤ 1')
    }
  },
}
