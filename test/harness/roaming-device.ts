/** A device and its hubs in network namespaces, with the faults that its network can have. Needs root, `ip` and `nft`. */
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { bytes, linked, PROJECT_ROOT, until } from './daemons.ts'
import type { ProcessCluster, Settings, TestDaemon } from './daemons.ts'
import { Namespaces } from './network.ts'
import { merge } from './test-daemon.ts'

const DEVICE = 0
const PORT = 4001
const HUB_NAME = 'hub.test'
/** The device has no route to it. */
const HUB_IPV6 = '3fff::1'
const WRITE_EVERY_MS = 200
const [FIRST_NETWORK, SECOND_NETWORK] = ['10.99.0', '10.98.0']

export interface DeviceOptions {
  /** A spoke is a member that does not listen. A leaf always has a named map. */
  role: 'member' | 'spoke' | 'leaf'
  isWebSocket?: boolean
  hasNamedMap?: boolean
  hubs?: number
  /** The hubs listen in a second network, too, which the device cannot reach until it moves there. */
  hasTwoNetworks?: boolean
  /** The only hub announces a name with an IPv4 and an IPv6 address. The device has no IPv6. */
  hasName?: boolean
  settings: Settings
  /** Another build's hearsayd, for the hubs or for the device. */
  programs?: { hub?: string; device?: string }
}

export class RoamingDevice {
  readonly network: Namespaces
  readonly hubs: TestDaemon[]
  readonly device: TestDaemon
  readonly map: string
  /** The latest number that each daemon has acknowledged, under its own name as the key. */
  readonly #written = new Map<TestDaemon, number>()
  readonly #closing = new AbortController()
  #host = 100
  #hostsFile = ''

  private constructor(network: Namespaces, hubs: TestDaemon[], device: TestDaemon, map: string) {
    this.network = network
    this.hubs = hubs
    this.device = device
    this.map = map
  }

  /** Returns the reason if that is not permitted here. */
  static async create(
    fleet: ProcessCluster,
    options: DeviceOptions,
  ): Promise<RoamingDevice | string> {
    const { role, isWebSocket = false, hubs: count = 1, programs = {} } = options
    const network = Namespaces.create(fleet, count + 1)
    if (typeof network === 'string') return network
    const hostsFile = path.join(fleet.dir, 'hosts')
    const start = (index: number, settings: Settings): Promise<TestDaemon> => {
      const { host, wrap } = network.options(index)
      const program = index === DEVICE ? programs.device : programs.hub
      const hosts = [index === DEVICE ? '0.0.0.0' : host]
      if (index !== DEVICE && options.hasTwoNetworks === true) {
        hosts.push(`${SECOND_NETWORK}.${index}`)
        run(network, index, 'ip', 'addr', 'add', `${hosts[1]}/24`, 'dev', 'eth')
      }
      const listen = hosts.map((one) => `/ip4/${one}/tcp/${PORT}${isWebSocket ? '/ws' : ''}`)
      const hasName = options.hasName === true
      const announce = [`/dns/${HUB_NAME}/tcp/${PORT}${isWebSocket ? '/ws' : ''}`]
      const own = { listen, ...(hasName && index !== DEVICE && { announce }) }
      const all = merge(options.settings, own, settings)
      const names =
        hasName && index === DEVICE ? withHubName(hostsFile, network.options(1).host!) : []
      return fleet.start({
        wrap: [...wrap!, ...names, ...withProcOfUnit()],
        settings: all,
        ...(program && { program }),
      })
    }
    const hub = await start(1, { init: true })
    const hubs = [hub]
    while (hubs.length < count) {
      const { ticket } = await hub.client.invite({ name: `hub${hubs.length}` })
      hubs.push(await start(hubs.length + 1, { join: ticket }))
    }
    await linked(hubs)
    const isLeaf = role === 'leaf'
    const map = isLeaf || options.hasNamedMap === true ? 'device' : 'default'
    if (!isLeaf && map !== 'default') await hub.client.createMap({ name: map })
    const { ticket } = await hub.client.invite({
      name: 'device',
      ...(isLeaf && { leaf: true, ownMap: true }),
    })
    const device = await start(DEVICE, { join: ticket, ...(role !== 'member' && { listen: [] }) })
    const roaming = new RoamingDevice(network, hubs, device, map)
    roaming.#hostsFile = hostsFile
    fleet.onClose(() => roaming.#closing.abort())
    return roaming
  }

  /** These daemons write five times a second. Resolves when the first writes have crossed. */
  async keepWriting(writers: readonly TestDaemon[] = [this.device, this.hubs[0]!]): Promise<void> {
    for (const writer of writers) void this.#write(writer)
    await until('the first writes', () => writers.every((writer) => this.#written.has(writer)))
    await this.untilCrossed()
  }

  /** Waits until the device and the hub have each other's writes up to now. Returns the seconds. */
  async untilCrossed(hub = this.hubs[0]!, waitMs = 60_000): Promise<number> {
    const began = performance.now()
    const wanted = [
      { writer: this.device, reader: hub, number: this.#written.get(this.device) },
      { writer: hub, reader: this.device, number: this.#written.get(hub) },
    ]
    for (const { writer, reader, number = 0 } of wanted) {
      const hasArrived = async (): Promise<boolean> => {
        const read = await reader.client.map(this.map).get(bytes(writer.name))
        return (read.found ? Number(Buffer.from(read.value).toString()) : 0) >= number
      }
      while (!(await hasArrived().catch(() => false))) {
        if (performance.now() - began > waitMs)
          throw new Error(`${reader.name} has not got the writes of ${writer.name}`)
        await sleep(20)
      }
    }
    return (performance.now() - began) / 1_000
  }

  /** As a router would. ARP goes on working. Returns the function that ends the outage. */
  dropPackets(): () => void {
    const machines = [DEVICE, ...this.hubs.map((_, i) => i + 1)]
    const hubs = machines.slice(1).map((index) => this.network.options(index).host)
    for (const index of machines)
      this.#filter(
        index,
        index === DEVICE ? 'iifname eth' : `iifname eth ip saddr != { ${hubs.join()} }`,
      )
    return () => machines.forEach((index) => this.#run(index, 'nft', 'delete table inet fault'))
  }

  /** Drops the packets of the device's present connections for good, as a NAT does that has forgotten them. */
  forgetConnections(): void {
    const ports = this.#portsOfConnections()
    this.#filter(DEVICE, `tcp dport { ${ports.join()} }`)
    this.#filter(1, `tcp sport { ${ports.join()} }`)
  }

  /** The hub's machine accepts new connections, and resets them at their first data, as a web server without its hub does. */
  spoilNewConnections(): void {
    const match = `tcp sport != { ${this.#portsOfConnections().join()} } tcp flags & psh == psh`
    const chain = `chain input { type filter hook input priority 1; ${match} reject with tcp reset; }`
    this.#run(1, 'nft', `table inet spoil { ${chain}; }`)
  }

  /** From now on the name of the hub does not resolve. */
  failDns(): void {
    writeFileSync(this.#hostsFile, '')
  }

  /** Returns the function that tells how many SYNs the device has sent since, and from how many ports. */
  countSyns(): () => { syns: number; ports: number } {
    const set = 'set ports { type inet_service; flags dynamic; }'
    const rule = 'tcp flags == syn counter add @ports { tcp sport }'
    const chain = `chain output { type filter hook output priority 0; ${rule}; }`
    this.#run(DEVICE, 'nft', `table inet count { ${set}; ${chain}; }`)
    return () => {
      const listing = this.#run(DEVICE, 'nft', 'list table inet count')
      const ports = /elements = {([^}]*)}/.exec(listing)?.[1]?.split(',').length ?? 0
      return { syns: Number(/packets (\d+)/.exec(listing)![1]), ports }
    }
  }

  /**
   * The process stands still, and no packet arrives. Unlike in a real suspend, its kernel and its
   * monotonic clock run on. Returns the function that wakes it.
   */
  sleep(): () => void {
    this.device.pause()
    const endOutage = this.dropPackets()
    return () => {
      endOutage()
      this.device.resume()
    }
  }

  /** Returns the function that puts it back. */
  pullCable(): () => void {
    this.#run(DEVICE, 'ip', 'link', 'set', 'eth', 'down')
    return () => void this.#run(DEVICE, 'ip', 'link', 'set', 'eth', 'up')
  }

  /** Returns the function that gives the device a new address. */
  leaveNetwork(next: 'first' | 'second' = 'first'): () => void {
    const address = `${next === 'first' ? FIRST_NETWORK : SECOND_NETWORK}.${++this.#host}/24`
    this.#run(DEVICE, 'ip', '-4', 'addr', 'flush', 'dev', 'eth')
    return () => void this.#run(DEVICE, 'ip', 'addr', 'add', address, 'dev', 'eth')
  }

  /** The hub that serves a leaf loses its power. Returns another one. */
  async loseOwnHub(): Promise<TestDaemon> {
    const peers = await this.device.client.map(this.map).peers()
    const own = this.hubs.findIndex(({ peerId }) => peerId === peers[0]?.peer)
    this.#filter(own + 1, 'iifname eth')
    this.#filter(DEVICE, `ip saddr ${this.network.options(own + 1).host}`)
    return this.hubs[own === 0 ? 1 : 0]!
  }

  #portsOfConnections(): string[] {
    const sockets = this.#run(DEVICE, 'ss', '-tnH', 'state', 'established')
    return sockets
      .trim()
      .split('\n')
      .map((line) => /:(\d+)\s/.exec(line)![1]!)
  }

  #filter(index: number, match: string): void {
    const chain = 'chain input { type filter hook input priority 0;'
    this.#run(index, 'nft', `table inet fault { ${chain} ${match} drop; }; }`)
  }

  #run(index: number, ...command: string[]): string {
    return run(this.network, index, ...command)
  }

  async #write(writer: TestDaemon): Promise<void> {
    for (let number = 1; !this.#closing.signal.aborted; number++) {
      // A daemon refuses while it is stopped, or does not have the map yet.
      await writer.client
        .map(this.map)
        .put(bytes(writer.name), bytes(String(number)))
        .then(
          () => this.#written.set(writer, number),
          () => undefined,
        )
      await sleep(WRITE_EVERY_MS)
    }
  }
}

/** A wrapper that replaces /etc/hosts, in the mount namespace of `ip netns exec`. No name server answers there. */
function withHubName(hostsFile: string, host: string): string[] {
  writeFileSync(hostsFile, `${HUB_IPV6} ${HUB_NAME}\n${host} ${HUB_NAME}\n`)
  const script = 'mount --bind "$0" /etc/hosts && RESOLV_MULTI=on exec "$@"'
  return ['sh', '-c', script, hostsFile]
}

/** A wrapper that mounts /proc as config/hearsayd.service has systemd do, in the mount namespace of `ip netns exec`. */
function withProcOfUnit(): string[] {
  const unit = readFileSync(path.join(PROJECT_ROOT, 'config/hearsayd.service'), 'utf8')
  const setting = (name: string) => new RegExp(`^${name}=(.*)$`, 'm').exec(unit)![1]!
  const options = `subset=${setting('ProcSubset')},hidepid=${setting('ProtectProc')}`
  return ['sh', '-c', 'mount -t proc -o "$0" proc /proc && exec "$@"', options]
}

function run(network: Namespaces, index: number, ...command: string[]): string {
  const [program, ...args] = [...network.options(index).wrap!, ...command]
  return execFileSync(program!, args, { encoding: 'utf8' })
}
