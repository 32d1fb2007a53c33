/** The control socket, and the extra sockets that speak HTTP. */
import type { DaemonConfig } from '../config/config.ts'
import { startControlServer } from '../control/server/server.ts'
import type { ControlServer } from '../control/server/server.ts'
import type { Daemon } from '../api/daemon.ts'
import type { RequestMemory } from '../core/map/request-memory.ts'
import type { Log } from '../log.ts'
import { VERSION } from '../version.ts'
import { extraSocketsOf } from './extra-sockets.ts'

/** The control socket opens last: if it answers, all do. Throws as `startControlServer`. */
export async function startHttpSockets(
  daemon: Daemon,
  config: DaemonConfig,
  log: Pick<Log, 'info' | 'error'>,
  memory: () => RequestMemory,
): Promise<ControlServer> {
  const { path: socketPath, ...rights } = config.socket
  const servers: ControlServer[] = []
  const close = async (isWriting?: () => boolean): Promise<void> => {
    await Promise.all(servers.map((server) => server.close(isWriting)))
  }
  try {
    for (const socket of [...extraSocketsOf(config, 'http'), { socketPath, ...rights }]) {
      servers.push(await startControlServer({ ...socket, daemon, version: VERSION, log, memory }))
    }
  } catch (error) {
    await close()
    throw error
  }
  return { close }
}
