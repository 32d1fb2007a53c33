/**
 * `npm run campaign -- upgrade`: a fleet of released daemons is upgraded one at a time, while Redis clients keep sessions, limiters and counters
 * in it. A fleet of 0.1.0 and 0.2.0 switches to format 2 at the end; then an old daemon is refused, and joins with its data once it is
 * upgraded. A fleet of 0.3.0 has that format throughout, and also sorted sets and lists. It builds the releases from the git history.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Option } from 'commander'
import { Redis } from 'ioredis'
import { bytes, converged, PROJECT_ROOT, until } from '../support/daemons.ts'
import type { Fleet, TestDaemon } from '../support/daemons.ts'
import { program } from '../support/program.ts'
import { campaign, withFleet } from './campaign.ts'

const RELEASES = { '0.1.0': '04b3bf9', '0.2.0': '803a814', '0.3.0': '5f23849' }
type Release = keyof typeof RELEASES
/** The fleets of 0.2.0 have a daemon of 0.1.0, too. */
const FLEETS = ['0.2.0', '0.3.0'] as const
const TTL_S = 3_600

const { builds, from, quick } = program(
  'npm run campaign -- upgrade',
  'Upgrades a fleet of released daemons under load.',
)
  .option(
    '--builds <dir>',
    'where the releases are built, and kept',
    path.join(tmpdir(), 'hearsay-releases'),
  )
  .addOption(new Option('--from <release>', 'only the fleets of this release').choices(FLEETS))
  .option('--quick', 'only a mesh of the latest release, with short steps')
  .parse()
  .opts<{ builds: string; from?: string; quick?: true }>()

/** For how long clients write between two steps. */
const STEP_MS = quick ? 1_000 : 3_000

function built(release: Release): string {
  const root = path.join(builds, release)
  if (!existsSync(path.join(root, 'dist/program'))) {
    mkdirSync(root, { recursive: true })
    const input = execFileSync('git', ['archive', RELEASES[release], '.', ':!test', ':!docs'], {
      cwd: PROJECT_ROOT,
      maxBuffer: 2 ** 30,
    })
    execFileSync('tar', ['x'], { cwd: root, input })
    execFileSync('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], {
      cwd: root,
      stdio: 'ignore',
    })
    execFileSync('npm', ['run', 'build'], { cwd: root, stdio: 'ignore' })
  }
  return path.join(root, 'bin/hearsayd')
}

/** The clients of one daemon. Each has keys of its own with a TTL, because concurrent EXPIREs of format 1 have known races. */
class Clients {
  readonly daemon: TestDaemon
  /** Transactions that were acknowledged. */
  done = 0
  readonly #hasFormat2: boolean

  constructor(daemon: TestDaemon, hasFormat2: boolean) {
    this.daemon = daemon
    this.#hasFormat2 = hasFormat2
  }

  async work(ms: number): Promise<void> {
    const { name } = this.daemon
    const redis = redisOf(this.daemon)
    for (const end = Date.now() + ms; Date.now() < end; await sleep(10)) {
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

async function rollingUpgrade(fleet: Fleet, old: Release, isStar: boolean): Promise<number> {
  const hasFormat2 = old === '0.3.0'
  const networkKey = fleet.networkKey().file
  const hub = await fleet.start({ name: 'a', program: built(old), settings: { networkKey } })
  const settings = {
    networkKey,
    bootstrap: [hub.address],
    ...(isStar ? { allow: [hub.peerId] } : {}),
  }
  const join = (name: string, release: Release): Promise<TestDaemon> =>
    fleet.start({ name, program: built(release), settings })
  const [b, c, oldest] = [
    await join('b', old),
    await join('c', old),
    await join('d', hasFormat2 ? old : '0.1.0'),
  ]
  const expiresAt = Date.now() + TTL_S * 1_000
  await oldest.client.put(bytes('lease'), bytes('d'), { expiresAt })
  const all = [hub, b, c, oldest]
  // Release 0.1.0 has no Redis socket.
  const clients = [hub, b, c].map((daemon) => new Clients(daemon, hasFormat2))
  const work = (except?: TestDaemon): Promise<unknown> =>
    Promise.all(clients.filter(({ daemon }) => daemon !== except).map((one) => one.work(STEP_MS)))
  const switched = async (): Promise<void> => {
    for (const one of all)
      await until(`${one.name} to switch`, async () => (await formatOf(one)) === 2)
  }
  if (hasFormat2) await switched()
  await work()
  for (const daemon of [b, hub, oldest, c]) {
    for (const one of all)
      assert.equal(await formatOf(one), hasFormat2 ? 2 : 1, `the format of ${one.name}`)
    await Promise.all([upgrade(daemon), work(daemon)])
    await work()
  }
  await switched()
  await work()

  const late = await join('late', old)
  await late.client.put(bytes('late'), bytes('e'), { expiresAt })
  if (hasFormat2) await converged([...all, late])
  else {
    for (const one of [hub, late])
      await until(`${one.name} to say why`, () => one.logged('UNKNOWN_VERSION').length > 0)
  }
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
  const only = from ?? (quick && FLEETS.at(-1))
  for (const old of FLEETS.filter((one) => one === (only ?? one))) {
    for (const isStar of quick ? [false] : [false, true]) {
      const shape = `${isStar ? 'a star' : 'a mesh'} of ${old}`
      const done = await withFleet(
        () => shape,
        (fleet) => rollingUpgrade(fleet, old, isStar),
      )
      console.log(`${shape}: every daemon has all ${done} acknowledged transactions, and every TTL`)
    }
  }
  return true
})
