/**
 * Fleets whose clients depend on the order of writes, under the oracle of `support/checks/order.ts`: batches of puts and deletes,
 * large values, confirmations and Pub/Sub messages, with lost gossip, partitions and crashes.
 *
 * An *ordinary* world stays within all bounds, and no node may ever leave order. A *hard* one has tiny bounds, slow links, a full
 * member, one of an older release, or a lost disk. There nodes leave order and say so, and must return to it while writes go on.
 */
import { SIZES } from '../../src/core/anti-entropy/sizes.ts'
import type { LocalMutation } from '../../src/core/data-types/write/put-delete.ts'
import { check } from '../support/checks/check-failure.ts'
import { OrderOracle } from '../support/checks/order.ts'
import { summaryOf } from '../support/fleet-text.ts'
import { Fleet, SETTINGS } from '../support/fleet.ts'
import type { SimNode } from '../support/fleet.ts'
import { Seeded } from '../support/seeded.ts'
import type { Failure } from './search.ts'
import { failureOf } from './shrink.ts'

const FAULTS_MS = 15_000
/** After the faults, while writes and some loss go on. */
const RETURN_MS = 60_000
/** Without writes. Longer than a full member waits between two pulls, and than the wait before a write-off. */
const SETTLE_MS = 10 * 60_000
/** `order.wait` of most worlds: longer than all partitions of one together. */
const PATIENT_MS = 60_000
const SMALL = new Uint8Array(8)
/** One is sent by gossip, the other is announced. */
const LARGE = [new Uint8Array(15_000), new Uint8Array(20_000)]
const FULL = { writes: 30_000, peers: 45_000 }
const ROOMY = { writes: Infinity, peers: Infinity }

export class OrderWorld {
  readonly fleet: Fleet
  readonly oracle: OrderOracle
  readonly #random: Seeded
  readonly #isHard: boolean
  readonly #workload: { large: number; keys: number; paceMs: number; crashes: boolean }
  #full: SimNode | undefined
  /** A crash has lost the end of a node's first sync. It does that again, which is not atomic. */
  #repeatsFirstSync = false
  /** It is lost with its disk at some moment. */
  readonly #doomed: SimNode | undefined

  constructor(seed: number, trace = false) {
    const random = (this.#random = new Seeded(seed, 'order'))
    this.#isHard = seed % 2 === 0
    const odd = (chance: number): boolean => this.#isHard && random.chance(chance)
    const shape = random.pick(['mesh', 'mesh', 'chain', 'star'])
    this.fleet = new Fleet({
      seed,
      trace,
      nodes: random.int(3, 5),
      settings: {
        ...SETTINGS,
        repair: { ...SETTINGS.repair, windowBytes: random.pick([20_000, 2 ** 20]) },
        order: { wait: odd(0.4) ? random.pick([0, 1_000]) : PATIENT_MS },
      },
      sizes: {
        ...SIZES,
        chunkBytes: random.pick([200, SIZES.chunkBytes]),
        actorsInline: random.pick([1, 256, 256]),
        ...(odd(0.4) && { atomic: { items: 6, bytes: 50_000 } }),
      },
      faults: {
        gossipLoss: random.pick([0, 0.05, 0.3]),
        gossipDuplicate: 0.05,
        gossipDelay: [1, random.pick([20, 400])],
        linkDelay: [1, random.pick([5, 80])],
        bandwidth: odd(0.4) ? 30_000 : Infinity,
      },
      topology: (a, b) =>
        shape === 'mesh' ||
        (shape === 'chain' ? Math.abs(a.index - b.index) === 1 : a.index * b.index === 0),
    })
    this.oracle = new OrderOracle(this.fleet)
    this.#workload = {
      large: random.pick([0, 0.05, 0.2]),
      keys: random.pick([4, 12, 40]),
      paceMs: random.pick([60, 200]),
      crashes: random.chance(0.5),
    }
    this.#full = odd(0.25) ? this.fleet.nodes.at(-1) : undefined
    this.#doomed = odd(0.25) ? this.fleet.nodes.at(-1) : undefined
    this.fleet.nodes[0]!.isOlder = shape === 'mesh' && odd(0.2)
    if (odd(0.3)) random.pick(this.fleet.nodes).bandwidth = 8_000
    // So little memory that the logs forget, and the hold-back queue overflows.
    const memory = odd(0.3) ? { writes: 16 * 4_000, peers: Infinity } : ROOMY
    this.fleet.observers.push({
      started: (node) => {
        node.live.replica.memory.set(node === this.#full ? FULL : memory)
        this.#repeatsFirstSync ||= this.fleet.time > 0 && this.#isSyncing(node)
      },
    })
  }

  /** Throws a `CheckFailure`. */
  run(): void {
    const { fleet } = this
    fleet.startAll()
    fleet.pass(3_000)
    fleet.until(() => !fleet.nodes.some((node) => this.#isSyncing(node)), RETURN_MS)
    for (const end = fleet.time + FAULTS_MS; fleet.time < end; this.#pause()) {
      this.#write()
      this.#disturb()
    }
    this.#heal()
    const isKept = (): boolean => this.#running.every(({ live }) => live.replica.watermarks.isKept)
    const healedAt = fleet.time
    const isLost = this.#doomed?.gone === true
    while (fleet.time < healedAt + (isKept() || isLost ? 3_000 : RETURN_MS)) {
      this.#write()
      this.#pause()
    }
    check(isKept() || isLost, 'return to order', () => 'not while writes go on')
    const isOver = (): boolean => isKept() && new Set(this.#running.map(summaryOf)).size === 1
    for (const end = fleet.time + SETTLE_MS; !isOver() && fleet.time < end;) fleet.pass(1_000)
    check(isKept(), 'return to order', () => 'never')
    check(isOver(), 'convergence', () => 'the nodes differ')
    check(isLost || !this.#running.some(hasWrittenOff), 'false alarm', () => 'nothing was lost')
    const mayLeaveOrder = this.#isHard || this.#repeatsFirstSync
    check(mayLeaveOrder || this.oracle.commits.notKept === 0, 'order given up', () => {
      return `after ${this.oracle.commits.notKept} commits of an ordinary world`
    })
  }

  get #running(): SimNode[] {
    return this.fleet.nodes.filter(({ isOn }) => isOn)
  }

  #isSyncing(node: SimNode): boolean {
    return node.live.completeness(this.fleet.now(node)).state === 'syncing'
  }

  #pause(): void {
    this.fleet.pass(this.#random.int(0, 2 * this.#workload.paceMs))
  }

  #write(): void {
    const [random, { large, keys }] = [this.#random, this.#workload]
    const node = random.pick(this.fleet.nodes)
    if (!node.awake) return
    const count = random.pick([1, 1, 2, 6])
    const names = new Set(Array.from({ length: count }, () => `k${random.int(1, keys)}`))
    const isLarge = random.chance(large)
    const mutations = [...names].map((key): LocalMutation => {
      if (random.chance(0.3)) return { op: 'delete', key }
      return { op: 'put', key, value: isLarge ? random.pick(LARGE) : SMALL }
    })
    this.fleet.write(node, mutations)
    if (random.chance(0.2)) this.fleet.schedule(12, () => this.#askAbout(node))
  }

  /** A confirmation of the node's latest write, or a message after it. */
  #askAbout(node: SimNode): void {
    const dot = node.engine?.replica.watermarks.lastDot
    if (dot === undefined) return
    const other = this.#random.pick(this.fleet.nodes)
    if (other !== node) {
      this.fleet.ask(other, (id) => ({ type: 'follow', id, author: node.id, dot }))
      return
    }
    const target = { dots: [dot], gone: [] }
    this.fleet.ask(node, (id) => ({ type: 'confirm', id, target, peers: 1, withinMs: 3_000 }))
  }

  #disturb(): void {
    const { fleet } = this
    const random = this.#random
    const [a, b] = random.some(fleet.nodes, 2) as [SimNode, SimNode]
    if (random.chance(0.02) && fleet.mayLink(a, b)) {
      fleet.partition(a, b)
      fleet.schedule(random.int(200, 6_000), () => fleet.connect(a, b))
    }
    if (random.chance(0.03) && a.awake) fleet.converged(a)
    if (this.#workload.crashes && random.chance(0.02) && a.awake) {
      fleet.crash(a)
      fleet.schedule(random.pick([30, 3_000]), () => a.gone || fleet.restart(a))
    }
    if (this.#doomed?.awake === true && random.chance(0.01)) {
      fleet.crash(this.#doomed)
      this.#doomed.gone = true
    }
  }

  #upgrade(older: SimNode): void {
    for (const { id, live } of this.#running) {
      const isOff = live.replica.watermarks.verdict === 'off'
      check(
        isOff || !live.isGreeted(older.id),
        'older member',
        () => `${id} does not say that order is off`,
      )
    }
    older.isOlder = false
    if (older.isOn) this.fleet.restartWithoutLogs(older)
  }

  #heal(): void {
    const { fleet } = this
    const { gossipLoss } = fleet.faults
    this.#full?.engine?.replica.memory.set(ROOMY)
    this.#full = undefined
    for (const node of fleet.nodes.filter(({ isOlder }) => isOlder)) this.#upgrade(node)
    for (const node of fleet.nodes) node.bandwidth = Infinity
    fleet.heal()
    fleet.faults.gossipLoss = gossipLoss / 3
  }
}

function hasWrittenOff({ live }: SimNode): boolean {
  return live.counters()['orderWrittenOff'] !== undefined
}

/** As `batch.ts` has it for fleets. */
export function runSeed(seed: number): Failure | { seed: number } {
  try {
    new OrderWorld(seed).run()
    return { seed }
  } catch (error) {
    const message = error instanceof Error ? (error.stack ?? error.message) : String(error)
    return { seed, failure: failureOf(error), message }
  }
}
