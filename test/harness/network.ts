/**
 * Networks that tests can partition, with what each needs and how it cuts.
 *
 * `Namespaces`: every daemon is in its own network namespace, all on one bridge, or on one for each site. To cut a
 * direction, packets are sent to a hardware address that nobody has. They disappear as with a pulled cable, while the
 * sockets stay open. Needs root and Linux.
 *
 * `Relays`: a TCP relay is in front of every daemon. The daemon announces the relay instead of its own address, because
 * peers tell each other their addresses and would dial around it. To cut a direction, its bytes are kept back; they
 * continue when the partition heals, like a retransmission. Works everywhere, for two daemons.
 */
import { spawnSync } from 'node:child_process'
import { connect, createServer } from 'node:net'
import type { Server, Socket } from 'node:net'
import { freePort } from './daemons.ts'
import type { DaemonOptions, ProcessCluster } from './daemons.ts'

export interface Network {
  /** Options with which the daemon of this number is made. */
  options(index: number): DaemonOptions
  /** From now on nothing gets from one daemon to another. */
  partition(from: number, to: number): void
  heal(): void
}

const ETHERNET_HEADER_BYTES = 14
const NOBODY = '02:00:00:de:ad:01'

/** The positions of a test's machines in their network. */
export interface Machines {
  /** Addresses like those of machines on the internet: from a range that belongs to nobody, and that libp2p counts as public. */
  public?: boolean
  /** Further networks that only this machine has, like those of containers. What others send there disappears. */
  bridges?: number
  /** Without a route for multicast, as on an isolated network. */
  secluded?: boolean
}

/** On which daemons of `Machines` listen. */
const PORT = 4001

/** Runs `ip`. Returns the error message if it failed. */
export function ip(...args: string[]): string | undefined {
  const { status, stderr, error } = spawnSync('ip', args, { encoding: 'utf8' })
  return status === 0 ? undefined : `ip ${args.join(' ')}: ${error?.message ?? stderr.trim()}`
}

function throttle(namespace: string, device: string, kbit: number): string | undefined {
  const queue = ['root', 'tbf', 'rate', `${kbit}kbit`, 'burst', '3k', 'latency', '1s']
  return (
    ip('-n', namespace, 'link', 'set', device, 'gso_max_segs', '1') ??
    ip('netns', 'exec', namespace, 'tc', 'qdisc', 'add', 'dev', device, ...queue)
  )
}

export class Namespaces implements Network {
  /** The namespaces of the bridges, one for each site. */
  readonly sites: readonly string[]
  readonly #prefix: string
  readonly #machines: Machines
  readonly #cuts: [from: number, to: number][] = []

  private constructor(prefix: string, sites: number, machines: Machines) {
    this.#prefix = prefix
    this.#machines = machines
    this.sites = Array.from({ length: sites }, (_, site) => `${prefix}-bridge${site}`)
  }

  /**
   * The reason why it is not possible here, or the network. Nothing connects its sites; the first daemons are on the first
   * one.
   */
  static create(
    fleet: ProcessCluster,
    count: number,
    sites = 1,
    machines: Machines = {},
  ): Namespaces | string {
    const prefix = `hs${process.pid}-${fleet.dir.slice(-4)}`
    const network = new Namespaces(prefix, sites, machines)
    fleet.onClose(() => network.#remove(count))
    const commands = network.sites.flatMap((bridge) => [
      ['netns', 'add', bridge],
      ['-n', bridge, 'link', 'add', 'bridge', 'type', 'bridge'],
      ['-n', bridge, 'link', 'set', 'bridge', 'up'],
    ])
    for (let i = 0; i < count; i++) {
      const name = network.#name(i)
      const bridge = network.sites[network.siteOf(i, count)]!
      const port = `port${i}`
      commands.push(
        ['netns', 'add', name],
        ...network.#bridgesOf(i),
        [
          'link',
          'add',
          'eth',
          'netns',
          name,
          'type',
          'veth',
          'peer',
          'name',
          port,
          'netns',
          bridge,
        ],
        ['-n', name, 'addr', 'add', network.#hostAndRange(i), 'dev', 'eth', 'nodad'],
        ['-n', name, 'link', 'set', 'lo', 'up'],
        ['-n', name, 'link', 'set', 'eth', 'up'],
        // Like the default route of a real machine, for multicast.
        ...(machines.secluded === true
          ? []
          : [['-n', name, 'route', 'add', '224.0.0.0/4', 'dev', 'eth']]),
        ...network.#routeOf(i),
        ['-n', bridge, 'link', 'set', port, 'master', 'bridge', 'up'],
      )
    }
    for (const command of commands) {
      const refusal = ip(...command)
      if (refusal !== undefined) return refusal
    }
    return network
  }

  #name(index: number): string {
    return `${this.#prefix}-${index}`
  }

  siteOf(index: number, count: number): number {
    return Math.floor((index * this.sites.length) / count)
  }

  #host(index: number): string {
    return this.#machines.public === true ? `3fff::${index + 1}` : `10.99.0.${index + 1}`
  }

  #hostAndRange(index: number): string {
    return `${this.#host(index)}/${this.#machines.public === true ? 64 : 24}`
  }

  /** Before the interface that leads to the others, because a machine reports its addresses in that order. */
  #bridgesOf(index: number): string[][] {
    const name = this.#name(index)
    return Array.from({ length: this.#machines.bridges ?? 0 }, (_, i) => [
      ['-n', name, 'link', 'add', `br${i}`, 'type', 'bridge'],
      ['-n', name, 'link', 'set', `br${i}`, 'up'],
      ['-n', name, 'addr', 'add', `172.${17 + i}.${index + 1}.1/24`, 'dev', `br${i}`],
    ]).flat()
  }

  /** The way to the bridges of others: a router that never answers. */
  #routeOf(index: number): string[][] {
    if (this.#machines.bridges === undefined) return []
    const name = this.#name(index)
    const router = '10.99.0.254'
    return [
      ['-n', name, 'neigh', 'add', router, 'lladdr', NOBODY, 'dev', 'eth', 'nud', 'permanent'],
      ['-n', name, 'route', 'add', 'default', 'via', router],
    ]
  }

  options(index: number): DaemonOptions {
    return { host: this.#host(index), wrap: ['ip', 'netns', 'exec', this.#name(index)] }
  }

  /** Options of a daemon that listens on all addresses of its machine. */
  listeningOnAll(index: number): DaemonOptions {
    const [family, any] = this.#machines.public === true ? ['ip6', '::'] : ['ip4', '0.0.0.0']
    return {
      ...this.options(index),
      reachedAt: `/${family}/${this.#host(index)}/tcp/${PORT}`,
      settings: { listen: [`/${family}/${any}/tcp/${PORT}`] },
    }
  }

  partition(from: number, to: number): void {
    const neighbour = ['neigh', 'replace', this.#host(to), 'lladdr', NOBODY, 'dev', 'eth']
    const refusal = ip('-n', this.#name(from), ...neighbour, 'nud', 'permanent')
    if (refusal !== undefined) throw new Error(refusal)
    this.#cuts.push([from, to])
  }

  heal(): void {
    for (const [from, to] of this.#cuts.splice(0)) {
      const refusal = ip('-n', this.#name(from), 'neigh', 'del', this.#host(to), 'dev', 'eth')
      if (refusal !== undefined) throw new Error(refusal)
    }
  }

  /** Limits what the daemon of this number sends, with a queue of a second. Returns the reason if that is not possible. */
  throttle(index: number, kbit: number): string | undefined {
    return throttle(this.#name(index), 'eth', kbit)
  }

  /** The same for what it receives, in a network of one site. */
  throttleTo(index: number, kbit: number): string | undefined {
    return throttle(this.sites[0]!, `port${index}`, kbit)
  }

  /** Undoes `throttle` and `throttleTo`. */
  unthrottle(index: number): void {
    const remove = (namespace: string, device: string): string | undefined =>
      ip('netns', 'exec', namespace, 'tc', 'qdisc', 'del', 'dev', device, 'root')
    const refusal = remove(this.#name(index), 'eth') ?? remove(this.sites[0]!, `port${index}`)
    if (refusal !== undefined) throw new Error(refusal)
  }

  /** Connects a machine to the bridge of a network of one site, or takes it off. The machine is not told. */
  plug(index: number, isPlugged: boolean): void {
    const master = isPlugged ? ['master', 'bridge'] : ['nomaster']
    const refusal = ip('-n', this.sites[0]!, 'link', 'set', `port${index}`, ...master)
    if (refusal !== undefined) throw new Error(refusal)
  }

  /** Bytes that the daemon of this number has sent and received, without the Ethernet headers. */
  ipBytes(index: number): number {
    const link = ['-n', this.#name(index), '-s', '-j', 'link', 'show', 'eth']
    type Counts = Record<'rx' | 'tx', { bytes: number; packets: number }>
    const [device] = JSON.parse(spawnSync('ip', link, { encoding: 'utf8' }).stdout) as {
      stats64: Counts
    }[]
    const { rx, tx } = device!.stats64
    return rx.bytes + tx.bytes - ETHERNET_HEADER_BYTES * (rx.packets + tx.packets)
  }

  #remove(count: number): void {
    for (let i = 0; i < count; i++) ip('netns', 'del', this.#name(i))
    for (const bridge of this.sites) ip('netns', 'del', bridge)
  }
}

interface Passing {
  from: Socket
  to: Socket
  direction: string
}

export class Relays implements Network {
  readonly #servers: Server[] = []
  readonly #ports: { relay: number; daemon: number }[] = []
  readonly #passing = new Set<Passing>()
  readonly #cuts = new Set<string>()

  static async create(fleet: ProcessCluster): Promise<Relays> {
    const relays = new Relays()
    fleet.onClose(() => relays.#close())
    for (const index of [0, 1]) {
      const ports = { relay: await freePort(), daemon: await freePort() }
      relays.#ports.push(ports)
      const server = createServer((near) => relays.#accept(near, index))
      relays.#servers.push(server)
      await new Promise<void>((resolve) => server.listen(ports.relay, '127.0.0.1', resolve))
    }
    return relays
  }

  options(index: number): DaemonOptions {
    const { relay, daemon } = this.#ports[index]!
    const announce = `/ip4/127.0.0.1/tcp/${relay}`
    return { port: daemon, reachedAt: announce, settings: { announce: [announce] } }
  }

  /** Only the other of the two daemons knows this relay. */
  #accept(near: Socket, index: number): void {
    const far = connect({ port: this.#ports[index]!.daemon, host: '127.0.0.1' })
    this.#pass({ from: near, to: far, direction: `${1 - index}${index}` })
    this.#pass({ from: far, to: near, direction: `${index}${1 - index}` })
  }

  #pass(passing: Passing): void {
    const { from, to, direction } = passing
    this.#passing.add(passing)
    if (this.#cuts.has(direction)) from.pause()
    from.on('data', (chunk) => {
      // The stream itself keeps back what the socket still delivers after `pause`.
      if (!to.write(chunk)) from.pause()
    })
    to.on('drain', () => {
      if (!this.#cuts.has(direction)) from.resume()
    })
    from.on('error', () => undefined)
    from.on('close', () => {
      this.#passing.delete(passing)
      to.destroy()
    })
  }

  partition(from: number, to: number): void {
    this.#cuts.add(`${from}${to}`)
    for (const one of this.#passing) if (this.#cuts.has(one.direction)) one.from.pause()
  }

  heal(): void {
    this.#cuts.clear()
    for (const { from } of this.#passing) from.resume()
  }

  async #close(): Promise<void> {
    for (const { from, to } of this.#passing) {
      from.destroy()
      to.destroy()
    }
    await Promise.all(
      this.#servers.map((server) => new Promise((resolve) => server.close(resolve))),
    )
  }
}
