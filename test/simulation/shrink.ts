/**
 * Makes a failing scenario as small as possible. It removes steps, and switches off permanent faults, as long as the same
 * property fails. So the reader sees only what is necessary.
 */
import { SIZES } from '../../src/core/contract/repair-sizes.ts'
import { CALM, SETTINGS } from '../harness/fleet.ts'
import { runScenario } from './batch.ts'
import type { Scenario, Step, World } from './scenario.ts'

/** What can be switched off as a whole, by name. */
const CALMING: Record<string, (world: World) => Partial<World>> = {
  loss: ({ faults }) => ({ faults: { ...faults, gossipLoss: 0 } }),
  duplication: ({ faults }) => ({ faults: { ...faults, gossipDuplicate: 0 } }),
  gossip: ({ faults }) => ({ faults: { ...faults, gossipDelay: CALM.gossipDelay } }),
  links: ({ faults }) => ({ faults: { ...faults, linkDelay: CALM.linkDelay } }),
  cuts: ({ faults }) => ({ faults: { ...faults, linkReset: 0 } }),
  bandwidth: ({ faults }) => ({ faults: { ...faults, bandwidth: Infinity } }),
  commits: ({ faults }) => ({ faults: { ...faults, commitFailure: 0 } }),
  disks: ({ faults }) => ({ faults: { ...faults, commitTime: CALM.commitTime } }),
  skew: () => ({ skewMs: 0 }),
  topology: () => ({ topology: 'full' }),
  formation: () => ({ isFormed: true }),
  logs: () => ({ logBytes: Infinity }),
  actors: () => ({ closedActors: 0 }),
  pods: () => ({ departedPods: 0 }),
  sizes: () => ({ sizes: SIZES }),
  settings: ({ settings }) => ({
    settings: {
      ...SETTINGS,
      repair: { ...SETTINGS.repair, removalsMax: settings.repair.removalsMax },
      expiry: settings.expiry,
    },
  }),
}

/** What to take from a drawn scenario: the steps to keep (all if absent), and what to switch off. */
export interface Reduction {
  keep?: readonly number[]
  calm: readonly string[]
}

export function reduce(scenario: Scenario, { keep, calm }: Reduction): Scenario {
  const kept = keep === undefined ? undefined : new Set(keep)
  const steps = scenario.steps.filter(({ id }) => kept?.has(id) !== false)
  let { world } = scenario
  for (const name of calm) {
    const change = CALMING[name]
    if (change === undefined) {
      throw new Error(`nothing is called ${name}; there are ${Object.keys(CALMING).join(', ')}`)
    }
    world = { ...world, ...change(world) }
  }
  return { ...scenario, world, steps }
}

/** `ms`: for how long to try. */
export function shrink(scenario: Scenario, failure: string, ms: number): Reduction {
  const until = performance.now() + ms
  const fails = (reduction: Reduction): boolean => {
    if (performance.now() > until) return false
    const result = runScenario(reduce(scenario, reduction))
    return 'failure' in result && result.failure === failure
  }
  let best: Reduction = { keep: scenario.steps.map(({ id }) => id), calm: [] }
  best = withoutSteps(best, fails)
  for (const name of Object.keys(CALMING)) {
    const calmer = { ...best, calm: [...best.calm, name] }
    if (fails(calmer)) best = calmer
  }
  return withoutSteps(best, fails)
}

/** Smaller and smaller series of steps, until none can be removed. */
function withoutSteps(from: Reduction, fails: (reduction: Reduction) => boolean): Reduction {
  let best = from
  let size = Math.ceil(best.keep!.length / 2)
  while (size > 0) {
    const before = best.keep!.length
    for (let at = 0; at < best.keep!.length;) {
      const smaller = { ...best, keep: best.keep!.toSpliced(at, size) }
      if (fails(smaller)) best = smaller
      else at += size
    }
    if (size > 1) size = Math.ceil(size / 2)
    else if (best.keep!.length === before) size = 0
  }
  return best
}

/** The command that runs a reduced scenario again. */
export function commandFor(seed: number, { keep, calm }: Reduction): string {
  const parts = [`npm run simulate -- --replay ${seed}`]
  if (keep !== undefined) parts.push(`--keep ${keep.join(',') || 'none'}`)
  if (calm.length > 0) parts.push(`--calm ${calm.join(',')}`)
  return parts.join(' ')
}

export function stepsOf(scenario: Scenario, reduction: Reduction): Step[] {
  return reduce(scenario, reduction).steps
}
