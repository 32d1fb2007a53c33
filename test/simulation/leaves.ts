/**
 * Fleets with readers, of `default` or of a named map. Readers move between members, crash, lose disks, and are offline for weeks.
 *
 * - What a reader sends makes its member do nothing but answer readers, and a reader makes no dot.
 * - A reader keeps the order of writes or says otherwise, and a key that has expired on it never shows again.
 * - A yes of `readersConverged` is true.
 * - In the end each reader equals the members. In a *lossy* world members are restored from backups, or readers lose items. There
 *   a reader may say instead that it has diverged, and is equal after a resync.
 */
import { SIZES } from '../../src/core/anti-entropy/sizes.ts'
import type { ContextSnapshot } from '../../src/core/dots/context.ts'
import type { CoreEffect, CoreEvent } from '../../src/core/events.ts'
import { DIVERGED_MS } from '../../src/core/readers/divergence.ts'
import { readBatch } from '../support/checks/batch-account.ts'
import { check } from '../support/checks/check-failure.ts'
import type { SimNode } from '../support/fleet.ts'
import { Seeded } from '../support/seeded.ts'
import type { DiskImage } from '../support/sim-disk.ts'
import { holdTheSame, RedisFleet } from '../support/redis-fleet.ts'
import { FIXED_PREFIX } from '../support/redis-model.ts'
import type { Failure } from './search.ts'
import { failureOf } from './shrink.ts'

const STEPS = 60
const WEEK_MS = 7 * 24 * 3_600_000
/** Longer than a reader needs to notice that it has diverged. */
const SETTLE_MS = 2 * DIVERGED_MS
const SMALL = { ...SIZES, chunkBytes: 200, candidates: 2, atomic: { items: 2, bytes: 50_000 } }

export class LeafWorld {
  readonly fleet: RedisFleet
  readonly #random: Seeded
  readonly #isLossy: boolean
  /** Hashes that are written once, and get one TTL. Those before `#timed` have it. */
  #hashes = 0
  #timed = 0
  /** The deadlines of hashes that each reader has shown since its start or resync. */
  readonly #deadlines = new Map<SimNode, Map<string, number>>()
  /** What the member had at each `readersConverged`. */
  readonly #asked = new Map<number, ContextSnapshot>()
  #backups: DiskImage[] = []
  #hasLost = false

  constructor(seed: number, trace = false) {
    const random = (this.#random = new Seeded(seed, 'leaves'))
    this.#isLossy = seed % 2 === 0
    const sizes = { ...random.pick([SIZES, SMALL]), actorsInline: random.pick([1, 256]) }
    const shape = { seed, nodes: random.int(1, 3), readers: random.int(1, 3), hold: 15_000, sizes }
    this.fleet = new RedisFleet({ ...shape, ...(random.chance(0.3) && { writers: 0 }) }, trace)
    this.fleet.observers.push({
      started: (node) => void this.#deadlines.delete(node),
      after: (node, event, effects) => {
        if (node.role === 'reader') this.#checkReader(node, event)
        else this.#checkMember(node, event, effects)
      },
    })
  }

  /** Throws a `CheckFailure`. */
  run(): void {
    const { fleet } = this
    const random = this.#random
    fleet.form()
    fleet.faults.gossipLoss = random.pick([0, 0.1, 0.5])
    fleet.faults.gossipDelay = [1, random.pick([20, 400])]
    fleet.faults.linkReset = random.pick([0, 0, 0.01])
    this.#backUp()
    for (let step = 0; step < STEPS; step++) {
      this.#write()
      if (random.chance(0.3)) this.#disturb()
      if (this.#isLossy && random.chance(0.06)) this.#lose()
      fleet.pass(random.int(0, random.pick([20, 20, 500, 8_000])))
    }
    this.#end()
  }

  // Clients and faults.

  #write(): void {
    const random = this.#random
    const key = `k${random.int(1, 6)}`
    const commands = random.pick([
      () => [`SET ${key} v`, `DEL k${random.int(1, 6)}`],
      () => [`SET ${key} ${'v'.repeat(random.pick([1, 1, 20_000]))}`],
      () => [`SET ${random.pick([key, FIXED_PREFIX])} v PX ${random.int(1, 20) * 1_000}`],
      () => [random.pick(['INCRBY n 1', 'INCRBY n 1', 'DEL n'])],
      () => [`HSET h${this.#hashes++} a 1 b 2 c 3`],
      () => (this.#timed < this.#hashes ? [`PEXPIRE h${this.#timed++} 3000`] : [`DEL ${key}`]),
    ])()
    const words = commands.map((command) => command.split(' '))
    // Now and then a client of a reader tries too.
    const node = random.pick(random.chance(0.05) ? this.fleet.readers : this.fleet.peers)
    this.fleet.send(node, words, () => undefined)
  }

  #disturb(): void {
    const { fleet } = this
    const random = this.#random
    const [member, other] = [random.pick(fleet.peers), random.pick(fleet.peers)]
    const reader = random.pick(fleet.readers)
    const later = (run: () => void): void => fleet.schedule(random.int(30, 40_000), run)
    const restart = (node: SimNode, isEmpty = false): void => {
      if (!node.isOn) return
      fleet.crash(node)
      if (isEmpty) fleet.replaceDisk(node, undefined)
      later(() => fleet.restart(node))
    }
    random.pick([
      () => fleet.move(reader, member),
      () => fleet.move(reader, member),
      () => fleet.move(reader, undefined),
      () => {
        fleet.partition(member, other)
        later(() => fleet.connect(member, other))
      },
      () => restart(random.pick([member, reader])),
      () => restart(reader, true),
      () => {
        if (!member.isOn) return
        // With its logs it forgets its last run.
        fleet.order.replaced(member)
        fleet.restartWithoutLogs(member)
      },
      () => this.#askReaders(member),
      () => random.chance(0.3) && this.#sleep(reader),
    ])()
  }

  #askReaders(member: SimNode): void {
    if (!member.isOn) return
    const context = member.live.replica.context.snapshot()
    this.fleet.ask(member, (id) => {
      this.#asked.set(id, context)
      return { type: 'readersConverged', id, withinMs: 3_000 }
    })
  }

  /** The reader is offline for weeks. All machines are suspended meanwhile, so that this costs nothing. */
  #sleep(reader: SimNode): void {
    const { fleet } = this
    fleet.move(reader, undefined)
    fleet.pass(40_000)
    const { running } = fleet
    for (const node of running) fleet.stop(node)
    fleet.pass(3 * WEEK_MS)
    for (const node of running) fleet.resume(node)
    fleet.pass(40_000)
  }

  #backUp(): void {
    this.#backups = this.fleet.peers.map(({ disk }) => disk.image())
  }

  #lose(): void {
    const { fleet } = this
    const random = this.#random
    const reader = random.pick(fleet.readers)
    const what = random.pick(['backup', 'restore', 'restore', 'items', 'resync'])
    if (what === 'backup') return this.#backUp()
    // A resync at a member that is behind goes back in time, too.
    this.#hasLost = fleet.order.isBroken = true
    if (what === 'resync') return this.#resync(reader)
    if (what === 'items') return this.#loseItems(reader)
    for (const node of random.some(fleet.peers, random.int(1, 3))) {
      if (node.isOn) fleet.crash(node)
      fleet.replaceDisk(node, this.#backups[node.index])
      fleet.schedule(10, () => fleet.restart(node))
    }
  }

  /** As a bug would: the items go from memory and disk, and their dots stay. */
  #loseItems({ engine }: SimNode): void {
    if (engine?.idle !== true) return
    const { replica } = engine
    for (const item of this.#random.some([...replica.fromDot('', 0)], 3)) replica.remove(item)
    replica.kept.clear()
    replica.settle()
  }

  #resync(reader: SimNode): void {
    this.fleet.ask(reader, (id) => ({ type: 'resync', id, withinMs: 60_000 }))
  }

  // The oracle.

  #checkMember(member: SimNode, event: CoreEvent, effects: readonly CoreEffect[]): void {
    const { fleet } = this
    const isReader = (peer: string): boolean => fleet.readers.some(({ id }) => id === peer)
    // Any event runs the timers that are due.
    const isDue = member.tickAt <= fleet.time || member.tickAt === Infinity
    for (const effect of effects) {
      if (effect.type === 'readerConvergence') this.#checkYes(effect)
      if (!('peer' in event) || !isReader(event.peer) || isDue) continue
      // A request can be the occasion to send a peer the chunk that it waits for.
      if (effect.type === 'send' && effect.lane === 'bulk') continue
      const batch = effect.type === 'commit' ? readBatch(effect.batch, 0) : undefined
      const isHarmless =
        batch === undefined
          ? effect.type !== 'publish' && (!('peer' in effect) || isReader(effect.peer))
          : batch.items.length + batch.deletes.length + batch.context.length === 0
      check(isHarmless, 'influence', () => `${event.peer} makes ${member.id} ${effect.type}`)
    }
  }

  #checkYes({ id, result }: Extract<CoreEffect, { type: 'readerConvergence' }>): void {
    for (const { peer, standing } of this.#hasLost ? [] : result.readers) {
      const { engine } = this.fleet.readers.find((reader) => reader.id === peer)!
      if (standing !== 'has-all' || engine === undefined) continue
      const hasAll = engine.replica.context.includes(this.#asked.get(id)!)
      check(hasAll, 'wrong yes', () => `${peer} lacks changes of its member`)
    }
  }

  #checkReader(reader: SimNode, event: CoreEvent): void {
    const { fleet } = this
    check(reader.live.actor === undefined, 'dots', () => `${reader.id} writes`)
    if (event.type !== 'committed' || this.#hasLost) return
    const deadlines = this.#deadlines.get(reader) ?? new Map<string, number>()
    this.#deadlines.set(reader, deadlines)
    for (let hash = 0; hash < this.#timed; hash++) {
      const key = `h${hash}`
      const { cells, deadline } = fleet.view(reader, key)
      if (cells.size === 0) continue
      const known = deadlines.get(key) ?? Infinity
      check(deadline <= known, 'returned', () => `${reader.id} shows ${key} without its TTL`)
      deadlines.set(key, deadline)
    }
  }

  #end(): void {
    const { fleet } = this
    fleet.pass(40_000)
    fleet.heal()
    for (const reader of fleet.readers) fleet.move(reader, reader.member ?? fleet.peers[0])
    const isEqual = (node: SimNode): boolean => holdTheSame(node, fleet.peers[0]!)
    const isDiverged = (node: SimNode): boolean =>
      this.#hasLost && node.live.status(fleet.now(node)).divergence !== undefined
    const settle = (property: string, holds: (node: SimNode) => boolean): void => {
      for (const end = fleet.time + SETTLE_MS; !fleet.nodes.every(holds); fleet.pass(10_000)) {
        check(fleet.time < end, property, () => fleet.nodes.find((node) => !holds(node))!.id)
      }
    }
    settle('equal or diverged', (node) => isEqual(node) || isDiverged(node))
    // Members that were restored may still have been on their way.
    if (this.#hasLost) {
      fleet.pass(60_000)
      for (const reader of fleet.readers) this.#resync(reader)
    }
    settle('equal', isEqual)
    settle('in order', ({ role, live }) => role !== 'reader' || live.replica.watermarks.isKept)
    settle('complete', (node) => {
      return node.role !== 'reader' || node.live.completeness(fleet.now(node)).state === 'complete'
    })
  }
}

/** As `batch.ts` has it for fleets. */
export function runSeed(seed: number): Failure | { seed: number } {
  try {
    new LeafWorld(seed).run()
    return { seed }
  } catch (error) {
    const message = error instanceof Error ? (error.stack ?? error.message) : String(error)
    return { seed, failure: failureOf(error), message }
  }
}
