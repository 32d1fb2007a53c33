/** The cases of the campaign `memory`. Each takes minutes, or depends on when V8 collects. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { converged, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { inMemoryOnly, KEY_CHARACTERS, KEYS, write } from '../../harness/little-memory.ts'
import { WireClient } from '../../harness/redis.ts'
import { until, WAIT_MS } from '../../harness/waits.ts'
import { residentMiB } from '../bench/machine.ts'

const MiB = 1024 * 1024

describe('a daemon with little memory', function () {
  this.timeout(20 * WAIT_MS)
  const fleet = useFleet()

  it('has room again after a third of the keys of a full map were deleted, here and there', async () => {
    // Large enough that the growth of the program itself under load is small beside a third.
    const daemon = await fleet().start({ settings: inMemoryOnly('160MiB') })
    const redis = new WireClient(path.join(daemon.dir, 's-redis.sock'))
    const value = 'v'.repeat(1_500)
    const batch = (first: number): number[] => Array.from({ length: 1_000 }, (_, i) => first + i)
    const put = async (first: number): Promise<boolean> => {
      const replies = await redis.all(batch(first).map((key) => ['SET', key, value]))
      return replies.every(({ sign }) => sign === '+')
    }
    let count = 0
    while (await put(count)) count += 1_000
    for (let first = 0; first < count; first += 1_000)
      await redis.ask('DEL', ...batch(first).filter((key) => key % 3 === 0))
    await until('room for a thousand keys', () => put(2 * count), { waitMs: 90_000 })
    redis.end()
  })

  /** Two members, and a Redis client that may flush the large one. */
  async function startLargeAndSmall(
    heapMiB: number,
  ): Promise<{ large: TestDaemon; small: TestDaemon; redis: WireClient }> {
    const [large, small] = await fleet().startMany(2, {}, (i) => ({
      wrap: [
        'env',
        i === 0 ? 'HEARSAY_REDIS_ALLOW_FLUSH=true' : `NODE_OPTIONS=--max-old-space-size=${heapMiB}`,
      ],
    }))
    assert.ok(large !== undefined && small !== undefined)
    return { large, small, redis: new WireClient(path.join(large.dir, 's-redis.sock')) }
  }

  it("survives more of a peer's TTLs than its heap holds, a restart with them, and their flush", async () => {
    const { small, redis } = await startLargeAndSmall(80)
    const keys = Array.from({ length: 4 * KEYS }, (_, i) => `${i}`.padEnd(KEY_CHARACTERS, 'k'))
    await redis.all(
      keys.flatMap((key) => [
        ['SET', key, 'v'],
        ['EXPIRE', key, 86_400],
      ]),
    )
    const hasLeftOut = async (count: number): Promise<boolean> =>
      ((await small.client.status()).counters['itemsLeftOut'] ?? 0) > count
    await until('more left out than all values', () => hasLeftOut(keys.length), { waitMs: 60_000 })
    await small.kill()
    await small.start()
    await until('items that are left out again', () => hasLeftOut(0), { waitMs: 60_000 })
    assert.equal(await redis.say('FLUSHALL'), '+OK')
    await until('no keys', async () => (await small.client.status()).keys === 0, {
      waitMs: 240_000,
    })
    redis.end()
  })

  it('catches up on the deletes of more keys than its heap holds', async () => {
    const { large, small, redis } = await startLargeAndSmall(64)
    const keys = Array.from({ length: 3 * KEYS }, (_, i) => `${i}`.padEnd(KEY_CHARACTERS, 'k'))
    await redis.all(keys.map((key) => ['SET', key, 'v']))
    await converged([large, small], { waitMs: 240_000 })
    await small.stop()
    assert.equal(await redis.say('FLUSHALL'), '+OK')
    await small.start()
    await converged([large, small], { waitMs: 240_000 })
    assert.equal((await small.client.status()).keys, 0)
    redis.end()
  })

  it('releases memory when it is idle', async () => {
    const daemon = await fleet().start()
    const young = async (): Promise<number> => {
      const metrics = await daemon.client.metrics()
      return Number(/^nodejs_heap_space_size_total_bytes{space="new"} (\d+)$/m.exec(metrics)![1])
    }
    // Node starts with a young generation of this size, whose pages only load makes resident.
    for (let round = 0; round < 4 || (await young()) < 16 * MiB; round++) {
      await write(daemon, 'put', 0, 5_000)
    }
    // Asked from outside, because each question to the daemon is work.
    const busy = residentMiB(daemon.pid)
    await until('less resident memory', () => residentMiB(daemon.pid) < busy - 8, {
      waitMs: 120_000,
    })
  })
})
