/**
 * `npm run campaign -- soak --minutes N`: whether anything grows in a small fleet under load and churn (`growth/`).
 *
 * Three daemons stay all the time and are measured. The others come and go every quarter of a minute: restarted, killed and
 * started again, or thrown away for a new one. A fixed number of keys is written and deleted over and over, beside the
 * clients of `guarantees`, whose checkers judge the run. Only those that stay take their writes: each writer adds to the map.
 *
 * Before each sample the three collect their garbage (collector.ts): left to itself V8 does so every ten minutes or so in a process
 * that has little to do, and what grows until then says nothing. Two of them are interpreted (interpreted.ts), and the claim is
 * about these. The third runs as everywhere: the code that V8 compiles for it is shown beside them, and not judged.
 *
 * Bounded logs must not look like growth. The removal log is filled first, and batches of deletes keep it turning over, since it
 * evicts a sixteenth at once. The first half is warming up: the change log takes up to half an hour to fill. Exit code 0 says that nothing is shown to
 * grow through the rest. The plot is an SVG file.
 */
import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Mutation } from '../../../src/api/daemon.ts'
import { bytes } from '../../harness/daemons.ts'
import type { DaemonOptions, TestDaemon } from '../../harness/daemons.ts'
import { program, seedOption, wholeNumber } from '../../harness/program.ts'
import { campaign, withFleet } from './campaign.ts'
import { Growth } from './growth/growth.ts'
import { judge } from './guarantees/report.ts'
import { Loops } from './guarantees/workload.ts'
import { PlainCluster } from './lifecycle/cluster.ts'

const JUDGED = 2
const STAYING = JUDGED + 1
const SAMPLE_MS = 5_000
const CHURN_MS = 15_000
const OVERWRITES = { keys: 150, pauseMs: 50, largeBytes: 40_000 }
/** The history of an hour must stay small enough to be checked. */
const SLOWDOWN = { write: 3, read: 10, watch: 10, question: 2 }
const WARM_UP_PART = 0.5
/** More than the removal log has room for (`src/core/map/removal-log.ts`). */
const REMOVALS = 70_000
const TURNOVER = { keys: 200, pauseMs: 4_000 }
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

function* fillers(op: Mutation['op'], count: number): Generator<Mutation> {
  for (let i = 0; i < count; i++) {
    const key = Buffer.from(`filler-${i}`)
    yield op === 'put' ? { op, key, value: key } : { op, key }
  }
}

async function putAndDelete({ client }: TestDaemon, count: number): Promise<void> {
  for (const op of ['put', 'delete'] as const) {
    for await (const answer of client.write(fillers(op, count))) {
      if ('error' in answer) throw answer.error
    }
  }
}

/** Any daemon writes or deletes one of a fixed number of keys. */
async function overwrite(cluster: PlainCluster): Promise<number> {
  const { random, stage } = cluster
  const client = random.pick(stage.workload.clients)
  const key = bytes(`key-${random.int(1, OVERWRITES.keys)}`)
  // A large value is only announced. If its disk is lost before the pull, it is missed for ever.
  const isStaying = cluster.members.indexOf(client.replica.daemon) < STAYING
  const value = Buffer.alloc(isStaying && random.chance(0.02) ? OVERWRITES.largeBytes : 8)
  await stage.workload.attempt(client, () =>
    random.chance(0.25) ? client.http.delete(key) : client.http.put(key, value),
  )
  return OVERWRITES.pauseMs
}

/** One of those that come and go does so, in one of three ways. */
async function churn(cluster: PlainCluster, staying: readonly TestDaemon[]): Promise<void> {
  const one = cluster.random.pick(cluster.running.filter((daemon) => !staying.includes(daemon)))
  const how = cluster.random.pick(['stop', 'kill', 'replace'] as const)
  if (how !== 'replace') return cluster.restart(one, how)
  await cluster.discard(one, 'kill')
  await cluster.join([await cluster.create(staying)], { onlyReads: true })
}

async function soak(cluster: PlainCluster, title: string): Promise<void> {
  const staying = (await cluster.form(optionsFor, STAYING)).slice(0, STAYING)
  const growth = new Growth(staying, JUDGED)
  await putAndDelete(staying[0]!, REMOVALS)
  await cluster.untilYes(staying[0]!, 'fleet')
  const begun = performance.now()
  const isOver = (): boolean => performance.now() - begun > minutes * 60_000
  const sampling = async (): Promise<void> => {
    for (; !isOver(); await pause(SAMPLE_MS)) {
      await growth.sample((performance.now() - begun) / 1000)
    }
  }
  const churning = async (): Promise<void> => {
    while (!isOver()) await pause(CHURN_MS).then(() => churn(cluster, staying))
  }
  const overwrites = new Loops()
  overwrites.add(() => overwrite(cluster))
  overwrites.add(() => putAndDelete(staying[0]!, TURNOVER.keys).then(() => TURNOVER.pauseMs))
  cluster.fleet.onClose(() => overwrites.stop())
  await Promise.all([sampling(), churning()])
  await overwrites.stop()
  await cluster.settle()

  const from = WARM_UP_PART * minutes * 60
  const { lines, grows } = growth.judge(from)
  writeFileSync(svg, growth.svg(title, from))
  for (const { client, name } of staying) {
    const { context, digest } = await client.status()
    lines.push(
      `context of ${name}: ${context.actors} actors, of ${cluster.members.length} data directories and all their runs; ${context.dots} dots, ${digest.items} items`,
    )
  }
  console.log([...lines, `the plot is ${svg}`].join('\n'))
  if (grows) throw new Error('something grows')
}

const title = `${minutes} minutes, ${count} daemons, seed ${seed}`

await campaign(() =>
  withFleet(
    () => title,
    async (fleet) => {
      console.log(title)
      const cluster = new PlainCluster(fleet, { seed, count, workload: { slowdown: SLOWDOWN } })
      const { history } = cluster
      const subject = { title, history, logs: () => fleet.daemons, check: () => cluster.check() }
      return (await judge(subject, () => soak(cluster, title))).isPassed
    },
  ),
)
