/**
 * The search for a fleet that loses something, or never agrees.
 *
 *     npm run simulate -- --seeds 10000 --from 1      runs seeds 1 to 10,000 on all cores
 *     npm run simulate -- --replay 17                 runs one seed and prints every event
 *
 * Each seed is a whole fleet with its own faults (`draw.ts`), run on the very core that the daemon runs, and checked from
 * outside (`test/support/fleet-checks.ts`). A seed that fails is made as small as it gets and printed with the command that
 * runs it again; the exit code is 1 then.
 */
import '../../src/with-resolvers.ts'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { program, wholeNumber, wholeNumbers } from '../support/program.ts'
import { challenge } from './challenge.ts'
import { countInFleet } from './counting-fleets.ts'
import { liveInFleet } from './ttls.ts'
import { runSeed } from '../core/data-types/model/seeds.ts'
import { draw } from './generator/generate.ts'
import { large } from './large.ts'
import { codeHash, Ledger } from './ledger.ts'
import { report } from './report.ts'
import { Run } from './run.ts'
import { describeStep, describeWorld } from './scenario.ts'
import { search, withSearchOptions } from './search.ts'
import type { Failure, SearchOptions } from './search.ts'
import { commandFor, reduce, shrink, stepsOf } from './shrink.ts'
import type { Reduction } from './shrink.ts'
import { runSeed as runLeafSeed } from './leaves.ts'
import { runSeed as runOrderSeed } from './order.ts'

const SHRINK_MS = 60_000
const ROOT = path.join(path.dirname(fileURLToPath(import.meta.url)), '..', '..')

interface Options extends SearchOptions {
  replay?: number
  keep?: number[]
  calm: string[]
  challenge: boolean
  large: number[]
  counting: boolean
  order: boolean
  leaves: boolean
}

function optionsOf(): Options {
  const command = program(
    'npm run simulate --',
    'The search for a fleet that loses something, or never agrees.',
  )
  return withSearchOptions(command, 1)
    .option('--replay <seed>', 'run one seed and print every event', wholeNumber(1))
    .option('--keep <list>', 'with --replay: only these steps, or "none"', steps)
    .option('--calm <list>', 'with --replay: without these faults', listOf, [])
    .option('--challenge', 'measure the broadcast challenge instead', false)
    .option('--large <list>', 'measure fleets of so many nodes instead', wholeNumbers(1), [])
    .option('--counting', 'counters, sets and hashes in small worlds instead of fleets', false)
    .option('--order', 'fleets whose clients depend on the order of writes', false)
    .option('--leaves', 'fleets with readers', false)
    .parse()
    .opts()
}

function listOf(text: string): string[] {
  return text.split(',').filter((one) => one !== '' && one !== 'none')
}

function steps(text: string): number[] {
  return listOf(text).map(wholeNumber(0))
}

// One seed.

function replay(seed: number, reduction: Reduction): boolean {
  const scenario = reduce(draw(seed), reduction)
  console.log(describeWorld(scenario.world))
  for (const step of scenario.steps) console.log(describeStep(step))
  const run = new Run(scenario, true)
  try {
    const result = run.run()
    console.log(run.fleet.history.join('\n'))
    console.log(result)
    return true
  } catch (error) {
    console.log(run.fleet.history.join('\n'))
    console.log(error)
    return false
  }
}

function explain({ seed, failure, message }: Failure): void {
  const scenario = draw(seed)
  console.log(`\nseed ${seed} fails: ${message}\n\n${describeWorld(scenario.world)}\n`)
  const reduction = shrink(scenario, failure, SHRINK_MS)
  const steps = stepsOf(scenario, reduction)
  console.log(`${steps.length} of ${scenario.steps.length} steps are enough for it:`)
  for (const step of steps) console.log(`  ${describeStep(step)}`)
  console.log(`\n${commandFor(seed, reduction)}\n`)
}

// Many seeds.

async function fleets(options: Options): Promise<boolean> {
  const ledger = new Ledger(options.ledger, codeHash(ROOT))
  const job = { module: new URL('batch.js', import.meta.url).href }
  const { failures, runs, cpuMs } = await search(job, ledger, options)
  console.log(report(ledger.tally, runs, cpuMs))
  for (const failure of failures.slice(0, options.failures)) explain(failure)
  return failures.length === 0
}

/** Whole fleets take as long as many small worlds. */
const COUNTING_FLEET_EVERY = 50

function countingWorlds({ from, seeds }: Options): boolean {
  for (let seed = from; seed < from + seeds; seed++) {
    if (seed % COUNTING_FLEET_EVERY === 0) {
      countInFleet(seed)
      liveInFleet(seed)
    }
    const result = runSeed(seed)
    if ('failure' in result) {
      console.log(`seed ${seed} fails: ${result.message}`)
      return false
    }
  }
  console.log(`${seeds} worlds, and every counter, set and hash was right`)
  return true
}

/** `claim`: what is true of all worlds if none fails. */
function worlds({ from, seeds }: Options, run: typeof runOrderSeed, claim: string): boolean {
  for (let seed = from; seed < from + seeds; seed++) {
    const result = run(seed)
    if (!('failure' in result)) continue
    console.log(`seed ${seed} fails: ${result.message}`)
    return false
  }
  console.log(`${seeds} worlds, and ${claim}`)
  return true
}

/** Fleet sizes and repair intervals (milliseconds) of the measurement. */
const CHALLENGES: readonly (readonly [nodes: number, repairIntervalMs: number])[] = [
  [25, 5_000],
  [25, 30_000],
]

/** Of a large fleet, milliseconds. */
function intervalFor(nodes: number): number {
  return nodes <= 100 ? 5_000 : nodes <= 1_000 ? 30_000 : 120_000
}

const options = optionsOf()
if (options.large.length > 0) {
  for (const nodes of options.large) console.log(large(nodes, intervalFor(nodes)))
} else if (options.challenge) {
  for (const [nodes, intervalMs] of CHALLENGES) console.log(challenge(nodes, intervalMs))
} else if (options.order) {
  const claim = 'every node kept the order of writes or said otherwise'
  process.exitCode = worlds(options, runOrderSeed, claim) ? 0 : 1
} else if (options.leaves) {
  const claim = 'every reader ended equal to the members, or said that it had diverged'
  process.exitCode = worlds(options, runLeafSeed, claim) ? 0 : 1
} else if (options.counting) {
  process.exitCode = countingWorlds(options) ? 0 : 1
} else {
  const { replay: seed } = options
  const passed = seed === undefined ? await fleets(options) : replay(seed, options)
  process.exitCode = passed ? 0 : 1
}
