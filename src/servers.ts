/** Starts the servers in front of a daemon: the Redis protocol, the metrics port and HTTP. */
import { DEFAULT_MAP } from './api/maps.ts'
import { formatExportLines } from './control/format/export-lines.ts'
import type { HttpPort } from './control/port/port.ts'
import { prepareControlServer } from './control/server/server.ts'
import { memoryLimit } from './memory/memory-monitor.ts'
import type { HttpServers, RedisPort, Server, ServerHost, Servers } from './daemon/server-ports.ts'
import { configuredExtraUnixSockets } from './listeners/extra-sockets.ts'
import { startMetricsPort } from './listeners/metrics-port.ts'
import { startRedisServer } from './redis/server.ts'
import { VERSION } from './version.ts'

export const SERVERS: Servers = {
  exportedLines: formatExportLines,
  startRedis,
  startMetrics,
  prepareHttp,
}

async function startRedis(host: ServerHost): Promise<RedisPort> {
  const { daemon, maps, config, log } = host
  // A Redis connection has its map from its first byte, so these maps are opened before the
  // sockets.
  for (const { map = DEFAULT_MAP } of [
    config.socket,
    ...configuredExtraUnixSockets(config, 'redis'),
  ])
    await maps.waitWhileOpening(map)
  const server = await startRedisServer({
    mapOf: (name) => {
      const map = maps.get(name)
      return {
        driver: map.driver,
        fleet: map,
        isSyncing: () => map.completeness().state === 'syncing',
        wasRemoved: () => daemon.membership.roster?.wasRemoved === true,
        onChange: (listener) => map.onChange(listener),
        publishPubsub: map.pubsubPublisher,
      }
    },
    memoryBytes: memoryLimit(config.limits.memory),
    config,
    about: { name: config.name, version: VERSION, peerId: daemon.peerId },
    log,
  })
  maps.onChange(() => server.mapsChanged())
  return server
}

async function startMetrics(host: ServerHost): Promise<Server | undefined> {
  const address = host.config.metrics?.listen
  if (address === undefined) return undefined
  const daemon = {
    metrics: async () => {
      await host.maps.waitWhileOpening()
      return host.daemon.metrics()
    },
    ailment: () => host.daemon.ailment(),
    wasRemoved: () => host.daemon.membership.roster?.wasRemoved === true,
    completeness: () => host.maps.find(host.config.socket.map ?? DEFAULT_MAP)?.completeness(),
  }
  return startMetricsPort({ ...host, daemon, address })
}

async function prepareHttp({ daemon, maps, config, log }: ServerHost): Promise<HttpServers> {
  const { http = {}, limits } = config
  const { path: socketPath, ...rights } = config.socket
  const api = {
    daemon,
    version: VERSION,
    log,
    memory: maps.default.driver.map.memory.requests,
    opening: (map?: string) => maps.waitWhileOpening(map),
  }
  const extra = configuredExtraUnixSockets(config, 'http').map((one) => ({
    ...one,
    isConfined: 'map' in one,
  }))
  const sockets = await Promise.all(
    [...extra, { socketPath, ...rights }].map(({ map: mapName = DEFAULT_MAP, ...socket }) =>
      prepareControlServer({ ...socket, mapName, ...api }),
    ),
  )
  const opened: Server[] = []
  let port: HttpPort | undefined
  return {
    async open() {
      // Tokens or a certificate without an address are a mistake, which the port reports.
      if ((http.listen ?? http.tokens?.[0] ?? http.tlsCertFile ?? http.tlsKeyFile) !== undefined) {
        const { startHttpPort } = await import('./control/port/port.ts')
        opened.push((port = await startHttpPort({ ...api, http, watchersMax: limits.watchersMax })))
      }
      for (const openSocket of sockets) opened.push(await openSocket())
    },
    close: async (isWriting) => void (await Promise.all(opened.map((one) => one.close(isWriting)))),
    portStatus: () => port?.status(),
  }
}
