/**
 * `npm run campaign -- age`: fleets that are five years old run like new ones with the same live data. It prints the ratio of each
 * cost, and fails if a counter is wrong, a token is too long, or a cost exceeds its bound. The simulated fleet `silence` has a dead member instead.
 */
import assert from 'node:assert/strict'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { choicesOf, program, seedOption, wholeNumber } from '../../harness/program.ts'
import { FLEETS } from './age/fleets.ts'
import type { Age, AgedFleet } from './age/fleets.ts'
import { Operations } from './age/operations.ts'
import type { Cost } from './age/operations.ts'
import { liveWithDeadMember } from './age/silence.ts'
import { campaign, withFleet } from './campaign.ts'
import { built } from './upgrade/builds.ts'

type FleetName = keyof typeof FLEETS
const NAMES = [...Object.keys(FLEETS), 'silence']

/** An operation on the live data takes at most this many times the cost of a new fleet. */
const RATIO_MAX = 2
/** A periodic pull or a garbage collection of V8 can fall into any measurement. */
const NOISE = { bytes: 16_000, cpuMs: 100 }
/** In a map of more than 256 actors, a pull begins with the hashes of their buckets. */
const PER_PULL = { bytes: 4_000, cpuMs: 10 }
/**
 * What a linear operation may cost for each byte that the old fleet must keep. A first sync names each actor several times: it
 * compares contexts with each of three peers, and in both directions.
 */
const PER_KEPT_BYTE = { bytes: 16, cpuMs: 0.05 }

const options = program('npm run campaign -- age', 'Compares old fleets with new ones.')
  .option('--only <fleets>', 'separated by commas', choicesOf(NAMES), NAMES)
  .option('--days <n>', 'the age of the old fleets; by default five years', wholeNumber(2))
  .option('--quick', 'one year, fewer repetitions, and no verdict on CPU time')
  .option('--checkout <dir>', 'run the daemons of another built checkout')
  .option('--upgrade-from <version>', 'instead, upgrade each old fleet from this release')
  .option(
    '--builds <dir>',
    'where releases are built and kept',
    path.join(tmpdir(), 'hearsay-releases'),
  )
  .addOption(seedOption('--seed <n>', 'of the histories'))
  .parse()
  .opts<{
    only: (FleetName | 'silence')[]
    days?: number
    quick?: true
    checkout?: string
    upgradeFrom?: string
    builds: string
    seed: number
  }>()
const { quick = false, checkout, upgradeFrom, builds, seed } = options
const days = options.days ?? (quick ? 365 : 1_825)
const repeats = quick ? 50 : 300

function run<T>(
  name: FleetName,
  age: Age,
  use: (operations: Operations, fleet: AgedFleet) => Promise<T>,
): Promise<T> {
  return withFleet(
    () => `the ${name} fleet of ${age.days} days`,
    async (cluster) => {
      const fleet = await FLEETS[name](cluster, age)
      return use(new Operations(fleet, repeats), fleet)
    },
  )
}

function measure(
  name: FleetName,
  ageInDays: number,
): Promise<{ costs: Cost[]; keptBytes: number }> {
  const daemon = checkout && path.resolve(checkout, 'bin/hearsayd')
  return run(
    name,
    { days: ageInDays, seed, program: daemon },
    async (operations, { keptBytes }) => {
      await operations.commands()
      await operations.httpAndSessions()
      await operations.watch()
      await operations.outage()
      await operations.firstSyncAndJoin()
      await operations.tools()
      const shrunk = await operations.shrinkCounters()
      const hasLargeCounters = name === 'kubernetes' && ageInDays > 100
      assert.equal(shrunk > 0, hasLargeCounters, 'doctor names the counters of 1,000 identities')
      return { costs: operations.costs, keptBytes }
    },
  )
}

async function compare(name: FleetName): Promise<boolean> {
  const young = await measure(name, 1)
  const { costs, keptBytes } = await measure(name, days)
  console.log(`\n${name}: ${days} days, and ${keptBytes} bytes to keep`)
  const rows = costs.map((old, at) => {
    const base = young.costs[at]!
    const exceeds = (measured: 'bytes' | 'cpuMs'): boolean => {
      const linear = old.growth === 'linear' ? PER_KEPT_BYTE[measured] * keptBytes : 0
      const ofPulls = (old.pulls ?? 0) * PER_PULL[measured]
      return old[measured] > RATIO_MAX * base[measured] + linear + ofPulls + NOISE[measured]
    }
    const isOver = exceeds('bytes') || (!quick && exceeds('cpuMs'))
    const show = (measured: 'bytes' | 'cpuMs'): string =>
      `${Math.round(base[measured])} -> ${Math.round(old[measured])}`.padStart(20) +
      (base[measured] > 0 ? ` (${(old[measured] / base[measured]).toFixed(1)})` : '').padEnd(9)
    console.log(
      `${old.name.padEnd(30)} CPU ms${show('cpuMs')} bytes${show('bytes')} ${isOver ? 'OVER' : ''}`,
    )
    return !isOver
  })
  return rows.every(Boolean)
}

async function upgrade(name: FleetName, old: string): Promise<boolean> {
  await run(name, { days, seed, program: built({ builds, old }) }, (operations) =>
    operations.upgrade(),
  )
  console.log(`${name}: upgraded from ${old} after ${days} days, with exact counters`)
  return true
}

await campaign(async () => {
  console.log(`seed ${seed}`)
  let hasHeld = true
  for (const name of options.only) {
    if (name === 'silence') hasHeld = liveWithDeadMember(quick ? 3 : 30, seed) && hasHeld
    else if (upgradeFrom === undefined) hasHeld = (await compare(name)) && hasHeld
    else hasHeld = (await upgrade(name, upgradeFrom)) && hasHeld
  }
  return hasHeld
})
