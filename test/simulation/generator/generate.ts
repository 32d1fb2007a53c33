/**
 * Generates the scenario of a seed. Topology, roles, settings, workloads and faults each
 * come from a random stream of their own, so they are independent, except where `world.ts` rules a
 * combination out. Most worlds are small and have few faults: those find the most in a given time.
 */
import { Seeded } from '../../harness/seeded.ts'
import { PROBES } from '../scenario.ts'
import type { Scenario, World } from '../scenario.ts'
import { drawCommands } from './commands.ts'
import { drawFaults } from './faults.ts'
import { drawRegisters } from './registers.ts'
import { Timeline } from './timeline.ts'
import { drawWorld } from './world.ts'

export function generate(seed: number): Scenario {
  const world = drawWorld(seed)
  const timeline = new Timeline()
  drawCommands(new Seeded(seed, 'commands'), world, timeline)
  world.endMs = Math.max(world.endMs, timeline.endMs)
  drawRegisters(new Seeded(seed, 'registers'), world, timeline)
  drawFaults(new Seeded(seed, 'faults'), world, timeline)
  world.endMs = Math.max(world.endMs, timeline.endMs)
  drawProbes(new Seeded(seed, 'probes'), world, timeline)
  drawBoundedReads(new Seeded(seed, 'staleness'), world, timeline)
  drawSessions(new Seeded(seed, 'sessions'), world, timeline)
  return { seed, world, steps: timeline.steps() }
}

/** A session visits a node just after a write there or on another, and then moves on, at once or later. */
function drawSessions(random: Seeded, world: World, timeline: Timeline): void {
  const rate = random.pick([0, 0, 0.2, 0.6])
  const anyNode = (): number => random.int(0, world.nodes + world.readers - 1)
  for (const step of timeline.steps()) {
    if ((step.do !== 'write' && step.do !== 'command') || !random.chance(rate)) continue
    const session = random.int(0, 3)
    const at = step.at + random.pick([12, 12, 60, 300])
    timeline.add(at, { do: 'session', session, node: random.chance(0.5) ? step.node : anyNode() })
    const next = random.chance(0.6)
      ? at + random.int(1, 50)
      : random.int(at, Math.max(at, world.endMs))
    timeline.add(next, {
      do: 'session',
      session,
      node: anyNode(),
      ...(random.chance(0.05) && { isAtLimit: true }),
    })
  }
}

/** Reads with `--max-staleness` whose bound ends just after a write on any node. */
function drawBoundedReads(random: Seeded, world: World, timeline: Timeline): void {
  const rate = random.pick([0, 0, 0.05, 0.25])
  for (const step of timeline.steps()) {
    if ((step.do !== 'write' && step.do !== 'command') || !random.chance(rate)) continue
    timeline.add(random.chance(0.7) ? step.at + 12 : random.int(step.at, world.endMs), {
      do: 'boundedRead',
      node: random.int(0, world.nodes - 1),
      staleMs: random.pick([0, 0, 100, 2_000, 20_000]),
    })
  }
}

/** Clients ask for verdicts: most of them right after a write, while it is in flight. */
function drawProbes(random: Seeded, world: World, timeline: Timeline): void {
  // A probe starts anti-entropy, which could hide a repair that never starts by itself.
  const rate = random.pick([0, 0.05, 0.25])
  for (const step of timeline.steps()) {
    if ((step.do !== 'write' && step.do !== 'command') || !random.chance(rate)) continue
    const at = random.chance(0.7) ? step.at + 12 : random.int(step.at, world.endMs)
    const other = random.int(0, world.nodes + world.readers - 1)
    timeline.add(at, { do: 'probe', probe: random.pick(PROBES), node: step.node, other })
  }
}
