/**
 * Sites with one host each, and a link with delay and loss between every two of them. This process
 * reaches each host over a veth pair without delay, as a client at that site would. Needs root.
 */
import { joinSites } from '../../harness/bad-link.ts'
import type { BadLink, Quality } from '../../harness/bad-link.ts'
import type { ProcessCluster } from '../../harness/daemons.ts'
import { ip } from '../../harness/network.ts'
import type { Host } from './systems/system.ts'

/** Gives each WAN its own subnets and names, because several exist at once. */
let created = 0

/** The kernel or the permissions of this process allow no WAN. */
export class NoWan extends Error {}

function run(command: string): void {
  const failure = ip(...command.split(' '))
  if (failure !== undefined) throw new NoWan(failure)
}

const macOf = (site: number): string => `02:00:00:00:00:0${site + 1}`

export class Wan {
  readonly hosts: Host[] = []
  readonly #id = created++
  readonly #owner: ProcessCluster
  readonly #links: { sites: number[]; link: BadLink }[] = []

  private constructor(owner: ProcessCluster) {
    this.#owner = owner
  }

  /** Closing `owner` removes the WAN. */
  static async create(owner: ProcessCluster, sites: number, quality: Quality): Promise<Wan> {
    const wan = new Wan(owner)
    for (let site = 0; site < sites; site++) {
      wan.#addHost(site)
      for (let other = 0; other < site; other++) await wan.#addLink(site, other, quality)
    }
    return wan
  }

  /** Applies to every link and both directions, and so heals a partition. */
  async set(quality: Quality): Promise<void> {
    await Promise.all(this.#links.map(({ link }) => link.set(quality)))
  }

  /** Silently drops all packets between this site and the others. */
  async isolate(site: number): Promise<void> {
    const own = this.#links.filter(({ sites }) => sites.includes(site))
    await Promise.all(own.map(({ link }) => link.partition()))
  }

  #namespace(name: string | number): string {
    return `hs${process.pid}-wan${this.#id}-${name}`
  }

  #addNamespace(name: string | number): string {
    const namespace = this.#namespace(name)
    run(`netns add ${namespace}`)
    this.#owner.onClose(() => void ip('netns', 'del', namespace))
    return namespace
  }

  #addHost(site: number): void {
    const namespace = this.#addNamespace(site)
    const subnet = `10.${100 + this.#id}.${site}`
    const device = `wan${this.#id}-${site}`
    run(`link add ${device} type veth peer name lan netns ${namespace}`)
    run(`addr add ${subnet}.2/24 dev ${device}`)
    run(`link set ${device} up`)
    run(`-n ${namespace} addr add ${subnet}.1/24 dev lan`)
    run(`-n ${namespace} link set lan up`)
    run(`-n ${namespace} link set lo up`)
    this.hosts.push({ address: `${subnet}.1`, wrap: ['ip', 'netns', 'exec', namespace] })
  }

  async #addLink(a: number, b: number, quality: Quality): Promise<void> {
    const ends = [this.#addGateway(a, b), this.#addGateway(b, a)] as const
    const link = await joinSites(this.#owner, ends, quality, this.#links.length + 1)
    if (typeof link === 'string') throw new NoWan(link)
    this.#links.push({ sites: [a, b], link })
  }

  /** Routes the packets from one site to another into a bridge, and returns its namespace. */
  #addGateway(from: number, to: number): string {
    const gateway = this.#addNamespace(`${from}to${to}`)
    const host = this.#namespace(from)
    const [source, target] = [from, to].map((site) => this.hosts[site]!.address)
    const device = `to${to}`
    run(`-n ${gateway} link add bridge up type bridge`)
    run(`-n ${host} link add ${device} address ${macOf(from)} type veth peer site netns ${gateway}`)
    run(`-n ${gateway} link set site master bridge up`)
    run(`-n ${host} link set ${device} up`)
    run(`-n ${host} route add ${target} dev ${device} src ${source}`)
    // With ARP a partition would not be silent: the kernel would report the host as unreachable.
    run(`-n ${host} neigh add ${target} lladdr ${macOf(to)} dev ${device} nud permanent`)
    return gateway
  }
}
