/** Draws the scenario of a seed. */
import { Seeded } from '../../../harness/seeded.ts'
import type { Fault, Scenario } from './history.ts'
import { drawOutageMs, drawSetting } from './setting.ts'

const FAULTS_PER_SEED = 4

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
