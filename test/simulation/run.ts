/**
 * Runs a scenario. While its faults last, safety is checked. Then everything is repaired, and the fleet must agree within a
 * given number of repair intervals and bytes, and stay so.
 */
import { toBinary } from '../../src/core/dots/bytes.ts'
import { Change } from '../../src/core/map/change.ts'
import { encodeBatch } from '../../src/core/map/records/records.ts'
import { Replica } from '../../src/core/map/replica.ts'
import { PERSISTENT_MS } from '../../src/core/peers/peer.ts'
import type { EngineOptions } from '../../src/core/settings.ts'
import { check } from '../support/checks/check-failure.ts'
import { differenceBeside } from '../support/checks/poison.ts'
import { RepairCostWatch } from '../support/checks/repair-cost.ts'
import { FleetChecks } from '../support/fleet-checks.ts'
import { Fleet, hash } from '../support/fleet.ts'
import type { SimNode } from '../support/fleet.ts'
import { MemberLists } from '../support/member-lists.ts'
import { Seeded } from '../support/seeded.ts'
import { AGREE_INTERVALS, FORGETS, POISON, POISONED_KEY } from './scenario.ts'
import type { Scenario, Step } from './scenario.ts'
import { keyOf, Steps } from './faults.ts'
import { topologyOf } from './topology.ts'
import { OrderOracle } from '../support/checks/order.ts'

const AGREE_INTERVAL_MS_MIN = 5_000
/** How often a replica is asked again about held removals. */
const HELD_BACK_POLL_MS = 60_000
const POLL_MS = 250
/** Longer than a message takes that was sent on the slowest link before the faults ended. */
const MEMBERS_AGREE_MS = 30_000
/** The longest that a lease is drawn for. */
const TTL_MS_MAX = 60_000
/** Time after which a fleet that agrees has nothing left that waits for a disk. */
const IDLE_MS = 1_000

/**
 * Whether order is not promised after a step: a dot gets two contents, or a replica does not know what it lacks. A real store has a
 * checksum for each record, but the simulated one cannot notice a flip in the watermarks.
 */
function breaksOrder(step: Step): boolean {
  if (step.do === 'damage') return step.how === 'flip'
  return step.do === 'putBack' || step.do === 'flipContext' || step.do === 'loseItems'
}

export interface RunResult {
  simulatedMs: number
  /** For all nodes together, while they belonged to the fleet. */
  nodeMs: number
  events: number
  /** From the end of the faults until all agree. */
  agreedAfterMs: number
  repairBytes: number
  copies: number
  deliveries: number
  acknowledged: number
  steps: Record<string, number>
  hash: string
}

export class Run {
  readonly fleet: Fleet
  readonly checks: FleetChecks
  /** Absent in a world in which order is not promised. */
  readonly order: OrderOracle | undefined
  readonly #scenario: Scenario
  readonly #steps: Steps
  readonly #lists = new MemberLists()

  constructor(scenario: Scenario, trace = false) {
    const { seed, world } = scenario
    this.#scenario = scenario
    const { nodes, settings, sizes, faults } = world
    const topology = topologyOf(world, seed)
    const engine = (node: SimNode): Partial<EngineOptions> =>
      world.memberLists === true ? { members: this.#lists.open(node, this.fleet.now(node)) } : {}
    this.fleet = new Fleet({
      seed,
      nodes,
      settings,
      sizes,
      faults,
      trace,
      topology,
      engine,
      isLegacy: true,
    })
    if (world.kinds.includes(POISON)) this.fleet.poisonedKey = keyOf(POISONED_KEY)
    this.checks = new FleetChecks(this.fleet)
    if (!scenario.steps.some(breaksOrder)) this.order = new OrderOracle(this.fleet)
    this.#steps = new Steps(scenario, this.fleet, this.checks)
  }

  /** Throws if a property is violated. */
  run(): RunResult {
    this.#begin()
    for (const step of this.#scenario.steps) {
      this.fleet.pass(step.at - this.fleet.time)
      this.fleet.note(() => `step ${step.id}: ${step.do}`)
      if (step.do === 'damage') this.order?.damaged(this.fleet.nodes[step.node]!)
      this.#steps.do(step)
    }
    this.fleet.pass(Math.max(this.#scenario.world.endMs - this.fleet.time, 0))
    const healedAt = this.fleet.time
    const bytesBefore = this.fleet.network.bytes
    this.#heal()
    const agreedAfterMs = this.fleet.time - healedAt
    const repairBytes = this.fleet.network.bytes - bytesBefore
    this.#checkLasting()
    this.#checkTrusted()
    this.#checkMembers()
    const { fleet, checks } = this
    return {
      simulatedMs: fleet.time,
      nodeMs: fleet.time * fleet.nodes.length,
      events: fleet.events,
      agreedAfterMs,
      repairBytes,
      copies: fleet.gossip.copies,
      deliveries: fleet.gossip.deliveries,
      acknowledged: checks.acknowledged,
      steps: this.#steps.counts,
      hash: fleet.hash(),
    }
  }

  #begin(): void {
    const { world, seed } = this.#scenario
    const random = new Seeded(seed, 'begin')
    const present = this.fleet.nodes.slice(0, world.nodes - world.joiners)
    if (world.closedActors > 0) this.#closeActors(random, present)
    for (const node of this.fleet.nodes) node.wallAhead = random.int(-world.skewMs, world.skewMs)
    for (const node of present) this.fleet.start(node)
    for (const a of present) {
      for (const b of present) if (a.index < b.index) this.fleet.connect(a, b)
    }
  }

  /** An old fleet: all replicas have seen the same actors, and their items are gone. */
  #closeActors(random: Seeded, nodes: readonly SimNode[]): void {
    const change = new Change(new Replica(hash))
    for (let i = 0; i < this.#scenario.world.closedActors; i++) {
      const actor = toBinary(random.bytes(16))
      const head = random.int(1, 9)
      change.markSeen(actor, 1, head)
      this.checks.facts.close(actor, head)
    }
    const batch = encodeBatch(change, { completeAsOf: 0, clock: 0, lossAt: 0 }, hash)
    for (const node of nodes) {
      node.disk.write(batch)
      node.disk.sync()
    }
  }

  #heal(): void {
    const { fleet, checks } = this
    this.#steps.end()
    const heldFor = this.#linksHeldMs
    fleet.heal()
    const poison = fleet.poisonedKey
    if (poison !== undefined) {
      // The contexts stay different, so items with a time in the future are searched only when that has lasted.
      const lastsFor = heldFor + PERSISTENT_MS
      this.#await('poison', lastsFor, () => differenceBeside(poison, checks))
      fleet.poisonedKey = undefined
    }
    const cost = new RepairCostWatch(fleet, checks)
    this.#await('agreement', heldFor, () => checks.agreement.difference())
    cost.check()
    checks.agreement.settle()
  }

  /** For how long a link may still be down, because one side was told when it may return. */
  get #linksHeldMs(): number {
    return Math.max(this.fleet.network.heldUntil - this.fleet.time, 0)
  }

  /** Held removals (R13) go from replica to replica if only one of them knows them by itself. */
  get #holdMs(): number {
    const { fleet } = this
    const holds = this.#scenario.world.kinds.includes(FORGETS) ? fleet.nodes.length : 1
    return holds * (fleet.settings.repair.removalHold + (holds > 1 ? HELD_BACK_POLL_MS : 0))
  }

  /** There must be no difference any more within the time that all faults together may cost. */
  #await(property: string, heldFor: number, differenceNow: () => string | undefined): void {
    const { fleet, checks } = this
    const { interval, bytesPerSecond } = fleet.settings.repair
    const begin = fleet.time
    const waitMs = AGREE_INTERVALS * Math.max(interval, AGREE_INTERVAL_MS_MIN)
    // What is in flight to a disk when the faults end must be transferred, too.
    const transferMs = (): number =>
      (checks.itemBytes * fleet.nodes.length * 1_000) / bytesPerSecond
    const bound = (): number => begin + heldFor + this.#holdMs + waitMs + transferMs()
    const isWaiting = (): boolean =>
      checks.agreement.members.some(({ live }) => live.links.keepsHearsay())
    let claimsMs = 0
    let difference = differenceNow()
    while (difference !== undefined && fleet.time < bound() + claimsMs) {
      // What was lost with a disk, and what a flipped bit claims, never arrives. Replicas that still wait for it vouch for
      // removals only later.
      if (fleet.time + POLL_MS >= bound() && isWaiting()) claimsMs = PERSISTENT_MS
      fleet.pass(POLL_MS)
      difference = differenceNow()
    }
    check(difference === undefined, property, () => {
      return `none after ${AGREE_INTERVALS} intervals\n${difference}`
    })
  }

  /** Only sometimes, because checking that the agreement lasts, and that all queues are empty, takes as long as the whole run. */
  #checkLasting(): void {
    if (new Seeded(this.#scenario.seed, 'lasting').chance(0.75)) return
    const { fleet, checks } = this
    // Gossip that was in flight at the end of the faults may bring what its writer has lost since. Then all must get it.
    const late = this.#scenario.world.faults.gossipDelay[1]
    fleet.pass(late + 2 * fleet.settings.repair.interval)
    // A late broadcast may have arrived at this moment, and be in flight to the disk or held back. And a store that was
    // opened again may have brought changes that could not be sent yet.
    const withinMs = this.#linksHeldMs + IDLE_MS + this.#holdMs
    const lasts = fleet.until(() => checks.agreement.difference() === undefined, withinMs)
    check(lasts, 'agreement', () => `it does not last\n${checks.agreement.difference()}`)
    checks.agreement.settle()
    if (this.#scenario.world.workload === 'leases') this.#checkPurged()
  }

  /** If nobody lost anything, not even what is only remembered until the next start, nobody doubts a removal (R13). */
  #checkTrusted(): void {
    const { fleet } = this
    if (this.#steps.spoiltMemory || fleet.nodes.some((node) => node.run > 1)) return
    for (const node of fleet.nodes) {
      const held = node.engine?.counters()['removalsHeldBack'] ?? 0
      check(held === 0, 'trust', () => `${node.id} held back ${held} removals`)
    }
  }

  /** Each node lists exactly those as reachable to which links lead. */
  #checkMembers(): void {
    if (this.#scenario.world.memberLists !== true) return
    const difference = (): string | undefined => this.#lists.difference(this.fleet)
    const by = this.fleet.time + this.#linksHeldMs + MEMBERS_AGREE_MS
    while (difference() !== undefined && this.fleet.time < by) this.fleet.pass(POLL_MS)
    check(difference() === undefined, 'members', () => difference() ?? '')
  }

  /** Expired items are purged when all clocks are right and agree (R12). Without a peer to agree with, they wait. */
  #checkPurged(): void {
    const { fleet, checks } = this
    if (fleet.nodes.length > 1 && checks.agreement.members.length === 1) return
    const { skew, grace, purgeInterval } = fleet.settings.expiry
    const keptMs = skew + grace + 2 * purgeInterval
    fleet.pass(TTL_MS_MAX + keptMs)
    checks.agreement.purged(keptMs)
  }
}
