/**
 * The search for a fleet that loses something, or never agrees.
 *
 *     npm run simulate -- --seeds 10000               runs 10,000 new seeds on all cores, and prints the first
 *     npm run simulate -- --replay 17                 runs one seed and prints every event
 *
 * Each seed is a whole fleet with its own faults (`generator/`), run on the very core that the daemon runs, and checked from
 * outside (`simulation.ts`). A seed that fails is made as small as it gets and printed with the command that
 * runs it again; the exit code is 1 then.
 */
import { availableParallelism } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { choicesOf, program, seedOption, wholeNumber, wholeNumbers } from '../harness/program.ts'
import type { Failure } from './batch.ts'
import { challenge } from './challenge.ts'
import { FEATURES } from './coverage.ts'
import { generate } from './generator/generate.ts'
import { large } from './large.ts'
import { Ledger, codeHash } from './ledger.ts'
import { isOldFleetSeed, OldFleetRun } from './old-fleet-run.ts'
import { Run } from './run.ts'
import { describeStep, describeWorld } from './scenario.ts'
import { search } from './search.ts'
import type { SearchOptions } from './search.ts'
import { commandFor, reduce, shrink, stepsOf } from './shrink.ts'
import type { Reduction } from './shrink.ts'
import { auditReport, report } from './tally.ts'

const ROOT = path.join(path.dirname(fileURLToPath(import.meta.url)), '../..')

interface Options extends SearchOptions {
  replay?: number
  keep?: number[]
  calm: string[]
  challenge: boolean
  large: number[]
  pairs: boolean
  shrink: number
}

function optionsOf(): Options {
  const command = program(
    'npm run simulate --',
    'The search for a fleet that loses something, or never agrees.',
  )
  return command
    .option('--seeds <n>', 'how many seeds', wholeNumber(1), 1_000)
    .addOption(seedOption('--from <seed>', 'the first one'))
    .option(
      '--with <features>',
      'skip the seeds that lack one, such as "reader,full map"',
      choicesOf(FEATURES),
      [],
    )
    .option('--jobs <j>', 'threads', wholeNumber(1), availableParallelism())
    .option('--ledger <file>', 'keep what passed in a file, and with the same --from go on')
    .option('--failures <k>', 'stop after so many seeds have failed', wholeNumber(1), 1)
    .option('--shrink <seconds>', 'the time for shrinking a failure', wholeNumber(0), 60)
    .option('--pairs', 'list the runs of every pair of features', false)
    .option('--replay <seed>', 'run one seed and print every event', wholeNumber(1))
    .option('--keep <list>', 'with --replay: only these steps, or "none"', steps)
    .option('--calm <list>', 'with --replay: without these faults', listOf, [])
    .option('--challenge', 'measure the broadcast challenge instead', false)
    .option('--large <list>', 'measure fleets of so many members instead', wholeNumbers(20), [])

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

function tracedRun(seed: number, reduction: Reduction): Run | OldFleetRun {
  if (isOldFleetSeed(seed)) return new OldFleetRun(seed, true)
  const scenario = reduce(generate(seed), reduction)
  console.log(describeWorld(scenario.world))
  for (const step of scenario.steps) console.log(describeStep(step))
  return new Run(scenario, true)
}

function replay(seed: number, reduction: Reduction): boolean {
  const run = tracedRun(seed, reduction)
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

function explain({ seed, failure, message }: Failure, shrinkMs: number): void {
  if (isOldFleetSeed(seed)) return console.log(`\nseed ${seed} fails: ${message}`)
  const scenario = generate(seed)
  console.log(`\nseed ${seed} fails: ${message}\n\n${describeWorld(scenario.world)}\n`)
  const reduction = shrink(scenario, failure, shrinkMs)
  const steps = stepsOf(scenario, reduction)
  console.log(`${steps.length} of ${scenario.steps.length} steps are enough for it:`)
  for (const step of steps) console.log(`  ${describeStep(step)}`)
  console.log(`\n${commandFor(seed, reduction)}\n`)
}

// Many seeds.

async function fleets(options: Options): Promise<boolean> {
  const ledger = new Ledger(options.ledger, [codeHash(ROOT), ...options.with].join())
  console.log(`--from ${options.from} --seeds ${options.seeds}`)
  const { failures, cpuMs } = await search(ledger, options)
  console.log(auditReport(ledger.tally))
  console.log(`${report(ledger.tally, options.pairs)}\n${Math.round(cpuMs / 1_000)} s of CPU time`)
  for (const property of new Set(failures.map(({ failure }) => failure))) {
    const same = failures.filter(({ failure }) => failure === property)
    console.log(`\nFAILED ${property}: seeds ${same.map(({ seed }) => seed).join(', ')}`)
    explain(same[0]!, options.shrink * 1_000)
  }
  return failures.length === 0
}

/** Fleet sizes and repair intervals (milliseconds) of the measurement. */
const CHALLENGES: readonly (readonly [nodes: number, repairIntervalMs: number])[] = [
  [25, 5_000],
  [25, 30_000],
]

function rounded(_name: string, value: unknown): unknown {
  return typeof value === 'number' ? Number(value.toPrecision(3)) : value
}

const options = optionsOf()
if (options.large.length > 0) {
  for (const nodes of options.large)
    console.log(JSON.stringify(large(nodes, options.from), rounded))
} else if (options.challenge) {
  for (const [nodes, intervalMs] of CHALLENGES) console.log(challenge(nodes, intervalMs))
} else {
  const { replay: seed } = options
  const passed = seed === undefined ? await fleets(options) : replay(seed, options)
  process.exitCode = passed ? 0 : 1
}
