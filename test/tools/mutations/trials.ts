/** What is tried against a mutant: the regressions of its rule, and then generated scenarios. */
import { runSeed as runModel } from '../../unit/core/data-types/model/seeds.ts'
import { hasFeatures, runScenario, runSeed } from '../../simulation/batch.ts'
import { REGRESSIONS } from '../../simulation/regressions/all.ts'
import { STORIES } from '../../simulation/regressions/stories.ts'
import { ruleOf } from './rules.ts'
import type { Mutation } from './rules.ts'

export interface TrialRequest {
  mutation: Mutation
  seeds: number
  /** The name of the only trial to run. */
  only?: string
}

export function* trialsOf(
  mutation: Mutation,
  seeds: number,
): Generator<[name: string, run: () => object]> {
  const { world, features = [] } = mutation
  const citesRule = new RegExp(`\\b${ruleOf(mutation)}\\b`)
  for (const [index, [title, scenario]] of REGRESSIONS.entries()) {
    const isMeant = citesRule.test(title) || (world === 'expiry' && index < STORIES.length)
    if (isMeant) yield [`"${title}"`, () => runScenario(scenario)]
  }
  for (let seed = 1, left = seeds; left > 0; seed++) {
    if (!hasFeatures(seed, features)) continue
    left--
    yield world === 'counting'
      ? [`seed ${seed} of the model`, () => runModel(seed)]
      : [`seed ${seed}`, () => runSeed(seed)]
  }
}
