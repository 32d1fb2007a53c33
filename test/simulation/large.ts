/**
 * A large fleet with member lists and the default intervals: what one member pays, and whether the promises hold under
 * leases, churn and a partition.
 *
 *     npm run simulate -- --large 100,1000
 *
 * The nodes are linked as daemons link themselves (`meshOf`), but do not dial others in place of a lost link. A hop takes
 * 5 to 50 ms, and a commit 1 to 5. The checkers of commits, order and alarms watch every event.
 */
import { check } from '../harness/checks/check-failure.ts'
import { FleetChecks } from '../harness/fleet-checks.ts'
import { binary, SETTINGS } from '../harness/fleet.ts'
import type { SimNode } from '../harness/fleet.ts'
import { holdTheSame, RedisFleet, runOf } from '../harness/redis-fleet.ts'
import { meshOf } from '../harness/sim-topologies.ts'
import { Causes } from './causes.ts'
import { AlarmChecker } from './checkers/alarms.ts'
import { TimeoutChecker } from './checkers/timeouts.ts'
import { DAY_MS, MINUTE_MS } from './scenario.ts'

/** Each figure is the mean of so many events. */
const REPEATS = 3
const VALUE_BYTES = 100
const SETTLE_MS = 10_000
const LEASE_HOLDERS = 10
const RENEW_MS = 10_000
const CHURN_ROUNDS = 3
const PATIENCE_MS = 5 * MINUTE_MS

/** Of an average member, in both directions, before framing and encryption. An event is net of the idle cost. */
export interface Cost {
  bytes: number
  messages: number
}

export interface LargeResult {
  members: number
  idleSecond: Cost
  write: Cost
  join: Cost
  restart: Cost
  copiesOfWrite: number
  hopsMean: number
  hopsMax: number
  /** From the moment when the links between the halves return until all hold the same. */
  healedMs: number
}

/** Throws a `CheckFailure` if a promise is broken. */
export function large(members: number, seed = 1, links?: number): LargeResult {
  const fleet = new LargeFleet(members, seed, links)
  const costs = fleet.measure()
  fleet.churn()
  const healedMs = fleet.partitionInHalf()
  fleet.checkEnd()
  return { members, ...costs, healedMs }
}

class LargeFleet {
  readonly #fleet: RedisFleet
  readonly #checks: FleetChecks

  constructor(nodes: number, seed: number, linksWanted: number | undefined) {
    const links = meshOf(nodes, linksWanted)
    const fleet = new RedisFleet({ seed, nodes }, false, {
      settings: SETTINGS,
      faults: { linkDelay: [5, 50], gossipDelay: [5, 50], commitTime: [1, 5] },
      topology: (a, b) => links[a.index]!.has(b.index),
    })
    this.#fleet = fleet
    this.#checks = new FleetChecks(fleet)
    const causes = new Causes(fleet)
    const timeouts = new TimeoutChecker(fleet, causes)
    fleet.observers.push(timeouts, new AlarmChecker(fleet, causes, timeouts))
  }

  measure(): Omit<LargeResult, 'members' | 'healedMs'> {
    const fleet = this.#fleet
    const joiners = fleet.random.some(fleet.nodes.slice(1), REPEATS)
    fleet.found(fleet.nodes.filter((node) => !joiners.includes(node)))
    this.#untilSettled()
    fleet.pass(MINUTE_MS / 2)

    const idleSecond = this.#costOf(30, () => fleet.pass(30_000))
    const costOfEach = (nodes: SimNode[], act: (node: SimNode) => void): Cost =>
      this.#costOf(nodes.length, () => nodes.forEach(act), idleSecond)
    const join = costOfEach(joiners, (node) => this.#join(node))
    const restart = costOfEach(fleet.random.some(fleet.nodes, REPEATS), (node) => {
      fleet.crash(node)
      fleet.pass(SETTLE_MS / 2)
      fleet.restart(node)
      fleet.pass(SETTLE_MS)
    })
    const write = costOfEach(fleet.random.some(fleet.nodes, 5 * REPEATS), (node) => {
      this.#put(node, node.id)
      fleet.pass(200)
    })
    this.#untilSettled()
    const { copies, deliveries, deliveriesByHops } = fleet.gossip
    const hops = deliveriesByHops.reduce((sum, count, distance) => sum + count * distance, 0)
    return {
      idleSecond,
      write,
      join,
      restart,
      copiesOfWrite: copies / deliveries,
      hopsMean: hops / deliveries,
      hopsMax: deliveriesByHops.length - 1,
    }
  }

  /** It meets the member at its bootstrap address first, and learns of the others there. */
  #join(node: SimNode): void {
    const fleet = this.#fleet
    fleet.start(node)
    fleet.connect(
      node,
      fleet.running.find((other) => fleet.mayLink(node, other))!,
    )
    fleet.pass(1_000)
    fleet.network.started(node)
    fleet.pass(SETTLE_MS)
  }

  /** One member is down throughout, and another one at most times. Sessions expire, and leases are renewed. */
  churn(): void {
    const fleet = this.#fleet
    const [absent, ...others] = fleet.random.some(fleet.nodes, 1 + CHURN_ROUNDS + LEASE_HOLDERS)
    const holders = others.splice(CHURN_ROUNDS)
    // A daemon stores horizons once its map has had a TTL. One that restarts without them assumes contact with all (E7).
    fleet.command(absent!, runOf(['SET', `lease/${absent!.id}`, 'up', 'PX', String(DAY_MS)]))
    fleet.pass(1_000)
    fleet.crash(absent!)
    fleet.pass(SETTLE_MS)
    for (const [round, victim] of others.entries()) {
      fleet.crash(victim)
      for (const holder of holders) {
        fleet.command(holder, runOf(['SET', `lease/${holder.id}`, 'up', 'PX', String(DAY_MS)]))
        fleet.command(holder, runOf(['SET', `session/${holder.id}/${round}`, 'up', 'PX', '2000']))
        fleet.pass(RENEW_MS / holders.length)
        this.#checkNobodyIsMissed(holder)
      }
      fleet.restart(victim)
      fleet.pass(SETTLE_MS / 2)
    }
    this.#eventually('not freed', (node) => node.live.itemsExpired(fleet.now(node).wall) === 0)
    fleet.restart(absent!)
    this.#untilSettled()
  }

  #checkNobodyIsMissed(observer: SimNode): void {
    const list = this.#fleet.roster.lists.of(observer)
    const missed = this.#fleet.running.find(({ id }) => list.get(id)?.isReachable !== true)
    check(missed === undefined, 'false away', () => `${observer.id} misses ${missed!.id}`)
  }

  /** Returns how long it takes to heal. */
  partitionInHalf(): number {
    const fleet = this.#fleet
    const half = fleet.nodes.slice(0, fleet.nodes.length / 2)
    for (const node of half) {
      for (const peer of fleet.nodes.slice(half.length))
        if (fleet.mayLink(node, peer)) fleet.partition(node, peer)
    }
    for (const node of fleet.random.some(fleet.nodes, LEASE_HOLDERS)) this.#put(node, 'conflict')
    this.#untilListsAreExact()
    const from = fleet.time
    fleet.network.heal()
    this.#untilAgreed()
    return fleet.time - from
  }

  checkEnd(): void {
    const fleet = this.#fleet
    this.#untilSettled()
    this.#checks.agreement.settle()
    check(fleet.order.commits.notKept === 0, 'order given up', () => 'within all bounds')
    const verdicts: boolean[] = []
    fleet.observers.push({
      after(_node, _event, effects) {
        for (const effect of effects)
          if (effect.type === 'fleetConvergence') verdicts.push(effect.result.converged)
      },
    })
    for (const node of fleet.nodes)
      fleet.ask(node, (id) => ({ type: 'fleetConverged', id, withinMs: SETTLE_MS }))
    fleet.pass(SETTLE_MS + 1_000)
    const yes = verdicts.filter(Boolean).length
    check(yes === fleet.nodes.length, 'never converged', () => `only ${yes} checks succeed`)
  }

  #put(node: SimNode, key: string): void {
    this.#fleet.write(node, [{ op: 'put', key: binary(key), value: new Uint8Array(VALUE_BYTES) }])
  }

  #costOf(events: number, act: () => void, idleSecond: Cost = { bytes: 0, messages: 0 }): Cost {
    const { network, gossip, nodes, time } = this.#fleet
    const total = (): Cost => ({
      bytes: network.bytes + gossip.bytes,
      messages: network.messages + gossip.copies,
    })
    const before = total()
    act()
    const [after, seconds] = [total(), (this.#fleet.time - time) / 1_000]
    const share = (unit: keyof Cost): number =>
      ((2 * (after[unit] - before[unit])) / nodes.length - seconds * idleSecond[unit]) / events
    return { bytes: share('bytes'), messages: share('messages') }
  }

  #untilSettled(): void {
    const fleet = this.#fleet
    this.#untilListsAreExact()
    this.#untilAgreed()
    this.#eventually(
      'never complete',
      (node) => node.live.completeness(fleet.now(node)).state === 'complete',
    )
  }

  #untilListsAreExact(): void {
    const fleet = this.#fleet
    this.#poll('members', SETTLE_MS, () => fleet.roster.lists.difference(fleet)?.slice(0, 200))
  }

  #untilAgreed(): void {
    const [first] = this.#fleet.running
    this.#eventually('agreement', (node) => holdTheSame(node, first!))
  }

  #eventually(property: string, holds: (node: SimNode) => boolean): void {
    this.#poll(property, 100, () => this.#fleet.running.find((node) => !holds(node))?.id)
  }

  #poll(property: string, everyMs: number, problem: () => string | undefined): void {
    const deadline = this.#fleet.time + PATIENCE_MS
    for (let found = problem(); found !== undefined; found = problem()) {
      check(this.#fleet.time < deadline, property, () => found)
      this.#fleet.pass(everyMs)
    }
  }
}
