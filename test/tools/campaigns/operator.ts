/** Runs daemons as users do: with the settings of a profile, one network key, and the address of a few others. */
import { copyFileSync } from 'node:fs'
import path from 'node:path'
import type { DaemonOptions, ProcessCluster, TestDaemon } from '../../harness/daemons.ts'
import { profileSettings } from '../../harness/default-settings.ts'
import { meshed } from './links.ts'
import { TIMEOUT_MS } from './timeouts.ts'

/** Processes that start at the same time. More would only wait for each other. */
const STARTS_AT_ONCE = 4

export class Operator {
  profile: 'default' | 'wan' = 'default'
  readonly keyFile: string
  readonly #fleet: ProcessCluster

  constructor(fleet: ProcessCluster) {
    this.#fleet = fleet
    this.keyFile = fleet.networkKey('operator.key').file
  }

  giveKey(daemon: TestDaemon): void {
    copyFileSync(this.keyFile, path.join(daemon.dir, 'fleet.key'))
  }

  /** A daemon that is told of some others, with a data directory of its own; it is not started. */
  async create(told: readonly TestDaemon[], options: DaemonOptions = {}): Promise<TestDaemon> {
    const daemon = await this.#fleet.create({
      name: `d${this.#fleet.daemons.length}`,
      clientTimeoutMs: TIMEOUT_MS,
      ...options,
      settings: {
        ...profileSettings(this.profile),
        log: { level: 'info', pretty: false },
        networkKey: 'fleet.key',
        bootstrap: told.map(({ address }) => address),
        ...options.settings,
      },
    })
    this.giveKey(daemon)
    return daemon
  }

  /** `count` daemons of which each is told the address of the first, and nothing else. */
  async form(
    count: number,
    optionsOf: (index: number) => DaemonOptions = () => ({}),
  ): Promise<TestDaemon[]> {
    const first = await (await this.create([], optionsOf(0))).start()
    const others: TestDaemon[] = []
    for (let i = 1; i < count; i++) others.push(await this.create([first], optionsOf(i)))
    await this.start(others)
    await this.meshed([first, ...others])
    return [first, ...others]
  }

  /** A few at a time. */
  async start(daemons: readonly TestDaemon[]): Promise<void> {
    const rest = [...daemons]
    await Promise.all(
      Array.from({ length: STARTS_AT_ONCE }, async () => {
        for (let next = rest.shift(); next !== undefined; next = rest.shift()) await next.start()
      }),
    )
  }

  /** Waits until they have the links that their profile asks for. Returns the number of links of each. */
  meshed(daemons: readonly TestDaemon[]): Promise<number[]> {
    const { wanted } = profileSettings(this.profile)['connections'] as { wanted: number }
    return meshed(daemons, wanted)
  }
}
