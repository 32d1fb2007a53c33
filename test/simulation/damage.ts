/** Injects the faults after which a replica has lost data: on its disk, or in its memory. */
import * as intervals from '../../src/core/dots/intervals.ts'
import type { FleetChecks } from '../harness/fleet-checks.ts'
import { flipCounter } from '../harness/flip-counter.ts'
import type { RedisFleet } from '../harness/redis-fleet.ts'
import { Seeded } from '../harness/seeded.ts'
import type { DiskImage } from '../harness/sim-disk.ts'
import type { SimNode } from '../harness/sim-node.ts'
import type { Causes } from './causes.ts'
import { MINUTE_MS } from './scenario.ts'
import type { Action, Damage } from './scenario.ts'
import { keyOf, randomValue } from './workloads/registers.ts'

interface DamageHost {
  crash(node: SimNode, isClean?: boolean): void
  later(ms: number, act: () => void): void
}

export class DamageInjector {
  readonly #fleet: RedisFleet
  readonly #checks: FleetChecks
  readonly #causes: Causes
  readonly #host: DamageHost
  readonly #copies = new Map<number, { of: SimNode; image: DiskImage }>()
  /** What each disk had when the latest run on it began. */
  readonly #runImages = new Map<SimNode, DiskImage>()
  /** Restarts of the nodes with bad memory. */
  readonly #repairs: (() => void)[] = []

  constructor(
    { fleet, checks, causes }: { fleet: RedisFleet; checks: FleetChecks; causes: Causes },
    host: DamageHost,
  ) {
    this.#fleet = fleet
    this.#checks = checks
    this.#causes = causes
    this.#host = host
  }

  started(node: SimNode): void {
    if (node.sameRunAs === undefined) this.#runImages.set(node, node.disk.image())
  }

  end(): void {
    for (const repair of this.#repairs) repair()
  }

  inject(step: Damage & { id: number }): void {
    const node = this.#fleet.nodes[step.node]!
    if (node.run === 0 || node.gone) return
    if (step.do === 'copyDisk') return this.#copyDisk(step.id, node)
    if (step.do === 'loseLogs') return this.loseLogs(node)
    this.#noteLoss(node, step)
    switch (step.do) {
      case 'restoreDisk': {
        const copy = this.#copies.get(step.copy)
        if (copy !== undefined && copy.of !== node) {
          this.#causes.cloned.add(copy.of)
          // Its earlier runs are on that disk only as a peer's, which have no order (O3).
          this.#fleet.order.replaced(node)
        }
        return copy && this.#replaceDisk(node, copy.image, step.downMs)
      }
      case 'wipeDisk':
        return this.#replaceDisk(node, undefined, step.downMs)
      case 'damage':
        return this.#damage(step.id, node, step)
      case 'putBack':
        return this.#putBack(step.id, node, step.downMs)
      case 'loseItems':
        return this.#loseItems(node, step.ms)
      case 'flipContext':
        return this.#flipContext(step.id, node, step.bit, step.ms)
      case 'dropItems':
        return this.#dropItems(node)
      case 'resync':
        node.mayHaveResynced = true
        return void this.#fleet.ask(node, (id) => ({ type: 'resync', id, withinMs: MINUTE_MS }))
    }
  }

  #noteLoss(node: SimNode, step: Damage): void {
    const { order } = this.#fleet
    this.#causes.lostDisks.add(node)
    this.#causes.hasAmnesia = true
    this.#causes.hasReusedDots ||= step.do === 'putBack'
    this.#causes.strike().amnesic.add(node)
    if (['flipContext', 'loseItems', 'dropItems'].includes(step.do))
      this.#causes.badMemory.set(node, node.run)
    if (step.do === 'damage') order.damaged(node)
  }

  loseLogs(node: SimNode): void {
    if (!node.isOn) return
    this.#causes.strike()
    this.#fleet.order.replaced(node)
    this.#host.crash(node, true)
    this.#fleet.restartWithoutLogs(node)
  }

  #copyDisk(id: number, node: SimNode): void {
    // A copy of a corrupt store would be a second witness, and the guards tolerate only one.
    if (node.broken) return
    this.#copies.set(id, { of: node, image: node.disk.image() })
    this.#checks.copied(node)
  }

  #dropItems(node: SimNode): void {
    if (node.engine?.idle !== true) return
    const { replica } = node.engine
    const items = this.#fleet.random.some([...replica.fromDot('', 0)], 3)
    this.#fleet.mutations.lostInMemory(items)
    for (const item of items) replica.remove(item)
    replica.kept.clear()
    replica.settle()
  }

  /** Like restoring a snapshot of a virtual machine: memory, disk and randomness are those of an earlier moment. */
  #putBack(id: number, node: SimNode, downMs: number): void {
    const random = new Seeded(this.#fleet.seed, `step ${id}`)
    const image = this.#runImages.get(node)
    if (node.gone || node.engine === undefined || image === undefined) return
    const { run } = node
    this.#checks.putBack(node)
    const { mutations } = this.#fleet
    for (const actor of mutations.actorsOf(node).slice(-1)) mutations.falsify(actor, 'reused-dots')
    this.#host.crash(node)
    this.#fleet.replaceDisk(node, image)
    const { durable } = node.disk
    this.#host.later(downMs, () => {
      if (node.gone || node.engine !== undefined || node.disk.durable !== durable) return
      node.sameRunAs = run
      this.#fleet.restart(node)
      node.sameRunAs = undefined
      // Its first write is made before it learns what it had written before.
      this.#fleet.write(node, [{ op: 'put', key: keyOf(1), value: randomValue(random, 8) }])
    })
  }

  #loseItems(node: SimNode, ms: number): void {
    // A commit that removes a lost item would take another one, of which the checks do not know.
    if (!node.awake || node.broken || this.#checks.isCommitting(node)) return
    const { replica } = node.live
    node.broken = true
    const items = Array.from(replica.fromDot('', 0))
    this.#checks.forgot(items)
    this.#fleet.mutations.lostInMemory(items)
    for (const item of items) replica.remove(item)
    const repairFault = (): void => {
      if (!node.broken || node.gone) return
      this.#host.crash(node)
      node.broken = false
      this.#checks.diskLost(node)
      this.#fleet.restart(node)
    }
    this.#repairs.push(repairFault)
    this.#host.later(ms, repairFault)
  }

  #flipContext(id: number, node: SimNode, bit: number, ms: number): void {
    // During a commit, the assertion of R4 would notice it and stop the daemon.
    if (!node.awake || node.broken || !node.live.idle) return
    const random = new Seeded(this.#fleet.seed, `step ${id}`)
    // Not about itself: a node is believed about its own actor, and gives it up when it sees what it never wrote.
    const own = this.#fleet.peerHashOf(node)
    const actors = Array.from(node.live.replica.context, ([actor]) => actor)
      .filter((actor) => !actor.endsWith(own))
      .sort()
    if (actors.length === 0) return
    const actor = random.pick(actors)
    const from = intervals.maxCounter(node.live.replica.context.get(actor)) + 1
    node.broken = true
    this.#fleet.mutations.falsify(actor, 'bad-memory')
    // The hash must differ from that of every peer, so that they pull, and must not follow the flip itself.
    const { context } = node.live.replica
    context.add(actor, [from, from + 2 ** bit - 1])
    flipCounter(context, actor, 1)
    const repairFault = (): void => {
      if (!node.broken || node.gone) return
      this.#host.crash(node)
      node.broken = false
      this.#checks.diskLost(node)
      // What bad memory has written down is intact but wrong. Only another store helps.
      if (headOnDisk(node, actor) > from) {
        this.#checks.diskReplaced(node)
        this.#fleet.replaceDisk(node, undefined)
      }
      this.#fleet.restart(node)
    }
    this.#repairs.push(repairFault)
    this.#host.later(ms, repairFault)
  }

  #replaceDisk(node: SimNode, image: DiskImage | undefined, downMs: number): void {
    if (node.gone || node.run === 0) return
    this.#host.crash(node)
    this.#checks.diskReplaced(node)
    this.#fleet.replaceDisk(node, image)
    this.#host.later(downMs, () => {
      if (!node.gone) this.#fleet.restart(node)
    })
  }

  #damage(id: number, node: SimNode, { how, records, downMs }: Action & { do: 'damage' }): void {
    if (node.gone || node.run === 0) return
    this.#host.crash(node)
    this.#checks.diskLost(node)
    const random = new Seeded(this.#fleet.seed, `step ${id}`)
    node.lostDataAt = this.#fleet.time
    for (let i = 0; i < records; i++) node.disk.damage(random, how)
    if (node.disk.image().size === 0) this.#checks.diskReplaced(node)
    this.#host.later(downMs, () => {
      if (!node.gone) this.#fleet.restart(node)
    })
  }
}

function headOnDisk(node: SimNode, actor: string): number {
  const record = node.disk.image().get(`c${actor}`)
  return record === undefined ? 0 : intervals.maxCounter(intervals.decodeIntervals(record) ?? [])
}
