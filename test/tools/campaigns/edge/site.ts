/** The machines of `npm run campaign -- edge`: two hubs on a fast network, and devices that dial them over slow links. All are in a roster. */
import path from 'node:path'
import { until } from '../../../harness/daemons.ts'
import type {
  DaemonOptions,
  ProcessCluster,
  Settings,
  TestDaemon,
} from '../../../harness/daemons.ts'
import { profileSettings } from '../../../harness/default-settings.ts'
import { Namespaces } from '../../../harness/network.ts'
import { merge } from '../../../harness/test-daemon.ts'
import { NotPermitted } from '../campaign.ts'
import { TIMEOUT_MS } from '../timeouts.ts'

/** The devices are online in this many groups, one at a time. */
export const SHIFTS = 3
const HUBS = 2
const PORT = 4001
const OLD_EVERY = 4
const COLLECTOR = new URL('../growth/collector.js', import.meta.url).href

/** The profile for slow links. Its long times are cut, because a turn takes seconds here and hours in the field. */
const SETTINGS = merge(profileSettings('wan'), {
  repair: { interval: '5s' },
  gossip: { heartbeat: '1s' },
  connections: { wanted: 24, dialBackoffMax: '2s', pingAfter: '5s' },
  expiry: { skew: '5s' },
  drainTimeout: '2s',
})

export interface SiteOptions {
  devices: number
  kbit: number
  old?: string
}

export class Site {
  /** The first has the admin key. */
  readonly hubs: TestDaemon[] = []
  readonly devices: TestDaemon[] = []
  readonly #fleet: ProcessCluster
  readonly #options: SiteOptions
  readonly #network: Namespaces

  constructor(fleet: ProcessCluster, options: SiteOptions) {
    const network = Namespaces.create(fleet, HUBS + options.devices)
    if (typeof network === 'string') throw new Error(network)
    this.#fleet = fleet
    this.#options = options
    this.#network = network
  }

  async build(): Promise<void> {
    const first = await this.#start(0, 'hub-a', { networkKey: this.#fleet.networkKey().file })
    await first.client.initRoster()
    this.hubs.push(first)
    this.hubs.push(await this.#join(1, 'hub-b'))
    const { devices, kbit, old } = this.#options
    for (let i = 0; i < devices; i++) {
      const refusal =
        this.#network.throttle(HUBS + i, kbit) ?? this.#network.throttleTo(HUBS + i, kbit)
      if (refusal !== undefined) throw new NotPermitted(refusal)
      const isOld = old !== undefined && i % OLD_EVERY === 1
      const build = isOld ? { program: path.resolve(old, 'bin/hearsayd') } : {}
      this.devices.push(await this.#join(HUBS + i, `${isOld ? 'old' : 'device'}-${i}`, build))
      this.#network.plug(HUBS + i, false)
    }
  }

  connectOnly(shift: number): void {
    for (const i of this.devices.keys()) this.#network.plug(HUBS + i, i % SHIFTS === shift)
  }

  async crashHub(): Promise<void> {
    console.log('hub-a is killed, and starts again')
    await this.hubs[0]!.kill()
    await this.hubs[0]!.start()
  }

  /** As for a lost disk in docs/operating/backup.md. The new machine has the address of the old one. */
  async replaceHub(): Promise<void> {
    console.log('hub-b is replaced')
    const dead = this.hubs[1]!
    await dead.kill()
    await this.hubs[0]!.client.removeMember({ member: dead.peerId, timeoutMs: 0 })
    this.hubs[1] = await this.#join(1, dead.name)
  }

  async #join(machine: number, name: string, options: DaemonOptions = {}): Promise<TestDaemon> {
    const { ticket } = await this.hubs[0]!.client.invite({ name })
    const settings = { join: ticket, ...(machine < HUBS ? {} : { listen: [] }) }
    const daemon = await this.#start(machine, name, settings, options)
    const hasCopied = async (): Promise<boolean> =>
      (await daemon.client.status()).completeness.state !== 'syncing'
    await until(`${name} to copy the map`, hasCopied, { waitMs: TIMEOUT_MS })
    return daemon
  }

  #start(
    machine: number,
    name: string,
    settings: Settings,
    options: DaemonOptions = {},
  ): Promise<TestDaemon> {
    const place = this.#network.options(machine)
    return this.#fleet.start({
      ...place,
      ...options,
      name,
      port: PORT,
      wrap: [...place.wrap!, 'env', `NODE_OPTIONS=--import=${COLLECTOR}`],
      clientTimeoutMs: TIMEOUT_MS,
      settings: merge(SETTINGS, settings),
    })
  }
}
