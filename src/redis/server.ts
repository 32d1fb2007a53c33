/**
 * The Redis protocol for applications: on a unix socket with the same rights as the control socket, and, if the settings say
 * so, on more sockets and on TCP with a password.
 */
import { createServer } from 'node:net'
import type { Server, Socket } from 'node:net'
import { createServer as createTlsServer } from 'node:tls'
import { KEYSPACE_EVENTS, redisSocketOf } from '../config/config.ts'
import type { DaemonConfig } from '../config/config.ts'
import { CLOSE_GRACE_MS } from '../api/limits.ts'
import { DEFAULT_MAP } from '../api/maps.ts'
import type { PubsubPort } from '../daemon/engine/network-events.ts'
import { listenOnSocket } from '../listeners/socket-file.ts'
import { HearsayError } from '../errors.ts'
import { configuredExtraUnixSockets } from '../listeners/extra-sockets.ts'
import { listenOnPort, parseTcpAddress } from '../listeners/tcp.ts'
import type { TcpAddress } from '../listeners/tcp.ts'
import { loadCertificate } from '../listeners/tls.ts'
import type { Log } from '../log.ts'
import { idleRedisStatus } from '../api/status.ts'
import type { RedisStatus } from '../api/status.ts'
import { Connection } from './connection/connection.ts'
import { ServedMaps } from './served-maps.ts'
import type { ServedMap } from './served-maps.ts'
import { CLIENTS_MAX } from './server-state.ts'
import type { ServerState, ServerStateOptions } from './server-state.ts'
import { PasswordFile } from './connection/password.ts'
import { redisStatusOf } from './monitoring/status.ts'

const AUTH_MS = 10_000
const KEEP_ALIVE_MS = 300_000
const UNENCRYPTED =
  'the Redis port is not encrypted: the network can read its password and data. Set redis.tlsCertFile and redis.tlsKeyFile'
const TOO_MANY = 'max number of clients reached'

export interface RedisServerOptions extends Pick<
  ServerStateOptions,
  'about' | 'memoryBytes' | 'clientsMax'
> {
  /** Throws a `HearsayError` for a map that is not held. */
  mapOf: (name: string) => ServedMap
  config: Pick<DaemonConfig, 'redis' | 'socket' | 'extraSockets' | 'limits'>
  log: Pick<Log, 'info' | 'warn'>
  stallMs?: number
  /** How long a client from another machine may take to give the password. */
  authMs?: number
}

export interface RedisServer {
  /** Where clients on this machine connect. Absent if there is no socket. */
  socket: string | undefined
  /** Port of the TCP address, if there is one. */
  port: number | undefined
  /**
   * Undefined for a map that no Redis client can reach: most maps of a hub need no server state.
   */
  pubsubOf(map: string): PubsubPort | undefined
  /** The daemon has begun or ceased to hold a map. Disconnects the clients of those that it has lost. */
  mapsChanged(): void
  /** Of one map, by default that of the main socket. */
  status(map?: string): RedisStatus
  /** Undefined without TLS. */
  certificateExpiresAt(): number | undefined
  /** From now on only the password that is in its file works. Throws BAD_CONFIG. */
  reloadPassword(): void
  /** Clients stay connected while `isWriting`: they could not know whether their writes were applied. */
  close(isWriting?: () => boolean): Promise<void>
}

/** Throws if the settings ask for something impossible. */
export async function startRedisServer(options: RedisServerOptions): Promise<RedisServer> {
  const { config, log, stallMs, authMs = AUTH_MS, clientsMax = CLIENTS_MAX } = options
  const { map: mainMap = DEFAULT_MAP } = config.socket
  const { redis = {}, limits } = config
  // The text settings of an embedded daemon have not been checked.
  if (!KEYSPACE_EVENTS.pattern.test(redis.notifyKeyspaceEvents ?? ''))
    throw new HearsayError(
      'BAD_CONFIG',
      `redis.notifyKeyspaceEvents: expected ${KEYSPACE_EVENTS.expected}`,
    )
  const tcp = parseListenAddress(redis)
  const tls = loadCertificate('redis', redis, log)
  const password =
    redis.passwordFile === undefined ? undefined : new PasswordFile(redis.passwordFile, log)
  let tcpPort = 0
  const maps = new ServedMaps(options.mapOf, {
    about: options.about,
    password,
    allowFlush: redis.allowFlush === true,
    notifyKeyspaceEvents: redis.notifyKeyspaceEvents,
    loadsUntilReady: redis.loadingUntilReady !== false,
    valueBytesMax: limits.valueBytes,
    memoryBytes: options.memoryBytes,
    clientsMax,
    log,
  })
  const connections = new Map<Socket, { connection: Connection; serverState: ServerState }>()
  const accepting =
    ({
      map = mainMap,
      ...rights
    }: {
      needsPassword: boolean
      isReadOnly?: boolean
      map?: string
    }) =>
    (socket: Socket): void => {
      let serverState: ServerState
      try {
        serverState = maps.getOrCreateServerState(map)
      } catch (error) {
        // Before the password, a client learns no name of a map.
        const { code, message } = error as HearsayError
        const why = rights.needsPassword ? 'the daemon does not hold the map of this port' : message
        return rejectConnection(socket, `${code}: ${why.replaceAll(/\s+/g, ' ')}`)
      }
      if (connections.size >= clientsMax) {
        serverState.stats.rejectedConnections++
        return rejectConnection(socket, TOO_MANY)
      }
      if (map === mainMap) serverState.tcpPort = tcpPort
      // Otherwise the later replies to a pipeline wait 40 ms for the delayed ACK of the first ones.
      socket.setNoDelay(true)
      const { remoteAddress, remotePort } = socket
      const address = remoteAddress === undefined ? 'unix:0' : `${remoteAddress}:${remotePort}`
      const about = { address, ...rights, ...(stallMs && { stallMs }) }
      const connection = new Connection(socket, serverState, about)
      connections.set(socket, { connection, serverState })
      socket.on('close', () => connections.delete(socket))
      if (rights.needsPassword && redis.allowRemote === true)
        enableRemoteTimeouts(socket, connection, authMs)
    }
  const serverFor = (rights: Parameters<typeof accepting>[0]): Server =>
    createServer({ allowHalfOpen: true }, accepting(rights))
  /** The TCP sockets below TLS. Those in their handshake are no `connections` yet. */
  const wires = new Set<Socket>()
  const tcpServer = (): Server => {
    if (tls === undefined) return serverFor({ needsPassword: true })
    const server = createTlsServer(
      { ...tls.options, allowHalfOpen: true },
      accepting({ needsPassword: true }),
    )
    tls.attachTo(server)
    server.maxConnections = 2 * clientsMax
    return server.on('connection', (wire) => {
      wires.add(wire.once('close', () => wires.delete(wire)))
    })
  }
  const servers: Server[] = []
  const close = async (isWriting?: () => boolean): Promise<void> => {
    const closed = servers.map((server) => new Promise((resolve) => server.close(resolve)))
    for (const { connection } of connections.values()) connection.end()
    const forceClose = setTimeout(() => {
      if (isWriting?.() === true) forceClose.refresh()
      else for (const socket of [...connections.keys(), ...wires]) socket.destroy()
    }, CLOSE_GRACE_MS)
    await Promise.all(closed)
    clearTimeout(forceClose)
    maps.stop()
  }
  try {
    const socket = await listenOnUnixSocket(serverFor({ needsPassword: false }), config, log)
    if (socket !== undefined) servers.push(socket.server)
    const reachable = new Set([DEFAULT_MAP, mainMap])
    for (const { isReadOnly, map = DEFAULT_MAP, ...file } of configuredExtraUnixSockets(
      config,
      'redis',
    )) {
      reachable.add(map)
      const server = serverFor({ needsPassword: false, isReadOnly, map })
      await listenOnSocket(server, file)
      servers.push(server)
      log.info({ socket: file.socketPath, readOnly: isReadOnly }, 'extra Redis socket open')
    }
    if (tcp !== undefined) {
      const server = tcpServer()
      tcpPort = await listenOnPort(server, tcp)
      servers.push(server)
      if (!tcp.isLoopback && tls === undefined) log.warn({}, UNENCRYPTED)
    }
    const where = { socket: socket?.path, port: tcp && tcpPort }
    if ((socket ?? tcp) !== undefined) log.info(where, 'open for Redis clients')
    return {
      ...where,
      pubsubOf: (map) => (reachable.has(map) ? maps.tryGetServerState(map)?.messages : undefined),
      mapsChanged: () => {
        const lost = maps.closeDroppedMaps()
        for (const [socket, { serverState }] of lost.length === 0 ? [] : connections)
          if (lost.includes(serverState)) socket.destroy()
      },
      status: (map = mainMap) => {
        const serverState = maps.existingServerStateOf(map)
        return serverState === undefined ? idleRedisStatus() : redisStatusOf(serverState)
      },
      certificateExpiresAt: () => tls?.expiresAt(),
      reloadPassword: () => {
        if (password === undefined) return
        password.reload()
        log.info({}, 'Redis password reloaded')
      },
      close,
    }
  } catch (error) {
    await close()
    throw error
  }
}

function rejectConnection(socket: Socket, reason: string): void {
  socket.on('error', () => socket.destroy()).resume()
  socket.end(`-ERR ${reason}\r\n`)
  // It may never close its side, and a server closes after its last connection.
  setTimeout(() => socket.destroy(), CLOSE_GRACE_MS).unref()
}

/** A daemon that worked without this socket must also start without it. Only a configured one is required. */
async function listenOnUnixSocket(
  server: Server,
  config: Pick<DaemonConfig, 'redis' | 'socket'>,
  log: RedisServerOptions['log'],
): Promise<{ server: Server; path: string } | undefined> {
  if (config.redis?.socket === 'off') return undefined
  const socketPath = redisSocketOf(config)
  const { mode, group } = config.socket
  try {
    await listenOnSocket(server, { socketPath, mode, ...(group === undefined ? {} : { group }) })
    return { server, path: socketPath }
  } catch (error) {
    const { code, message } = error as HearsayError
    if (config.redis?.socket !== undefined || code === undefined) throw error
    log.warn({ code }, `no socket for Redis clients (choose another with redis.socket): ${message}`)
    return undefined
  }
}

/** Throws BAD_CONFIG. */
function parseListenAddress(redis: NonNullable<DaemonConfig['redis']>): TcpAddress | undefined {
  if (redis.listen === undefined) return undefined
  const tcp = parseTcpAddress('redis.listen', redis.listen)
  if (!tcp.isLoopback && redis.allowRemote !== true) {
    throw new HearsayError(
      'BAD_CONFIG',
      `redis.listen: ${redis.listen} can be reached from other machines. Use loopback, such as 127.0.0.1:6379, or set redis.allowRemote`,
    )
  }
  if (redis.passwordFile === undefined) {
    throw new HearsayError(
      'BAD_CONFIG',
      'redis.listen needs redis.passwordFile: every user of this machine can connect to a port',
    )
  }
  return tcp
}

/** A client on another machine may vanish silently, and an unauthenticated connection must not occupy a client slot. */
function enableRemoteTimeouts(socket: Socket, connection: Connection, authMs: number): void {
  socket.setKeepAlive(true, KEEP_ALIVE_MS)
  const deadline = setTimeout(() => connection.isAuthenticated || socket.destroy(), authMs)
  socket.once('close', () => clearTimeout(deadline))
}
