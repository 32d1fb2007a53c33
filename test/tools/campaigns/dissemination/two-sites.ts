/** Embedded members on two sites, with a line between them that delays packets and can lose them. */
import path from 'node:path'
import { ControlClient } from '../../../../src/control/client/client.ts'
import { joinSites } from '../../../harness/bad-link.ts'
import type { BadLink } from '../../../harness/bad-link.ts'
import { DaemonHost } from '../../../harness/daemon-host.ts'
import type { ProcessCluster } from '../../../harness/daemons.ts'
import { Namespaces } from '../../../harness/network.ts'
import { NotPermitted } from '../campaign.ts'
import { eventually, TIMEOUT_MS } from '../timeouts.ts'

const SITES = 2
const DELAY_MS = 10
const LOSS = 0.01
const FIRST_PORT = 4001

export interface TwoSitesOptions {
  seed: number
  members: number
  /** The setting `connections.wanted`. */
  links: number
  /** Only the first member of each site listens. */
  hasHubs: boolean
  /** The built checkout that a member runs, unless it is this one. */
  rootOf: (index: number) => string | undefined
}

export interface Member {
  /** Its name and its build. */
  label: string
  client: ControlClient
  redisSocket: string
  host: DaemonHost
  isVictim: boolean
}

export class TwoSites {
  readonly members: Member[] = []
  readonly #line: BadLink

  private constructor(line: BadLink) {
    this.#line = line
  }

  static async form(fleet: ProcessCluster, options: TwoSitesOptions): Promise<TwoSites> {
    const network = Namespaces.create(fleet, SITES, SITES)
    if (typeof network === 'string') throw new NotPermitted(`needs root and "ip": ${network}`)
    const ends = network.sites as [string, string]
    const line = await joinSites(fleet, ends, { delayMs: DELAY_MS, loss: 0 }, options.seed)
    if (typeof line === 'string') throw new NotPermitted(line)
    const sites = new TwoSites(line)
    await sites.#startMembers(fleet, network, options)
    await sites.untilReachEachOther(sites.members)
    const linksMin = options.hasHubs ? SITES : Math.min(options.links, options.members - 1)
    for (const { client } of sites.members)
      await eventually('all links', async () => (await client.status()).peers.length >= linksMin)
    return sites
  }

  async #startMembers(fleet: ProcessCluster, network: Namespaces, options: TwoSitesOptions) {
    const { members, links, hasHubs, rootOf } = options
    const networkKey = fleet.networkKey().file
    const hosts = new Map<string, DaemonHost>()
    const addressOf = (index: number): string =>
      `/ip4/${network.options(index % SITES).host}/tcp/${FIRST_PORT + index}`
    for (let index = 0; index < members; index++) {
      // The victims are on the second site, and include its hub.
      const isVictim = index % SITES === 1 && index < (SITES * members) / 10
      const [site, root] = [index % SITES, rootOf(index)]
      const name = [site, root, isVictim].join()
      const host = hosts.get(name) ?? new DaemonHost({ wrap: network.options(site).wrap, root })
      hosts.set(name, host)
      fleet.onClose(() => host.kill())
      const data = path.join(fleet.dir, `m${index}`)
      const [socketPath, redisSocket] = [path.join(data, 's'), path.join(data, 'r')]
      await host.start({
        name: `m${index}`,
        data,
        networkKey,
        first: index === 0,
        socket: { path: socketPath },
        extraSockets: [{ path: redisSocket, protocol: 'redis', access: 'full', map: 'default' }],
        listen: hasHubs && index >= SITES ? [] : [addressOf(index)],
        bootstrap: [addressOf(0)],
        connections: { wanted: links },
      })
      const client = new ControlClient({ socketPath, timeoutMs: TIMEOUT_MS })
      await eventually('a first sync', async () => (await client.ready()).ready)
      const label = `m${index} (${root === undefined ? 'new' : 'released'})`
      this.members.push({ label, client, redisSocket, host, isVictim })
    }
  }

  get survivors(): Member[] {
    return this.members.filter(({ isVictim }) => !isVictim)
  }

  async untilReachEachOther(group: readonly Member[]): Promise<void> {
    for (const { client } of group) {
      await eventually(`a member list with ${group.length} running members`, async () => {
        const states = (await client.members()).map(({ state }) => state)
        const reached = states.filter((state) => ['self', 'linked', 'known'].includes(state))
        return reached.length === group.length
      })
    }
  }

  losePackets(): Promise<void> {
    return this.#line.set({ delayMs: DELAY_MS, loss: LOSS })
  }

  async killTenth(): Promise<void> {
    const hosts = new Set(this.members.flatMap(({ host, isVictim }) => (isVictim ? [host] : [])))
    await Promise.all([...hosts].map((host) => host.kill()))
  }
}
