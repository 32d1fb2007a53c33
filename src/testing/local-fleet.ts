/** Daemons in one process. Their allow lists make the partitions, so that needs neither root nor a proxy. */
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import pino from 'pino'
import type { Daemon } from '../api/daemon.ts'
import { DEFAULT_MAP } from '../api/maps.ts'
import type { RosterAdmin } from '../api/roster.ts'
import { defaultConfig } from '../config/config.ts'
import type { DaemonConfig } from '../config/config.ts'
import { formatNetworkKey, newNetworkKey } from '../config/key-file.ts'
import { createDaemon } from '../daemon.ts'
import { HearsayError } from '../errors.ts'
import type { ErrorCode } from '../errors.ts'
import type { FleetOptions, LeafOptions } from './messages.ts'

/** Far more than it takes, also beside other tests. */
const WAIT_MS = 60_000
const POLL_MS = 20
const CHECK_MS = 5_000

interface Machine {
  name: string
  daemon: Daemon
  /** A leaf has none. */
  address: string | undefined
  socket: string
  /** The maps that it should hold. */
  maps: readonly string[]
  /** The members that it should be connected to: a member to all of them, and a leaf to one. */
  peers: Machine[]
}

const isMember = ({ address }: Machine): boolean => address !== undefined

export class LocalFleet {
  readonly #directory: string
  readonly #machines: Machine[] = []

  constructor(directory: string) {
    this.#directory = directory
  }

  get sockets(): string[] {
    return this.#machines.map(({ socket }) => socket)
  }

  async start(names: readonly string[], { maps = [], leaves = {} }: FleetOptions): Promise<void> {
    // With a key of its own, the fleet needs no home directory, and admits no other daemon.
    const networkKey = path.join(this.#directory, 'fleet.key')
    writeFileSync(networkKey, formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    const granted = Object.values(leaves).flatMap(({ read = [], write = [] }) => [
      ...read,
      ...write,
    ])
    const all = [...new Set([DEFAULT_MAP, ...maps, ...granted])]
    const owned = Object.keys(leaves).filter((name) => leaves[name]!.ownMap)
    const held = [...all, ...owned]
    const first = await this.#add(names[0]!, held, { networkKey })
    // Named maps and leaves need a roster.
    const admin = all.length + Object.keys(leaves).length > 1 ? first.membership.roster : undefined
    await admin?.init()
    for (const name of all.slice(1)) await admin!.createMap({ name })
    for (const name of names.slice(1)) {
      const bootstrap = this.#machines.map(({ address }) => address!)
      const entry = admin ? { join: (await admin.invite({ name })).ticket } : { networkKey }
      await this.#add(name, held, { bootstrap, ...entry })
    }
    // A leaf learns the address of each member when it joins.
    const hasJoined = ({ daemon }: Machine): boolean =>
      admin?.requireView().members.some((one) => one.peer === daemon.peerId && one.joined) ?? true
    await this.#untilEach('NOT_READY', 'has not joined', hasJoined)
    for (const [name, leaf] of Object.entries(leaves)) await this.#addLeaf(admin!, name, leaf)
    await this.connect([this.#machines.map(({ name }) => name)])
    await this.#untilEach('NOT_READY', 'has not synced', ({ daemon, maps: wanted }) =>
      wanted.every(
        (map) =>
          daemon.maps.names().includes(map) && daemon.map(map).completeness().state !== 'syncing',
      ),
    )
  }

  async #addLeaf(admin: RosterAdmin, name: string, options: LeafOptions): Promise<void> {
    const { ownMap = false, read = [], write = [] } = options
    const { ticket } = await admin.invite({ name, leaf: true, ownMap })
    for (const map of read) await admin.grant({ pattern: name, map, access: 'read' })
    for (const map of write) await admin.grant({ pattern: name, map, access: 'write' })
    await this.#add(name, [...read, ...write, ...(ownMap ? [name] : [])], { join: ticket })
  }

  async #add(name: string, maps: string[], settings: Partial<DaemonConfig>): Promise<Daemon> {
    // A number, because the path of a socket must be short.
    const data = path.join(this.#directory, `${this.#machines.length}`)
    const config = { ...settingsFor(data), name, ...settings }
    const daemon = await createDaemon(config, { log: pino({ level: 'silent' }) })
    const [address] = (await daemon.status()).addresses
    this.#machines.push({ name, daemon, address, socket: config.socket.path, maps, peers: [] })
    return daemon
  }

  async connect(groups: readonly (readonly string[])[]): Promise<void> {
    const idsOf = (machines: Machine[]) => machines.map(({ daemon }) => daemon.peerId)
    for (const machine of this.#machines) {
      const group = groups.find((names) => names.includes(machine.name))!
      const inside = this.#machines.filter(({ name }) => group.includes(name))
      const outside = this.#machines.filter((one) => !inside.includes(one))
      machine.peers = inside.filter((one) => one !== machine && isMember(one))
      if (!isMember(machine)) continue
      await machine.daemon.membership.changeAllowList(
        outside.length === 0
          ? { off: true }
          : { add: idsOf(inside), remove: idsOf(outside), force: true },
      )
    }
    await this.#untilEach('CONNECT_FAILED', 'has the wrong peers', (machine) =>
      isMember(machine) ? dialMissingPeers(machine) : hasRightMember(machine),
    )
  }

  /** A write of a leaf goes to its member, from there to the other members, and then to their leaves. */
  async converge(): Promise<void> {
    for (const ofMembers of [false, true, false]) {
      await this.#untilEach(
        'NOT_CONVERGED',
        'differs from its peers',
        (machine) =>
          isMember(machine) !== ofMembers || machine.peers.length === 0 || hasConverged(machine),
      )
    }
  }

  async #untilEach(
    code: ErrorCode,
    fault: string,
    holds: (machine: Machine) => boolean | Promise<boolean>,
  ): Promise<void> {
    const until = performance.now() + WAIT_MS
    for (const machine of this.#machines) {
      while (!(await holds(machine))) {
        if (performance.now() > until)
          throw new HearsayError(code, `after ${WAIT_MS / 1000} s, ${machine.name} still ${fault}`)
        await setTimeout(POLL_MS)
      }
    }
  }
}

/** Returns whether it had exactly the right peers. */
async function dialMissingPeers({ daemon, peers }: Machine): Promise<boolean> {
  const linked = new Set(daemon.peers().map(({ peer }) => peer))
  const missing = peers.filter((one) => !linked.has(one.daemon.peerId))
  // A dial fails if the peer dials at the same moment.
  await Promise.allSettled(missing.map(({ address }) => daemon.connect(address!)))
  return missing.length === 0 && linked.size === peers.length
}

async function hasRightMember({ daemon, peers }: Machine): Promise<boolean> {
  const linked = (await daemon.status()).leaf?.member?.peer
  return linked === undefined
    ? peers.length === 0
    : peers.some((one) => one.daemon.peerId === linked)
}

async function hasConverged(machine: Machine): Promise<boolean> {
  const expected = isMember(machine) ? machine.peers : []
  for (const map of machine.maps) {
    const { waits } = machine.daemon.map(map)
    const { converged, peers } = await waits.converged({ timeoutMs: CHECK_MS })
    const isCovered = ({ daemon }: Machine) => peers.some(({ peer }) => peer === daemon.peerId)
    if (!converged || !expected.every(isCovered)) return false
  }
  return true
}

/** The short delays of config/one-machine.yaml. */
function settingsFor(data: string): DaemonConfig {
  const usual = defaultConfig(data)
  return {
    ...usual,
    listen: ['/ip4/127.0.0.1/tcp/0'],
    repair: { ...usual.repair, interval: 1_000, pullDelay: 200, gapDelay: 50 },
    gossip: { ...usual.gossip, heartbeat: 300 },
    connections: { ...usual.connections, dialBackoffMax: 2_000 },
  }
}
