/** Runs a range of seeds: the work that a thread does at a time. */
import { CheckFailure } from '../harness/checks/check-failure.ts'
import type { Stretch } from '../harness/stretch-ledger.ts'
import { featuresOf } from './coverage.ts'
import { generate } from './generator/generate.ts'
import { drawWorld } from './generator/world.ts'
import { isOldFleetSeed, OldFleetRun } from './old-fleet-run.ts'
import { Run } from './run.ts'
import type { RunResult } from './run.ts'
import type { Scenario } from './scenario.ts'
import { add, emptyTally, tallyOf } from './tally.ts'
import type { Tally } from './tally.ts'

/** One run in this many is done twice, and all of its events must be the same. */
const REPEATED_EVERY = 50

export interface Failure {
  seed: number
  /** The violated property. */
  failure: string
  message: string
}

export interface StretchResult extends Stretch {
  tally: Tally
  failures: Failure[]
}

/** Skips the seeds whose world lacks one of `features`. */
export function runStretch(
  { from, count }: Stretch,
  features: readonly string[] = [],
): StretchResult {
  let tally = emptyTally()
  const failures: Failure[] = []
  for (let seed = from; seed < from + count; seed++) {
    if (!hasFeatures(seed, features)) continue
    const result = runSeed(seed)
    if ('failure' in result) failures.push(result)
    else tally = add(tally, tallyOf(result))
  }
  return { from, count, tally, failures }
}

export function hasFeatures(seed: number, features: readonly string[]): boolean {
  const drawn = isOldFleetSeed(seed) ? [] : featuresOf(drawWorld(seed))
  return features.every((feature) => drawn.includes(feature))
}

export function runSeed(seed: number): RunResult | Failure {
  const result = attempt(seed, () => runOf(seed).run())
  if ('failure' in result || seed % REPEATED_EVERY !== 0) return result
  const again = attempt(seed, () => runOf(seed).run())
  if ('hash' in again && again.hash === result.hash) return result
  return { seed, failure: 'determinism', message: 'two runs of one seed had different events' }
}

function runOf(seed: number): Run | OldFleetRun {
  return isOldFleetSeed(seed) ? new OldFleetRun(seed) : new Run(generate(seed))
}

export function runScenario(scenario: Scenario): RunResult | Failure {
  return attempt(scenario.seed, () => new Run(scenario).run())
}

function attempt(seed: number, run: () => RunResult): RunResult | Failure {
  try {
    return run()
  } catch (error) {
    return failureOf(seed, error)
  }
}

/** Names the violated property, without the parts that differ from run to run. */
export function failureOf(seed: number, error: unknown): Failure {
  const message = error instanceof Error ? (error.stack ?? error.message) : String(error)
  const failure =
    error instanceof CheckFailure ? error.check : message.split('\n')[0]!.replaceAll(/\d+/g, '#')
  return { seed, failure, message }
}
