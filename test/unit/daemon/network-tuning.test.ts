/** Each setting of the network reaches the transport. What the transport does with it is tested there. */
import assert from 'node:assert/strict'
import { defaultConfig } from '../../../src/config/config.ts'
import { networkTuning } from '../../../src/daemon/members/network-tuning.ts'

/** With the name that the transport has for it. */
const SETTINGS = [
  ['gossip', 'heartbeat', 'heartbeatIntervalMs'],
  ['connections', 'pingAfter', 'pingAfterMs'],
  ['connections', 'leaves', 'leavesMax'],
  ['connections', 'wanted', 'linksWanted'],
  ['connections', 'dialBackoffMax', 'dialBackoffMaxMs'],
] as const

const TURNED = 7

describe('the transport configuration', () => {
  const config = defaultConfig('/tmp')

  for (const [section, name, tuned] of SETTINGS) {
    it(`takes its option ${tuned} from the user setting ${section}.${name}`, () => {
      const turned = { ...config, [section]: { ...config[section], [name]: TURNED } }
      assert.notEqual(networkTuning(config)[tuned], TURNED)
      assert.equal(networkTuning(turned)[tuned], TURNED)
    })
  }

  it('allows more links than connections.wanted, but no more than connections.max', () => {
    const limits = (wanted: number, max: number): number[] => {
      const connections = { ...config.connections, wanted, max }
      const { linksWanted, linksMax } = networkTuning({ ...config, connections })
      return [linksWanted, linksMax]
    }
    const [wanted = 0, most = 0] = limits(24, 100)
    assert.ok(most > wanted && most < 100, `${wanted} are wanted, ${most} are kept`)
    assert.deepEqual(limits(24, 30), [24, 30])
    assert.deepEqual(limits(24, 10), [10, 10])
  })

  it('allows more connections than connections.max, so that excess peers can be sent a rejection', () => {
    assert.ok(networkTuning(config).connectionsMax > config.connections.max)
  })
})
