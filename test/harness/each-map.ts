/**
 * The kinds of map that a client can be given. A suite that runs on each shows that they behave
 * alike. The setting `socket.map` chooses the map, so a suite names none.
 */
import { ControlClient } from '../../src/control/client/client.ts'
import { prepareControlServer } from '../../src/control/server/server.ts'
import type { ControlServerOptions } from '../../src/control/server/server.ts'
import { DATABASE_COUNT, databasePrefix } from '../../src/core/data-types/index.ts'
import { fromBinaryString } from '../../src/core/dots/bytes.ts'
import type { HostedMap } from '../../src/daemon/maps/hosted-map.ts'
import { defaultConfig } from '../../src/index.ts'
import type { Daemon, DaemonConfig, DaemonMap } from '../../src/index.ts'
import { VERSION } from '../../src/version.ts'
import { rawRequest, silent } from './control.ts'
import type { Raw, RawOptions } from './control.ts'
import { MapFleet } from './map-fleet.ts'
import { until } from './waits.ts'

const NEAR = 'near'
const FAR = 'far'
const MAP_BYTES = 64 * 1024 * 1024

type Settings = Partial<DaemonConfig>

interface Kind {
  title: string
  /** The value of `socket.map`. */
  map: string
  start(fleet: MapFleet, settings: Settings, bytesMax: number): Promise<Daemon>
  restart(fleet: MapFleet, settings: Settings): Promise<Daemon>
  /** Another daemon that writes the map. */
  peer(fleet: MapFleet, daemon: Daemon): Promise<Daemon>
}

const DEFAULT: Kind = {
  title: 'default map',
  map: 'default',
  start: (fleet, settings) => fleet.start(NEAR, settings),
  restart: (fleet, settings) => fleet.restart(NEAR, settings),
  peer: async (fleet, daemon) => fleet.start(FAR, { bootstrap: (await daemon.status()).addresses }),
}

const KINDS: Kind[] = [
  DEFAULT,
  {
    title: 'named map',
    map: 'orders',
    async start(fleet, settings, bytesMax) {
      const hub = await fleet.found(settings)
      await fleet.admin.createMap({ name: 'orders', bytesMax })
      return hub
    },
    restart: (fleet, settings) =>
      fleet.restart('hub', { ...settings, networkKey: fleet.path('fleet.key') }),
    peer: (fleet) => fleet.join({ name: FAR }),
  },
  {
    title: 'on a leaf node',
    map: 'own',
    async start(fleet, settings, bytesMax) {
      await fleet.found()
      return fleet.join({ name: NEAR, leaf: true, ownMap: true, bytesMax }, settings)
    },
    restart: (fleet, settings) => fleet.restart(NEAR, settings),
    peer: (fleet) => Promise.resolve(fleet.hub),
  },
]

export interface ServeOptions {
  /** `map`: the value of `socket.map`. */
  settings?: (fleet: MapFleet, map: string) => Settings | Promise<Settings>
  /** The size of a named or an own map. */
  bytesMax?: number
  /** Whether to start `peer`. */
  hasPeer?: boolean
  /** New daemons for each test, for tests that damage or stop them. Otherwise a suite shares them. */
  isIsolated?: boolean
}

export interface ControlSocket {
  socketPath: string
  client: ControlClient
  raw: (method: string, target: string, options?: RawOptions) => Promise<Raw>
}

/** A real daemon in this process. */
export interface ServedMap extends ControlSocket {
  redisSocket: string
  fleet: MapFleet
  daemon: Daemon
  /** What answers the clients, so a test may replace its methods. */
  map: HostedMap
  /** A connected daemon with the same map. Only with `hasPeer`. */
  peer: { daemon: Daemon; map: DaemonMap }
  /** Stops the daemon, starts it again, and updates these fields. */
  restart: () => Promise<void>
  /** One more socket of the map, with options that no setting has. It closes after the test. */
  listen: (
    options?: Partial<ControlServerOptions>,
  ) => Promise<ControlSocket & { close: () => Promise<void> }>
}

type Suite = (served: ServedMap) => void

/** One suite for each kind of map. The fields of `served` are set when its tests run. */
export function describeEachMap(subject: string, suite: Suite, options: ServeOptions = {}): void {
  for (const kind of KINDS)
    describe(`${subject} (${kind.title})`, () => suite(serve(kind, options)))
}

/** Only in `default`: for tests of HTTP itself, and of how a given answer is passed on or shown. */
export function describeOneMap(subject: string, suite: Suite, options: ServeOptions = {}): void {
  describe(subject, () => suite(serve(DEFAULT, options)))
}

/** Deletes all keys, also those in the other databases of Redis clients. */
export async function clear({ map }: ServedMap): Promise<void> {
  const entries = Array.from({ length: DATABASE_COUNT }, (_, database) =>
    map.scan({ prefix: fromBinaryString(databasePrefix(database)), limit: Infinity }),
  )
  await Promise.all(entries.flat().map(({ key }) => map.delete(key)))
}

export async function watcherCount({ map }: ServedMap): Promise<number | undefined> {
  return (await map.status()).counters['watchers']
}

function socketAt(socketPath: string): ControlSocket {
  return {
    socketPath,
    client: new ControlClient({ socketPath }),
    raw: (method, target, options) => rawRequest(socketPath, method, target, options),
  }
}

const hosted = (daemon: Daemon, name: string): HostedMap =>
  (Reflect.get(daemon.map(name), 'resolveMap') as () => HostedMap)()

function serve(kind: Kind, options: ServeOptions): ServedMap {
  const { bytesMax = MAP_BYTES, hasPeer = false, isIsolated = false } = options
  const fleet = new MapFleet()
  const closers: (() => Promise<void>)[] = []
  let settings: Settings

  async function restart(): Promise<void> {
    await served.daemon.stop()
    served.daemon = await kind.restart(fleet, settings)
    served.map = hosted(served.daemon, kind.map)
  }

  const listen: ServedMap['listen'] = async (more) => {
    const socketPath = fleet.path(`socket-${closers.length}`)
    const defaults = { daemon: served.daemon, mapName: kind.map, version: VERSION, log: silent }
    const open = await prepareControlServer({ ...defaults, socketPath, ...more })
    const server = await open()
    let closing: Promise<void> | undefined
    const close = (): Promise<void> => (closing ??= server.close())
    closers.push(close)
    return { ...socketAt(socketPath), close }
  }

  async function start(): Promise<void> {
    const [socketPath, redisSocket] = [fleet.path('socket'), fleet.path('redis')]
    settings = {
      socket: { ...defaultConfig('').socket, path: socketPath, map: kind.map },
      redis: { socket: redisSocket, allowFlush: true },
      drainTimeout: 0,
      ...(await options.settings?.(fleet, kind.map)),
    }
    const daemon = await kind.start(fleet, settings, bytesMax)
    const map = hosted(daemon, kind.map)
    Object.assign(served, socketAt(socketPath), { redisSocket, daemon, map })
    if (hasPeer) served.peer = await connected(await kind.peer(fleet, daemon), map)
    await until('the map is complete', () => map.completeness().state === 'complete')
  }

  const served = { fleet, restart, listen } as ServedMap
  const [setUp, tearDown] = isIsolated ? [beforeEach, afterEach] : [before, after]
  setUp(start)
  afterEach(() => Promise.all(closers.splice(0).map((close) => close())))
  tearDown(() => fleet.end())
  return served
}

async function connected(daemon: Daemon, near: HostedMap): Promise<ServedMap['peer']> {
  await until('the peer holds the map', () => daemon.maps.names().includes(near.name))
  const map = daemon.map(near.name)
  await until(
    'the peer is connected, and complete',
    () => near.peers().length === 1 && map.completeness().state === 'complete',
  )
  return { daemon, map }
}
