/** A scenario is plain data, so a stored one keeps its meaning when the generator below changes. */
import { Seeded } from '../../../harness/seeded.ts'
import type { History } from './history.ts'
import type { Naming } from './model-network.ts'

const FAULTS_PER_SEED = 4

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

type FaultName = {
  [Name in keyof History]: History[Name] extends (...args: never[]) => void ? Name : never
}[keyof History]

/** A method of `History` with its arguments. */
export type Fault = { [Name in FaultName]: [Name, ...Parameters<History[Name]>] }[FaultName]

export interface Scenario {
  /** Seeds jitter, packet loss and the length of queues. */
  noise: number
  setting: Setting
  faults: Fault[]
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

export function drawScenario(seed: number): Scenario {
  const setting = drawSetting(seed)
  const random = new Seeded(seed, 'scenario')
  const ms = (): number => drawOutageMs(random)
  const blipMs = (): number => random.int(2_000, 15_000)
  const network = (): number => (setting.addresses > 1 ? random.int(0, 1) : 0)
  const draws: (() => Fault)[] = [
    () => ['outage', ms(), random.pick(['both', 'one-way'])],
    () => ['partition', ms()],
    () => ['unplug', ms() - 2_000, true, network()],
    () => ['moveBeforeUplink', ms(), network()],
    () => ['unplug', ms(), false, 0],
    () => ['suspend', ms()],
    () => ['stopPeers', ms(), random.pick([0, 700])],
    () => ['refuse'],
    () => ['slowDown', random.pick([0, 0.05])],
    () => ['download'],
    () => ['lengthenRoundTrip'],
    () => ['stall'],
    () => ['passHotspots', random.chance(0.5)],
    () => ['outageWithoutDns', random.pick([blipMs(), ms()]), random.pick(['fails', 'hangs'])],
    () => ['blipBeforeImpostor', blipMs(), random.pick(['accepts', 'resets', 'drops'])],
    () => ['answerInPlaceOfPeers', 2 * ms(), random.pick(['accepts', 'resets'])],
    () => ['restartBehindFirewall', ms(), random.pick(['rejects', 'drops']), random.pick([0, 700])],
  ]
  const faults = Array.from({ length: FAULTS_PER_SEED }, () => random.pick(draws)())
  return { noise: seed, setting, faults }
}

/** From 2 s to 10 minutes, evenly on a logarithmic scale. */
function drawOutageMs(random: Seeded): number {
  return Math.round(2_000 * 300 ** random.float())
}
