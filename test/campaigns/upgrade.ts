/**
 * `npm run upgrade`: a fleet of released daemons is upgraded one at a time, while Redis clients keep sessions, limiters and counters
 * in it. Then an old daemon is refused, and joins with its data once it is upgraded. It builds the releases from the git history.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { bytes, converged, PROJECT_ROOT, until } from '../support/daemons.ts'
import type { Fleet, TestDaemon } from '../support/daemons.ts'
import { program } from '../support/program.ts'
import { campaign, withFleet } from './campaign.ts'

const RELEASES = { '0.1.0': '04b3bf9', '0.2.0': '803a814' }
type Release = keyof typeof RELEASES
const TTL_S = 3_600
/** For how long clients write between two steps. */
const STEP_MS = 3_000

const { builds } = program('npm run upgrade --', 'Upgrades a fleet of released daemons under load.')
  .option(
    '--builds <dir>',
    'where the releases are built, and kept',
    path.join(tmpdir(), 'hearsay-releases'),
  )
  .parse()
  .opts<{ builds: string }>()

function built(release: Release): string {
  const root = path.join(builds, release)
  if (!existsSync(path.join(root, 'dist'))) {
    mkdirSync(root, { recursive: true })
    const input = execFileSync('git', ['archive', RELEASES[release]], {
      cwd: PROJECT_ROOT,
      maxBuffer: 2 ** 30,
    })
    execFileSync('tar', ['x'], { cwd: root, input })
    execFileSync('npm', ['ci', '--no-audit', '--no-fund'], { cwd: root, stdio: 'ignore' })
    execFileSync('npm', ['run', 'build'], { cwd: root, stdio: 'ignore' })
  }
  return path.join(root, 'bin/hearsayd')
}

/** The clients of one daemon. Each has keys of its own with a TTL, because concurrent EXPIREs of format 1 have known races. */
class Clients {
  readonly daemon: TestDaemon
  /** Transactions that were acknowledged. */
  done = 0

  constructor(daemon: TestDaemon) {
    this.daemon = daemon
  }

  async work(ms: number): Promise<void> {
    const { name } = this.daemon
    const redis = redisOf(this.daemon)
    for (const end = Date.now() + ms; Date.now() < end; await sleep(10)) {
      const step = redis.multi().incr('visits').set(`cache:${name}:${this.done}`, 'v', 'PX', 200)
      step.incr(`limit:${name}`).expire(`limit:${name}`, TTL_S)
      step.sadd(`seen:${name}`, this.done).expire(`seen:${name}`, TTL_S)
      step.hset(`session:${name}`, 'last', this.done).expire(`session:${name}`, TTL_S)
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
  }
}

function redisOf({ dir }: TestDaemon): Redis {
  return new Redis(path.join(dir, 's-redis.sock'), { maxRetriesPerRequest: 0 })
}

async function upgrade(daemon: TestDaemon): Promise<void> {
  await daemon.stop()
  daemon.program = undefined
  await daemon.start()
}

async function formatOf(daemon: TestDaemon): Promise<number> {
  return (await daemon.client.status()).format?.active ?? 1
}

async function rollingUpgrade(fleet: Fleet, isStar: boolean): Promise<number> {
  const networkKey = fleet.networkKey().file
  const hub = await fleet.start({ name: 'a', program: built('0.2.0'), settings: { networkKey } })
  const settings = {
    networkKey,
    bootstrap: [hub.address],
    ...(isStar ? { allow: [hub.peerId] } : {}),
  }
  const join = (name: string, release: Release): Promise<TestDaemon> =>
    fleet.start({ name, program: built(release), settings })
  const [b, c, oldest] = [
    await join('b', '0.2.0'),
    await join('c', '0.2.0'),
    await join('d', '0.1.0'),
  ]
  const expiresAt = Date.now() + TTL_S * 1_000
  await oldest.client.put(bytes('lease'), bytes('d'), { expiresAt })
  const all = [hub, b, c, oldest]
  // Release 0.1.0 has no Redis socket.
  const clients = [hub, b, c].map((daemon) => new Clients(daemon))
  const work = (except?: TestDaemon): Promise<unknown> =>
    Promise.all(clients.filter(({ daemon }) => daemon !== except).map((one) => one.work(STEP_MS)))
  await work()
  for (const daemon of [b, hub, oldest, c]) {
    for (const one of all)
      assert.equal(await formatOf(one), 1, `${one.name} has switched too early`)
    await Promise.all([upgrade(daemon), work(daemon)])
    await work()
  }
  for (const one of all)
    await until(`${one.name} to switch`, async () => (await formatOf(one)) === 2)
  await work()

  const late = await join('late', '0.2.0')
  await late.client.put(bytes('late'), bytes('e'), { expiresAt })
  for (const one of [hub, late])
    await until(`${one.name} to say why`, () => one.logged('UNKNOWN_VERSION').length > 0)
  await upgrade(late)
  await converged([...all, late])

  const done = clients.reduce((sum, one) => sum + one.done, 0)
  for (const daemon of [...all, late]) {
    const redis = redisOf(daemon)
    assert.equal(Number(await redis.get('visits')), done)
    for (const one of clients) await one.check(redis)
    for (const key of ['lease', 'late']) assert.equal(await redis.pexpiretime(key), expiresAt)
    redis.disconnect()
  }
  return done
}

await campaign(async () => {
  for (const isStar of [false, true]) {
    const shape = isStar ? 'a star' : 'a mesh'
    const done = await withFleet(
      () => shape,
      (fleet) => rollingUpgrade(fleet, isStar),
    )
    console.log(`${shape}: every daemon has all ${done} acknowledged transactions, and every TTL`)
  }
  return true
})
