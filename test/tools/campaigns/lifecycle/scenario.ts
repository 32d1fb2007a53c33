/** A part of the life of a fleet. */
import type { PlainCluster, PlainOptions } from './cluster.ts'

export interface Scenario {
  claim: string
  /** A bug that the checkers must find in this scenario. */
  plant: string
  options?: Pick<PlainOptions, 'profile' | 'workload'>
  /** Throws if a condition that must come does not. The fleet has settled when it returns. */
  run(cluster: PlainCluster, rounds: number): Promise<void>
}
