/**
 * Pairwise coverage: which features have met in one run. A situation counts only if it was
 * observed, since drawing its fault does not make it happen.
 */
import type { PullPhase } from '../../src/core/anti-entropy/pull/pull-phase.ts'
import { PERSISTENT_DIFFERENCE_MS } from '../../src/core/peers/peer.ts'
import type { Observer } from '../harness/fleet-options.ts'
import type { SimCluster } from '../harness/fleet.ts'
import type { SimNode } from '../harness/sim-node.ts'
import { DATA_TYPES } from './generator/commands.ts'
import { FAULT_KINDS, TOPOLOGIES, WORKLOADS, membersOf } from './scenario.ts'
import type { World } from './scenario.ts'

const SITUATIONS = [
  'pull over two minutes',
  'restart during a pull',
  'items skipped',
  'damaged store',
  'out of order',
] as const

/** The features that the report has a row for. */
export const MAIN_FEATURES: readonly string[] = [
  ...TOPOLOGIES,
  'named map',
  'writer',
  'reader',
  'registers',
  ...new Set(Object.values(DATA_TYPES)),
  'slow links',
  'wrong clock',
  'short forgetAfter',
  ...SITUATIONS,
]

export const FEATURES: readonly string[] = [
  ...new Set([...MAIN_FEATURES, ...WORKLOADS, ...FAULT_KINDS]),
]

/** Features of which a world has at most one. */
const EXCLUSIVE: readonly (readonly string[])[] = [TOPOLOGIES, WORKLOADS]

export function mayMeet(a: string, b: string): boolean {
  return !EXCLUSIVE.some((group) => group.includes(a) && group.includes(b))
}

export function pairsOf(features: readonly string[]): [string, string][] {
  return features.flatMap((a) => features.filter((b) => a < b).map((b): [string, string] => [a, b]))
}

/** The features that are known before a run. */
export function featuresOf(world: World): string[] {
  const { topology, writers, readers, workload, applications, kinds } = world
  return [
    membersOf(world) < 3 ? 'full' : topology,
    ...(writers === undefined ? [] : ['named map']),
    ...((writers ?? 0) > 0 ? ['writer'] : []),
    ...(readers > 0 ? ['reader'] : []),
    ...(workload === undefined ? [] : ['registers', workload]),
    ...applications.map((name) => DATA_TYPES[name]!),
    ...(world.forgetAfterMs === undefined ? [] : ['short forgetAfter']),
    ...kinds,
  ]
}

export class Coverage implements Observer {
  readonly #fleet: SimCluster
  readonly #world: World
  readonly #seen = new Set<(typeof SITUATIONS)[number]>()

  constructor(fleet: SimCluster, world: World) {
    this.#fleet = fleet
    this.#world = world
    fleet.observers.push(this)
  }

  features(): string[] {
    return [...new Set([...featuresOf(this.#world), ...this.#seen])]
  }

  damaged(): void {
    this.#seen.add('damaged store')
  }

  stopped(node: SimNode): void {
    if (pullUnderWay(node) !== undefined) this.#seen.add('restart during a pull')
  }

  committed(node: SimNode): void {
    const { memory, watermarks } = node.live.replica
    const pullMs = this.#fleet.now(node).mono - (pullUnderWay(node)?.startedAt ?? Infinity)
    if (pullMs > PERSISTENT_DIFFERENCE_MS) this.#seen.add('pull over two minutes')
    if (memory.isSkippingItems) this.#seen.add('items skipped')
    if (!watermarks.isOrderGuaranteed) this.#seen.add('out of order')
  }
}

/** A pull of the node that has committed some changes, and has more to bring. */
export function pullUnderWay({ live }: SimNode): PullPhase | undefined {
  for (const { session } of live.links.peers.values()) {
    if (session?.receivedChanges === true && session.activePull?.isAnyDotStillMissing === true)
      return session.activePull
  }
  return undefined
}
