/** What is tried against a mutant: what killed it last, the regressions of its rule, and then the others and generated scenarios. */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { runSeed as runModel } from '../../unit/core/data-types/model/seeds.ts'
import { hasFeatures, runScenario, runSeed } from '../../simulation/batch.ts'
import { REGRESSIONS } from '../../simulation/regressions/all.ts'
import { ruleOf } from './rules.ts'
import type { Mutation } from './rules.ts'

export interface TrialRequest {
  /** The trials to run first. */
  first: readonly string[]
  /** If all of them pass: for which mutant to search on, and through how many seeds. */
  search?: { mutation: Mutation; seeds: number }
}

/** The names of the trials: the title of a regression, `seed N`, `seed N of the model`, or `test FILE`. */
export function* trialsOf({ first, search }: TrialRequest): Generator<string> {
  yield* first
  if (search === undefined) return
  const { mutation, seeds } = search
  if (mutation.test !== undefined) yield `test ${mutation.test}`
  const citesRule = new RegExp(`\\b${ruleOf(mutation)}\\b`)
  const titles = REGRESSIONS.map(([title]) => title)
  yield* titles.filter((title) => citesRule.test(title))
  // The other regressions take minutes. What a seed has killed, another seed kills sooner.
  const isSeedFirst = first.some((name) => name.startsWith('seed '))
  if (isSeedFirst) yield* seedsFor(mutation, seeds)
  yield* titles.filter((title) => !citesRule.test(title))
  if (!isSeedFirst) yield* seedsFor(mutation, seeds)
}

function* seedsFor({ world, features = [] }: Mutation, count: number): Generator<string> {
  for (let seed = 1, left = count; left > 0; seed++) {
    if (!hasFeatures(seed, features)) continue
    left--
    yield world === 'counting' ? `seed ${seed} of the model` : `seed ${seed}`
  }
}

/** A regression that has been renamed or removed passes, so that the search goes on. */
export function runTrial(name: string): object {
  if (name.startsWith('test ')) return runUnitTest(name.slice('test '.length))
  const [, seed, ofModel] = /^seed (\d+)( of the model)?$/.exec(name) ?? []
  if (seed !== undefined) return (ofModel === undefined ? runSeed : runModel)(Number(seed))
  const regression = REGRESSIONS.find(([title]) => title === name)
  return regression === undefined ? {} : runScenario(regression[1])
}

function runUnitTest(name: string): object {
  const file = fileURLToPath(new URL(`../../unit/core/${name}.test.js`, import.meta.url))
  const mocha = fileURLToPath(import.meta.resolve('mocha/bin/mocha.js'))
  const { status, stdout } = spawnSync(process.execPath, [mocha, '--bail', file], {
    encoding: 'utf8',
  })
  if (status === 0) return {}
  const cause = /AssertionError|CheckFailure/.test(stdout) ? 'CheckFailure' : 'Error'
  return { failure: 'an assertion of the test', message: `${cause}: ${stdout}` }
}
