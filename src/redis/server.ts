/**
 * The Redis protocol for applications on the same machine: on a unix socket with the same rights as the control socket,
 * and, if the settings say so, on loopback TCP with a password.
 */
import { createServer } from 'node:net'
import type { Server, Socket } from 'node:net'
import path from 'node:path'
import { multiaddr } from '@multiformats/multiaddr'
import type { DaemonConfig } from '../config/config.ts'
import { CLOSE_GRACE_MS } from '../control/limits.ts'
import { listenOnSocket } from '../control/socket-file.ts'
import { HearsayError } from '../errors.ts'
import type { Log } from '../net/log.ts'
import { Connection } from './connection.ts'
import { Door } from './door.ts'
import type { DoorOptions } from './door.ts'
import { lookAt } from './look.ts'
import { PasswordFile } from './password.ts'

/** Gossip begins a moment after a connection. */
const MET_MS = 1_000
const TOO_MANY = '-ERR max number of clients reached\r\n'

export interface RedisServerOptions extends Pick<
  DoorOptions,
  'driver' | 'fleet' | 'about' | 'post' | 'memoryBytes' | 'clientsMax'
> {
  config: Pick<DaemonConfig, 'redis' | 'socket' | 'limits'>
  log: Pick<Log, 'info' | 'warn'>
  stallMs?: number
}

export interface RedisServer {
  /** Where clients on this machine connect. Absent if there is no socket. */
  socket: string | undefined
  /** Port of the TCP address, if there is one. */
  port: number | undefined
  /** Takes a post of another daemon. False where it is none. */
  receive(author: string, bytes: Uint8Array): boolean
  /** Names of the core whose visible state may have changed. */
  changed(names: Iterable<string>): void
  /** Other daemons may not know yet who listens here. */
  met(): void
  /** From now on only the password that is in its file works. Throws BAD_CONFIG. */
  reloadPassword(): void
  close(): Promise<void>
}

/** In the directory of the control socket, with a similar name. */
export function redisSocketOf({ redis, socket }: Pick<DaemonConfig, 'redis' | 'socket'>): string {
  if (redis?.socket !== undefined) return redis.socket
  const { dir, name } = path.parse(socket.path)
  return path.join(dir, `${name}-redis.sock`)
}

/** Throws if the settings ask for something impossible. */
export async function startRedisServer(options: RedisServerOptions): Promise<RedisServer> {
  const { config, log, stallMs } = options
  const { redis = {}, limits } = config
  const tcp = redis.listen === undefined ? undefined : tcpOf(redis.listen)
  if (tcp !== undefined && redis.passwordFile === undefined) {
    throw new HearsayError(
      'BAD_CONFIG',
      'redis.listen needs redis.passwordFile: every user of this machine can connect to a port',
    )
  }
  const password =
    redis.passwordFile === undefined ? undefined : new PasswordFile(redis.passwordFile, log)
  const door = new Door({
    driver: options.driver,
    fleet: options.fleet,
    about: options.about,
    post: options.post,
    password,
    allowFlush: redis.allowFlush === true,
    valueBytesMax: limits.valueBytes,
    memoryBytes: options.memoryBytes,
    clientsMax: options.clientsMax,
    log,
  })
  const connections = new Map<Socket, Connection>()
  const serverFor = (needsPassword: boolean): Server =>
    createServer({ allowHalfOpen: true }, (socket) => {
      if (connections.size >= door.clientsMax) {
        door.stats.rejectedConnections++
        refuse(socket)
        return
      }
      // Otherwise the later replies to a pipeline wait 40 ms for the delayed ACK of the first ones.
      socket.setNoDelay(true)
      const { remoteAddress, remotePort } = socket
      const address = remoteAddress === undefined ? 'unix:0' : `${remoteAddress}:${remotePort}`
      const about = { address, needsPassword, ...(stallMs && { stallMs }) }
      connections.set(socket, new Connection(socket, door, about))
      socket.on('close', () => connections.delete(socket))
    })
  const servers: Server[] = []
  const close = async (): Promise<void> => {
    const closed = servers.map((server) => new Promise((resolve) => server.close(resolve)))
    for (const connection of connections.values()) connection.end()
    const cut = setTimeout(() => {
      for (const socket of connections.keys()) socket.destroy()
    }, CLOSE_GRACE_MS)
    await Promise.all(closed)
    clearTimeout(cut)
    door.posts.stop()
    door.scripts.stop()
  }
  try {
    const socket = await openSocket(serverFor(false), config, log)
    if (socket !== undefined) servers.push(socket.server)
    const open = tcp && (await listenOn(serverFor(true), tcp))
    if (open !== undefined) servers.push(open.server)
    door.tcpPort = open?.port ?? 0
    const where = { socket: socket?.path, port: open?.port }
    if (servers.length > 0) log.info(where, 'open for Redis clients')
    return {
      ...where,
      receive: (author, bytes) => door.posts.receive(author, bytes),
      changed: (names) => door.events.changed(names, () => lookAt(door.driver.map, Date.now())),
      met: () => door.posts.audienceChanged(MET_MS),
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

function refuse(socket: Socket): void {
  socket.on('error', () => socket.destroy()).resume()
  socket.end(TOO_MANY)
  // It may never close its side, and a server closes after its last connection.
  setTimeout(() => socket.destroy(), CLOSE_GRACE_MS).unref()
}

/** A daemon that worked without this socket must also start without it. Only a configured one is required. */
async function openSocket(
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

interface TcpAddress {
  host: string
  port: number
}

function tcpOf(address: string): TcpAddress {
  const [host, tcp] = multiaddr(address).getComponents()
  const isLoopback =
    (host?.name === 'ip4' && host.value?.startsWith('127.') === true) ||
    (host?.name === 'ip6' && host.value === '::1')
  if (isLoopback && tcp?.name === 'tcp') return { host: host.value!, port: Number(tcp.value) }
  throw new HearsayError(
    'BAD_CONFIG',
    `redis.listen: ${address} can be reached from other machines, or is not a TCP address. The Redis protocol is not encrypted, so use loopback, such as 127.0.0.1:6379`,
  )
}

async function listenOn(
  server: Server,
  { host, port }: TcpAddress,
): Promise<{ server: Server; port: number }> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause: Error) =>
      reject(
        new HearsayError('LISTEN_FAILED', `redis.listen ${host}:${port}: ${cause.message}`, {
          cause,
        }),
      ),
    )
    server.listen(port, host, resolve)
  })
  const address = server.address()
  return { server, port: typeof address === 'object' && address !== null ? address.port : port }
}
