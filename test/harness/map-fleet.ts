/** A fleet with a roster in the process of the test: members, leaves and named maps, on loopback. */
import { writeFileSync } from 'node:fs'
import { ControlClient, defaultConfig, formatNetworkKey, newNetworkKey } from '../../src/index.ts'
import type { Daemon, DaemonConfig, DaemonMap, InviteRequest } from '../../src/index.ts'
import type { RosterAdmin } from '../../src/api/roster.ts'
import { utf8 } from './control.ts'
import { EmbeddedCluster } from './embedded.ts'
import { until } from './waits.ts'

const { connections } = defaultConfig('')
const QUICK = { connections: { ...connections, dialBackoffMax: 1_000 }, drainTimeout: 2_000 }

export const textOf = (map: DaemonMap, key: string): string | undefined => {
  const value = map.get(utf8(key))?.siblings[0]?.value
  return value && Buffer.from(value).toString()
}

/** Waits until a daemon holds the map, and has this value in it. */
export function sees(daemon: Daemon, map: string, key: string, value?: string): Promise<unknown> {
  return until(`${key} is ${value} in ${map}`, () => {
    return daemon.maps.names().includes(map) && textOf(daemon.map(map), key) === value
  })
}

export class MapFleet extends EmbeddedCluster {
  hub!: Daemon
  admin!: RosterAdmin

  /** Starts the first member, which has the admin key. */
  async found(settings: Partial<DaemonConfig> = {}): Promise<Daemon> {
    const networkKey = this.path('fleet.key')
    writeFileSync(networkKey, formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    this.hub = await this.start('hub', { ...QUICK, networkKey, ...settings })
    this.admin = this.hub.membership.roster!
    await this.admin.init()
    return this.hub
  }

  async join(request: InviteRequest, settings: Partial<DaemonConfig> = {}): Promise<Daemon> {
    const { ticket } = await this.admin.invite(request)
    return this.start(request.name, { ...QUICK, join: ticket, ...settings })
  }

  /** A leaf that joins from then on learns the addresses of all members, which their receipts carry. */
  async hasAllReceipts(): Promise<void> {
    await until('all receipts', () =>
      this.admin.requireView().members.every(({ joined }) => joined),
    )
  }

  /** Starts a daemon again on its data directory. */
  restart(name: string, settings: Partial<DaemonConfig> = {}): Promise<Daemon> {
    return this.start(name, { ...QUICK, ...settings })
  }

  client(name: string, map?: string): ControlClient {
    const socketPath = defaultConfig(this.path(name)).socket.path
    return new ControlClient({ socketPath, ...(map === undefined ? {} : { map }) })
  }
}

/** A value can arrive before the first sync has ended, and until then Redis clients get LOADING. */
export async function hasSynced(daemon: Daemon, map: string): Promise<void> {
  await until(`the first sync of ${map}`, () => daemon.map(map).completeness().state !== 'syncing')
}
