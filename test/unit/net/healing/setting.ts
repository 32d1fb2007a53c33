/** The daemon, the fleet and the line of a scenario. */
import { Seeded } from '../../../harness/seeded.ts'
import type { Naming } from './model-network.ts'

export interface Setting {
  role: 'member' | 'leaf'
  profile: 'default' | 'wan' | 'metered'
  peers: number
  roundTripMs: number
  writeEveryMs: number
  writers: 'daemon' | 'peers' | 'both'
  isNamedMap: boolean
  /** The daemon starts in an outage of this length, and so knows no path and no round trip. */
  offlineMs: number
  /** Of each peer. The daemon moves between the networks of the first two, and the others lead nowhere. */
  addresses: number
  naming: Naming
  isWebSocket: boolean
}

export function drawSetting(seed: number): Setting {
  const random = new Seeded(seed, 'setting')
  return {
    role: random.pick(['member', 'leaf']),
    profile: random.pick(['default', 'wan']),
    peers: random.pick([1, 1, 2, 3, 5, 12, 40]),
    roundTripMs: random.pick([1, 1, 1, 40, 300, 3_000]),
    writeEveryMs: random.pick([200, random.int(200, 1_000), 1_000]),
    writers: random.pick(['daemon', 'peers', 'both']),
    isNamedMap: random.chance(0.5),
    offlineMs: random.pick([0, 0, drawOutageMs(random)]),
    addresses: random.pick([1, 1, 2, 8]),
    naming: random.pick(['ip', 'ip', 'name', 'dual-stack', 'two-hosts']),
    isWebSocket: random.chance(0.3),
  }
}

/** From 2 s to 10 minutes, evenly on a logarithmic scale. */
export function drawOutageMs(random: Seeded): number {
  return Math.round(2_000 * 300 ** random.float())
}
