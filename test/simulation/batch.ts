/** Runs a series of seeds, one after the other: the work that a thread does at a time. */
import type { Stretch } from '../support/stretch-ledger.ts'
import { draw } from './generator/generate.ts'
import { Run } from './run.ts'
import type { Failure, StretchResult } from './search.ts'
import { failureOf } from './shrink.ts'
import { add, emptyTally, tallyOf } from './tally.ts'
import type { Tally } from './tally.ts'

/** One run in this many is done twice, and all of its events must be the same. */
const REPEATED_EVERY = 50

export function runStretch({ from, count }: Stretch): StretchResult<Tally> {
  let tally = emptyTally()
  const failures: Failure[] = []
  for (let seed = from; seed < from + count; seed++) {
    const one = runSeed(seed)
    if ('failure' in one) failures.push(one)
    else tally = add(tally, one)
  }
  return { from, count, tally, failures }
}

export function runSeed(seed: number): Tally | Failure {
  try {
    const scenario = draw(seed)
    const result = new Run(scenario).run()
    const tally = tallyOf(scenario, result)
    if (seed % REPEATED_EVERY !== 0) return tally
    const again = new Run(draw(seed)).run()
    if (again.hash !== result.hash) {
      return { seed, failure: 'same seed', message: 'two runs of one seed had different events' }
    }
    return { ...tally, repeated: 1 }
  } catch (error) {
    const message = error instanceof Error ? (error.stack ?? error.message) : String(error)
    return { seed, failure: failureOf(error), message }
  }
}
