/** When a leaf looks for another member. */
import assert from 'node:assert/strict'
import { LeafTargets } from '../../../src/net/policy/leaf-targets.ts'
import { TUNING_DEFAULTS } from '../../../src/net/tuning.ts'

const HOUR_MS = 3_600_000

describe('a leaf whose members all stay impaired', () => {
  let now: number
  let targets: LeafTargets

  /** The times of the dials until then. None finds a better member. */
  function dialsUntil(end: number, isCutOff = false): number[] {
    const times: number[] = []
    for (; now < end; now += 1_000) {
      for (const dial of targets.takeDueDials(1, () => -Infinity, isCutOff).dials) {
        times.push(now)
        dial.onEnd({ reason: 'it is no better.', otherPeers: [] })
      }
    }
    return times
  }

  beforeEach(() => {
    now = 0
    targets = new LeafTargets({
      now: () => now,
      random: () => 0.5,
      candidates: () => [['/ip4/192.0.2.2/tcp/4001']],
      uplink: () => ({ isImpaired: true }),
      uplinkAddresses: () => [],
      searchFailed: () => undefined,
      changed: () => undefined,
      tuning: TUNING_DEFAULTS,
    })
    targets.isCutOff = false
    targets.onUplinkChanged(true)
  })

  it('searches often at first, and then spends few handshakes a day', () => {
    assert.ok(dialsUntil(60_000).length >= 3)
    const { length } = dialsUntil(24 * HOUR_MS)
    assert.ok(length > 50 && length < 200, `${length} dials`)
  })

  it('searches at once when its link fails', () => {
    dialsUntil(HOUR_MS)
    assert.equal(dialsUntil(HOUR_MS + 2_000, true)[0], HOUR_MS)
  })
})
