/**
 * The benchmark. It runs real daemons in real processes and compares the results with goals. If redis, etcd and NATS are
 * installed, they do the same work.
 *
 *     npm run bench -- --help
 *
 * A full run takes an hour or more. `--quick` takes some minutes: it shows that nothing is broken, and roughly how large the
 * figures are. The JSON lines contain the machine, every measurement, every summary and every failure.
 *
 * If permitted, everything runs in its own network namespace, so that the traffic of other programs is not counted. If not,
 * the output says so. Other work on the machine disturbs the times. It disturbs CPU seconds and bytes least, so trust these
 * most. Ratios between systems of one run are better than absolute times.
 *
 * What the figures mean:
 *
 * - Every figure is `median (minimum–maximum)` over the repetitions. The systems take turns.
 * - Keys have 16 bytes and values 256 bytes, half random and half repeating text, unless a workload says otherwise.
 * - Clients use unix sockets, which the loopback device does not count. NATS has none, so its wire bytes include the traffic
 *   of its clients.
 * - CPU: user and system time of the fleet's processes from /proc, in steps of 10 ms. The driver is not included. The driver
 *   is this process: it creates the load, and on a small machine it uses part of the CPU time.
 * - Peak memory: the largest resident size of one process while it is measured.
 * - Wire bytes: what the loopback device counted, each packet once, with its headers. That is after
 *   compression and encryption. The byte counters of a daemon's status are before both.
 * - "In flight": how many acknowledgements one client waits for at a time, on one connection.
 * - With `--beside`, a line `WORSE` names each figure that is more than a tenth worse than that of the other build, beyond the
 *   ranges of both. The exit code is then 1, as after a failure.
 * - The header of each file in `workloads` and `measurements` explains the rest.
 */
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
  appendFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { format, resolveConfig } from 'prettier'
import { choicesOf, program, wholeNumber } from '../../harness/program.ts'
import { Bench, summarise } from './bench-run.ts'
import type { Summary, Workload } from './bench-run.ts'
import { latencyPlot } from './latency-plot.ts'
import { limitsOf, limitsText } from './limits.ts'
import type { Limits } from './limits.ts'
import { describeMachine, enterNamespace } from './machine.ts'
import type { Machine } from './machine.ts'
import { withFigures } from './page.ts'
import { pictureOf } from './pictures.ts'
import { profileText } from './profile.ts'
import { Screen } from './screen.ts'
import { couchdb } from './systems/couchdb.ts'
import { hearsay, otherBuild, profileInto } from './systems/hearsay.ts'
import { mongodb } from './systems/mongodb.ts'
import { installedRivals } from './systems/rivals.ts'
import type { System } from './systems/system.ts'
import { failureText, regressions, tableOf } from './tables.ts'
import { writesWorkload } from './workloads/writes.ts'
import { bulkWorkload } from './workloads/bulk.ts'
import { repairWorkload } from './workloads/repair.ts'
import { healingWorkload } from './workloads/healing.ts'
import { sitesWorkload } from './workloads/sites.ts'
import { shopWorkload } from './workloads/shop.ts'
import { readsWorkload } from './workloads/reads.ts'
import { idleWorkload } from './workloads/idle.ts'
import { overwritesWorkload } from './workloads/overwrites.ts'
import { neighbourWorkload } from './workloads/neighbour.ts'
import { restartWorkload } from './workloads/restart.ts'
import { removalsWorkload } from './workloads/removals.ts'
import { dataTypesWorkload } from './workloads/data-types.ts'
import { ageWorkload } from './workloads/age.ts'
import { growthWorkload } from './workloads/growth.ts'
import { idleTrafficWorkload } from './workloads/idle-traffic.ts'
import { expiryWorkload } from './workloads/expiry.ts'
import { latencyWorkload } from './workloads/latency.ts'
import { startWorkload } from './workloads/start.ts'
import { redisWorkload } from './workloads/redis.ts'
import { leavesWorkload } from './workloads/leaves.ts'
import { outboxWorkload } from './workloads/outbox.ts'
import { documentsWorkload } from './workloads/documents.ts'
import { fleetWorkload } from './workloads/fleet.ts'

const WORKLOADS: readonly Workload[] = [
  writesWorkload,
  repairWorkload,
  readsWorkload,
  idleWorkload,
  overwritesWorkload,
  neighbourWorkload,
  restartWorkload,
  removalsWorkload,
  dataTypesWorkload,
  ageWorkload,
  growthWorkload,
  idleTrafficWorkload,
  expiryWorkload,
  latencyWorkload,
  sitesWorkload,
  shopWorkload,
  healingWorkload,
  startWorkload,
  redisWorkload,
  bulkWorkload,
  leavesWorkload,
  outboxWorkload,
  documentsWorkload,
  fleetWorkload,
]
const REPETITIONS = 3

interface Options {
  quick: boolean
  only: string[]
  json?: string
  markdown?: string
  page?: string
  picture?: string
  plot?: string
  profile?: string[]
  profileDir?: string
  repetitions: number
  /** If undefined: yes, except in a quick run. */
  rivals?: boolean
  beside?: string[]
  pin: boolean
  dir: string
}

function optionsOf(): Options {
  const ids = WORKLOADS.map(({ id }) => id)
  return program(
    'npm run bench --',
    'Real daemons against goals, and against redis, etcd, NATS, Serf, MongoDB and CouchDB where they are installed.',
  )
    .option('--quick', 'small counts, hearsay alone, not pinned', false)
    .option('--only <names>', 'of the workloads', choicesOf(ids), ids)
    .option('--repetitions <n>', 'in which the systems take turns', wholeNumber(1), REPETITIONS)
    .option('--rivals', 'the others too, also with --quick')
    .option('--no-rivals', 'hearsay alone')
    .option(
      '--beside <dir...>',
      'other built checkouts, such as the previous release, to compare with',
    )
    .option('--no-pin', 'not also pinned to one core')
    .option('--dir <dir>', 'for the data directories: the disk that is measured', tmpdir())
    .option('--json <file>', 'write JSON lines; - is standard output, instead of the tables')
    .option('--markdown <file>', 'write the tables to a file as well')
    .option(
      '--page <file>',
      'put the medians into the tables of this page: docs/reference/performance.md',
    )
    .option('--picture <file>', 'draw some of them (SVG)')
    .option('--plot <file>', 'draw the workload latency against offered load (SVG)')
    .option(
      '--profile <names>',
      'instead, profile these workloads of hearsay alone, once, in the last daemon of each fleet',
      choicesOf(ids),
    )
    .option('--profile-dir <dir>', 'where the profiles go')
    .parse()
    .opts()
}

const flags = optionsOf()

function chosen(): Workload[] {
  const ids = flags.profile ?? flags.only
  return WORKLOADS.filter(({ id }) => ids.includes(id))
}

/** All data is in one directory, which is always removed at the end. */
function useDirectory(): string {
  const directory = mkdtempSync(path.join(flags.dir, 'hsb-'))
  process.env['TMPDIR'] = directory
  process.on('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }))
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => process.exit(130))
  }
  return directory
}

function profileDirectory(): string {
  const directory = flags.profileDir ?? mkdtempSync(path.join(flags.dir, 'hearsay-profile-'))
  mkdirSync(directory, { recursive: true })
  profileInto(path.resolve(directory))
  return directory
}

function headText(
  machine: Machine,
  limits: Limits,
  systems: readonly Pick<System, 'name' | 'version' | 'durability'>[],
  settings: { quick: boolean; repetitions: number; pinned: boolean },
): string {
  const { cpu, cores, memoryGiB, kernel, node, disk, loadBefore } = machine
  return [
    `${cpu}, ${cores} cores, ${memoryGiB} GiB; Linux ${kernel}; Node ${node}; disk: ${disk}; load before: ${loadBefore}.`,
    `${Object.entries(machine.packages)
      .map((one) => one.join(' '))
      .join(', ')}.`,
    limitsText(limits),
    machine.namespace
      ? 'In a network namespace of its own: wire bytes are exact.'
      : 'No network namespace of its own could be had: wire bytes contain everything on loopback.',
    `${settings.quick ? 'Quick: small counts. ' : ''}Repetitions: ${settings.repetitions}; median (minimum–maximum).`,
    `The workload writes is ${settings.pinned ? 'also pinned to one core' : 'not pinned'}.`,
    '',
    '| system | version | an acknowledged write is |',
    '|---|---|---|',
    ...systems.map((one) => `| ${one.name} | ${one.version} | ${one.durability} |`),
  ].join('\n')
}

async function updatePage(file: string, { id }: Workload, summaries: Summary[]): Promise<void> {
  const page = withFigures(readFileSync(file, 'utf8'), id, summaries)
  writeFileSync(file, await format(page, { parser: 'markdown', ...(await resolveConfig(file)) }))
}

async function main(): Promise<void> {
  const workloads = chosen()
  enterNamespace()
  const directory = useDirectory()
  const alone = flags.profile !== undefined || !(flags.rivals ?? !flags.quick)
  const builds = (flags.beside ?? []).map(otherBuild)
  const buildNames = builds.map(({ name }) => name)
  const rivals = [...builds, ...(alone ? [] : installedRivals())]
  const profiles = flags.profile === undefined ? undefined : profileDirectory()

  const screen = new Screen()
  const toStdout = flags.json === '-'
  if (flags.json !== undefined && !toStdout) writeFileSync(flags.json, '')
  const json = (kind: string, value: object): void => {
    if (flags.json === undefined) return
    const line = `${JSON.stringify({ kind, ...value })}\n`
    if (toStdout) process.stdout.write(line)
    else appendFileSync(flags.json, line)
  }
  const markdown: string[] = []
  const print = (text: string): void => {
    screen.clear()
    markdown.push(text)
    if (!toStdout) process.stdout.write(`${text}\n\n`)
  }

  const machine = describeMachine(directory)
  const limits = limitsOf(directory)
  const settings = {
    quick: flags.quick,
    repetitions: flags.profile === undefined ? flags.repetitions : 1,
    pinned: flags.pin && !flags.quick,
  }
  const hasSites = workloads.includes(sitesWorkload) || workloads.includes(healingWorkload)
  const ofSites = !alone && hasSites ? mongodb() : []
  const ofShop = !alone && workloads.includes(shopWorkload) ? couchdb() : []
  const systems = [hearsay, ...rivals, ...ofSites, ...ofShop].map(
    ({ name, version, durability }) => ({
      name,
      version,
      durability,
    }),
  )
  json('machine', { ...machine, limits, systems, settings })
  print(headText(machine, limits, systems, settings))

  const bench = new Bench({
    quick: flags.quick,
    repetitions: settings.repetitions,
    rivals,
    hasRivals: !alone,
    pin: settings.pinned && flags.profile === undefined,
    measured: (measurement) => json('measurement', measurement),
    progress: (text) => screen.show(text),
  })
  const worse: string[] = []
  for (const workload of workloads) {
    await bench.run(workload)
    const summaries = summarise(bench.measurements.filter((m) => m.workload === workload.id))
    for (const summary of summaries) json('summary', summary)
    print(tableOf(workload, summaries, buildNames))
    if (flags.page !== undefined) await updatePage(flags.page, workload, summaries)
    worse.push(...buildNames.flatMap((build) => regressions(summaries, build)))
    for (const failure of bench.failures.filter((f) => f.workload === workload.id)) {
      json('failure', failure)
      print(failureText(failure))
    }
  }
  for (const text of worse) json('regression', { text })
  if (worse.length > 0) print(worse.join('\n'))
  if (profiles !== undefined) {
    print(`profiles in ${profiles}\n\n${profileText(profiles)}`)
  }
  if (flags.markdown !== undefined) writeFileSync(flags.markdown, `${markdown.join('\n\n')}\n`)
  const { cpu, cores, node, loadBefore } = machine
  const title = `${cpu}, ${cores} cores; Node ${node}; load before: ${loadBefore}`
  const all = summarise(bench.measurements)
  if (flags.picture !== undefined) writeFileSync(flags.picture, pictureOf(title, all))
  if (flags.plot !== undefined) writeFileSync(flags.plot, latencyPlot(title, all))
  // A failed turn may leave connections behind, which would keep this process alive.
  process.exit(bench.failures.length + worse.length === 0 ? 0 : 1)
}

await main()
