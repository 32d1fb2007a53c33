/** Draws the kind of a world, its faults and how strong they are, and its settings. */
import { SIZES } from '../../../src/core/anti-entropy/sizes.ts'
import type { CoreSettings } from '../../../src/core/settings.ts'
import { CALM, SETTINGS } from '../../support/fleet.ts'
import type { Faults } from '../../support/fleet.ts'
import type { Seeded } from '../../support/seeded.ts'
import { FORGETS, POISON, TOPOLOGIES, WORKLOADS } from '../scenario.ts'
import type { FaultKind, World } from '../scenario.ts'

/** Short, so that held removals are applied within a run, but longer than any memory stays bad. */
export const REMOVAL_HOLD_MS = 60_000

/** Sizes of values. Some do not fit into one chunk of a pull together, and some fit into none. */
export const BYTES: Partial<Record<World['workload'], readonly number[]>> = {
  'large values': [40, 400, 400, 17_000, 70_000],
  'large siblings': [40, 15_000, 33_000, 70_000],
}

/** Each with its weight. */
const KINDS: readonly (readonly [FaultKind, number])[] = [
  ['loss', 4],
  ['duplication', 2],
  ['late gossip', 2],
  ['slow links', 2],
  ['cut in message', 2],
  ['bandwidth', 1],
  ['partition', 3],
  ['one way', 2],
  ['flapping', 1],
  ['corruption', 1],
  ['corrupted items', 1],
  [POISON, 0.5],
  ['version ahead', 0.5],
  ['crash', 4],
  ['crash loop', 1],
  ['pause', 1.5],
  ['skew', 1],
  ['jump of a day', 0.5],
  ['jump of ten years', 0.5],
  ['frozen clock', 0.5],
  ['backward clock', 0.5],
  ['mass join', 0.5],
  ['mass restart', 1],
  ['never returns', 1],
  ['joins empty', 1],
  ['failing disk', 1.5],
  ['slow disk', 1],
  ['full disk', 1],
  ['disk gone', 1],
  ['disk rolled back', 1],
  ['disk cloned', 1],
  ['record lost', 1.5],
  ['record flipped', 1.5],
  ['process put back', 1],
  ['flipped bit in memory', 1],
  ['items lost in memory', 1],
]

/** One damaged replica at a time, with good clocks, so that a second witness can be believed. */
const BESIDE_FORGETTING: ReadonlySet<FaultKind> = new Set<FaultKind>([
  FORGETS,
  'loss',
  'duplication',
  'late gossip',
  'slow links',
  'cut in message',
  'bandwidth',
  'partition',
  'one way',
  'flapping',
  'version ahead',
  'crash',
  'crash loop',
  'pause',
  'mass join',
  'mass restart',
  'joins empty',
  'slow disk',
])

/** What is lost or written twice is repaired only when all contexts are equal, and poison prevents that. */
const NOT_BESIDE_POISON: ReadonlySet<FaultKind> = new Set<FaultKind>([
  'disk gone',
  'disk rolled back',
  'disk cloned',
  'record lost',
  'record flipped',
  'process put back',
  'flipped bit in memory',
])

/** Not with very many nodes and keys. Of so many keys, a hundredth may be removed because a single peer says so. */
const NOT_IN_HEAVY: ReadonlySet<FaultKind> = new Set<FaultKind>([
  'mass join',
  'joins empty',
  'never returns',
  FORGETS,
])

export function drawWorld(random: Seeded): World {
  const kinds = drawKinds(random)
  const nodes = random.pick([2, 2, 2, 3, 3, 3, 3, 4, 4, 5, 5, random.int(6, 9)])
  const drawn = random.pick([...WORKLOADS, 'uniform', 'hot key', 'put put delete'] as const)
  // Of very many keys, a hundredth may be removed because a single peer says so.
  const forgets = kinds.includes(FORGETS)
  const workload = forgets && drawn === 'imports' ? 'uniform' : drawn
  const joins = kinds.includes('mass join') || kinds.includes('joins empty')
  // A node that leaves must not disconnect a part of the fleet.
  const leaves = kinds.includes('never returns')
  const long = kinds.some((kind) => kind === 'pause' || kind === 'frozen clock')
  return {
    nodes: joins ? nodes + 1 : nodes,
    joiners: joins ? (kinds.includes('mass join') ? random.int(1, nodes - 1) : 1) : 0,
    topology: leaves || random.chance(0.8) ? 'full' : random.pick(TOPOLOGIES),
    workload,
    settings: drawSettings(random, workload, forgets),
    sizes: SIZES,
    faults: drawFaults(random, kinds),
    skewMs: kinds.includes('skew') ? random.pick([2_000, 60_000, 600_000]) : 0,
    closedActors: random.chance(0.01) ? random.int(250, 700) : 0,
    endMs: random.pick(long ? [30_000, 120_000, 240_000] : [300, 2_000, 2_000, 10_000, 40_000]),
    kinds,
  }
}

export function drawHeavy(random: Seeded): World {
  const kinds = drawKinds(random).filter((kind) => !NOT_IN_HEAVY.has(kind))
  return {
    nodes: random.int(30, 36),
    joiners: 0,
    topology: 'sparse',
    workload: 'imports',
    settings: SETTINGS,
    sizes: SIZES,
    faults: drawFaults(random, kinds),
    skewMs: 0,
    closedActors: random.chance(0.2) ? random.int(4_100, 5_000) : 0,
    endMs: 10_000,
    kinds,
  }
}

function drawKinds(random: Seeded): FaultKind[] {
  const count = random.pick([0, 1, 1, 2, 2, 3, 3, 4, 5, 8])
  const kinds = new Set<FaultKind>()
  const total = KINDS.reduce((sum, [, weight]) => sum + weight, 0)
  while (kinds.size < count) {
    let at = random.float() * total
    const drawn = KINDS.find(([, weight]) => (at -= weight) < 0)
    kinds.add(drawn?.[0] ?? 'crash')
  }
  if (kinds.has(FORGETS)) return [...kinds].filter((kind) => BESIDE_FORGETTING.has(kind))
  return kinds.has(POISON) ? [...kinds].filter((kind) => !NOT_BESIDE_POISON.has(kind)) : [...kinds]
}

function drawFaults(random: Seeded, kinds: readonly FaultKind[]): Faults {
  const faults: Faults = { ...CALM }
  const gossipLate = random.pick([5, 20, 100])
  const linkLate = random.pick([1, 5, 20, 60])
  faults.gossipDelay = [1, gossipLate]
  faults.linkDelay = [1, linkLate]
  faults.commitTime = [0, random.pick([0, 2, 10])]
  for (const kind of kinds) {
    if (kind === 'loss') faults.gossipLoss = random.pick([0.05, 0.2, 0.5, 1])
    else if (kind === 'duplication') faults.gossipDuplicate = random.pick([0.1, 0.5])
    else if (kind === 'late gossip') faults.gossipDelay = [1, random.pick([1_000, 3_000, 10_000])]
    else if (kind === 'slow links') faults.linkDelay = [1, random.pick([200, 1_000, 10_000])]
    else if (kind === 'cut in message') faults.linkReset = random.pick([0.01, 0.05, 0.2])
    else if (kind === 'bandwidth') faults.bandwidth = random.pick([500, 5_000, 50_000])
    else if (kind === 'failing disk') faults.commitFailure = random.pick([0.01, 0.05, 0.2])
    else if (kind === 'slow disk') faults.commitTime = [0, random.pick([100, 500, 3_000])]
  }
  return faults
}

/** Usually the real limits; sometimes such low ones that everything reaches them. */
function drawSettings(random: Seeded, workload: World['workload'], forgets: boolean): CoreSettings {
  const seldom = (values: readonly number[], usual: number): number =>
    random.chance(0.12) ? random.pick(values) : usual
  const { repair, limits } = SETTINGS
  return {
    repair: {
      ...repair,
      interval: seldom([1_000, 2_000, 15_000], repair.interval),
      pullDelay: seldom([0, 100, 5_000], repair.pullDelay),
      gapDelay: seldom([10, 2_000], repair.gapDelay),
      windowBytes: seldom([1, 2_000, 100_000], repair.windowBytes),
      sessionsMax: seldom([1, 2], repair.sessionsMax),
      bytesPerSecond: seldom([2_000, 20_000], repair.bytesPerSecond),
      removalsMax: forgets ? 0 : seldom([1, 3], repair.removalsMax),
      removalHold: forgets ? REMOVAL_HOLD_MS : random.pick([5_000, 30_000, 60_000]),
    },
    gossip: {
      inlineBytes: BYTES[workload] !== undefined ? random.pick([30, 300, 16_384]) : 16_384,
    },
    limits: {
      ...limits,
      siblings: seldom([1, 2, 4], limits.siblings),
      writeQueueBytes: seldom([2_000], limits.writeQueueBytes),
      inboxBytes: seldom([1_000, 5_000], limits.inboxBytes),
    },
    expiry: { skew: 5_000, grace: 61_000, purgeInterval: 5_000 },
  }
}
