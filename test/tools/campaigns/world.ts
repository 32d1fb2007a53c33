/** One fleet under test: its writers, the questions whether it has converged, and what must be true at the end. */
import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import { converged } from '../../harness/daemons.ts'
import type { ProcessCluster, TestDaemon } from '../../harness/daemons.ts'
import { Ledger } from '../../harness/ledger.ts'
import { Seeded } from '../../harness/seeded.ts'
import { Judge } from './judge.ts'
import type { Question } from './judge.ts'
import { Load } from './load.ts'
import { eventually, TIMEOUT_MS } from './timeouts.ts'

/** All writers write the same keys repeatedly, so that the map does not grow. Some keys are contested. */
const KEYS = 150
const CONTESTED_KEYS = 20
/** Too large for a broadcast, so it is announced and pulled. */
const LARGE_BYTES = 40_000
/**
 * The cost of a write grows with the number of daemons that receive it. So this many writes a second are divided by their
 * number.
 */
const WRITES_PER_SECOND = 100
const ASKERS = 2
const ASK_PAUSE_MS_PER_DAEMON = 100
/** Weighted by what they cost: a command is a process. */
const QUESTIONS: readonly Question[] = [
  ...Array.from({ length: 7 }, () => 'linked' as const),
  ...Array.from({ length: 5 }, () => 'fleet' as const),
  'command',
  'fleet command',
]

export class CampaignCluster {
  readonly fleet: ProcessCluster
  readonly random: Seeded
  readonly ledger = new Ledger()
  readonly load = new Load()
  readonly judge: Judge
  readonly #written: Seeded

  constructor(fleet: ProcessCluster, seed: number, name: string) {
    this.fleet = fleet
    this.random = new Seeded(seed, name)
    this.#written = new Seeded(seed, `${name} load`)
    this.judge = new Judge(this.ledger, () => fleet.daemons)
    fleet.onClose(() => this.load.stopAll())
  }

  get running(): TestDaemon[] {
    return this.fleet.daemons.filter((one) => one.running)
  }

  /** From now on each of them is written to, also after restarts. */
  write(daemons: readonly TestDaemon[], factor = 1): void {
    const everyMs = (factor * 1000 * this.running.length ** 2) / WRITES_PER_SECOND
    const pauseMs = (): number => everyMs * (0.5 + this.#written.float())
    for (const one of daemons) this.load.start(one, () => this.#writeOne(one), pauseMs)
  }

  #writeOne({ client }: TestDaemon): Promise<boolean> {
    const random = this.#written
    const key = random.chance(0.3)
      ? `contested-${random.int(1, CONTESTED_KEYS)}`
      : `key-${random.int(1, KEYS)}`
    const op = random.chance(0.25) ? 'delete' : 'put'
    return this.ledger.replace(client, key, op, random.chance(0.02) ? LARGE_BYTES : 0)
  }

  /** During `work`, asks running daemons all the time. */
  async asked<T>(work: () => Promise<T>): Promise<T> {
    const over = new AbortController()
    const asking = Promise.all(
      Array.from({ length: ASKERS }, (_, i) => this.#ask(`asker ${i}`, over.signal)),
    )
    try {
      const failed = asking.then(() => new Promise<never>(() => undefined))
      return await Promise.race([work(), failed])
    } finally {
      over.abort()
      await asking
    }
  }

  async #ask(name: string, over: AbortSignal): Promise<void> {
    const random = new Seeded(this.random.int(0, 1e9), name)
    while (!over.aborted) {
      const { running } = this
      const from = performance.now()
      if (running.length > 0) await this.judge.ask(random.pick(running), random.pick(QUESTIONS))
      // Reading whole maps is work for every daemon. On a busy machine it must leave time for their own work.
      const took = performance.now() - from
      await pause(Math.max(ASK_PAUSE_MS_PER_DAEMON * running.length, took))
    }
  }

  /**
   * No more writes: there must be a yes of the whole fleet, equal digests, and the contents of the ledger. Returns the
   * seconds until the yes.
   */
  async settled(): Promise<number> {
    await this.load.stopAll()
    const { running } = this
    const from = performance.now()
    await eventually('a yes of the whole fleet', () =>
      this.judge.ask(this.random.pick(running), 'fleet'),
    )
    const seconds = (performance.now() - from) / 1000
    await converged(running, { waitMs: TIMEOUT_MS })
    const clients = new Set(running.map(({ client }) => client))
    for (const { client, name } of running) {
      await this.ledger.checkOf(
        client,
        name,
        ({ by, at }) => clients.has(by) || at < this.judge.provenBefore(by),
      )
    }
    assert.deepEqual(this.judge.lies, [])
    return seconds
  }
}
