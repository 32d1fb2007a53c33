/** Members without a roster, as users run them: the settings of a profile, one network key, and the address of a few others. */
import assert from 'node:assert/strict'
import { copyFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import type { DaemonOptions, ProcessCluster, TestDaemon } from '../../../harness/daemons.ts'
import { profileSettings } from '../../../harness/default-settings.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { readLogs } from '../guarantees/alarms.ts'
import { check, hasPassed } from '../guarantees/checkers/all.ts'
import type { Result } from '../guarantees/checkers/all.ts'
import type { Client } from '../guarantees/client.ts'
import { withPlant } from '../guarantees/cluster.ts'
import type { Cast } from '../guarantees/cluster.ts'
import { History, now } from '../guarantees/history.ts'
import { readFinals } from '../guarantees/run.ts'
import { Stage } from '../guarantees/stage.ts'
import type { WorkloadOptions } from '../guarantees/workload.ts'
import { eventually, TIMEOUT_MS } from '../timeouts.ts'
import { meshed } from './links.ts'

/** Processes that start at the same time. More would only wait for each other. */
const STARTS_AT_ONCE = 4
const WRITES_PER_DAEMON = 10
/** Every scenario must give the checkers these cases. Others are judged where they occur. */
const REQUIRED_CASES =
  /^(?:own write|final (?:export|writes|copy)|later read|Redis|HTTP|peers|fleet|log)$/

export interface PlainOptions {
  seed: number
  /** Daemons at a time. */
  count: number
  plant?: string | undefined
  /** Of the daemons' names. */
  prefix?: string
  profile?: 'wan'
  workload?: WorkloadOptions
}

export class PlainCluster implements Cast {
  /** All that were ever created. */
  readonly members: string[] = []
  readonly history = new History()
  readonly fleet: ProcessCluster
  readonly options: PlainOptions
  readonly random: Seeded
  readonly stage: Stage<PlainCluster>
  readonly keyFile: string
  #isOver = false

  constructor(fleet: ProcessCluster, options: PlainOptions) {
    const { seed, count, prefix = '', workload } = options
    this.fleet = fleet
    this.options = options
    this.random = new Seeded(seed, 'cluster')
    this.keyFile = fleet.networkKey(`${prefix}operator.key`).file
    // Each request costs every daemon, on one machine.
    const slowdown = { write: Math.max(1, count ** 2 / 40), question: count / 5, read: 2, watch: 2 }
    this.stage = new Stage(this, this.history, seed, {
      questions: ['peers', 'fleet', 'peers', 'fleet', 'after', 'fresh', 'session'],
      hasPatientQuestions: true,
      calmTimeoutMs: 10_000,
      ...workload,
      slowdown: { ...slowdown, ...workload?.slowdown },
    })
    fleet.onClose(() => this.end())
  }

  mapsOf(): string[] {
    return ['default']
  }

  writersOf(): string[] {
    return this.members
  }

  daemon(name: string): TestDaemon {
    return this.fleet.daemons.find((one) => one.name === name)!
  }

  nameOf(peer: string): Promise<string> {
    const find = () => this.fleet.daemons.find(({ peerId }) => peerId === peer)?.name
    return eventually(`a daemon with the peer id ${peer}`, find)
  }

  get running(): TestDaemon[] {
    return this.members.map((name) => this.daemon(name)).filter(({ running }) => running)
  }

  client({ name }: TestDaemon): Client {
    return this.stage.workload.client(name, 'default')
  }

  giveKey(daemon: TestDaemon): void {
    copyFileSync(this.keyFile, path.join(daemon.dir, 'fleet.key'))
  }

  /** A daemon that is told of some others. It is not started. */
  async create(told: readonly TestDaemon[], options: DaemonOptions = {}): Promise<TestDaemon> {
    const { prefix = 'd', profile = 'default', plant } = this.options
    const daemon = await this.fleet.create({
      ...withPlant(options, plant),
      name: `${prefix}${this.members.length}`,
      clientTimeoutMs: TIMEOUT_MS,
      settings: {
        ...profileSettings(profile),
        networkKey: 'fleet.key',
        bootstrap: told.map(({ address }) => address),
        // The checkers also judge what Redis clients read during a first sync.
        redis: { loadingUntilReady: false },
        extraSockets: [{ path: 'default.sock', protocol: 'redis', access: 'full' }],
        ...options.settings,
      },
    })
    this.members.push(daemon.name)
    this.giveKey(daemon)
    return daemon
  }

  /** The first daemon takes writes. Then the others join, and are told only its address. */
  async form(
    optionsOf: (index: number) => DaemonOptions = () => ({}),
    writers = this.options.count,
  ): Promise<TestDaemon[]> {
    const all: TestDaemon[] = []
    for (let i = 0; i < this.options.count; i++)
      all.push(await this.create(all.slice(0, 1), optionsOf(i)))
    await this.join(all.slice(0, 1))
    await this.stage.untilWrites(2)
    await this.join(all.slice(1, writers))
    await this.join(all.slice(writers), { onlyReads: true })
    await this.meshed()
    return all
  }

  /** Starts new daemons and their clients. */
  async join(
    daemons: readonly TestDaemon[],
    { onlyReads = false, isFounder = false } = {},
  ): Promise<void> {
    const rest = [...daemons]
    const joinNext = async (): Promise<void> => {
      for (let one = rest.shift(); one !== undefined; one = rest.shift()) {
        const outage = { daemon: one.name, cause: 'join', isFounder } as const
        await this.history.during('outage', outage, () => this.#start(one))
        this.stage.workload.start(one.name, { onlyReads })
        await this.client(one).readHttp()
      }
    }
    await Promise.all(Array.from({ length: STARTS_AT_ONCE }, joinNext))
  }

  /** The others write while it is down. */
  async restart(one: TestDaemon, cause: 'stop' | 'kill'): Promise<void> {
    await this.history.during('outage', { daemon: one.name, cause }, async () => {
      await halt(one, cause)
      await this.stage.untilWrites(this.options.count)
      await this.#start(one)
    })
    await this.client(one).readHttp()
  }

  /** Ends a daemon for good, and removes its disk. Its clients go on until it has ended. */
  async discard(one: TestDaemon, cause: 'stop' | 'kill'): Promise<void> {
    this.history.add('outage', { daemon: one.name, cause }, now(), Infinity)
    if (cause === 'kill') this.history.add('loss', { daemon: one.name })
    await halt(one, cause)
    await this.stage.workload.remove(one.name)
    rmSync(one.data, { recursive: true })
  }

  /** Lets the fleet work for a while. */
  underLoad(): Promise<void> {
    return this.stage.untilWrites(WRITES_PER_DAEMON * this.options.count)
  }

  /** Waits until the running daemons have the links that their profile asks for. */
  meshed(): Promise<void> {
    const { connections } = profileSettings(this.options.profile ?? 'default')
    return meshed(this.running, (connections as { wanted: number }).wanted)
  }

  async untilYes(one: TestDaemon, scope: 'peers' | 'fleet'): Promise<void> {
    const since = now()
    await eventually(`a yes of ${one.name} about its ${scope}`, async () => {
      await this.stage.workload.ask(this.client(one), scope, one.name)
      const all = this.history.of('converged', { daemon: one.name, scope })
      return all.some(({ start }) => start > since)
    })
  }

  /** The fleet must say yes after the last write, and agree. Then each replica is read a last time. */
  async settle(): Promise<void> {
    const { stage } = this
    await this.meshed()
    await stage.workload.quiesce()
    for (const scope of ['peers', 'fleet'] as const)
      await this.untilYes(this.random.pick(this.running), scope)
    await readFinals(stage)
  }

  check(): Result[] {
    return check(this.history, (kind) => REQUIRED_CASES.test(kind))
  }

  assertPassed(): void {
    readLogs(this.history, this.fleet.daemons)
    assert.deepEqual(
      this.check().filter((result) => !hasPassed(result)),
      [],
    )
  }

  /** Stops the clients. A scenario that is still running can start no daemon afterwards. */
  end(): Promise<void> {
    this.#isOver = true
    return this.stage.workload.stop()
  }

  async #start(one: TestDaemon): Promise<void> {
    assert.ok(!this.#isOver, 'the run is over')
    await one.start()
    assert.ok(!this.#isOver, 'the run is over')
  }
}

async function halt(one: TestDaemon, cause: 'stop' | 'kill'): Promise<void> {
  if (cause === 'kill') await one.kill()
  else assert.deepEqual(await one.stop(), { code: 0, signal: null })
}
