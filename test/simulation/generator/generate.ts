/**
 * Draws a scenario from its seed: first the kind of world and which faults happen, then how strong they are, then every
 * step. Most worlds are small and short, with few kinds of faults at a time, because those find the most in a given time.
 * One of `HEAVY_EVERY` has thirty nodes or more, and thousands of keys.
 */
import { Seeded } from '../../support/seeded.ts'
import { drawSizes } from '../../support/small-sizes.ts'
import { StepList } from './registers.ts'
import { drawHeavy, drawWorld } from './world.ts'
import { FORGETS } from '../scenario.ts'
import type { Action, FaultKind, Scenario, World } from '../scenario.ts'

/** One heavy world in this many. */
export const HEAVY_EVERY = 500
/** How many worlds have small messages. */
const SMALL_SIZES = 0.25

export function draw(seed: number): Scenario {
  const random = new Seeded(seed, 'scenario')
  const heavy = seed % HEAVY_EVERY === HEAVY_EVERY - 1
  const world = heavy ? drawHeavy(random) : drawWorld(random)
  const sizes = new Seeded(seed, 'sizes')
  if (!heavy && sizes.chance(SMALL_SIZES)) world.sizes = drawSizes(sizes)
  const steps = new StepList(random, world, heavy).draw()
  return heavy ? { seed, world, steps } : withShape(withLater({ seed, world, steps }))
}

/** The share of the worlds that keep member lists, and of those that are a star or a chain instead of a full mesh. */
const MEMBER_LISTS = 0.25
const THIN_SHAPES = 0.5

/** From a stream of its own, like the later faults. */
function withShape(scenario: Scenario): Scenario {
  const { seed, world } = scenario
  const random = new Seeded(seed, 'shape')
  if (!random.chance(MEMBER_LISTS)) return scenario
  // A node that leaves must not disconnect a part of the fleet.
  const needsMesh = world.kinds.some((kind) => ['never returns', 'hidden addresses'].includes(kind))
  const isThin = world.topology === 'full' && !needsMesh && random.chance(THIN_SHAPES)
  const topology = isThin ? random.pick(['star', 'chain'] as const) : world.topology
  return { ...scenario, world: { ...world, topology, memberLists: true } }
}

/** The share of the worlds with each of the later kinds of faults. */
const LATER_CHANCE = 0.04
const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

/**
 * Faults that were added to the simulator later come from their own stream, and their steps are numbered after the others.
 * So if none is drawn, a seed still has its original history.
 */
function withLater({ seed, world, steps }: Scenario): Scenario {
  const random = new Seeded(seed, 'later faults')
  const later = (['sleep', 'clock set back', 'hidden addresses'] as const).filter(() =>
    random.chance(LATER_CHANCE),
  )
  const kinds = later.filter((kind) => fits(kind, world))
  if (kinds.length === 0) return { seed, world, steps }
  const all = [...steps]
  const add = (action: Action): void => {
    all.push({ id: all.length, at: Math.floor(random.float() * world.endMs), ...action })
  }
  const node = (): number => random.int(0, world.nodes - 1)
  for (let times = random.pick([1, 1, 2, 4]); times > 0; times--) {
    if (kinds.includes('sleep')) {
      add({ do: 'sleep', node: node(), ms: random.int(1, 2 * world.endMs + 60_000) })
    }
    if (kinds.includes('clock set back')) {
      add({ do: 'clockJump', node: node(), ms: -random.pick([1_000, 70_000, HOUR_MS, DAY_MS]) })
    }
  }
  const hidden = kinds.includes('hidden addresses')
    ? { hidden: random.int(2, world.nodes - 1) }
    : {}
  return {
    seed,
    world: { ...world, ...hidden, kinds: [...world.kinds, ...kinds] },
    steps: all.sort((a, b) => a.at - b.at),
  }
}

function fits(kind: FaultKind, { nodes, topology, kinds }: World): boolean {
  // If one replica forgets, all clocks are good: `BESIDE_FORGETTING`.
  if (kind !== 'hidden addresses') return !kinds.includes(FORGETS)
  // A node that leaves must not disconnect a part of the fleet.
  return nodes > 2 && topology === 'full' && !kinds.includes('never returns')
}
