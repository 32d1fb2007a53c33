/** Draws a world: its fleet, workloads, settings, and which kinds of faults it has. */
import { SIZES } from '../../../src/core/contract/repair-sizes.ts'
import { ORDER_WAIT_MS } from '../../../src/core/contract/settings.ts'
import type { CoreSettings } from '../../../src/core/contract/settings.ts'
import { CALM, SETTINGS } from '../../harness/fleet-options.ts'
import type { Faults } from '../../harness/fleet-options.ts'
import { PURGE_INTERVAL_MS, SKEW_MS } from '../../harness/redis-fleet.ts'
import { FIXED_PREFIX } from '../../harness/redis-model.ts'
import { Seeded } from '../../harness/seeded.ts'
import { drawSizes } from '../../harness/small-sizes.ts'
import {
  FAULT_KINDS,
  FAULT_WEIGHTS,
  FORGETS,
  PATIENT_MS,
  POISON,
  REMOVAL_HOLD_MS,
  TOPOLOGIES,
  WORKLOADS,
  membersOf,
} from '../scenario.ts'
import type { FaultKind, World } from '../scenario.ts'
import { APPLICATIONS } from './commands.ts'

/** One seed in this many has thirty nodes or more, and thousands of keys. */
const HEAVY_EVERY = 500

/** The removal guard needs a second witness, so no other replica or clock may be wrong (R13). */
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
  'restart',
  'pause',
  'mass join',
  'mass restart',
  'joins empty',
  'slow disk',
])

/** These are repaired only when all contexts are equal, which a poisoned item prevents. */
const NOT_BESIDE_POISON: ReadonlySet<FaultKind> = new Set<FaultKind>([
  'disk gone',
  'disk rolled back',
  'disk cloned',
  'record lost',
  'record flipped',
  'process put back',
  'flipped bit in memory',
  'fleet restored',
])

/** They last for minutes or more, which takes too long with thirty nodes. */
const NOT_IN_HEAVY: ReadonlySet<FaultKind> = new Set<FaultKind>([
  FORGETS,
  POISON,
  'long partition',
  'slow catch-up',
  'full map',
  'small new member',
  'absence',
])

/** These have little effect without a catch-up, so they are more likely beside one. */
const DURING_CATCH_UP: readonly FaultKind[] = ['restart in catch-up', 'short logs']

export function drawWorld(seed: number): World {
  const stream = (name: string): Seeded => new Seeded(seed, name)
  const isHeavy = seed % HEAVY_EVERY === HEAVY_EVERY - 1
  const fleet = drawFleet(stream('fleet'), isHeavy)
  const workloads = isHeavy
    ? { workload: 'imports' as const, applications: [] }
    : drawWorkloads(stream('workloads'))
  const kinds = drawKinds(stream('kinds'), { ...fleet, ...workloads }, isHeavy)
  const has = (...some: FaultKind[]): boolean => some.some((kind) => kinds.includes(kind))
  const random = stream('world')
  const members = membersOf(fleet)
  const durations = has('pause', 'frozen clock')
    ? [30_000, 120_000, 240_000]
    : [300, 2_000, 2_000, 10_000, 40_000]
  return {
    ...fleet,
    ...workloads,
    kinds,
    isFormed: random.chance(0.7),
    joiners: has('mass join')
      ? random.int(1, members - 1)
      : Number(has('joins empty', 'small new member')),
    hidden: has('hidden addresses') ? random.int(2, members - 1) : 0,
    settings: drawSettings(stream('settings'), workloads, has(FORGETS)),
    ...(fleet.nodes > 1 && drawForgetAfter(stream('members'))),
    ...drawSpills(stream('spills')),
    sizes: {
      ...(!isHeavy && random.chance(0.25) ? drawSizes(random) : SIZES),
      ...drawGapBounds(stream('gaps')),
      ...drawSizesOfAge(stream('age')),
    },
    faults: drawRates(stream('rates'), kinds),
    ...(has('short logs') && { logBytes: random.pick([0, 1_000, 4_000]) }),
    skewMs: has('skew') ? random.pick([2_000, 60_000, 600_000]) : 0,
    closedActors: drawClosedActors(random, isHeavy),
    ...(!isHeavy && !has(...FAULTS_WITHOUT_PODS) && drawDepartedPods(stream('pods'))),
    endMs: isHeavy ? 10_000 : random.pick(durations),
  }
}

function drawGapBounds(random: Seeded): Partial<World['sizes']> {
  return {
    ...(random.chance(0.4) && { spareGaps: random.pick([0, 2]) }),
    ...(random.chance(0.3) && { exactIntervals: random.pick([0, 1]) }),
  }
}

/** With these a young map takes the paths of an old one. */
function drawSizesOfAge(random: Seeded): Partial<World['sizes']> {
  return {
    ...(random.chance(0.6) && { summaryBytes: random.pick([1, 1, 200]) }),
    ...(random.chance(0.6) && { shardsPerItem: random.pick([1, 1, 2]) }),
    ...(random.chance(0.6) && { unsplitActors: 0 }),
  }
}

function drawSpills(random: Seeded): Pick<World, 'spillChance'> {
  return random.chance(0.35) ? { spillChance: random.pick([0.02, 0.3, 1]) } : {}
}

type FleetPart = Pick<World, 'nodes' | 'writers' | 'readers' | 'topology'>
type WorkloadPart = Pick<World, 'workload' | 'applications'>

function drawFleet(random: Seeded, isHeavy: boolean): FleetPart {
  const nodes = isHeavy
    ? random.int(30, 36)
    : random.pick([1, 2, 2, 2, 2, 3, 3, 3, 3, 3, 4, 4, 5, random.int(5, 8)])
  const topology = isHeavy ? 'sparse' : random.chance(0.5) ? 'full' : random.pick(TOPOLOGIES)
  const readers = random.chance(0.35) ? random.int(1, 2) : 0
  return {
    nodes,
    topology,
    readers,
    ...(random.chance(0.35) && { writers: random.int(0, nodes - 1) }),
  }
}

function drawWorkloads(random: Seeded): WorkloadPart {
  const applications = random.some(Object.keys(APPLICATIONS), random.pick([0, 0, 1, 1, 2]))
  const hasRegisters = applications.length === 0 || random.chance(0.3)
  return { applications, ...(hasRegisters && { workload: random.pick(WORKLOADS) }) }
}

function drawKinds(random: Seeded, world: FleetPart & WorkloadPart, isHeavy: boolean): FaultKind[] {
  const pool = FAULT_KINDS.filter(
    (kind) => isPossible(kind, world) && !(isHeavy && NOT_IN_HEAVY.has(kind)),
  ).flatMap((kind) => Array<FaultKind>(FAULT_WEIGHTS[kind]).fill(kind))
  const drawn = random.some(pool, random.pick([0, 1, 1, 2, 2, 3, 3, 4, 5, 8]))
  if (drawn.includes('backlog') || drawn.includes('slow catch-up')) {
    drawn.push(...DURING_CATCH_UP.filter(() => random.chance(0.4)))
  }
  const kinds = [...new Set(drawn)]
  if (kinds.includes(FORGETS)) return kinds.filter((kind) => BESIDE_FORGETTING.has(kind))
  return kinds
    .filter((kind) => !kinds.includes(POISON) || !NOT_BESIDE_POISON.has(kind))
    .filter((kind) => !kinds.includes('never returns') || kind !== 'hidden addresses')
}

function isPossible(kind: FaultKind, world: FleetPart & WorkloadPart): boolean {
  const members = membersOf(world)
  const leaves = world.readers + (world.writers ?? 0)
  const hasApplications = world.applications.length > 0
  const isDefault = world.writers === undefined
  const conditions: Partial<Record<FaultKind, boolean>> = {
    'mass join': members > 1,
    'joins empty': members > 1,
    'small new member': members > 1,
    'hidden addresses': members > 2 && world.topology === 'full',
    'leaf moves': leaves > 0,
    resync: world.readers > 0,
    'reader loses items': world.readers > 0,
    'extension in partition': hasApplications && world.nodes > 1,
    'full with a fast clock': hasApplications,
    'online in turn': world.nodes > 1,
    // Nobody edits the list of a named map.
    'member forgotten': members > 1 && isDefault,
    [POISON]: world.workload !== undefined && !hasApplications,
    // A single peer may remove a hundredth of the keys, and one for each missed mutation (R13).
    [FORGETS]: members > 1 && !hasApplications && world.workload !== 'imports',
  }
  return conditions[kind] ?? true
}

/** The shortest that the setting allows, or a little more. */
function drawForgetAfter(random: Seeded): Pick<World, 'forgetAfterMs'> {
  return random.chance(0.1) ? { forgetAfterMs: random.pick([10_000, 30_000]) } : {}
}

/**
 * The checkers explain a loss by the node that made the write, and a departed pod has none. The history also has no known order, so an
 * empty joiner would raise the false alarm of docs/reference/known-limits.md#the-order-of-old-data-is-unknown.
 */
// prettier-ignore
const FAULTS_WITHOUT_PODS: readonly FaultKind[] = [
  'disk gone', 'disk rolled back', 'disk cloned', 'fleet restored', 'record lost', 'record flipped', 'process put back',
  'flipped bit in memory', 'items lost in memory', 'reader loses items', 'resync', 'never returns', 'member forgotten',
  'full map', 'full with a fast clock', 'small new member', 'joins empty', 'mass join',
]

function drawDepartedPods(random: Seeded): Pick<World, 'departedPods'> {
  return random.chance(0.04) ? { departedPods: random.pick([5, 30, 300]) } : {}
}

function drawClosedActors(random: Seeded, isHeavy: boolean): number {
  if (isHeavy) return random.chance(0.2) ? random.int(4_100, 5_000) : 0
  return random.chance(0.01) ? random.int(250, 700) : 0
}

/** The faults that last from the first step to the last. */
function drawRates(random: Seeded, kinds: readonly FaultKind[]): Faults {
  const faults: Faults = { ...CALM }
  faults.gossipDelay = [1, random.pick([5, 20, 100, 400])]
  faults.linkDelay = [1, random.pick([1, 5, 20, 60])]
  faults.commitTime = [0, random.pick([0, 2, 10])]
  for (const kind of kinds) {
    if (kind === 'loss') faults.gossipLoss = random.pick([0.05, 0.2, 0.5, 1])
    else if (kind === 'duplication') faults.gossipDuplicate = random.pick([0.1, 0.5])
    else if (kind === 'late gossip') faults.gossipDelay = [1, random.pick([1_000, 3_000, 10_000])]
    else if (kind === 'slow links') faults.linkDelay = [1, random.pick([200, 1_000, 2_000, 10_000])]
    else if (kind === 'cut in message') faults.linkReset = random.pick([0.01, 0.05, 0.2])
    else if (kind === 'bandwidth') faults.bandwidth = random.pick([500, 5_000, 50_000])
    else if (kind === 'failing disk') faults.commitFailure = random.pick([0.01, 0.05, 0.2])
    else if (kind === 'slow disk') faults.commitTime = [0, random.pick([100, 500, 3_000])]
  }
  return faults
}

/** Usually the defaults; sometimes limits so low that a small world reaches them. */
function drawSettings(
  random: Seeded,
  { workload, applications }: WorkloadPart,
  forgets: boolean,
): CoreSettings {
  const seldom = (values: readonly number[], usual: number): number =>
    random.chance(0.12) ? random.pick(values) : usual
  const { repair, limits } = SETTINGS
  return {
    repair: {
      ...repair,
      // Applications run for many minutes, in which idle comparisons would take most of the time.
      interval: seldom(
        [1_000, 2_000, 5_000, 15_000],
        applications.length > 0 ? 30_000 : repair.interval,
      ),
      pullDelay: seldom([0, 100, 5_000], repair.pullDelay),
      gapDelay: seldom([10, 2_000], repair.gapDelay),
      windowBytes: seldom([1, 2_000, 100_000], repair.windowBytes),
      sessionsMax: seldom([1, 2], repair.sessionsMax),
      bytesPerSecond: seldom([2_000, 20_000], repair.bytesPerSecond),
      removalsMax: forgets ? 0 : random.pick([3, 10, repair.removalsMax]),
      removalHold: forgets ? REMOVAL_HOLD_MS : random.pick([5_000, 30_000, 60_000]),
    },
    gossip: {
      inlineBytes: workload?.startsWith('large') === true ? random.pick([30, 300, 16_384]) : 16_384,
    },
    order: { wait: seldom([0, 1_000], random.pick([ORDER_WAIT_MS, PATIENT_MS])) },
    limits: {
      ...limits,
      siblings: applications.length > 0 ? limits.siblings : seldom([1, 2, 4], limits.siblings),
      writeQueueBytes: seldom([2_000], limits.writeQueueBytes),
      inboxBytes: seldom([1_000, 5_000], limits.inboxBytes),
    },
    expiry: {
      skew: SKEW_MS,
      grace: random.pick([2_000, 61_000]),
      purgeInterval: random.pick([5_000, PURGE_INTERVAL_MS]),
      fixedPrefixes: [FIXED_PREFIX],
    },
  }
}
