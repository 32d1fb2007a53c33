/**
 * Histories that the simulator found, as data, reduced to the necessary steps. They stay the same when the drawing of
 * worlds changes. The number is the seed.
 */
import { SIZES } from '../../../src/core/anti-entropy/sizes.ts'
import type { RepairSizes } from '../../../src/core/anti-entropy/sizes.ts'
import type { CoreSettings } from '../../../src/core/settings.ts'
import { CALM, SETTINGS } from '../../support/fleet.ts'
import type { Faults } from '../../support/fleet.ts'
import { Run } from '../run.ts'
import type { Action, Op, Scenario, Step, World } from '../scenario.ts'

export function scenario(
  seed: number,
  {
    repair,
    inlineBytes = SETTINGS.gossip.inlineBytes,
    sizes,
    ...world
  }: {
    nodes: number
    endMs: number
    joiners?: number
    topology?: World['topology']
    workload?: World['workload']
    faults?: Partial<Faults>
    repair?: Partial<CoreSettings['repair']>
    inlineBytes?: number
    sizes?: Partial<RepairSizes>
    kinds?: World['kinds']
  },
  steps: [id: number, at: number, action: Action][],
): Scenario {
  return {
    seed,
    world: {
      joiners: 0,
      topology: 'full',
      workload: 'uniform',
      settings: {
        ...SETTINGS,
        repair: { ...SETTINGS.repair, ...repair },
        gossip: { inlineBytes },
        expiry: { skew: 5_000, grace: 61_000, purgeInterval: 5_000 },
      },
      sizes: { ...SIZES, ...sizes },
      skewMs: 0,
      closedActors: 0,
      kinds: [],
      ...world,
      faults: { ...CALM, ...world.faults },
    },
    steps: steps.map(([id, at, action]): Step => ({ id, at, ...action })),
  }
}

export function write(node: number, ...ops: Op[]): Action {
  return { do: 'write', node, ops }
}

export function put(key: number, bytes: number, token?: number): Op {
  return { op: 'put', key, bytes, ttl: 0, ...(token === undefined ? {} : { token }) }
}

export function lease(key: number, bytes: number, ttl: number): Op {
  return { ...put(key, bytes), ttl }
}

export function remove(key: number): Op {
  return { ...put(key, 0), op: 'delete' }
}

/** Of the keys from `first` on. */
export function puts(first: number, count: number, bytes: number): Op[] {
  return Array.from({ length: count }, (_, i) => put(first + i, bytes))
}

/** By a client that has seen nothing of the key. */
export function blind(key: number, bytes: number): Op {
  return { ...put(key, bytes), blind: true }
}

export function found(name: string, histories: [title: string, found: Scenario][]): void {
  describe(`found by the simulator: ${name}`, function () {
    this.timeout(60_000)

    for (const [title, history] of histories) {
      it(`${title} (${history.seed})`, () => {
        new Run(history).run()
      })
    }
  })
}
