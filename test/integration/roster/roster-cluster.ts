/** Whole daemons with a roster, in one process. */
import { writeFileSync } from 'node:fs'
import { pino } from 'pino'
import { formatNetworkKey, newNetworkKey } from '../../../src/config/key-file.ts'
import type { Daemon, DaemonConfig } from '../../../src/index.ts'
import { defaultConfig } from '../../../src/index.ts'
import { bytes, freePort } from '../../harness/daemons.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { until } from '../../harness/waits.ts'

export const BEHIND_NAT = {
  listen: [],
  connections: { ...defaultConfig('').connections, dialBackoffMax: 1_000 },
}
export const rosterOf = (daemon: Daemon) => daemon.membership.roster!
export const addressOf = async (daemon: Daemon): Promise<string> =>
  (await daemon.status()).addresses[0]!
export const names = (daemon: Daemon) =>
  rosterOf(daemon)
    .view()!
    .members.map(({ name }) => name)
export const isLinked = (a: Daemon, b: Daemon): boolean =>
  a.peers().some(({ peer }) => peer === b.peerId)
export const arrives = (daemon: Daemon, key: string) =>
  until(`${key} to arrive`, () => daemon.get(bytes(key)) !== undefined)

/** Call it in a `describe`: it adds the hooks. A daemon keeps its port across restarts. */
export function useRosterCluster() {
  const daemons = new EmbeddedCluster()
  const ports = new Map<string, number>()
  const warnings: string[] = []
  const log = pino({ level: 'warn' }, { write: (line) => warnings.push(line) })
  beforeEach(() => void (warnings.length = 0))
  afterEach(() => daemons.end())

  async function start(name: string, settings: Partial<DaemonConfig> = {}): Promise<Daemon> {
    ports.set(name, ports.get(name) ?? (await freePort()))
    const listen = [`/ip4/127.0.0.1/tcp/${ports.get(name)}`]
    return daemons.start(name, { listen, drainTimeout: 0, ...settings }, { log })
  }

  function keyFile(name = 'fleet.key'): string {
    writeFileSync(daemons.path(name), formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    return daemons.path(name)
  }

  async function found(name = 'a'): Promise<Daemon> {
    const keyless = await start(name)
    await rosterOf(keyless).init()
    await keyless.stop()
    return start(name)
  }

  async function add(admin: Daemon, name: string, settings = {}): Promise<Daemon> {
    const { ticket } = await rosterOf(admin).invite({ name })
    return start(name, { join: ticket, ...settings })
  }

  return { daemons, ports, warnings, start, keyFile, found, add }
}
