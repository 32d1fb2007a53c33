/** A part of the life of a fleet, for `npm run campaign -- nightly`. */
import type { Operator } from './operator.ts'
import type { CampaignCluster } from './world.ts'

export interface Plan {
  /** Daemons of a fleet. */
  count: number
  /** For how long daemons are replaced. */
  minutes: number
  seed: number
}

export interface Stage {
  world: CampaignCluster
  operator: Operator
  plan: Plan
}

export interface Scenario {
  name: string
  claim: string
  /** The measurements, in words. Throws if the claim is false. Whether the fleet agrees is checked afterwards. */
  run(stage: Stage): Promise<string[]>
}

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`
}

export function range(values: readonly number[]): string {
  const [least, most] = [Math.min(...values), Math.max(...values)]
  return least === most ? `${least}` : `${least} to ${most}`
}
