/** Does the steps of a scenario: what clients write and read, and every fault. */
import * as intervals from '../../src/core/dots/intervals.ts'
import type { Dot } from '../../src/core/map/item.ts'
import type { LocalMutation } from '../../src/core/data-types/write/put-delete.ts'
import { check } from '../support/checks/check-failure.ts'
import type { FleetChecks } from '../support/fleet-checks.ts'
import { binary } from '../support/fleet.ts'
import type { Fleet, SimNode } from '../support/fleet.ts'
import { Seeded } from '../support/seeded.ts'
import type { DiskImage } from '../support/sim-disk.ts'
import { AGREE_INTERVALS } from './scenario.ts'
import type { Action, Op, Scenario, Step } from './scenario.ts'

export class Steps {
  /** How many there were of each kind. */
  readonly counts: Record<string, number> = {}
  readonly #scenario: Scenario
  readonly #fleet: Fleet
  readonly #checks: FleetChecks
  readonly #tokens = new Map<number, Dot[]>()
  readonly #copies = new Map<number, DiskImage>()
  readonly #partitions = new Map<string, number>()
  /** What each disk had when the latest run on it began. */
  readonly #runImages = new Map<SimNode, DiskImage>()
  /** Brings nodes with bad memory back. */
  readonly #mends: (() => void)[] = []
  readonly #wakes: (() => void)[] = []
  #hasEnded = false

  constructor(scenario: Scenario, fleet: Fleet, checks: FleetChecks) {
    this.#scenario = scenario
    this.#fleet = fleet
    this.#checks = checks
    if (scenario.steps.some((step) => step.do === 'putBack')) {
      fleet.observers.push({
        started: (node) => {
          if (node.sameRunAs === undefined) this.#runImages.set(node, node.disk.image())
        },
      })
    }
  }

  /** Whether the memory of any node was bad. */
  get spoiltMemory(): boolean {
    return this.#mends.length > 0
  }

  do(step: Step): void {
    this.counts[step.do] = (this.counts[step.do] ?? 0) + 1
    this.#act(step, step)
  }

  /** What would happen later does not happen any more, apart from the end of sleep and of bad memory: that comes now. */
  end(): void {
    this.#hasEnded = true
    for (const wake of this.#wakes) wake()
    for (const repairFault of this.#mends) repairFault()
  }

  #act(step: Step, action: Action): void {
    const fleet = this.#fleet
    const { nodes } = fleet
    switch (action.do) {
      case 'write':
        return this.#write(step.id, nodes[action.node]!, action.ops)
      case 'read':
        return this.#read(step.id, nodes[action.node]!, action.key)
      case 'repair':
        if (nodes[action.node]!.engine === undefined) return undefined
        fleet.repair(nodes[action.node]!, nodes[action.peer]!)
        return undefined
      case 'partition':
        return this.#partition(action.side, action.ms)
      case 'deafen':
        return fleet.deafen(nodes[action.from]!, nodes[action.to]!)
      case 'drop':
        return fleet.drop(nodes[action.a]!, nodes[action.b]!)
      case 'flap':
        return this.#times(action.times, action.everyMs, () =>
          fleet.drop(nodes[action.a]!, nodes[action.b]!),
        )
      case 'corrupt':
        nodes[action.node]!.corrupts = { only: action.only, chance: action.chance }
        return this.#later(action.ms, () => (nodes[action.node]!.corrupts = undefined))
      case 'ahead':
        nodes[action.node]!.ahead = true
        return this.#later(action.ms, () => (nodes[action.node]!.ahead = false))
      case 'crash':
        return this.#crash(nodes[action.node]!, action.downMs)
      case 'crashLoop':
        return this.#times(action.times, action.upMs + action.downMs, () =>
          this.#crash(nodes[action.node]!, action.downMs),
        )
      case 'restartAll':
        for (const node of nodes) this.#crash(node, action.downMs)
        return undefined
      case 'leave':
        return this.#leave(nodes[action.node]!)
      case 'join':
        return nodes[action.node]!.run === 0 ? fleet.restart(nodes[action.node]!) : undefined
      case 'pause':
        fleet.stop(nodes[action.node]!)
        return this.#later(action.ms, () => fleet.resume(nodes[action.node]!))
      case 'sleep':
        return this.#sleep(nodes[action.node]!, action.ms)
      case 'clockJump':
        nodes[action.node]!.wallAhead += action.ms
        return undefined
      case 'clockRate':
        nodes[action.node]!.clockRate(action.rate, fleet.time)
        return this.#later(action.ms, () => nodes[action.node]!.clockRate(1, fleet.time))
      case 'diskFull':
        nodes[action.node]!.disk.full = true
        return this.#later(action.ms, () => (nodes[action.node]!.disk.full = false))
      case 'copyDisk':
        // A copy of a store that lies would be a second liar, and a rule that asks two peers protects only against one.
        if (nodes[action.node]!.broken) return undefined
        this.#copies.set(step.id, nodes[action.node]!.disk.image())
        this.#checks.copied(nodes[action.node]!)
        return undefined
      case 'restoreDisk': {
        const copy = this.#copies.get(action.copy)
        if (copy === undefined) return undefined
        return this.#replaceDisk(nodes[action.node]!, copy, action.downMs)
      }
      case 'wipeDisk':
        return this.#replaceDisk(nodes[action.node]!, undefined, action.downMs)
      case 'putBack':
        return this.#putBack(step.id, nodes[action.node]!, action.downMs)
      case 'loseItems':
        return this.#loseItems(nodes[action.node]!, action.ms)
      case 'flipContext':
        return this.#flipContext(step.id, nodes[action.node]!, action.bit, action.ms)
      case 'damage':
        return this.#damage(step.id, nodes[action.node]!, action)
    }
  }

  #later(ms: number, act: () => void): void {
    this.#fleet.schedule(ms, () => {
      if (!this.#hasEnded) act()
    })
  }

  #times(count: number, everyMs: number, act: () => void): void {
    act()
    if (count > 1) this.#later(everyMs, () => this.#times(count - 1, everyMs, act))
  }

  #write(id: number, node: SimNode, ops: readonly Op[]): void {
    if (node.engine === undefined) return
    const random = new Seeded(this.#scenario.seed, `step ${id}`)
    const { wall } = this.#fleet.now(node)
    const mutations = ops.map(({ op, key, bytes, ttl, token, blind }): LocalMutation => {
      const seen = token === undefined ? undefined : this.#tokens.get(token)
      const observed = blind === true ? [] : seen
      const target = { key: keyOf(key), ...(observed === undefined ? {} : { observed }) }
      if (op === 'delete') return { op, ...target }
      const expiry = ttl === 0 ? 0 : Math.max(wall + ttl, 1)
      return { op, ...target, value: valueOf(random, bytes), expiry }
    })
    this.#fleet.write(node, mutations)
  }

  #read(id: number, node: SimNode, key: number): void {
    if (!node.awake) return
    this.#fleet.dispatch(node, { type: 'read' })
    const siblings = node.live.replica.siblings(keyOf(key))
    const dots = siblings.map(({ actor, counter }) => ({ actor, counter }))
    this.#tokens.set(id, dots)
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
        const left = this.#partitions.get(name)! - 1
        this.#partitions.set(name, left)
        if (left === 0) this.#fleet.connect(a, b)
      }
    })
  }

  #crash(node: SimNode, downMs: number): void {
    if (node.engine === undefined) return
    this.#fleet.crash(node)
    this.#later(downMs, () => {
      if (!node.gone) this.#fleet.restart(node)
    })
  }

  /** At least one node stays. */
  #leave(node: SimNode): void {
    const others = this.#fleet.nodes.filter((other) => other !== node && !other.gone)
    if (node.gone || others.every((other) => other.run === 0)) return
    node.gone = true
    if (node.engine !== undefined) this.#fleet.crash(node)
    this.#checks.diskLost(node)
  }

  /** Like restoring a snapshot of a virtual machine: memory, disk and randomness are those of an earlier moment. */
  #putBack(id: number, node: SimNode, downMs: number): void {
    const random = new Seeded(this.#scenario.seed, `step ${id}`)
    const image = this.#runImages.get(node)
    if (node.gone || node.engine === undefined || image === undefined) return
    const { run } = node
    this.#checks.putBack(node)
    this.#fleet.crash(node)
    this.#fleet.replaceDisk(node, image)
    const { durable } = node.disk
    this.#later(downMs, () => {
      if (node.gone || node.engine !== undefined || node.disk.durable !== durable) return
      node.sameRunAs = run
      this.#fleet.restart(node)
      node.sameRunAs = undefined
      // Its first write is made before it learns what it had written before.
      this.#fleet.write(node, [{ op: 'put', key: keyOf(1), value: valueOf(random, 8) }])
    })
  }

  #loseItems(node: SimNode, ms: number): void {
    // A commit that removes a lost item would take another one, of which the checks do not know.
    if (!node.awake || node.broken || this.#checks.isCommitting(node)) return
    const { replica } = node.live
    node.broken = true
    const items = Array.from(replica.fromDot('', 0))
    this.#checks.forgot(items)
    for (const item of items) replica.remove(item)
    const repairFault = (): void => {
      if (!node.broken || node.gone) return
      if (node.engine !== undefined) this.#fleet.crash(node)
      node.broken = false
      this.#checks.diskLost(node)
      this.#fleet.restart(node)
    }
    this.#mends.push(repairFault)
    this.#later(ms, repairFault)
  }

  #flipContext(id: number, node: SimNode, bit: number, ms: number): void {
    if (!node.awake || node.broken) return
    const random = new Seeded(this.#scenario.seed, `step ${id}`)
    // Not about itself: a node is believed about its own actor, and gives it up when it sees what it never wrote.
    const own = this.#fleet.peerHashOf(node)
    const actors = Array.from(node.live.replica.context, ([actor]) => actor)
      .filter((actor) => !actor.endsWith(own))
      .sort()
    if (actors.length === 0) return
    const actor = random.pick(actors)
    const from = intervals.head(node.live.replica.context.get(actor)) + 1
    node.broken = true
    node.live.replica.context.add(actor, [from, from + 2 ** bit])
    const repairFault = (): void => {
      if (!node.broken || node.gone) return
      if (node.engine !== undefined) this.#fleet.crash(node)
      node.broken = false
      this.#checks.diskLost(node)
      // What bad memory has written down is intact but wrong. Only another store helps.
      if (headOnDisk(node, actor) > from) {
        this.#checks.diskReplaced(node)
        this.#fleet.replaceDisk(node, undefined)
      }
      this.#fleet.restart(node)
    }
    this.#mends.push(repairFault)
    this.#later(ms, repairFault)
  }

  #sleep(node: SimNode, ms: number): void {
    const fleet = this.#fleet
    if (!node.awake) return
    fleet.stop(node)
    node.sleeps(fleet.time)
    const { stopped } = node
    const since = fleet.time
    const wake = (): void => {
      if (stopped === undefined || node.stopped !== stopped) return
      node.wakes(fleet.time)
      // A client may be faster than every event. Sleep and a clock that was set back meanwhile can compensate each other.
      const { state } = node.live.completeness(fleet.now(node))
      const isSet = this.#scenario.steps.some(({ do: what }) => what.startsWith('clock'))
      // Not as long as it should sleep, if everything is repaired earlier.
      const sleptMs = fleet.time - since
      const isOld = !isSet && sleptMs > AGREE_INTERVALS * fleet.settings.repair.interval
      check(!isOld || state !== 'complete', 'completeness', () => {
        return `${node.id} has slept for ${sleptMs} ms and calls itself complete`
      })
      fleet.resume(node)
    }
    this.#wakes.push(wake)
    this.#later(ms, wake)
  }

  #replaceDisk(node: SimNode, image: DiskImage | undefined, downMs: number): void {
    if (node.gone || node.run === 0) return
    if (node.engine !== undefined) this.#fleet.crash(node)
    this.#checks.diskReplaced(node)
    this.#fleet.replaceDisk(node, image)
    this.#later(downMs, () => {
      if (!node.gone) this.#fleet.restart(node)
    })
  }

  #damage(id: number, node: SimNode, { how, records, downMs }: Action & { do: 'damage' }): void {
    if (node.gone || node.run === 0) return
    if (node.engine !== undefined) this.#fleet.crash(node)
    this.#checks.diskLost(node)
    const random = new Seeded(this.#scenario.seed, `step ${id}`)
    for (let i = 0; i < records; i++) node.disk.damage(random, how)
    if (node.disk.image().size === 0) this.#checks.diskReplaced(node)
    this.#later(downMs, () => {
      if (!node.gone) this.#fleet.restart(node)
    })
  }
}

function headOnDisk(node: SimNode, actor: string): number {
  const record = node.disk.image().get(`c${actor}`)
  return record === undefined ? 0 : intervals.head(intervals.decodeIntervals(record) ?? [])
}

export function keyOf(key: number): string {
  return binary(`key${key}`)
}

/** The first bytes are random, so that values differ. */
function valueOf(random: Seeded, bytes: number): Uint8Array {
  const value = new Uint8Array(bytes)
  value.set(random.bytes(Math.min(bytes, 16)))
  return value
}
