/**
 * Counters, floats, scores, sets and hashes under random histories: several replicas with the real map and the real commands, and a checker
 * that knows what clients did, but not how it is stored.
 *
 * Deltas are lost, repeated and reordered. Pulls stop in the middle. Daemons lose unsynced data, restart, and continue from
 * an older image of their disk or from a copy of another one's. Clocks are wrong by weeks, and time passes until every
 * tombstone of a reset has expired. The rest of the protocol has the simulator. Here a world is so small that
 * thousands run in a minute.
 */
import { failureOf } from '../../../../simulation/batch.ts'
import type { Failure } from '../../../../simulation/batch.ts'
import { ModelCluster } from './world.ts'

/** Throws a `CheckFailure`. With `isVerbose`, its message ends with the history. */
export function runCounting(seed: number, isVerbose = false): void {
  const world = new ModelCluster(seed)
  try {
    world.run()
  } catch (error) {
    if (isVerbose && error instanceof Error) error.message += `\n${world.log.join('\n')}`
    throw error
  }
}

/** As `batch.ts` has it for fleets. */
export function runSeed(seed: number): Failure | { seed: number } {
  try {
    runCounting(seed)
    return { seed }
  } catch (error) {
    return failureOf(seed, error)
  }
}
