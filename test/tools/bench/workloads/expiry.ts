/**
 * What TTLs cost. A cache of three daemons gets 1,000 new keys a second with a TTL of 1 s. And the bytes of one EXPIRE, with values
 * of several sizes: what the daemon publishes, before encryption and framing.
 */
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import type { ChainableCommander } from 'ioredis'
import type { Notes, Workload } from '../bench-run.ts'
import { metered } from '../meter.ts'
import { hearsay } from '../systems/hearsay.ts'
import type { HearsayCluster } from '../systems/hearsay.ts'

const KEYS_PER_SECOND = 1_000
const STEP_MS = 20
const VALUE = 'v'.repeat(100)
const EXPIRES = 20

type Load = (pipeline: ChainableCommander, key: string) => unknown

const LOADS: Record<string, Load> = {
  'SET EX': (pipeline, key) => pipeline.set(key, VALUE, 'EX', 1),
  'INCR and EXPIRE': (pipeline, key) => pipeline.incr(key).expire(key, 1),
}

async function withFleet(
  work: (cluster: HearsayCluster, redis: Redis) => Promise<void>,
): Promise<void> {
  const cluster = await hearsay.open(3)
  const redis = new Redis(path.join(cluster.nodes[0]!.daemon.dir, 's-redis.sock'), {
    lazyConnect: true,
  })
  try {
    await redis.connect()
    await work(cluster, redis)
  } finally {
    redis.disconnect()
    await cluster.close()
  }
}

async function offer(redis: Redis, load: Load, keys: number): Promise<void> {
  const began = performance.now()
  const perStep = (KEYS_PER_SECOND * STEP_MS) / 1_000
  for (let sent = 0; sent < keys;) {
    const pipeline = redis.pipeline()
    const due = Math.max(sent + perStep, ((performance.now() - began) * KEYS_PER_SECOND) / 1_000)
    while (sent < Math.min(due, keys)) load(pipeline, `cache:${sent++}`)
    const failure = (await pipeline.exec())?.find(([error]) => error !== null)?.[0]
    if (failure) throw failure
    await sleep(Math.max(0, began + (sent * 1_000) / KEYS_PER_SECOND - performance.now()))
  }
}

function cache(load: Load, keys: number, note: Notes): Promise<void> {
  return withFleet(async ({ nodes }, redis) => {
    const { window } = await metered(nodes, () => offer(redis, load, keys))
    note('CPU per key, all daemons', 'µs', (window.cpuSeconds / keys) * 1e6)
    note('peak memory', 'MiB', window.peakMiB, 'below 238')
  })
}

function expireBytes(members: number, note: Notes): Promise<void> {
  return withFleet(async ({ nodes }, redis) => {
    await redis.set('200 bytes', 'v'.repeat(200), 'EX', 600)
    await redis.set('20 KB', 'v'.repeat(20_000), 'EX', 600)
    const set = `a set of ${members}`
    for (let at = 0; at < members; at += 1_000) {
      await redis.sadd(set, ...Array.from({ length: 1_000 }, (_, i) => at + i))
    }
    const published = async (): Promise<number> => {
      await redis.call('HEARSAY.CONVERGED', 60_000)
      return (await nodes[0]!.daemon.client.status()).transport.gossipBytesPublished
    }
    for (const key of ['200 bytes', '20 KB', set]) {
      const before = await published()
      for (let i = 0; i < EXPIRES; i++) {
        await redis.expire(key, 600 + i)
        // Each in a message of its own.
        await redis.wait(2, 10_000)
      }
      note(
        `gossip payload of an EXPIRE of ${key}`,
        'bytes',
        ((await published()) - before) / EXPIRES,
        'below 300',
      )
    }
  })
}

export const expiryWorkload: Workload = {
  id: 'expiry',
  title: 'keys with a TTL',
  async run(bench) {
    const keys = KEYS_PER_SECOND * bench.size(30, 900)
    await bench.alternate('one EXPIRE', [hearsay], ({ note }) =>
      expireBytes(bench.size(5_000, 100_000), note),
    )
    await bench.alternate(`${keys} keys`, [hearsay], async ({ note }) => {
      const runs = Object.entries(LOADS).map(([name, load]) => {
        const named: Notes = (figure, ...rest) => note(`${name}, ${figure}`, ...rest)
        return cache(load, keys, named)
      })
      await Promise.all(runs)
    })
  },
}
