/**
 * `npm run campaign -- soak --minutes N`: whether anything grows in a small fleet under load and churn (`growth/`).
 *
 * Three daemons stay all the time and are measured. The others come and go every quarter of a minute: restarted, killed and
 * started again, or thrown away for a new one. A fixed number of keys is written and deleted over and over; watches are opened
 * and closed; `converged` is asked, and every yes checked (judge.ts).
 *
 * Before each sample the three collect their garbage (collector.ts): left to itself V8 does so every ten minutes or so in a process
 * that has little to do, and what grows until then says nothing. Two of them are interpreted (interpreted.ts), and the claim is
 * about these. The third runs as everywhere: the code that V8 compiles for it is shown beside them, and not judged.
 *
 * Before all this one daemon writes and deletes more keys than a daemon's log of removals remembers: while it fills, memory grows
 * as it should. The first fifth is warming up: caches fill, the collector finds its size. Exit code 0 says that nothing is shown to
 * grow through the rest. The plot is an SVG file.
 */
import { rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Mutation } from '../../../src/api/daemon.ts'
import { converged } from '../../harness/daemons.ts'
import type { DaemonOptions, TestDaemon } from '../../harness/daemons.ts'
import { program, seedOption, wholeNumber } from '../../harness/program.ts'
import { campaign, withFleet } from './campaign.ts'
import { Growth } from './growth/growth.ts'
import { Operator } from './operator.ts'
import { TIMEOUT_MS } from './timeouts.ts'
import { seconds } from './scenario.ts'
import type { Stage } from './scenario.ts'
import { CampaignCluster } from './world.ts'

const JUDGED = 2
const STAYING = JUDGED + 1
const SAMPLE_MS = 5_000
const CHURN_MS = 15_000
const WARM_UP_PART = 0.2
/** More than the removal log has room for (`src/core/map/removal-log.ts`). */
const REMOVALS = 70_000
const INTERPRETED = new URL('growth/interpreted.js', import.meta.url).href
const COLLECTOR = new URL('growth/collector.js', import.meta.url).href

interface Options {
  minutes: number
  daemons: number
  seed: number
  svg: string
}

const {
  minutes,
  daemons: count,
  seed,
  svg,
} = program('npm run campaign -- soak', 'Whether anything grows in a fleet under load and churn.')
  .option('--minutes <m>', 'how long', wholeNumber(2), 60)
  .option('--daemons <n>', 'how many', wholeNumber(STAYING + 1), 5)
  .addOption(seedOption('--seed <s>', 'what is drawn'))
  .option('--svg <file>', 'where the plot goes', path.join(tmpdir(), 'hearsay-soak.svg'))
  .parse()
  .opts<Options>()

/** Of the daemon that is started as the `index`-th: the judged ones first, then whoever else stays. */
function optionsFor(index: number): DaemonOptions {
  if (index >= STAYING) return {}
  const loaded = index < JUDGED ? [INTERPRETED, COLLECTOR] : [COLLECTOR]
  return { wrap: ['env', `NODE_OPTIONS=${loaded.map((file) => `--import=${file}`).join(' ')}`] }
}

function* fillers(op: Mutation['op']): Generator<Mutation> {
  for (let i = 0; i < REMOVALS; i++) {
    const key = Buffer.from(`filler-${i}`)
    yield op === 'put' ? { op, key, value: key } : { op, key }
  }
}

async function fillRemovalLogs({ running }: CampaignCluster): Promise<void> {
  for (const op of ['put', 'delete'] as const) {
    for await (const answer of running[0]!.client.write(fillers(op))) {
      if ('error' in answer) throw answer.error
    }
  }
  await converged(running, { waitMs: TIMEOUT_MS })
}

/** One of those that come and go does so, in one of three ways. */
async function churn({ world, operator }: Stage, staying: readonly TestDaemon[]): Promise<void> {
  const { random, load } = world
  const one = random.pick(world.running.filter((daemon) => !staying.includes(daemon)))
  const how = random.pick(['restart', 'kill', 'replace'] as const)
  if (how === 'restart') await one.stop()
  else await one.kill()
  if (how !== 'replace') {
    await one.start()
    return
  }
  await load.stop(one)
  rmSync(one.data, { recursive: true })
  world.write([await (await operator.create(staying)).start()])
}

/** A client that comes, waits for a change and goes. */
async function watch({ client }: TestDaemon): Promise<void> {
  const abort = new AbortController()
  const changes = await client.watch(new Uint8Array(0), { signal: abort.signal })
  for await (const _ of changes) break
  abort.abort()
}

async function soak(stage: Stage): Promise<{ staying: TestDaemon[]; growth: Growth }> {
  const { world, operator } = stage
  const daemons = await operator.form(count, optionsFor)
  const staying = daemons.slice(0, STAYING)
  const growth = new Growth(staying, JUDGED)
  await fillRemovalLogs(world)
  world.write(daemons)
  const begun = performance.now()
  const isOver = (): boolean => performance.now() - begun > minutes * 60_000
  const sampling = async (): Promise<void> => {
    for (; !isOver(); await pause(SAMPLE_MS)) {
      await growth.sample((performance.now() - begun) / 1000)
    }
  }
  const churning = async (): Promise<void> => {
    while (!isOver()) {
      await Promise.all([pause(CHURN_MS), ...staying.map(watch)])
      await churn(stage, staying)
    }
  }
  await world.asked(() => Promise.all([sampling(), churning()]))
  await operator.meshed(world.running)
  await world.settled()
  return { staying, growth }
}

await campaign(() =>
  withFleet(
    () => `seed ${seed}`,
    async (fleet) => {
      const startedAt = performance.now()
      const world = new CampaignCluster(fleet, seed, 'soak')
      const plan = { count, minutes, seed }
      const { staying, growth } = await soak({ world, operator: new Operator(fleet), plan })
      const from = WARM_UP_PART * minutes * 60
      const { lines, grows } = growth.judge(from)
      const title = `hearsay: ${minutes} minutes, ${count} daemons, ${world.ledger.acknowledged} writes`
      writeFileSync(svg, growth.svg(title, from))
      for (const { client, name } of staying) {
        const { context, digest } = await client.status()
        lines.push(
          `context of ${name}: ${context.actors} actors, of ${fleet.daemons.length} data directories and all their runs; ${context.dots} dots, ${digest.items} items`,
        )
      }
      const { yes, no, lies } = world.judge
      for (const line of lines) console.log(line)
      console.log(
        `${grows ? 'SOMETHING GROWS' : 'nothing grows'}: ${title}; converged: yes ${yes}, no ${no}, lies ${lies.length}; ${seconds(performance.now() - startedAt)}; the plot is ${svg}`,
      )
      return !grows
    },
  ),
)
