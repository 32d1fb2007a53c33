/** Sends many requests of each kind to a daemon in this process, and fails if it has more objects afterwards. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { queryObjects } from 'node:v8'
import { defaultConfig } from '../../../src/config/config.ts'
import { ControlClient } from '../../../src/control/client/client.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { daemonWorld } from '../../harness/control-worlds.ts'
import { WireClient } from '../../harness/redis.ts'

/** Requests of one kind. Of all other objects, a few more or less are there after so many. */
const ROUND = 30
/** One object of each request, with some room. */
const LEAK = 0.75 * ROUND
const RECOUNTS = 5
const KEY = utf8('key')
const VALUE = utf8('value')

/** Of any class, after a garbage collection. */
function objects(): number {
  return queryObjects(Object, { format: 'count' })
}

// Gossip remembers for two minutes what it has sent.
const { gossip } = defaultConfig('')
const world = await daemonWorld({ gossip: { ...gossip, enabled: false } })
const client = new ControlClient({ socketPath: world.socketPath })
await client.put(KEY, VALUE)

async function redis(...commands: string[]): Promise<void> {
  const visitor = new WireClient(path.join(path.dirname(world.socketPath), 'near-redis.sock'))
  for (const command of commands) await visitor.say(command)
  visitor.end()
  await visitor.closed()
}

let number = 0
const requests: Record<string, () => Promise<unknown>> = {
  'a read': () => client.get(KEY),
  'a write': () => client.put(KEY, VALUE),
  'a refused write': () => assert.rejects(client.put(utf8(''), VALUE)),
  'a write that other daemons do not confirm': () =>
    assert.rejects(client.put(KEY, VALUE, { wait: 1, timeoutMs: 1 })),
  'a stream of writes': () => collect(client.write([{ op: 'put', key: KEY, value: VALUE }])),
  'an increment': () => client.batch([{ op: 'incr', key: utf8('count') }]),
  'a list': async () => collect(await client.list()),
  'an export': async () => collect(await client.exportBytes()),
  'a watch': async () => {
    const end = new AbortController()
    await client.watch(utf8(''), end)
    end.abort()
  },
  'a question to all daemons': () => client.converged({ timeoutMs: 1 }),
  'a repair': () => client.repair(),
  'a look at its state': async () => [await client.status(), await client.members()],
  'a look at its metrics': () => client.metrics(),
  'a Redis client': () => redis('SET key value', 'GET key'),
  // Each with names of its own, which nobody uses again.
  'a Redis client that listened': () => redis(`SUBSCRIBE c${number++}`, `PSUBSCRIBE p${number}*`),
  'a Redis client in the middle of a transaction': () => redis(`WATCH k${number++}`, 'MULTI'),
}

async function round(asks: readonly (() => Promise<unknown>)[]): Promise<void> {
  for (let i = 0; i < ROUND; i++) for (const ask of asks) await ask()
  // On a busy machine it grows, up to its limit.
  await redis('SLOWLOG RESET')
}

/** How many more objects there are after the requests. The end of the last ones may not have been noticed yet. */
async function grown(asks: readonly (() => Promise<unknown>)[]): Promise<number> {
  const before = objects()
  await round(asks)
  let more = objects() - before
  for (let looks = 0; looks < RECOUNTS && more >= LEAK; looks++) more = objects() - before
  return more
}

async function check(): Promise<void> {
  const all = Object.values(requests)
  // What is made once, such as connections and compiled code, is there after the first round.
  await round(all)
  if ((await grown(all)) < LEAK) return
  // What is kept of each request grows again.
  const left = await grown(all)
  if (left < LEAK) return
  for (const [what, ask] of Object.entries(requests)) {
    const more = Math.min(await grown([ask]), await grown([ask]))
    assert.ok(more < LEAK, `${what}: ${more} more objects after ${ROUND} of them`)
  }
  assert.fail(`${left} more objects after ${ROUND} of all together`)
}

try {
  await check()
} finally {
  await world.close()
}
