/**
 * The kinds of map that a client can be given. A suite that runs on each shows that they behave
 * alike. The setting `socket.map` chooses the map, so a suite names none.
 */
import { defaultConfig } from '../../src/index.ts'
import type { Daemon, DaemonConfig, DaemonMap } from '../../src/index.ts'
import { until } from './control.ts'
import { MapFleet } from './map-fleet.ts'

const NEAR = 'near'
const MAP_BYTES = 64 * 1024 * 1024

interface Kind {
  title: string
  map: string
  start(fleet: MapFleet, settings: Partial<DaemonConfig>): Promise<Daemon>
}

const KINDS: Kind[] = [
  { title: 'default', map: 'default', start: (fleet, settings) => fleet.start(NEAR, settings) },
  {
    title: 'a named map',
    map: 'orders',
    async start(fleet, settings) {
      const hub = await fleet.found(settings)
      await fleet.admin.createMap({ name: 'orders', bytesMax: MAP_BYTES })
      return hub
    },
  },
  {
    title: 'the own map of a leaf',
    map: 'own',
    async start(fleet, settings) {
      await fleet.found()
      return fleet.join({ name: NEAR, leaf: true, ownMap: true, bytesMax: MAP_BYTES }, settings)
    },
  },
]

/** A real daemon in this process, from before the first test of a suite until after its last. */
export interface ServedMap {
  socketPath: string
  redisSocket: string
  /** What answers the clients, so a test may replace its methods. */
  map: DaemonMap
}

/** One suite for each kind of map. The fields of `served` are set when its tests run. */
export function describeEachMap(subject: string, suite: (served: ServedMap) => void): void {
  for (const kind of KINDS) describe(`${subject}, in ${kind.title}`, () => suite(serve(kind)))
}

function serve(kind: Kind): ServedMap {
  const fleet = new MapFleet()
  const served = {} as ServedMap
  before(async () => {
    const [socketPath, redisSocket] = [fleet.path('socket'), fleet.path('redis')]
    const daemon = await kind.start(fleet, {
      socket: { ...defaultConfig('').socket, path: socketPath, map: kind.map },
      redis: { socket: redisSocket, allowFlush: true },
    })
    const map = (Reflect.get(daemon.map(kind.map), 'held') as () => DaemonMap)()
    await until('the map is complete', () => map.completeness().state === 'complete')
    Object.assign(served, { socketPath, redisSocket, map })
  })
  after(() => fleet.end())
  return served
}
