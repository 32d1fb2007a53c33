/** Runs a scenario. The checkers watch safety at every event; `recovery.ts` then demands liveness. */
import { toBinaryString } from '../../src/core/dots/bytes.ts'
import { Change } from '../../src/core/map/change.ts'
import { EMPTY_HISTORY } from '../../src/core/map/records/record-layout.ts'
import { encodeBatch } from '../../src/core/map/records/records.ts'
import { Replica } from '../../src/core/map/replica.ts'
import type { AuditCounts } from '../harness/checks/audit.ts'
import { check } from '../harness/checks/check-failure.ts'
import { increment } from '../../src/core/data-types/index.ts'
import { DAY_MS, History } from '../harness/history.ts'
import { START_WALL_MS } from '../harness/sim-node.ts'
import { quickHash } from '../harness/quick-hash.ts'
import { Seeded } from '../harness/seeded.ts'
import { isLeaf } from '../harness/sim-network.ts'
import type { SimNode } from '../harness/sim-node.ts'
import { Coverage } from './coverage.ts'
import { Recovery } from './recovery.ts'
import { PODS_KEY, POISON, POISONED_KEY, describeStep, membersOf, MINUTE_MS } from './scenario.ts'
import type { Step } from './scenario.ts'
import { Simulation } from './simulation.ts'
import { keyOf } from './workloads/registers.ts'

export interface RunResult {
  simulatedMs: number
  events: number
  /** What has happened in the run; see `coverage.ts`. */
  features: string[]
  /** Of every event and every byte. */
  hash: string
  audit: AuditCounts
}

export class Run extends Simulation {
  /** Throws a `CheckFailure` if a property is violated. */
  run(): RunResult {
    const { fleet, scenario } = this
    const coverage = new Coverage(fleet, scenario.world)
    this.#form()
    fleet.audit.areFaultsOn = true
    // Some steps take time of their own, which delays all later ones.
    let at = 0
    for (const step of scenario.steps) {
      if (step.at > at || scenario.world.isLegacy === true) fleet.pass(step.at - at)
      at = step.at
      fleet.note(() => `** ${describeStep(step)}`)
      this.#execute(step)
      this.commands.judge()
    }
    fleet.pass(Math.max(scenario.world.endMs - at, 0))
    new Recovery(this).run()
    return {
      simulatedMs: fleet.time,
      events: fleet.events,
      features: coverage.features(),
      hash: fleet.hash(),
      audit: fleet.audit.counts,
    }
  }

  #execute(step: Step): void {
    const { nodes } = this.fleet
    if (step.do === 'write') this.registers.write(step.id, nodes[step.node]!, step.ops)
    else if (step.do === 'read') this.registers.read(step.id, nodes[step.node]!, step.key)
    else if (step.do === 'command') this.commands.send(nodes[step.node]!, step.line)
    else if (step.do === 'churn') this.commands.churn(nodes[step.node]!, step.counters)
    else if (step.do === 'probe') this.probes.ask(step.probe, nodes[step.node]!, nodes[step.other]!)
    else if (step.do === 'boundedRead') this.probes.read(nodes[step.node]!, step.staleMs)
    else if (step.do === 'session')
      this.sessions.visit(step.session, nodes[step.node]!, step.isAtLimit)
    else if (step.do === 'expect') this.commands.expect(step.key, step.value)
    else if (step.do === 'expectFreed') this.commands.expectFreed(nodes[step.node]!)
    else if (step.do === 'expectTraffic') this.#expectTraffic(step.ms, step.bytesMax)
    else this.faults.inject(step)
  }

  #expectTraffic(ms: number, bytesMax: number): void {
    const { network } = this.fleet
    const before = network.bytes
    this.fleet.pass(ms)
    const bytes = network.bytes - before
    check(bytes <= bytesMax, 'traffic', () => `${bytes} bytes in ${ms} ms, above ${bytesMax}`)
  }

  #form(): void {
    const { fleet } = this
    const { world, seed } = this.scenario
    const random = new Seeded(seed, 'begin')
    const members = membersOf(world)
    const present = fleet.nodes.filter(
      ({ index }) => index < members - world.joiners || index >= members,
    )
    if (world.closedActors > 0 || (world.departedPods ?? 0) > 0) this.#addHistory(random, present)
    for (const node of fleet.nodes) node.wallAhead = random.int(-world.skewMs, world.skewMs)
    for (const leaf of present.filter(isLeaf))
      leaf.member = present[leaf.index % (members - world.joiners)]
    this.causes.clockErrorMs = world.skewMs
    if (world.kinds.includes(POISON)) fleet.poisonedKey = keyOf(POISONED_KEY)
    for (const node of fleet.nodes) node.pullsInParts = world.pullsInParts === true
    if (world.isFormed) {
      fleet.form(present)
      this.eventuallyAll(
        'formation',
        MINUTE_MS,
        present,
        ({ live }) => live.meta.completeAsOf > 0 && live.idle,
      )
    }
    fleet.faults = { ...world.faults }
    if (!world.isFormed) fleet.found(present)
    this.order.commits.notKept = 0
    this.completeness.hasSeenSyncing = false
  }

  /** An old fleet: all replicas have seen the same actors. Only the departed pods among them have left items. */
  #addHistory(random: Seeded, nodes: readonly SimNode[]): void {
    const change = new Change(new Replica(quickHash))
    for (let i = 0; i < this.scenario.world.closedActors; i++) {
      const actor = toBinaryString(random.bytes(16))
      const head = random.int(1, 9)
      change.markSeen(actor, 1, head)
      this.checks.facts.close(actor, head)
    }
    const history = new History({ hash: quickHash, random, beginsAt: START_WALL_MS - 30 * DAY_MS })
    for (let pod = 0; pod < (this.scenario.world.departedPods ?? 0); pod++) {
      const item = history.write(history.start(), (txn) => increment(txn, PODS_KEY, 1n)).deltas[0]!
        .item!
      change.add(item)
      this.checks.facts.executed(
        Object.assign(this.checks.facts.add(item), { item, acknowledged: true }),
      )
    }
    // A store of data format 1 cannot tell a lone member that the other writers have left.
    const meta = {
      completeAsOf: 1,
      clock: 0,
      lossAt: 0,
      ...(this.scenario.world.nodes === 1 && { history: EMPTY_HISTORY }),
    }
    const batch = encodeBatch(change, meta, quickHash)
    for (const node of nodes) {
      node.disk.write(batch)
      node.disk.sync()
    }
    this.causes.strike()
  }
}
