/** Injects the faults of networks, processes, clocks and memory limits. A step that is impossible is skipped. */
import type { CoreEffect, CoreEvent } from '../../src/core/contract/events.ts'
import type { FleetChecks } from '../harness/fleet-checks.ts'
import type { Observer } from '../harness/fleet-options.ts'
import type { RedisFleet } from '../harness/redis-fleet.ts'
import { isLeaf } from '../harness/sim-network.ts'
import type { SimNode } from '../harness/sim-node.ts'
import type { Causes } from './causes.ts'
import type { CompletenessChecker } from './checkers/completeness.ts'
import { pullUnderWay } from './coverage.ts'
import { DamageInjector } from './damage.ts'
import type { Damage, Fault, Scenario } from './scenario.ts'
import type { CommandClients } from './workloads/commands.ts'

interface Parts {
  scenario: Scenario
  fleet: RedisFleet
  causes: Causes
  checks: FleetChecks
  commands: CommandClients
  completeness: CompletenessChecker
}

export class FaultInjector implements Observer {
  readonly #parts: Parts
  readonly #fleet: RedisFleet
  readonly #damage: DamageInjector
  /** How many partitions separate each pair of nodes. */
  readonly #partitions = new Map<string, number>()
  /** Memory limits, which outlast restarts. */
  readonly #limits = new Map<SimNode, number>()
  /** Readers that the operator has asked to resync. */
  readonly #resyncing = new Set<SimNode>()
  readonly #wakes: (() => void)[] = []
  #hasEnded = false

  constructor(parts: Parts) {
    this.#parts = parts
    this.#fleet = parts.fleet
    this.#damage = new DamageInjector(parts, {
      crash: (node, isClean) => this.#stop(node, isClean),
      later: (ms, act) => this.#later(ms, act),
    })
  }

  get hasMemoryLimits(): boolean {
    return [...this.#limits.values()].some(Number.isFinite)
  }

  started(node: SimNode): void {
    const { logBytes } = this.#parts.scenario.world
    if (logBytes !== undefined)
      Object.defineProperty(node.live.replica.memory.plan, 'log', { value: logBytes })
    setLimit(node, this.#limits.get(node) ?? Infinity)
    this.#damage.started(node)
  }

  inject(step: (Fault | Damage) & { id: number }): void {
    const fleet = this.#fleet
    const { nodes } = fleet
    const node = nodes['node' in step ? step.node : 0]!
    switch (step.do) {
      case 'rates':
        return void Object.assign(fleet.faults, step.faults)
      case 'throttle':
        return void (node.bandwidth = step.bandwidth)
      case 'partition':
        return this.#partition(step.side, step.ms)
      case 'only':
        this.#heal()
        return nodes.forEach((one) => step.online.includes(one.index) || fleet.split([one]))
      case 'heal':
        return this.#heal()
      case 'move':
        return fleet.move(node, nodes[step.member ?? -1])
      case 'deafen':
        return fleet.deafen(nodes[step.from]!, nodes[step.to]!)
      case 'drop':
        return fleet.drop(nodes[step.a]!, nodes[step.b]!)
      case 'flap':
        return this.#repeat(step.times, step.everyMs, () =>
          fleet.drop(nodes[step.a]!, nodes[step.b]!),
        )
      case 'corrupt':
        node.corrupts = { only: step.only, chance: step.chance }
        return this.#later(step.ms, () => (node.corrupts = undefined))
      case 'ahead':
        node.ahead = true
        return this.#later(step.ms, () => (node.ahead = false))
      case 'crash':
      case 'restart':
        return this.#restart(node, step.downMs, step.do === 'restart')
      case 'crashLoop':
        return this.#repeat(step.times, step.upMs + step.downMs, () =>
          this.#restart(node, step.downMs),
        )
      case 'restartAll':
        return nodes.forEach((one) => this.#restart(one, step.downMs))
      case 'restartInPull':
        return this.#restartInPull(step)
      case 'start':
      case 'join':
        return this.#start(node)
      case 'leave':
        return this.#leave(node)
      case 'remove':
        return node.gone ? fleet.roster.remove(node) : undefined
      case 'forget':
        return this.#forget(node, step.by)
      case 'pause':
        fleet.stop(node)
        return this.#later(step.ms, () => fleet.resume(node))
      case 'sleep':
        return this.#sleep(node, step.ms)
      case 'suspendAll':
        return this.suspendAll(step.ms)
      case 'clockJump':
        this.#noteClockError(Math.abs(node.wallAhead + step.ms))
        return void (node.wallAhead += step.ms)
      case 'clockRate':
        this.#noteClockError(this.#parts.causes.clockErrorMs + Math.abs(step.rate - 1) * step.ms)
        node.clockRate(step.rate, fleet.time)
        return this.#later(step.ms, () => node.clockRate(1, fleet.time))
      case 'diskFull':
        node.disk.full = true
        return this.#later(step.ms, () => (node.disk.full = false))
      case 'limitMemory':
        return this.#limitMemory(node, step.bytes)
      case 'shrinkMaps':
        return nodes.forEach((one) => setLimit(one, step.bytes))
      case 'loseLogs':
      case 'dropItems':
      case 'resync':
      case 'copyDisk':
        this.#parts.commands.copied(this.#fleet.nodes[step.node]!)
        return this.#damage.inject(step)
      case 'restoreDisk':
        this.#parts.commands.restoringCopy()
        return this.#damage.inject(step)
      case 'wipeDisk':
      case 'putBack':
      case 'loseItems':
      case 'flipContext':
      case 'damage':
        return this.#damage.inject(step)
    }
  }

  /** Ends all faults but the memory limits. */
  end(): void {
    const fleet = this.#fleet
    this.#hasEnded = true
    fleet.audit.areFaultsOn = false
    this.#parts.commands.allowCollection()
    for (const wake of this.#wakes) wake()
    this.#damage.end()
    for (const node of fleet.nodes) node.bandwidth = Infinity
    fleet.heal()
    for (const node of fleet.running) {
      if (isLeaf(node) && node.member?.isOn !== true) fleet.move(node, fleet.running[0])
    }
  }

  endMemoryLimits(): void {
    for (const node of this.#limits.keys()) this.#limitMemory(node, Infinity)
  }

  /** Like an operator, asks again while the answer is that the member cannot be reached. */
  resync(reader: SimNode): void {
    this.#resyncing.add(reader)
    this.#damage.inject({ id: 0, do: 'resync', node: reader.index })
  }

  after(node: SimNode, _event: CoreEvent, effects: readonly CoreEffect[]): void {
    if (this.#resyncing.has(node) && effects.some(isResyncWithoutMember))
      this.#fleet.schedule(1_000, () => this.resync(node))
  }

  suspendAll(ms: number): void {
    const fleet = this.#fleet
    this.#parts.commands.awaitResponses()
    fleet.suspend(ms)
  }

  #later(ms: number, act: () => void): void {
    if (ms === Infinity) return
    const fleet = this.#fleet
    const run = (): void => {
      // A node that started during a suspension would have to be simulated for days.
      if (fleet.time < fleet.suspendedUntil)
        fleet.schedule(fleet.suspendedUntil - fleet.time + 1, run)
      else if (!this.#hasEnded) act()
    }
    fleet.schedule(ms, run)
  }

  #repeat(times: number, everyMs: number, act: () => void): void {
    act()
    if (times > 1) this.#later(everyMs, () => this.#repeat(times - 1, everyMs, act))
  }

  #partition(side: readonly number[], ms: number): void {
    const { nodes } = this.#fleet
    const across = nodes.flatMap((a) =>
      nodes
        .filter((b) => side.includes(a.index) && !side.includes(b.index))
        .map((b) => [a, b] as const),
    )
    for (const [a, b] of across) {
      const name = `${a.index} ${b.index}`
      this.#partitions.set(name, (this.#partitions.get(name) ?? 0) + 1)
      this.#fleet.partition(a, b)
    }
    this.#later(ms, () => {
      for (const [a, b] of across) {
        const name = `${a.index} ${b.index}`
        const left = Math.max((this.#partitions.get(name) ?? 0) - 1, 0)
        this.#partitions.set(name, left)
        if (left === 0) this.#fleet.connect(a, b)
      }
    })
  }

  #heal(): void {
    this.#partitions.clear()
    this.#fleet.network.heal()
  }

  #stop(node: SimNode, isClean = false): void {
    if (!node.isOn) return
    const { commands } = this.#parts
    this.#fleet.crash(
      node,
      commands.batchBeforeCommand(node) ?? (isClean ? node.disk.batches : undefined),
    )
    commands.crashed(node)
  }

  #start(node: SimNode): void {
    if (!node.gone) this.#fleet.restart(node)
  }

  #restart(node: SimNode, downMs: number, isClean = false): void {
    if (!node.isOn) return
    this.#stop(node, isClean)
    this.#later(downMs, () => this.#start(node))
  }

  #restartInPull({ chunks, isClean, downMs }: Fault & { do: 'restartInPull' }): void {
    const commits = this.#fleet.nodes.map(() => 0)
    this.#fleet.observers.push({
      committed: (node) => {
        if (pullUnderWay(node) === undefined || ++commits[node.index]! !== chunks) return
        this.#later(1, () => this.#restart(node, downMs, isClean))
      },
    })
  }

  /** At least one member stays. */
  #leave(node: SimNode): void {
    const stays = (other: SimNode): boolean =>
      other !== node && !isLeaf(other) && !other.gone && other.run > 0
    if (node.gone || !this.#fleet.nodes.some(stays)) return
    node.gone = true
    this.#stop(node)
    this.#parts.causes.lostDisks.add(node)
    this.#parts.checks.diskLost(node)
  }

  #forget(node: SimNode, by: readonly number[]): void {
    const fleet = this.#fleet
    for (const other of fleet.running) {
      if (other === node || !by.includes(other.index)) continue
      this.#parts.causes.forgetting.add(other)
      this.#parts.causes.forgotten.add(node)
      fleet.roster.lists.of(other).forget(node.id, fleet.now(other))
      fleet.dispatch(other, { type: 'tick' })
    }
  }

  #sleep(node: SimNode, ms: number): void {
    const fleet = this.#fleet
    if (!node.awake) return
    fleet.stop(node)
    node.sleeps(fleet.time)
    const { stopped } = node
    const [since, { wall }] = [fleet.time, fleet.now(node)]
    const wake = (): void => {
      if (node.stopped !== stopped) return
      node.wakes(fleet.time)
      if (Math.abs(fleet.now(node).wall - wall) < 1_000)
        this.#parts.completeness.sleptUnseen(node, since)
      // A client may come before any event.
      this.#parts.completeness.check(node)
      fleet.resume(node)
    }
    this.#wakes.push(wake)
    this.#later(ms, wake)
  }

  #noteClockError(ms: number): void {
    const { causes, commands } = this.#parts
    causes.clockErrorMs = Math.max(causes.clockErrorMs, ms)
    commands.allowCollection()
  }

  #limitMemory(node: SimNode, bytes: number): void {
    this.#limits.set(node, bytes)
    this.#parts.causes.shortOfMemory.add(node)
    setLimit(node, bytes)
    this.#fleet.dispatch(node, { type: 'tick' })
  }
}

function setLimit({ engine }: SimNode, bytes: number): void {
  if (engine === undefined) return
  engine.replica.memory.set({ writes: bytes, peers: 2 * bytes })
  engine.replica.memory.heapShareBytes = bytes / 16
}

function isResyncWithoutMember(effect: CoreEffect): boolean {
  return effect.type === 'resynced' && effect.result.outcome === 'no-member'
}
