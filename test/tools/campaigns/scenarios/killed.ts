/**
 * Daemons that are killed repeatedly while they are written to. The checker is a separate process and knows every
 * acknowledgement.
 *
 * After each kill the daemon must have what it acknowledged itself. Peers could repair a loss before anybody looks. So
 * there are worlds with one daemon, and in worlds with three the others are often paused until that one was checked.
 * Neither a kill nor a power loss may look like damage: a daemon that reports lost records or an old store fails the
 * test. At the end all agree, and have the contents of the ledger.
 *
 * In a world that loses power, only the last daemon does (`power-loss.ts`).
 */
import assert from 'node:assert/strict'
import path from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import { converged, linked, until } from '../../../harness/daemons.ts'
import type { ProcessCluster, TestDaemon } from '../../../harness/daemons.ts'
import { Ledger } from '../../../harness/ledger.ts'
import { PowerLoss, traced } from '../../../harness/power-loss.ts'
import type { Loss } from '../../../harness/power-loss.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { Load } from '../load.ts'
import { eventually, TIMEOUT_MS } from '../timeouts.ts'
import { killWhileShowing } from './shown.ts'

/** When a kill came. `lagging`: the daemon had just answered, and lacked writes of its peers. `showing`: see `shown.ts`. */
export type Moment = 'under load' | 'while starting' | 'lagging' | 'showing'

export interface KillOptions {
  seed: number
  daemons: number
  losesPower: boolean
  /** The daemon that loses power only believes that it syncs. So its losses must be noticed. */
  withoutSync?: boolean
}

export interface Killed extends Loss {
  moment: Moment
}

/** Number of acknowledgements before a kill under load. */
const WRITES_MAX = 200
/** Share of the time that the latest start took. Earlier, only modules are loaded. */
const START_SHARES = [0.3, 1.1] as const
const STARTS_KILLED_MAX = 3
const LAG_MS_MAX = 300
/** What a writer does after each kill, so that the map stays small enough to be checked often. */
const MIXED_WRITES = 80
const STREAMED_WRITES = 250
/** Blocks of the store's log have 32 KiB. */
const VALUE_BYTES = [0, 0, 300, 40_000] as const
/** Together more than the 16 MiB after which the store begins another log. */
const MANY = { writes: 300, bytes: 60_000, chance: 0.02 }

export class Kills {
  readonly #ledger = new Ledger()
  readonly #load = new Load()
  readonly #random: Seeded
  readonly #options: KillOptions
  readonly #daemons: readonly TestDaemon[]
  #power: PowerLoss | undefined
  #startMs = 0
  #kills = 0
  #writers = 0
  /** Checks of a daemon that no peer could have helped. */
  aloneChecks = 0
  /** Kills that took back a change of a peer that a watcher had seen. */
  takenBack = 0
  starts = 0

  private constructor(fleet: ProcessCluster, options: KillOptions) {
    this.#random = new Seeded(options.seed, 'kills')
    this.#options = options
    this.#daemons = fleet.daemons
  }

  static async start(fleet: ProcessCluster, options: KillOptions): Promise<Kills> {
    const { daemons: count, losesPower, withoutSync } = options
    for (let i = 0; i < count; i++) {
      const bootstrap = fleet.daemons.map(({ address }) => address)
      const wrap = losesPower && i === count - 1 ? traced('trace', withoutSync) : []
      await fleet.create({ settings: { bootstrap }, wrap })
    }
    const kills = new Kills(fleet, options)
    for (const daemon of fleet.daemons) await kills.#start(daemon)
    return kills
  }

  get acknowledged(): number {
    return this.#ledger.acknowledged
  }

  /** Kills one daemon under load, and perhaps again before it has recovered. Then it is checked. */
  async run(): Promise<Killed[]> {
    const [random, ledger] = [this.#random, this.#ledger]
    const victim = this.#options.losesPower ? this.#daemons.at(-1)! : random.pick(this.#daemons)
    const killed = await this.#killUnderLoad(victim)
    const isAlone = this.#daemons.length === 1 || random.chance(0.5)
    await this.#startAndCheck(victim, isAlone, () =>
      ledger.checkOwn(victim.client, `${victim.name}, after a kill`),
    )
    if (this.#daemons.length > 1) killed.push(...(await this.#killWhileShowing(victim)))
    return killed
  }

  /** `isAlone`: its peers are paused meanwhile. */
  async #startAndCheck(
    victim: TestDaemon,
    isAlone: boolean,
    check: () => Promise<void>,
  ): Promise<void> {
    const paused = isAlone ? this.#daemons.filter((one) => one !== victim) : []
    for (const other of paused) other.pause()
    try {
      await this.#start(victim)
      await check()
    } finally {
      for (const other of paused) other.resume()
    }
    if (isAlone) this.aloneChecks++
    await undamaged(victim)
  }

  async #killWhileShowing(daemon: TestDaemon): Promise<Killed[]> {
    const killed: Killed[] = []
    const receiver = {
      daemon,
      kill: async () => {
        await daemon.kill()
        killed.push(await this.#ended(daemon, 'showing'))
      },
      startAlone: (check: () => Promise<void>) => this.#startAndCheck(daemon, true, check),
    }
    if (await killWhileShowing(this.#ledger, this.#daemons, receiver, `w${this.#kills}/`))
      this.takenBack++
    return killed
  }

  async #killUnderLoad(victim: TestDaemon): Promise<Killed[]> {
    const killed: Killed[] = []
    const [random, ledger, load] = [this.#random, this.#ledger, this.#load]
    const kill = async (moment: Moment): Promise<void> => {
      await victim.kill()
      killed.push(await this.#ended(victim, moment))
      this.#kills++
    }
    for (const daemon of this.#daemons) this.#write(daemon)
    try {
      // Before the first commit, in the middle of one, with many behind it.
      const target = ledger.acknowledged + Math.floor(random.float() ** 3 * WRITES_MAX)
      await until('writes before the kill', () => ledger.acknowledged >= target)
      await wait(random.float() * 20)
      await kill('under load')
      for (let again = random.int(0, STARTS_KILLED_MAX); again > 0; again--) {
        this.#watch(victim)
        victim.launch()
        const [low, high] = START_SHARES
        await wait((low + random.float() * (high - low)) * this.#startMs)
        await kill('while starting')
      }
      if (this.#daemons.length > 1 && random.chance(0.3)) {
        await this.#start(victim)
        await wait(random.float() * LAG_MS_MAX)
        await kill('lagging')
      }
    } finally {
      await load.stopAll()
    }
    return killed
  }

  /** One writer waits for each answer, and one streams. Both go on when their daemon answers again. */
  #write(daemon: TestDaemon): void {
    const [random, ledger, load] = [this.#random, this.#ledger, this.#load]
    const { client } = daemon
    const isHeavy = random.chance(MANY.chance)
    const bytes = isHeavy ? MANY.bytes : random.pick(VALUE_BYTES)
    const few = this.#afterEachKill(MIXED_WRITES)
    const many = this.#afterEachKill(isHeavy ? MANY.writes : STREAMED_WRITES)
    load.start((more) => ledger.mixed(client, `m${this.#writers++}`, () => more() && few()))
    load.start((more) =>
      ledger.stream(client, `s${this.#writers++}-`, () => more() && many(), bytes),
    )
  }

  /** Says yes so often after each kill. */
  #afterEachKill(most: number): () => boolean {
    let [kills, left] = [this.#kills, most]
    return () => {
      if (kills !== this.#kills) [kills, left] = [this.#kills, most]
      return left-- > 0
    }
  }

  /** All agree, and have the contents of the ledger. */
  async agree(): Promise<void> {
    await agreeWith(this.#ledger, this.#daemons)
    for (const daemon of this.#daemons) await undamaged(daemon)
  }

  async #start(daemon: TestDaemon): Promise<void> {
    this.#watch(daemon)
    const startedAt = performance.now()
    await daemon.start()
    this.#startMs = performance.now() - startedAt
    this.starts++
  }

  #watch(daemon: TestDaemon): void {
    if (this.#losesPower(daemon)) this.#power = new PowerLoss(daemon.data)
  }

  #losesPower(daemon: TestDaemon): boolean {
    return this.#options.losesPower && daemon === this.#daemons.at(-1)
  }

  /** What is left of its directory: everything, or what a power loss leaves. */
  async #ended(victim: TestDaemon, moment: Moment): Promise<Killed> {
    if (!this.#losesPower(victim)) return { moment, writes: 0, names: 0 }
    const trace = path.join(victim.dir, 'trace')
    return { moment, ...(await this.#power!.loseAfter(trace, this.#random)) }
  }
}

/** Nobody writes any more. Once the fleet says yes, each daemon must have the contents of the ledger. */
export async function agreeWith(ledger: Ledger, daemons: readonly TestDaemon[]): Promise<void> {
  await linked(daemons)
  await eventually('a yes of the whole fleet', async () => {
    const { converged, count } = await daemons[0]!.client.convergedFleet({ timeoutMs: 10_000 })
    return converged && count === daemons.length
  })
  for (const { client, name } of daemons) await ledger.check(client, name)
  await converged(daemons, { waitMs: TIMEOUT_MS })
}

export async function undamaged({ client, name }: TestDaemon): Promise<void> {
  const { store } = await client.status()
  assert.equal(store.loss, undefined, `${name} says that records are missing`)
  assert.equal(store.rolledBack, undefined, `${name} says that its store went back`)
}
