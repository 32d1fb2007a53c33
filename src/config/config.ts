/**
 * The settings of a daemon, in the units of the code: durations in milliseconds, sizes in bytes, absolute paths. The names
 * are those of the YAML file, so each setting has one name everywhere.
 *
 * `config/default.yaml` explains every setting to users; a test checks that it has the values of `defaultConfig`.
 * `resolve.ts` makes a `DaemonConfig` from flags, environment and file. A program that embeds the daemon puts its own
 * settings over `defaultConfig()`.
 */
import { homedir, hostname } from 'node:os'
import path from 'node:path'

import { ORDER_WAIT_MS } from '../core/contract/settings.ts'
import type { CoreSettings } from '../core/contract/settings.ts'

export const LOG_LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'] as const

export type LogLevel = (typeof LOG_LEVELS)[number]

export interface ExtraSocket {
  path: string
  /** If absent, `http`. */
  protocol?: 'http' | 'redis'
  access: 'read' | 'full'
  /** It serves only this map, and no administration. If absent, it means `default`, and in HTTP a path may name another. */
  map?: string
  /** If absent, 0660. */
  mode?: number
  /** By name or number. If absent, the group of the process. */
  group?: string
}

/** A file of bearer tokens for the HTTP port, and what they allow in one map. */
export interface TokenFile {
  file: string
  access: 'read' | 'write'
  /** If absent, `default`. */
  map?: string
}

export interface DaemonConfig extends CoreSettings {
  /** The data directory: identity, store, address book. Created with mode 0700. */
  data: string
  socket: {
    path: string
    /** Permission bits of the socket file. */
    mode: number
    /** Group that owns the socket file, by name or number. If absent, the group of the process. */
    group?: string
    /** The map of requests that name none, and of the socket and port for Redis clients. If absent, `default`. */
    map?: string
  }
  /** More unix sockets, each with its own rights. */
  extraSockets?: ExtraSocket[]
  /** The HTTP API on a TCP port, for other machines and containers. */
  http?: {
    /** Multiaddr of the port. If absent, there is none. Needs `tokens`, and TLS unless it is on loopback. */
    listen?: string
    tokens?: TokenFile[]
    /** PEM files. With them `listen` accepts only TLS. */
    tlsCertFile?: string
    tlsKeyFile?: string
    /** Whether a proxy ends TLS, so that `listen` needs none. */
    behindTlsProxy?: boolean
    /** Origins of browser pages that may use the port, such as `https://app.example`. */
    allowOrigins?: string[]
  }
  /** For clients that speak the Redis protocol. */
  redis?: {
    /** Path of their unix socket, or `off`. If absent, it is beside the control socket. Both have the same mode and group. */
    socket?: string
    /** Multiaddr for TCP. Needs a password. */
    listen?: string
    /** Whether `listen` may be another address than loopback. */
    allowRemote?: boolean
    /** File with the password for TCP, in one line. */
    passwordFile?: string
    /** PEM files. With them `listen` accepts only TLS. */
    tlsCertFile?: string
    tlsKeyFile?: string
    /** Whether commands are answered with LOADING while the daemon is syncing. */
    loadingUntilReady?: boolean
    /** Whether FLUSHDB may delete all keys of a database. */
    allowFlush?: boolean
    /** The letters of Redis's `notify-keyspace-events`, with which each map starts. */
    notifyKeyspaceEvents?: string
  }
  metrics?: {
    /** Multiaddr of the TCP port with /metrics and the probes. If absent, there is none. */
    listen?: string
  }
  /** Multiaddrs to listen on. */
  listen: string[]
  /** Multiaddrs that other daemons should dial. If empty, the listen addresses are advertised. */
  announce: string[]
  /** Multiaddrs that the daemon tries to connect to for as long as it runs. */
  bootstrap: string[]
  /** PEM files for `wss` addresses. */
  websocket?: {
    /** For listening. */
    tlsCertFile?: string
    tlsKeyFile?: string
    /** The certificates that dials trust. If absent, those of Node. */
    tlsCaFile?: string
  }
  discovery: {
    /** Whether to search the local network for daemons of the fleet. */
    mdns: boolean
  }
  /** Path of the key file. If absent, the map is local, and the daemon listens on loopback only. */
  networkKey?: string
  /** Without a roster, the daemon begins a new fleet: it makes a network key, an admin key and a roster, and keeps its data. */
  init?: boolean
  /** A ticket of `fleet invite`, or the path of a file that has one. A daemon that has joined ignores them. */
  join?: string
  joinFile?: string
  /** A daemon that has not joined yet retries with backoff until its ticket is redeemed or refused for good. */
  joinWait?: boolean
  /** Takes a store that was created without a network key into the fleet of the key. */
  adopt: boolean
  /** Peer ids that may connect. If absent, every peer with a secret of the key may. */
  allow?: string[]
  name: string
  /** @internal The settings give a name that equals the host name, which otherwise is only the default. */
  isNameSet?: boolean
  /** Whether this daemon is the first of a new fleet: it may then call itself complete although it has bootstrap peers. */
  first: boolean
  /** A new fleet becomes complete when this many new daemons have met, and every bootstrap address has answered. */
  bootstrapExpect?: number
  /** How long a stopping daemon waits until a peer has stored its last writes. If absent, 20 seconds. */
  drainTimeout?: number
  members?: {
    /** Whether every stop is a `leave`. */
    leaveOnStop?: boolean
    /** How long a silent member is listed. If absent, for good. */
    forgetAfter?: number
  }
  log: {
    level: LogLevel
    /** `auto`: readable on a terminal, JSON lines otherwise. */
    pretty: boolean | 'auto'
  }
  gossip: CoreSettings['gossip'] & {
    /** False: nothing is broadcast, and broadcasts are ignored. Then anti-entropy carries every change. */
    enabled: boolean
    /** How often gossipsub does its periodic work. */
    heartbeat: number
  }
  limits: CoreSettings['limits'] & {
    /** Limit of memory in use, in the heap and outside. If absent, it follows from the machine's memory. */
    memory?: number
    /** Changed keys that one watcher has not read yet. */
    watchKeys: number
    watchersMax: number
  }
  connections: {
    /** Connections that this daemon opens by itself. */
    wanted: number
    max: number
    /** Leaves that a member serves at one time. If absent, 2,000. */
    leaves?: number
    dialBackoffMax: number
    /** A silent connection is pinged after this time, and closed after twice this time. If absent, 15 seconds. */
    pingAfter?: number
    /** Whether peers are asked to compare no more often than this daemon does. */
    metered?: boolean
    /** Whether pulls are compressed on links to peers that allow it too. If absent, true. */
    compression?: boolean
  }
  store: {
    /** Time between two checks of the whole store in the background; 0 for none. */
    scrubInterval: number
    /** Whether the oldest values move to a file when memory is short. If absent, they do. */
    valuesOnDisk?: boolean
  }
}

const KiB = 1024
const MiB = 1024 * KiB
const SECOND_MS = 1000
const MINUTE_MS = 60 * SECOND_MS
const HOUR_MS = 60 * MINUTE_MS

// Defaults of the settings that a program may leave out.
export const DRAIN_TIMEOUT_MS = 20 * SECOND_MS

/** The values of `redis.notifyKeyspaceEvents`. */
export const KEYSPACE_EVENTS = {
  pattern: /^[Ag$lshzxeKEtmdn]*$/,
  expected: 'letters of Ag$lshzxeKEtmdn, such as KEA',
}
export const LEAVES_MAX = 2_000
export const PING_AFTER_MS = 15 * SECOND_MS

/** What decides the default paths: the user and the environment. */
export interface HostEnvironment {
  env: Record<string, string | undefined>
  root: boolean
  home: string
  hostname: string
  platform: string
}

export function processEnvironment(): HostEnvironment {
  return {
    env: process.env,
    root: process.getuid?.() === 0,
    home: homeDirectory(),
    hostname: hostname(),
    platform: process.platform,
  }
}

/** A container may run under a user that has neither an entry in /etc/passwd nor $HOME. */
function homeDirectory(): string {
  try {
    return homedir()
  } catch {
    return '/'
  }
}

/** A daemon of the system uses /var/lib, a daemon of a user the state directory of the XDG convention. */
export function defaultDataDir(at: HostEnvironment): string {
  return at.root ? '/var/lib/hearsay' : path.join(stateDirectory(at), 'hearsay')
}

/** The XDG convention says that a relative path is invalid here and must be ignored. */
export function stateDirectory({ env, home }: HostEnvironment): string {
  return absolutePathOrUndefined(env['XDG_STATE_HOME']) ?? path.join(home, '.local', 'state')
}

/** The socket of a daemon for the whole machine. It is not in the data directory, because other users cannot enter that. */
export function systemSocket(at: HostEnvironment): string {
  return path.join(at.platform === 'linux' ? '/run' : '/var/run', 'hearsay', 'hearsay.sock')
}

/**
 * The socket of the daemon on `data`. It is inside the data directory, unless that is the default one. So several daemons
 * of one user have different sockets.
 */
export function defaultSocket(at: HostEnvironment, data: string): string {
  if (data === defaultDataDir(at)) {
    if (at.root) return systemSocket(at)
    const runtime = absolutePathOrUndefined(at.env['XDG_RUNTIME_DIR'])
    if (runtime !== undefined) return path.join(runtime, 'hearsay.sock')
  }
  return path.join(data, 'hearsay.sock')
}

/** The socket for Redis clients. By default it is in the directory of the control socket, with a similar name. */
export function redisSocketOf({ redis, socket }: Pick<DaemonConfig, 'redis' | 'socket'>): string {
  if (redis?.socket !== undefined) return redis.socket
  const { dir, name } = path.parse(socket.path)
  return path.join(dir, `${name}-redis.sock`)
}

function absolutePathOrUndefined(text: string | undefined): string | undefined {
  return text !== undefined && path.isAbsolute(text) ? text : undefined
}

/** The settings of a daemon without any flags or file. `data` may be given. */
export function defaultConfig(
  data?: string,
  at: HostEnvironment = processEnvironment(),
): DaemonConfig {
  const dir = data === undefined ? defaultDataDir(at) : path.resolve(data)
  return {
    data: dir,
    socket: { path: defaultSocket(at, dir), mode: 0o600 },
    extraSockets: [],
    http: { tokens: [], behindTlsProxy: false, allowOrigins: [] },
    redis: { allowRemote: false, loadingUntilReady: true, allowFlush: false },
    metrics: {},
    // Loopback: no other machine can connect until the owner has chosen an address and a network key. Port 0: any free
    // port, so that several daemons can start on one machine without settings.
    listen: ['/ip4/127.0.0.1/tcp/0'],
    announce: [],
    bootstrap: [],
    websocket: {},
    discovery: { mdns: false },
    init: false,
    joinWait: false,
    adopt: false,
    name: at.hostname,
    first: false,
    drainTimeout: DRAIN_TIMEOUT_MS,
    members: { leaveOnStop: false },
    log: { level: 'info', pretty: 'auto' },
    repair: {
      interval: 5 * SECOND_MS,
      jitter: 0.25,
      pullDelay: SECOND_MS,
      gapDelay: 300,
      sessionTimeout: 30 * SECOND_MS,
      windowBytes: MiB,
      sessionsMax: 4,
      bytesPerSecond: 64 * MiB,
      removalsMax: 1000,
      removalHold: 6 * 60 * MINUTE_MS,
    },
    order: { wait: ORDER_WAIT_MS },
    gossip: { enabled: true, inlineBytes: 16 * KiB, heartbeat: SECOND_MS },
    limits: {
      valueBytes: 16 * MiB,
      siblings: 64,
      writeQueueBytes: 64 * MiB,
      inboxBytes: 64 * MiB,
      watchKeys: 10_000,
      watchersMax: 256,
    },
    expiry: {
      skew: MINUTE_MS,
      grace: 10 * MINUTE_MS,
      fixedPrefixes: [],
      purgeInterval: 10 * SECOND_MS,
    },
    connections: {
      wanted: 24,
      max: 100,
      leaves: LEAVES_MAX,
      dialBackoffMax: MINUTE_MS,
      pingAfter: PING_AFTER_MS,
      metered: false,
      compression: true,
    },
    store: { scrubInterval: 24 * HOUR_MS, valuesOnDisk: true },
  }
}

/** The maps that sockets and tokens name. */
export function mapsInSettings({ socket, extraSockets = [], http }: DaemonConfig): string[] {
  const all = [socket, ...extraSockets, ...(http?.tokens ?? [])]
  return [...new Set(all.flatMap(({ map }) => map ?? []))]
}
