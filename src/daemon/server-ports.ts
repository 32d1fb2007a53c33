/**
 * What a running daemon knows of the servers in front of it. They use the daemon, so it does not import them: `../servers.ts`
 * implements these interfaces.
 */
import type { Daemon, HttpStatus, RedisStatus } from '../api/daemon.ts'
import type { DaemonConfig } from '../config/config.ts'
import type { Log } from '../log.ts'
import type { ExportedLines } from './data/resync.ts'
import type { HostedMaps } from './maps/hosted-maps.ts'
import type { PubsubPort } from './engine/network-events.ts'

export interface Server {
  /** Clients stay connected while `isWriting`: they could not know whether their writes were applied. */
  close(isWriting?: () => boolean): Promise<void>
}

export interface RedisPort extends Server {
  /** Undefined for a map that no Redis client can reach. */
  pubsubOf(map: string): PubsubPort | undefined
  /** Of one map, by default that of the main socket. */
  status(map?: string): RedisStatus
  /** Undefined without TLS. */
  certificateExpiresAt(): number | undefined
  /** Throws BAD_CONFIG. */
  reloadPassword(): void
}

/** The unix sockets of the HTTP API, and its TCP port. */
export interface HttpServers extends Server {
  /** The control socket opens last. After a failure, `close` closes those that did open. */
  open(): Promise<void>
  /** Undefined if the settings name no port. */
  portStatus(): HttpStatus | undefined
}

/** What the servers get from the daemon. */
export interface ServerHost {
  daemon: Daemon
  maps: HostedMaps
  config: DaemonConfig
  log: Log
  isStopping: () => boolean
}

export interface Servers {
  /** A reader saves what it drops in the format of an export. */
  exportedLines: ExportedLines
  startRedis(host: ServerHost): Promise<RedisPort>
  /** Undefined if the settings name no port for metrics. */
  startMetrics(host: ServerHost): Promise<Server | undefined>
  prepareHttp(host: ServerHost): Promise<HttpServers>
}
