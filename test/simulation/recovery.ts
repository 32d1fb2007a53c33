/**
 * The liveness phase of a run. All faults end. Then, in bounded time and bytes, the fleet must
 * converge, every verdict must turn positive, traffic must return to idle, and garbage must go.
 */
import { isTombstone } from '../../src/core/data-types/counter/item-state.ts'
import type { ActorId } from '../../src/core/dots/bytes.ts'
import { estimateItemBytes } from '../../src/core/items/item.ts'
import { PERSISTENT_DIFFERENCE_MS } from '../../src/core/peers/peer.ts'
import { DIVERGED_MS } from '../../src/core/readers/divergence.ts'
import type { Completeness } from '../../src/core/self/completeness.ts'
import { holdBackTimeoutMs } from '../../src/core/contract/settings.ts'
import { check } from '../harness/checks/check-failure.ts'
import { differenceBeside } from '../harness/checks/poison.ts'
import { RepairCostWatch } from '../harness/checks/repair-cost.ts'
import { SETTINGS } from '../harness/fleet-options.ts'
import { PURGE_INTERVAL_MS, holdTheSame } from '../harness/redis-fleet.ts'
import type { RedisFleet } from '../harness/redis-fleet.ts'
import { isLeaf } from '../harness/sim-network.ts'
import type { SimNode } from '../harness/sim-node.ts'
import { GarbageChecker } from './checkers/garbage.ts'
import { MINUTE_MS, PATIENT_MS, intervalOf, put, remove } from './scenario.ts'
import type { FaultKind, World } from './scenario.ts'
import type { Simulation } from './simulation.ts'

/** Repair intervals until all agree. Most fleets need two; the rest wait for a backoff of up to 45 s. */
const AGREE_INTERVALS = 16
/** Longer than every timer of anti-entropy, and than a reader needs to report its divergence. */
const SETTLE_MS = 2 * DIVERGED_MS
/** Longer than a message takes on the slowest link. */
const IN_FLIGHT_MS = 30_000
/** What one direction of an idle link may carry in an interval: a few digests. */
const IDLE_BYTES = 600

/** Faults within all bounds of docs/concepts/order.md, under which no node may ever leave order. */
const ORDINARY: ReadonlySet<FaultKind> = new Set<FaultKind>([
  'loss',
  'duplication',
  'partition',
  'restart',
  'flapping',
])

export class Recovery {
  readonly #sim: Simulation
  readonly #fleet: RedisFleet
  readonly #world: World

  constructor(simulation: Simulation) {
    this.#sim = simulation
    this.#fleet = simulation.fleet
    this.#world = simulation.scenario.world
  }

  run(): void {
    const { faults } = this.#sim
    faults.end()
    const poison = this.#fleet.poisonedKey !== undefined
    if (faults.hasMemoryLimits && !this.#fleet.audit.excusesFor('recovery', { poison }))
      this.#checkFullMaps()
    faults.endMemoryLimits()
    this.#checkPoison()
    if (this.#world.workload === 'batches') this.#checkOrderUnderLoad()
    this.#checkAgreement()
    if (this.#world.isLegacy === true) return
    this.#refound()
    // A reader reports no divergence from a member that is cut off (L8).
    if (this.#world.readers > 0) this.#removeDeparted()
    this.#checkReaders()
    const garbage = new GarbageChecker(this.#sim)
    garbage.checkWithAbsentMembers()
    this.#removeDeparted()
    this.#checkVerdicts()
    garbage.checkExpired()
    this.#checkIdle(4 * intervalOf(this.#world))
    garbage.checkDeleted()
  }

  /** The bound for convergence from now on. */
  get #agreeMs(): number {
    const { network, time, nodes, settings } = this.#fleet
    const { bytesPerSecond } = settings.repair
    const redialMs = Math.max(network.heldUntil - time, 0)
    const transferMs = Math.ceil(
      (this.#sim.checks.itemBytes * nodes.length * 1_000) / bytesPerSecond,
    )
    return (
      redialMs +
      this.#holdMs +
      transferMs +
      AGREE_INTERVALS * Math.max(intervalOf(this.#world), 5_000)
    )
  }

  /** A held removal goes from replica to replica if only one of them is its witness (R13). */
  get #holdMs(): number {
    const { nodes, settings } = this.#fleet
    return this.#sim.causes.hasRecentAmnesia
      ? nodes.length * (settings.repair.removalHold + MINUTE_MS)
      : 0
  }

  /** A full map pulls nothing again and again, and tombstones leave room for live data. */
  #checkFullMaps(): void {
    const fleet = this.#fleet
    const isFull = ({ live }: SimNode): boolean => live.replica.memory.itemsLeftOut > 0
    fleet.pass(IN_FLIGHT_MS)
    if (!fleet.running.some(isFull)) return
    fleet.pass(this.#agreeMs)
    const liveBytes = Math.max(
      ...fleet.running.map(({ live: { replica } }) => replica.bytes - replica.tombstones.bytes),
    )
    // A tombstone is stored before it can be evicted.
    const items = fleet.running.flatMap(({ live }) => [...live.replica.fromKey('')])
    const needed = Math.max(2 * liveBytes, ...items.filter(isTombstone).map(estimateItemBytes))
    const hasRoom = fleet.running.every(({ live }) => live.replica.memory.capacity > needed)
    const syncing = fleet.running.filter((node) => this.#stateOf(node) === 'syncing')
    // Evicting a tombstone is a write, so a reader needs room for all that its member has.
    const isSmallReader = ({ role, live, member }: SimNode): boolean =>
      role === 'reader' && live.replica.memory.capacity < (member?.engine?.replica.bytes ?? 0)
    const isExcused = (): boolean =>
      fleet.audit.excusesFor('recovery', {
        'memory-full': !hasRoom || syncing.every(isSmallReader),
        'no-complete-copy': this.#hasNoCompleteCopy,
      })
    if (syncing.length > 0 && !isExcused()) {
      this.#sim.eventuallyAll(
        'first sync beside tombstones',
        SETTLE_MS,
        fleet.running,
        (node) => this.#stateOf(node) !== 'syncing',
      )
    }
    this.#checkIdle(6 * MINUTE_MS, 'idle when full')
  }

  /** An item that nobody can decode blocks nothing after it (R16). */
  #checkPoison(): void {
    const key = this.#fleet.poisonedKey
    if (key === undefined) return
    this.#sim.eventually('poison', this.#agreeMs + PERSISTENT_DIFFERENCE_MS, () =>
      differenceBeside(key, this.#sim.checks),
    )
    this.#fleet.poisonedKey = undefined
  }

  /** Order returns while writes go on (O9). */
  #checkOrderUnderLoad(): void {
    const { causes, registers, peers } = this.#sim
    const { audit, mutations, random } = this.#fleet
    const isLost = (actor: ActorId): boolean =>
      audit.excusesFor('recovery', {
        ...mutations.excusesOfActor(actor),
        'lost-disk': [...causes.lostDisks].some((one) => mutations.actorsOf(one).includes(actor)),
      })
    const isInOrder = ({ live: { replica } }: SimNode): boolean =>
      replica.watermarks.isOrderGuaranteed ||
      (replica.watermarks.verdict === 'catching-up' &&
        replica.watermarks.state.isVerified &&
        replica.watermarks.outOfOrderActors.every(isLost))
    this.#sim.eventually('return to order', this.#agreeMs, () => {
      for (let i = 0; i < 4; i++) {
        registers.write(-this.#fleet.time, random.pick(peers), [
          put(random.int(1, 4), 8),
          remove(random.int(5, 8)),
        ])
        this.#fleet.pass(random.int(1, 200))
      }
      const late = peers.find((node) => !isInOrder(node))
      const excuses = {
        'no-complete-copy': this.#hasNoCompleteCopy,
        'lone-survivor': peers.length === 1,
      }
      return late && !audit.excusesFor('recovery', excuses) ? late.id : undefined
    })
  }

  #checkAgreement(): void {
    const { checks } = this.#sim
    const cost = new RepairCostWatch(this.#fleet, checks, this.#sim.sessions)
    const agree = (): void =>
      this.#sim.eventually('agreement', this.#agreeMs, () => checks.agreement.difference())
    const [promptBy, mayHold] = [this.#fleet.time + this.#agreeMs - this.#holdMs, this.#holdMs > 0]
    agree()
    this.#fleet.audit.excusesFor('recovery', {
      'unproven-deletes': mayHold && this.#fleet.time > promptBy,
    })
    cost.check()
    // Late gossip can still bring what its writer has lost since.
    this.#fleet.pass(this.#world.faults.gossipDelay[1])
    agree()
    checks.agreement.settle()
  }

  #removeDeparted(): void {
    for (const node of this.#fleet.peers) if (!node.isOn) this.#fleet.roster.remove(node)
  }

  /** If every complete copy was lost, the operator declares one complete (N1). */
  #refound(): void {
    const { peers, causes } = this.#sim
    if (causes.lostDisks.size === 0 && this.#world.isFormed) return
    this.#sim.eventually('refounding', SETTLE_MS, () => {
      if (peers.some((node) => this.#stateOf(node) !== 'syncing')) return undefined
      // It would refuse the declaration, and forget it when its store is opened again.
      if (peers[0]!.live.storeFailed !== undefined) return 'the store has failed'
      this.#fleet.audit.excusesFor('recovery', { 'no-complete-copy': true })
      this.#fleet.ask(peers[0]!, (id) => ({ type: 'found', id, isRepeated: true }))
      return 'no copy is complete'
    })
  }

  /** A reader equals its member, or reports that it has diverged and is equal after a resync (L8). */
  #checkReaders(): void {
    const fleet = this.#fleet
    const { readers } = fleet
    const isEqual = (reader: SimNode): boolean => holdTheSame(reader, reader.member!)
    const ms = this.#agreeMs + SETTLE_MS
    // A write that the members have lost makes a reader differ only once it is neither held back nor waits for a commit.
    this.#sim.eventuallyAll(
      'held back for ever',
      ms + holdBackTimeoutMs(fleet.settings),
      readers,
      (one) => one.live.idle && one.live.status(fleet.now(one)).order.waitingWrites === 0,
    )
    this.#sim.eventuallyAll(
      'equal or diverged',
      ms,
      readers,
      (one) => isEqual(one) || one.live.divergence !== undefined,
    )
    for (const reader of readers) {
      if (fleet.audit.excusesFor('recovery', { 'reader-diverged': !isEqual(reader) }))
        this.#sim.faults.resync(reader)
    }
    this.#sim.eventuallyAll('equal after resync', ms, readers, isEqual)
  }

  /** Nothing is wrong any more, so no node may say that something is. */
  #checkVerdicts(): void {
    const [sim, fleet, ms] = [this.#sim, this.#fleet, this.#agreeMs + SETTLE_MS]
    const { running } = fleet
    sim.eventually('members', this.#agreeMs, () => fleet.roster.lists.difference(fleet))
    sim.eventuallyAll('never complete', ms, running, (node) => this.#stateOf(node) === 'complete')
    // A write that still waits for a lost one ends the order when `order.wait` is over.
    const keepsOrder = (node: SimNode): boolean =>
      node.live.replica.watermarks.isOrderGuaranteed &&
      node.live.status(fleet.now(node)).order.waitingWrites === 0
    sim.eventuallyAll('never kept', ms, running, keepsOrder)
    sim.eventuallyAll(
      'lasting alarm',
      ms,
      running,
      ({ live }) =>
        live.lossAt === 0 && live.divergence === undefined && live.doubts().removals === 0,
    )
    const node = fleet.random.pick(sim.peers)
    sim.eventually('never converged', this.#agreeMs, () => {
      const asked = sim.probes.converge.askFleet(node, IN_FLIGHT_MS)
      fleet.until(() => asked.fleetResult !== undefined, 2 * IN_FLIGHT_MS)
      // The core answers for the daemons that it reaches, and a link may still wait for its redial.
      const { converged = false, count = 0 } = asked.fleetResult ?? {}
      return converged && count >= sim.peers.length ? undefined : JSON.stringify(asked.fleetResult)
    })
    const dot = node.live.replica.watermarks.lastDot
    if (dot !== undefined && sim.peers.length > 1) {
      const id = sim.probes.confirm(node, dot)
      sim.eventuallyAll('never confirmed', IN_FLIGHT_MS, [node], () => sim.probes.isConfirmed(id))
    }
    const last = running.at(-1)!
    for (const next of [node, last])
      sim.eventually('session never served', this.#agreeMs, () => {
        sim.sessions.visit(0, next)
        fleet.until(() => sim.sessions.nodeOf(0) === next, IN_FLIGHT_MS)
        return sim.sessions.nodeOf(0) === next ? undefined : next.id
      })
    check(
      sim.order.commits.notKept === 0 ||
        fleet.audit.excusesFor('recovery', { 'may-catch-up': !this.#isOrdinary }),
      'order given up',
      () => 'within all bounds',
    )
  }

  get #isOrdinary(): boolean {
    const { isFormed, kinds, sizes, settings, endMs, closedActors, departedPods = 0 } = this.#world
    const isPatient = holdBackTimeoutMs(settings) === PATIENT_MS && endMs < PATIENT_MS / 2
    const isAtomic = sizes.atomic === undefined && this.#world.pullsInParts !== true
    const isFast = settings.repair.bytesPerSecond === SETTINGS.repair.bytesPerSecond
    // A founder that restarts or withdraws its claim may repeat its first sync, which is not atomic.
    const hasOneSync =
      isFormed && this.#fleet.nodes[0]!.run === 1 && !this.#sim.completeness.hasSeenSyncing
    return (
      hasOneSync &&
      isPatient &&
      isAtomic &&
      isFast &&
      closedActors + departedPods === 0 &&
      kinds.every((kind) => ORDINARY.has(kind))
    )
  }

  /** In one of the next windows of `ms`, nobody writes without cause, and the links carry no more than digests take. */
  #checkIdle(ms: number, property = 'idle'): void {
    const { network, running, sizes } = this.#fleet
    const countDots = (): number =>
      Math.max(...running.map(({ live }) => live.replica.context.dots))
    const intervals = ms / Math.min(this.#fleet.settings.repair.interval, PURGE_INTERVAL_MS)
    this.#sim.eventually(property, SETTLE_MS, () => {
      const [before, dotsBefore] = [network.bytes, countDots()]
      this.#fleet.pass(ms)
      const dots = countDots() - dotsBefore
      if (dots > 0) return `${dots} new dots`
      const directions = running.reduce((sum, node) => sum + network.peersOf(node).length, 0)
      const bytes = Math.round((network.bytes - before) / intervals / directions)
      // A replica that is out of order also requests the watermarks with each comparison (O9). The
      // digest of a diverged reader always differs, so only a pull shows whether there is news.
      const pulling = running.filter(
        ({ live }) => !live.replica.watermarks.isOrderGuaranteed || live.divergence !== undefined,
      )
      const summaries = pulling.map(({ live: { replica } }) =>
        replica.context.actors > sizes.actorsInline ? replica.context.bucketHashes().length : 0,
      )
      // One with gaps also asks for those, on a timer of its own.
      const requests = pulling.some(({ live }) => live.replica.context.gapCount > 0) ? 2 : 1
      const requestBytes =
        pulling.length === 0 ? 0 : requests * (IDLE_BYTES + Math.max(...summaries))
      const isIdle =
        directions === 0 ||
        bytes <= IDLE_BYTES ||
        this.#fleet.audit.excusesFor('recovery', {
          'repeated-comparison': bytes <= IDLE_BYTES + requestBytes,
        })
      return isIdle ? undefined : `${bytes} bytes for each direction and interval`
    })
  }

  get #hasNoCompleteCopy(): boolean {
    const { causes, peers } = this.#sim
    return (
      causes.lostDisks.size > 0 &&
      peers.every((node) => isLeaf(node) || this.#stateOf(node) === 'syncing')
    )
  }

  #stateOf(node: SimNode): Completeness['state'] {
    return node.live.completeness(this.#fleet.now(node)).state
  }
}
