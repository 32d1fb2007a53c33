/** Three members, a reader and a writing leaf, each in a network namespace, and their life cycle. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type {
  DaemonOptions,
  ProcessCluster,
  Settings,
  TestDaemon,
} from '../../../harness/daemons.ts'
import { Namespaces } from '../../../harness/network.ts'
import { PowerLoss, traced } from '../../../harness/power-loss.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { NotPermitted } from '../campaign.ts'
import { eventually, TIMEOUT_MS } from '../timeouts.ts'
import type { History, OutageCause } from './history.ts'

export const MEMBERS = ['a', 'b', 'c']
export const DAEMONS = [...MEMBERS, 'writer', 'reader']
export const NAMED_MAP = 'orders'
export const MAPS = ['default', NAMED_MAP]

export const mapsOf = (daemon: string): string[] => (daemon === 'writer' ? [NAMED_MAP] : MAPS)
export const writersOf = (map: string): string[] =>
  map === NAMED_MAP ? [...MEMBERS, 'writer'] : MEMBERS

const PLANTED_DAEMON = path.join(import.meta.dirname, 'planted-daemon.js')
const TRACE_FILE = 'trace'

export function withPlant(options: DaemonOptions, plant: string | undefined): DaemonOptions {
  if (plant === undefined) return options
  const wrap = [...(options.wrap ?? []), 'env', `PLANT=${plant}`]
  return { ...options, program: PLANTED_DAEMON, wrap }
}

export interface ClusterOptions {
  seed: number
  plant?: string | undefined
  /** Each kill also discards what was not synced. */
  powerLoss?: boolean | undefined
}

export type Reachable = Pick<TestDaemon, 'client' | 'dir' | 'socket' | 'peerId'>

/** The daemons of a fleet, as its clients know them. */
export interface Cast {
  readonly members: readonly string[]
  mapsOf(daemon: string): string[]
  writersOf(map: string): string[]
  daemon(name: string): Reachable
  nameOf(peer: string): Promise<string>
}

export class Cluster implements Cast {
  readonly members = MEMBERS
  readonly mapsOf = mapsOf
  readonly writersOf = writersOf
  readonly #fleet: ProcessCluster
  readonly #network: Namespaces
  readonly #history: History
  readonly #random: Seeded
  readonly #disks: Map<string, PowerLoss> | undefined
  readonly #throttled = new Set<number>()
  #startMs = 0

  private constructor(
    fleet: ProcessCluster,
    history: History,
    { seed, powerLoss }: ClusterOptions,
  ) {
    const network = Namespaces.create(fleet, DAEMONS.length)
    if (typeof network === 'string') throw new NotPermitted(`needs root and "ip": ${network}`)
    this.#fleet = fleet
    this.#network = network
    this.#history = history
    this.#random = new Seeded(seed, 'cluster')
    this.#disks = powerLoss === true ? new Map() : undefined
  }

  /** Starts the first member, and creates the roster and the named map. */
  static async found(
    fleet: ProcessCluster,
    history: History,
    options: ClusterOptions,
  ): Promise<Cluster> {
    const cluster = new Cluster(fleet, history, options)
    for (const name of DAEMONS) await cluster.#create(name, options)
    await history.during('outage', { daemon: 'a', cause: 'join' }, async () => {
      const { client } = await cluster.#prepare('a').start({ networkKey: fleet.networkKey().file })
      await client.initRoster()
      await client.createMap({ name: NAMED_MAP })
      await client.grant({ pattern: 'writer', map: NAMED_MAP, access: 'write' })
      for (const map of MAPS) await client.grant({ pattern: 'reader', map, access: 'read' })
      await cluster.#untilMapsOpen('a')
    })
    return cluster
  }

  async #create(name: string, { plant, powerLoss }: ClusterOptions): Promise<void> {
    const machine = withPlant(this.#network.options(DAEMONS.indexOf(name)), plant)
    await this.#fleet.create({
      ...machine,
      name,
      wrap: [...machine.wrap!, ...(powerLoss === true ? traced(TRACE_FILE) : [])],
      clientTimeoutMs: TIMEOUT_MS,
      // Short timers, so that a fault of some seconds outlasts them.
      settings: {
        repair: { interval: '1s' },
        connections: { pingAfter: '2s' },
        order: { wait: this.#random.pick(['300ms', '1s', '2s']) },
        drainTimeout: '1s',
        // The checkers also judge what Redis clients read during a first sync.
        redis: { loadingUntilReady: false },
        extraSockets: mapsOf(name).map((map) => {
          return { path: `${map}.sock`, protocol: 'redis', access: 'full', map }
        }),
      },
    })
  }

  daemon(name: string): TestDaemon {
    return this.#fleet.daemons[DAEMONS.indexOf(name)]!
  }

  /** Waits, because peers can name a new daemon before it has told its peer id. */
  nameOf(peer: string): Promise<string> {
    const find = (): string | undefined => DAEMONS.find((one) => this.daemon(one).peerId === peer)
    return eventually(`a daemon with the peer id ${peer}`, find)
  }

  async join(name: string): Promise<void> {
    const { ticket } = await this.daemon('a').client.invite({ name, leaf: !MEMBERS.includes(name) })
    await this.#outage(name, 'join', () => this.#start(name, { join: ticket }))
  }

  /** Kills a daemon, and starts it after `meanwhile`. */
  crash(name: string, meanwhile: () => Promise<unknown>): Promise<void> {
    return this.#outage(name, 'kill', async () => {
      await this.#kill(name)
      await meanwhile()
      await this.#start(name)
    })
  }

  /** Launches a daemon that is down, and kills it after this share of the time of a start. */
  async killWhileStarting(name: string, share: number): Promise<void> {
    this.#prepare(name).launch()
    await sleep(share * this.#startMs)
    await this.#kill(name)
  }

  restart(name: string): Promise<void> {
    return this.#outage(name, 'stop', async () => {
      assert.deepEqual(await this.daemon(name).stop(), { code: 0, signal: null })
      await this.#start(name)
    })
  }

  pause(name: string, meanwhile: () => Promise<unknown>): Promise<void> {
    return this.#outage(name, 'pause', async () => {
      this.daemon(name).pause()
      await meanwhile().finally(() => this.daemon(name).resume())
      await this.#untilMapsOpen(name)
    })
  }

  /** Drops all packets between each of `side` and each of `others`. */
  partition(side: readonly string[], others = DAEMONS.filter((one) => !side.includes(one))): void {
    this.#history.add('fault', { what: `partition ${side.join()} | ${others.join()}` })
    for (const here of side.map((name) => DAEMONS.indexOf(name))) {
      for (const there of others.map((name) => DAEMONS.indexOf(name))) {
        this.#network.partition(here, there)
        this.#network.partition(there, here)
      }
    }
  }

  throttle(name: string, kbit: number): void {
    this.#history.add('fault', { what: `${name} at ${kbit} kbit/s` })
    const index = DAEMONS.indexOf(name)
    const refusal = this.#network.throttle(index, kbit) ?? this.#network.throttleTo(index, kbit)
    if (refusal !== undefined) throw new NotPermitted(refusal)
    this.#throttled.add(index)
  }

  heal(): void {
    this.#history.add('fault', { what: 'healed' })
    this.#network.heal()
    for (const index of this.#throttled) this.#network.unthrottle(index)
    this.#throttled.clear()
  }

  #outage(daemon: string, cause: OutageCause, work: () => Promise<void>): Promise<void> {
    return this.#history.during('outage', { daemon, cause }, work)
  }

  /** Call it before each launch. */
  #prepare(name: string): TestDaemon {
    this.#disks?.set(name, new PowerLoss(this.daemon(name).data))
    return this.daemon(name)
  }

  async #start(name: string, settings: Settings = {}): Promise<void> {
    const began = performance.now()
    await this.#prepare(name).start(settings)
    this.#startMs = performance.now() - began
    await this.#untilMapsOpen(name)
  }

  async #kill(name: string): Promise<void> {
    const daemon = this.daemon(name)
    await daemon.kill()
    await this.#disks?.get(name)!.loseAfter(path.join(daemon.dir, TRACE_FILE), this.#random)
  }

  async #untilMapsOpen(name: string): Promise<void> {
    for (const map of mapsOf(name))
      await eventually(`${name} to open ${map}`, () => this.daemon(name).client.map(map).ready())
  }
}
