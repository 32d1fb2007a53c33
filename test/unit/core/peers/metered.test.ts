/** A metered spoke sets the interval of its digest exchanges with its hub. */
import assert from 'node:assert/strict'
import { decodeLinkMessage } from '../../../../src/core/wire/link.ts'
import { binary, SimCluster, SETTINGS } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { summaryOf } from '../../../harness/fleet-text.ts'

const INTERVAL_MS = 300_000

function hubAndSpoke(metered: boolean): { fleet: SimCluster; hub: SimNode; spoke: SimNode } {
  const settings = { ...SETTINGS, repair: { ...SETTINGS.repair, interval: INTERVAL_MS } }
  const engine = ({ index }: SimNode): object => (index === 1 ? { settings, metered } : {})
  const fleet = new SimCluster({ seed: 1, nodes: 2, trace: false, engine })
  fleet.startAll()
  fleet.pass(60_000)
  const [hub, spoke] = fleet.nodes as [SimNode, SimNode]
  return { fleet, hub, spoke }
}

function comparisonsInAnHour(fleet: SimCluster): number {
  let count = 0
  fleet.observers.push({
    before: (_node, event) => {
      const message = event.type === 'message' ? decodeLinkMessage(event.bytes) : 'unknown'
      if (typeof message !== 'string' && message.type === 'digestAsk') count++
    },
  })
  fleet.pass(3_600_000)
  return count
}

describe('a spoke with metered traffic', () => {
  it('exchanges digests at its own interval, not at that of its hub', () => {
    const rare = comparisonsInAnHour(hubAndSpoke(true).fleet)
    assert.ok(rare >= 10 && rare <= 30, `${rare} comparisons`)
    assert.ok(comparisonsInAnHour(hubAndSpoke(false).fleet) > 100)
  })

  it('keeps itself and its hub marked as fully synced, although digest exchanges are rare', () => {
    const { fleet, hub, spoke } = hubAndSpoke(true)
    for (let minute = 0; minute < 30; minute++) {
      fleet.pass(60_000)
      for (const node of [hub, spoke]) {
        assert.equal(node.live.completeness(fleet.now(node)).state, 'complete')
      }
    }
  })

  it('repairs a lost gossip message at the next digest exchange', () => {
    const { fleet, hub, spoke } = hubAndSpoke(true)
    fleet.faults = { ...fleet.faults, gossipLoss: 1 }
    fleet.write(hub, [{ op: 'put', key: binary('k'), value: new Uint8Array(1) }])
    assert.ok(fleet.until(() => summaryOf(hub) === summaryOf(spoke), 1.3 * INTERVAL_MS))
  })
})
