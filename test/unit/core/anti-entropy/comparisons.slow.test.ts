/** How often daemons compare their data, and in which order they pull from several peers. */
import assert from 'node:assert/strict'
import { decodeLinkMessage } from '../../../../src/core/wire/link.ts'
import { binary, SimCluster, SETTINGS } from '../../../harness/fleet.ts'
import { summaryOf } from '../../../harness/fleet-text.ts'
import type { SimNode } from '../../../harness/fleet.ts'

const NODES = 12
const INTERVALS = 10
/** An exchange helps both sides. If two peers wait, the one with the shorter random delay asks. */
const EXCHANGES_MAX = ((NODES * 4) / 2) * INTERVALS * 1.25

function put(fleet: SimCluster, node: SimNode, key: string): void {
  fleet.write(node, [{ op: 'put', key: binary(key), value: new Uint8Array(8) }])
}

function countMessages(fleet: SimCluster): Map<string, number> {
  const counts = new Map<string, number>()
  fleet.observers.push({
    before: (_node, event) => {
      if (event.type !== 'message') return
      const message = decodeLinkMessage(event.bytes)
      if (typeof message === 'string') assert.fail(message)
      counts.set(message.type, (counts.get(message.type) ?? 0) + 1)
    },
  })
  return counts
}

function settledFleet(): SimCluster {
  const fleet = new SimCluster({ seed: 1, nodes: NODES, isLegacy: true })
  fleet.startAll()
  fleet.pass(60_000)
  return fleet
}

describe('digest comparisons', () => {
  it('are limited to about four per daemon and repair interval in an idle fleet of twelve', () => {
    const fleet = settledFleet()
    const counts = countMessages(fleet)
    fleet.pass(INTERVALS * SETTINGS.repair.interval)
    const exchanges = counts.get('digestAsk') ?? 0
    assert.ok(exchanges <= EXCHANGES_MAX, `${exchanges} exchanges`)
    assert.ok(exchanges >= EXCHANGES_MAX / 4, `${exchanges} exchanges`)
  })

  it('are limited to about eight per daemon and repair interval during continuous writes', () => {
    const fleet = settledFleet()
    for (let i = 0; i < 500; i++) {
      put(fleet, fleet.random.pick(fleet.nodes), `before ${i}`)
      fleet.pass(20)
    }
    const counts = countMessages(fleet)
    const writes = (INTERVALS * SETTINGS.repair.interval) / 20
    for (let i = 0; i < writes; i++) {
      put(fleet, fleet.random.pick(fleet.nodes), `key ${i}`)
      fleet.pass(20)
    }
    const exchanges = counts.get('digestAsk') ?? 0
    assert.ok(exchanges <= 2.2 * EXCHANGES_MAX, `${exchanges} exchanges`)
  })

  it('with several peers run back to back when a daemon is behind', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 4 })
    const [late, ...others] = fleet.nodes as [SimNode, ...SimNode[]]
    fleet.startAll()
    for (const a of fleet.nodes) for (const b of fleet.nodes) if (a !== b) fleet.partition(a, b)
    fleet.pass(60_000)
    for (const [index, node] of others.entries()) {
      for (let i = 0; i < 50; i++) put(fleet, node, `of ${index} ${i}`)
    }
    fleet.pass(1_000)
    for (const node of others) fleet.connect(late, node)
    const hasAll = (): boolean => late.live.replica.size === 150
    assert.ok(fleet.until(hasAll, SETTINGS.repair.interval / 2), summaryOf(late))
  })
})
