/** After recovery, what has expired or was deleted must be freed on every node. */
import { gcIntervalMs } from '../../../src/core/contract/pacing.ts'
import { removeKey } from '../../../src/core/data-types/index.ts'
import { check } from '../../harness/checks/check-failure.ts'
import { PURGE_INTERVAL_MS } from '../../harness/redis-fleet.ts'
import type { RedisFleet } from '../../harness/redis-fleet.ts'
import type { SimNode } from '../../harness/sim-node.ts'
import { DAY_MS, HOUR_MS, LEASE_MS_MAX, MINUTE_MS, PODS_KEY } from '../scenario.ts'
import type { Simulation } from '../simulation.ts'
import { isRegisterKey } from '../workloads/registers.ts'
import { keysIn } from './counts.ts'

/** A lone node that has restarted trusts its clock after ten minutes, and a map with leaves collects as seldom. */
const FREED_MS = 22 * MINUTE_MS
/** The tombstone of a reset lasts seven days. In format 1, an item can stay for half as long again as a TTL of six. */
const TOMBSTONE_MS = 9 * DAY_MS

export class GarbageChecker {
  readonly #sim: Simulation
  readonly #fleet: RedisFleet

  constructor(simulation: Simulation) {
    this.#sim = simulation
    this.#fleet = simulation.fleet
  }

  /** Absent members hold back only what they can know. */
  checkWithAbsentMembers(): void {
    const { commands, peers } = this.#sim
    const fleet = this.#fleet
    const node = peers[0]!
    if (this.#sim.scenario.world.workload === 'leases') fleet.pass(LEASE_MS_MAX)
    if (commands.keys.length === 0) return
    commands.agree()
    const deadlines = commands.keys.map((key) => fleet.view(node, key).deadline)
    this.#wait(Math.max(0, ...deadlines.filter(Number.isFinite)) - fleet.now(node).wall)
    const isAbsent = (one: SimNode): boolean => one.gone && !fleet.roster.removed.has(one)
    if (!fleet.nodes.some(isAbsent)) return
    commands.send(node, 'SET early * PX 1000')
    fleet.pass(
      4 *
        Math.max(
          PURGE_INTERVAL_MS,
          gcIntervalMs({ settings: fleet.settings, members: fleet.roster.lists.of(node) }),
        ),
    )
    commands.send(node, 'SET fresh * PX 1000')
    fleet.pass(1_000)
    this.#freed(
      'a key that no absent member knows',
      ({ live }) => live.replica.siblings('fresh').length,
    )
  }

  /** Garbage collection is silent, and takes a dot for each item. Items with an expiry of their own are purged without one. */
  checkExpired(): void {
    const { causes, commands, peers } = this.#sim
    const { replica } = peers[0]!.live
    // With gaps, a record without values is kept by its timestamp, which a fast clock may have set (E11).
    if (replica.context.gapCount > 0 && causes.hadWrongClock) this.#wait(this.#datedAheadMs())
    const total = (): number =>
      replica.context.dots + [...replica.fromKey('')].filter(({ expiry }) => expiry === 0).length
    const before = total()
    const { all: mutations } = this.#fleet.mutations
    const from = mutations.length
    // A node notices with its next event that its clock was set.
    for (const node of this.#fleet.running) this.#fleet.dispatch(node, { type: 'tick' })
    const isQuiet =
      commands.isExact &&
      !this.#fleet.audit.excusesFor('recovery', {
        'after-amnesia': causes.hasAmnesia,
        'aged-tombstones': this.#fleet.time >= 5 * DAY_MS,
      })
    commands.watchers.isQuiet = isQuiet
    this.#freed('expired items', (node) => this.#expired(node))
    commands.watchers.isQuiet = false
    // A write, such as that of a shared deadline, may replace several siblings with one dot.
    const writes = mutations.slice(from).filter(({ item }) => item !== undefined)
    const merged = writes.reduce(
      (sum, { supersedes }) => sum + Math.max(0, supersedes.length - 2),
      0,
    )
    check(!isQuiet || total() + merged >= before, 'dots', () => 'items went without a dot')
  }

  checkDeleted(): void {
    const { commands, peers } = this.#sim
    const node = peers[0]!
    if (commands.keys.length === 0) return
    const registers = keysIn(node.live.replica).filter(isRegisterKey)
    while (registers.length > 0) {
      this.#fleet.write(
        node,
        registers.splice(0, 4).map((key) => ({ op: 'delete', key })),
      )
      this.#fleet.until(() => node.live.idle, MINUTE_MS)
    }
    for (const key of commands.keys) {
      commands.send(node, `DEL ${key}`)
      commands.awaitResponses()
    }
    if (node.live.replica.siblings(PODS_KEY).length > 0) {
      this.#fleet.command(node, (txn) => removeKey(txn, PODS_KEY))
      this.#fleet.until(() => node.live.idle, MINUTE_MS)
    }
    commands.agree()
    if (node.live.replica.size > 0) this.#wait(TOMBSTONE_MS + this.#datedAheadMs())
    this.#freed('items of deleted keys', ({ live }) => live.replica.size)
    this.#freed('indexes of deleted keys', ({ live }) => live.replica.orders.byPrefix.size)
    this.#freed('bytes of deleted keys', ({ live }) => live.replica.bytes)
  }

  /** How much later than usual an item may be freed. */
  #datedAheadMs(): number {
    const { hadWrongClock, clockErrorMs } = this.#sim.causes
    const { audit, mutations, nodes } = this.#fleet
    if (!audit.excusesFor('recovery', { 'dated-ahead': hadWrongClock })) return 0
    // A clock that runs fast also gains during a suspend, which `clockErrorMs` does not count.
    return Math.max(clockErrorMs, ...nodes.map((node) => mutations.aheadMs(node)))
  }

  #expired(node: SimNode): number {
    return node.live.itemsExpired(this.#fleet.now(node).wall)
  }

  #wait(ms: number): void {
    const { faults, commands } = this.#sim
    // Counters are exact only if their nodes run in the days after a reset: they repeat it hourly.
    if (ms > DAY_MS) {
      faults.suspendAll(2 * HOUR_MS)
      this.#fleet.pass(3_000)
      commands.agree()
    }
    if (ms >= MINUTE_MS) faults.suspendAll(ms)
    else if (ms > 0) this.#fleet.pass(ms)
    commands.judge()
  }

  #freed(what: string, count: (node: SimNode) => number): void {
    this.#sim.eventually('not freed', FREED_MS, () => {
      const counts = this.#fleet.running.map(count)
      return counts.some((one) => one > 0) ? `${what}: ${counts.join(', ')}` : undefined
    })
    this.#sim.commands.judge()
  }
}
