/** The control socket of a daemon, with one peer to connect to. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pino } from 'pino'
import { defaultConfig } from '../../src/config/config.ts'
import type { DaemonConfig } from '../../src/config/config.ts'
import type { Daemon } from '../../src/api/daemon.ts'
import { createDaemon } from '../../src/daemon.ts'
import { deadAddress } from './free-port.ts'

export interface ControlWorld {
  daemon: Daemon
  far: Daemon
  socketPath: string
  farAddress: string
  /** Well formed, and nobody answers there. */
  nobodyAddress: string
  close: () => Promise<void>
}

/** Of a watch, so that a test can go beyond it. */
export const WATCH_KEYS_MAX = 100

/** `settings`: of the daemon itself, not of `far`. */
export async function daemonWorld(settings: Partial<DaemonConfig> = {}): Promise<ControlWorld> {
  const directory = await mkdtemp(path.join(tmpdir(), 'hearsay-world-'))
  const start = (name: string, own: Partial<DaemonConfig> = {}): Promise<Daemon> => {
    const config = defaultConfig(path.join(directory, name))
    const limits = { ...config.limits, watchKeys: WATCH_KEYS_MAX }
    const socket = { ...config.socket, path: path.join(directory, `${name}.socket`) }
    return createDaemon(
      { ...config, name, socket, limits, ...own },
      { log: pino({ level: 'silent' }) },
    )
  }
  const nobodyAddress = await deadAddress()
  // Two daemons that know no peer have maps of their own, and would refuse each other once there is something in them.
  const daemon = await start('near', { bootstrap: [nobodyAddress], first: true, ...settings })
  const far = await start('far')
  const { addresses } = await far.status()
  return {
    daemon,
    far,
    socketPath: path.join(directory, 'near.socket'),
    farAddress: addresses[0] ?? '',
    nobodyAddress,
    async close() {
      await daemon.stop()
      await far.stop()
      await rm(directory, { recursive: true })
    },
  }
}
