/** The engine options of a daemon. The simulator takes its options from here too, so it runs what ships. */
import type { MapRole } from '../../api/maps.ts'
import type { DaemonConfig } from '../../config/config.ts'
import { SIZES } from '../../core/contract/repair-sizes.ts'
import { overrideOptionsForNamedMap } from '../../core/contract/settings.ts'
import type { CoreSettings, EngineOptions, Random } from '../../core/contract/settings.ts'
import { VERSION } from '../../version.ts'
import type { Cluster } from './cluster.ts'

export type EngineConfig = CoreSettings &
  Pick<DaemonConfig, 'name' | 'first' | 'bootstrapExpect'> & {
    connections: Pick<DaemonConfig['connections'], 'max' | 'metered'>
  }

export interface EngineEnvironment {
  cluster: Omit<Cluster, 'id'>
  peerId: string
  peerHashOf: (peer: string) => Uint8Array
  random: Random
  earliestWall?: number
}

type Membership = Required<Pick<EngineOptions, 'hasPeers' | 'members' | 'census'>>

/** The options of `default` on a member. */
export function memberEngineOptions(
  config: EngineConfig,
  environment: EngineEnvironment,
  membership: Membership,
): EngineOptions {
  return { ...commonEngineOptions(config, environment), ...membership }
}

/** The options of `default` on a leaf, which can only read it. */
export function leafNodeEngineOptions(
  config: EngineConfig,
  environment: EngineEnvironment,
): EngineOptions {
  return { ...overrideOptionsForNamedMap(commonEngineOptions(config, environment)), role: 'reader' }
}

/** The options of a named map, from those of `default`. A reader has no member list. */
export function namedMapEngineOptions(
  { members: _ofDefault, census: _census, ...shared }: EngineOptions,
  { map, role, members }: { map: Uint8Array; role: MapRole; members: EngineOptions['members'] },
): EngineOptions {
  return overrideOptionsForNamedMap({ ...shared, map, role, ...(members && { members }) })
}

function commonEngineOptions(
  config: EngineConfig,
  { cluster, peerId, peerHashOf, random, earliestWall }: EngineEnvironment,
): EngineOptions {
  return {
    settings: config,
    sizes: SIZES,
    hash: cluster.hash,
    random,
    map: cluster.map,
    peerHash: peerHashOf(peerId),
    peerHashOf,
    peerId,
    name: config.name,
    release: VERSION,
    earliestWall,
    hasPeers: true,
    first: config.first,
    searches: true,
    expectsFleet: config.bootstrapExpect !== undefined,
    peersMax: config.connections.max,
    metered: config.connections.metered === true,
    keyless: cluster.local,
  }
}
