/**
 * Histories that the simulator found, as data, reduced to the necessary steps. They stay the same when the drawing of
 * worlds changes. The number is the seed.
 */
import { SIZES } from '../../../src/core/contract/repair-sizes.ts'
import type { RepairSizes } from '../../../src/core/contract/repair-sizes.ts'
import type { CoreSettings } from '../../../src/core/contract/settings.ts'
import { CALM, SETTINGS } from '../../harness/fleet.ts'
import type { Faults } from '../../harness/fleet.ts'
import { CALM_WORLD, put } from '../scenario.ts'
import type { Action, Op, Scenario, Step, World, Workload } from '../scenario.ts'

export function scenario(
  seed: number,
  {
    repair,
    limits,
    inlineBytes = SETTINGS.gossip.inlineBytes,
    sizes,
    ...world
  }: {
    nodes: number
    endMs: number
    joiners?: number
    topology?: World['topology']
    workload?: Workload
    faults?: Partial<Faults>
    repair?: Partial<CoreSettings['repair']>
    limits?: Partial<CoreSettings['limits']>
    inlineBytes?: number
    sizes?: Partial<RepairSizes>
    kinds?: World['kinds']
    pullsInParts?: boolean
  },
  steps: [id: number, at: number, action: Action][],
): Scenario {
  return {
    seed,
    world: {
      ...CALM_WORLD,
      isLegacy: true,
      isFormed: false,
      workload: 'uniform',
      settings: {
        ...SETTINGS,
        repair: { ...SETTINGS.repair, ...repair },
        gossip: { inlineBytes },
        limits: { ...SETTINGS.limits, ...limits },
        expiry: { skew: 5_000, grace: 61_000, purgeInterval: 5_000 },
      },
      sizes: { ...SIZES, ...sizes },

      ...world,
      faults: { ...CALM, ...world.faults },
    },
    steps: steps.map(([id, at, action]): Step => ({ id, at, ...action })),
  }
}

/** A fleet that has formed, with member lists. */
export function formedScenario(
  seed: number,
  {
    repair,
    limits,
    expiry,
    faults,
    orderWait = 10_000,
    inlineBytes = SETTINGS.gossip.inlineBytes,
    ...world
  }: Partial<Omit<World, 'faults' | 'settings'>> & {
    faults?: Partial<Faults>
    repair?: Partial<CoreSettings['repair']>
    limits?: Partial<CoreSettings['limits']>
    expiry?: Partial<CoreSettings['expiry']>
    orderWait?: number
    inlineBytes?: number
  },
  steps: [id: number, at: number, action: Action][],
): Scenario {
  const settings = {
    ...SETTINGS,
    repair: { ...SETTINGS.repair, ...repair },
    limits: { ...SETTINGS.limits, ...limits },
    gossip: { inlineBytes },
    order: { wait: orderWait },
    expiry: { skew: 3_000, grace: 61_000, purgeInterval: 10_000, ...expiry },
  }
  return {
    seed,
    world: { ...CALM_WORLD, ...world, settings, faults: { ...CALM, ...faults } },
    steps: steps.map(([id, at, action]): Step => ({ id, at, ...action })),
  }
}

export function write(node: number, ...ops: Op[]): Action {
  return { do: 'write', node, ops }
}

export function lease(key: number, bytes: number, ttl: number): Op {
  return { ...put(key, bytes), ttl }
}

/** By a client that has seen nothing of the key. */
export function blind(key: number, bytes: number): Op {
  return { ...put(key, bytes), blind: true }
}

export type Regression = [title: string, scenario: Scenario]
