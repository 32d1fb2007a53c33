/** Many members with a roster and a named map, embedded in three processes, each in a network namespace. */
import path from 'node:path'
import { ControlClient } from '../../../../src/control/client/client.ts'
import { DaemonHost } from '../../../harness/daemon-host.ts'
import type { HostedSettings } from '../../../harness/daemon-host.ts'
import type { ProcessCluster } from '../../../harness/daemons.ts'
import { Namespaces } from '../../../harness/network.ts'
import { NotPermitted } from '../campaign.ts'
import { MAPS, NAMED_MAP } from '../guarantees/cluster.ts'
import type { Cast, Reachable } from '../guarantees/cluster.ts'
import type { History, OutageCause } from '../guarantees/history.ts'
import { eventually, TIMEOUT_MS } from '../timeouts.ts'

/** The first has half of the members, and the last a tenth. */
const HOSTS = [0, 1, 2] as const
const FIRST_PORT = 4001

export interface LargeClusterOptions {
  members: number
  /** The setting `connections.wanted`. */
  links: number
  /** Short timers, so that a fault of some seconds outlasts them. Many members need long ones, or they starve. */
  isHurried: boolean
}

interface Member extends Reachable {
  host: number
  settings: HostedSettings
}

export class LargeCluster implements Cast {
  readonly members: string[]
  readonly hosts: DaemonHost[]
  readonly linksWanted: number
  readonly #members = new Map<string, Member>()
  readonly #fleet: ProcessCluster
  readonly #network: Namespaces
  readonly #history: History

  constructor(fleet: ProcessCluster, history: History, options: LargeClusterOptions) {
    const network = Namespaces.create(fleet, HOSTS.length)
    if (typeof network === 'string') throw new NotPermitted(`needs root and "ip": ${network}`)
    this.#fleet = fleet
    this.#network = network
    this.#history = history
    this.linksWanted = options.links
    this.hosts = HOSTS.map((host) => new DaemonHost({ wrap: network.options(host).wrap }))
    fleet.onClose(async () => void (await Promise.all(this.hosts.map((host) => host.kill()))))
    this.members = Array.from({ length: options.members }, (_, index) => `m${index}`)
    for (const [index, name] of this.members.entries())
      this.#members.set(name, this.#describe(name, index, options))
  }

  #describe(name: string, index: number, { members, links, isHurried }: LargeClusterOptions) {
    const host = index < members / 2 ? 0 : index < members - Math.ceil(members / 10) ? 1 : 2
    const dir = path.join(this.#fleet.dir, name)
    const socket = path.join(dir, 's')
    const settings: HostedSettings = {
      name,
      data: dir,
      joinWait: true,
      socket: { path: socket },
      // The checkers also judge what Redis clients read during a first sync.
      redis: { loadingUntilReady: false },
      extraSockets: MAPS.map((map) => {
        return { path: path.join(dir, `${map}.sock`), protocol: 'redis', access: 'full', map }
      }),
      listen: [`/ip4/${this.#network.options(host).host}/tcp/${FIRST_PORT + index}`],
      connections: { wanted: links, ...(isHurried && { pingAfter: 2_000, dialBackoffMax: 1_000 }) },
      ...(isHurried
        ? { expiry: { purgeInterval: 5_000 }, drainTimeout: 1_000 }
        : { repair: { interval: 15_000 } }),
    }
    const client = new ControlClient({ socketPath: socket, timeoutMs: TIMEOUT_MS })
    return { host, dir, socket, settings, client, peerId: '' } satisfies Member
  }

  mapsOf(): string[] {
    return MAPS
  }

  writersOf(): string[] {
    return this.members
  }

  daemon(name: string): Reachable {
    return this.#members.get(name)!
  }

  nameOf(peer: string): Promise<string> {
    const find = (): string | undefined =>
      this.members.find((name) => this.daemon(name).peerId === peer)
    return eventually(`a daemon with the peer id ${peer}`, find)
  }

  /** The members on each side of the partition. */
  get halves(): string[][] {
    return [this.#membersOn(0), [...this.#membersOn(1), ...this.#membersOn(2)]]
  }

  /** The first member founds the fleet. Then all others start at once, and know only its address. */
  async form(): Promise<void> {
    const [first = '', ...others] = this.members
    const { client } = this.daemon(first)
    await this.#outage([first], 'join', async () => {
      const founder = this.#members.get(first)!
      founder.settings.networkKey = this.#fleet.networkKey().file
      founder.peerId = await this.hosts[founder.host]!.start(founder.settings)
      await client.initRoster()
      await client.createMap({ name: NAMED_MAP })
    })
    for (const name of others)
      this.#members.get(name)!.settings.join = (await client.invite({ name })).ticket
    await this.#outage(others, 'join', () => this.#start(others))
  }

  restart(name: string): Promise<void> {
    return this.#outage([name], 'stop', async () => {
      await this.hosts[this.#members.get(name)!.host]!.stop(name)
      await this.#start([name])
    })
  }

  /** Kills a tenth of the members at once, and starts them after `meanwhile`. Returns their names. */
  async crashTenth(meanwhile: (victims: string[]) => Promise<unknown>): Promise<string[]> {
    const victims = this.#membersOn(2)
    await this.#outage(victims, 'kill', async () => {
      await this.hosts[2]!.kill()
      await meanwhile(victims)
      await this.#start(victims)
    })
    return victims
  }

  /** Drops all packets between the halves. */
  partition(): void {
    for (const other of HOSTS.slice(1)) {
      this.#network.partition(0, other)
      this.#network.partition(other, 0)
    }
  }

  heal(): void {
    this.#network.heal()
  }

  #membersOn(host: number): string[] {
    return this.members.filter((name) => this.#members.get(name)!.host === host)
  }

  async #outage(names: string[], cause: OutageCause, work: () => Promise<void>): Promise<void> {
    const done = Promise.resolve().then(work)
    await Promise.all(
      names.map((daemon) => this.#history.during('outage', { daemon, cause }, () => done)),
    )
  }

  async #start(names: readonly string[]): Promise<void> {
    const members = names.map((name) => this.#members.get(name)!)
    await Promise.all(
      members.map(async (one) => (one.peerId = await this.hosts[one.host]!.start(one.settings))),
    )
    for (const { client, settings } of members)
      await eventually(`${settings.name} to open its maps`, () => client.map(NAMED_MAP).ready())
  }
}
