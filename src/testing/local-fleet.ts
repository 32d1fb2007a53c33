/** Daemons in one process. Their allow lists make the partitions, so that needs neither root nor a proxy. */
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import pino from 'pino'
import type { Daemon } from '../api/daemon.ts'
import { defaultConfig } from '../config/config.ts'
import type { DaemonConfig } from '../config/config.ts'
import { formatNetworkKey, newNetworkKey } from '../config/key-file.ts'
import { createDaemon } from '../daemon.ts'
import { HearsayError } from '../errors.ts'
import type { ErrorCode } from '../errors.ts'

/** Far more than it takes, also beside other tests. */
const WAIT_MS = 60_000
const POLL_MS = 20
const CHECK_MS = 5_000

interface Member {
  name: string
  daemon: Daemon
  address: string
  socket: string
  /** The others that it should be connected to. */
  peers: Member[]
}

export class LocalFleet {
  readonly #directory: string
  readonly #members: Member[] = []

  constructor(directory: string) {
    this.#directory = directory
  }

  get sockets(): string[] {
    return this.#members.map(({ socket }) => socket)
  }

  async start(names: readonly string[]): Promise<void> {
    // With a key of its own, the fleet needs no home directory, and admits no other daemon.
    const networkKey = path.join(this.#directory, 'fleet.key')
    writeFileSync(networkKey, formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    for (const [at, name] of names.entries()) {
      const bootstrap = this.#members.map(({ address }) => address)
      // A number, because the path of a socket must be short.
      const config = {
        ...settingsFor(path.join(this.#directory, `${at}`)),
        name,
        bootstrap,
        networkKey,
      }
      const daemon = await createDaemon(config, { log: pino({ level: 'silent' }) })
      const [address] = (await daemon.status()).addresses
      this.#members.push({ name, daemon, address: address!, socket: config.socket.path, peers: [] })
    }
    await this.connect([names])
    await this.#untilEach(
      'NOT_READY',
      'has not synced',
      ({ daemon }) => daemon.completeness().state !== 'syncing',
    )
  }

  async connect(groups: readonly (readonly string[])[]): Promise<void> {
    const idsOf = (members: Member[]) => members.map(({ daemon }) => daemon.peerId)
    for (const member of this.#members) {
      const group = groups.find((names) => names.includes(member.name))!
      const inside = this.#members.filter(({ name }) => group.includes(name))
      const outside = this.#members.filter((one) => !inside.includes(one))
      member.peers = inside.filter((one) => one !== member)
      await member.daemon.membership.changeAllowList(
        outside.length === 0
          ? { off: true }
          : { add: idsOf(inside), remove: idsOf(outside), force: true },
      )
    }
    await this.#untilEach('CONNECT_FAILED', 'has the wrong peers', dialMissingPeers)
  }

  converge(): Promise<void> {
    return this.#untilEach('NOT_CONVERGED', 'differs from its peers', async (member) => {
      if (member.peers.length === 0) return true
      const { converged, peers } = await member.daemon.waits.converged({ timeoutMs: CHECK_MS })
      return converged && peers.length === member.peers.length
    })
  }

  async #untilEach(
    code: ErrorCode,
    fault: string,
    holds: (member: Member) => boolean | Promise<boolean>,
  ): Promise<void> {
    const until = performance.now() + WAIT_MS
    for (const member of this.#members) {
      while (!(await holds(member))) {
        if (performance.now() > until)
          throw new HearsayError(code, `after ${WAIT_MS / 1000} s, ${member.name} still ${fault}`)
        await setTimeout(POLL_MS)
      }
    }
  }
}

/** Returns whether it had exactly the right peers. */
async function dialMissingPeers({ daemon, peers }: Member): Promise<boolean> {
  const linked = new Set(daemon.peers().map(({ peer }) => peer))
  const missing = peers.filter((one) => !linked.has(one.daemon.peerId))
  // A dial fails if the peer dials at the same moment.
  await Promise.allSettled(missing.map(({ address }) => daemon.connect(address)))
  return missing.length === 0 && linked.size === peers.length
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
