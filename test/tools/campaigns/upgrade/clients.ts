/** Redis clients that keep sessions, limiters and counters during an upgrade, and check them. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import type { TestDaemon } from '../../../harness/daemons.ts'

const TTL_S = 3_600

/** The clients of one daemon. Each has keys of its own with a TTL, because a fleet may begin in format 1, whose concurrent EXPIREs race. */
export class Clients {
  readonly daemon: TestDaemon
  readonly map: string
  /** Transactions that were acknowledged. */
  done = 0
  readonly #hasFormat2: boolean

  constructor(daemon: TestDaemon, hasFormat2: boolean, map = 'default') {
    this.map = map
    this.daemon = daemon
    this.#hasFormat2 = hasFormat2
  }

  /** Works until `during` has settled, and for at least so many transactions. */
  async work(transactions: number, during?: Promise<void>): Promise<void> {
    const { name } = this.daemon
    const redis = redisOf(this.daemon, this.map)
    const wait = { isOver: false }
    void Promise.allSettled([during]).then(() => (wait.isOver = true))
    for (const end = this.done + transactions; this.done < end || !wait.isOver; await sleep(20)) {
      const step = redis.multi().incr('visits').set(`cache:${name}:${this.done}`, 'v', 'PX', 200)
      step.incr(`limit:${name}`).expire(`limit:${name}`, TTL_S)
      step.sadd(`seen:${name}`, this.done).expire(`seen:${name}`, TTL_S)
      step.hset(`session:${name}`, 'last', this.done).expire(`session:${name}`, TTL_S)
      if (this.#hasFormat2) {
        step.zincrby('board', 1, name).incrbyfloat(`energy:${name}`, 0.5)
        step.rpush('feed', `${name} ${this.done}`)
      }
      for (const [error] of (await step.exec()) ?? []) assert.ifError(error)
      this.done++
    }
    redis.disconnect()
  }

  async check(redis: Redis): Promise<void> {
    const { name } = this.daemon
    const [limit, seen, session] = ['limit', 'seen', 'session'].map((key) => `${key}:${name}`) as [
      string,
      string,
      string,
    ]
    const found = [
      Number(await redis.get(limit)),
      await redis.scard(seen),
      Number(await redis.hget(session, 'last')) + 1,
    ]
    assert.deepEqual(found, [this.done, this.done, this.done])
    for (const key of [limit, seen, session]) assert.ok((await redis.ttl(key)) > TTL_S / 2, key)
    if (!this.#hasFormat2) return
    assert.equal(Number(await redis.zscore('board', name)), this.done)
    assert.equal(Number(await redis.get(`energy:${name}`)), this.done / 2)
    assert.deepEqual(
      (await redis.lrange('feed', 0, -1)).filter((post) => post.startsWith(`${name} `)),
      Array.from({ length: this.done }, (_, at) => `${name} ${at}`),
    )
  }
}

/** A named map needs an extra socket of its name. */
function redisOf({ dir }: TestDaemon, map = 'default'): Redis {
  const socket = map === 'default' ? 's-redis.sock' : `${map}.sock`
  return new Redis(path.join(dir, socket), { maxRetriesPerRequest: 0 })
}

/** A daemon has all that these clients of one map were told. Returns the number of transactions. */
export async function checkAll(daemon: TestDaemon, clients: readonly Clients[]): Promise<number> {
  const done = clients.reduce((sum, one) => sum + one.done, 0)
  const redis = redisOf(daemon, clients[0]!.map)
  assert.equal(Number(await redis.get('visits')), done)
  for (const one of clients) await one.check(redis)
  redis.disconnect()
  return done
}
