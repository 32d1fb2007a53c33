/** The fleet of a scenario, with its clients, its fault injector and every checker. */
import { check } from '../harness/checks/check-failure.ts'
import type { OrderOracle } from '../harness/checks/order.ts'
import { ShownTypes } from '../harness/checks/shown-types.ts'
import { ShownValues } from '../harness/checks/shown-values.ts'
import { FleetChecks } from '../harness/fleet-checks.ts'
import { RedisFleet } from '../harness/redis-fleet.ts'
import type { SimNode } from '../harness/sim-node.ts'
import { Causes } from './causes.ts'
import { AlarmChecker } from './checkers/alarms.ts'
import { CatchingUpChecker } from './checkers/catching-up.ts'
import { CompletenessChecker } from './checkers/completeness.ts'
import { FastClockChecker } from './checkers/fast-clock.ts'
import { ReaderChecker } from './checkers/readers.ts'
import { TimeoutChecker } from './checkers/timeouts.ts'
import { FaultInjector } from './faults.ts'
import type { Scenario } from './scenario.ts'
import { topologyOf } from './topology.ts'
import { CommandClients } from './workloads/commands.ts'
import { Probes } from './workloads/probes.ts'
import { RegisterClients } from './workloads/registers.ts'
import { Sessions } from './workloads/sessions.ts'

export class Simulation {
  readonly scenario: Scenario
  readonly fleet: RedisFleet
  readonly causes: Causes
  readonly checks: FleetChecks
  readonly order: OrderOracle
  readonly completeness: CompletenessChecker
  readonly registers: RegisterClients
  readonly commands: CommandClients
  readonly probes: Probes
  readonly sessions: Sessions
  readonly faults: FaultInjector

  constructor(scenario: Scenario, trace = false) {
    const { seed, world } = scenario
    const { nodes, writers, readers, settings, sizes, isLegacy = false } = world
    const shape = { seed, nodes, readers, sizes }
    const options = {
      settings,
      isLegacy,
      topology: topologyOf(world, seed),
      ...(writers !== undefined && { writers }),
      ...(world.forgetAfterMs !== undefined && { forgetAfterMs: world.forgetAfterMs }),
      ...(world.spillChance !== undefined && { spillChance: world.spillChance }),
    }
    const fleet = new RedisFleet(shape, trace, options)
    this.scenario = scenario
    this.fleet = fleet
    this.causes = new Causes(fleet)
    this.order = fleet.order
    this.checks = new FleetChecks(fleet)
    this.completeness = new CompletenessChecker(fleet, this.causes, world)
    this.registers = new RegisterClients(fleet, this.causes)
    this.commands = new CommandClients(fleet, this.causes)
    this.probes = new Probes(fleet)
    const timeouts = new TimeoutChecker(fleet, this.causes)
    this.sessions = new Sessions(fleet, this.causes, timeouts)
    this.faults = new FaultInjector(this)
    fleet.observers.push(
      this.causes,
      this.faults,
      timeouts,
      new AlarmChecker(fleet, this.causes, timeouts),
      new CatchingUpChecker(fleet, this.causes, world),
      this.completeness,
      new ShownValues(fleet),
      new ShownTypes(fleet),
      new ReaderChecker(fleet),
      new FastClockChecker(fleet, this.causes),
      this.commands,
      this.probes,
      this.sessions,
    )
  }

  /** The members and writing leaves that must converge. */
  get peers(): SimNode[] {
    return this.checks.agreement.members
  }

  /** Lets time pass until `problem` returns nothing, and fails if that takes longer than `ms`. */
  eventually(property: string, ms: number, problem: () => string | undefined): void {
    const begin = this.fleet.time
    for (let found = problem(); found !== undefined; found = problem()) {
      const waited = this.fleet.time - begin
      check(waited < ms, property, () => `after ${waited} ms: ${found}`)
      this.fleet.pass(Math.ceil(250 + waited / 20))
    }
  }

  /** Waits until a condition holds for each of some nodes. */
  eventuallyAll(
    property: string,
    ms: number,
    nodes: readonly SimNode[],
    holds: (node: SimNode) => boolean,
  ): void {
    this.eventually(property, ms, () => nodes.find((node) => !holds(node))?.id)
  }
}
