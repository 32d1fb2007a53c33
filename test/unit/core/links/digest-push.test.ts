/** What a daemon has pulled reaches its other links without waiting for `repair.interval`. */
import assert from 'node:assert/strict'
import type { EngineOptions } from '../../../../src/core/contract/settings.ts'
import { decodeLinkMessage } from '../../../../src/core/wire/link.ts'
import { binary, SimCluster, SETTINGS } from '../../../harness/fleet.ts'
import type { FleetOptions, SimNode } from '../../../harness/fleet.ts'
import { summaryOf } from '../../../harness/fleet-text.ts'

const settings = { ...SETTINGS, repair: { ...SETTINGS.repair, interval: 3_600_000 } }
const STAR = { topology: (a: SimNode, b: SimNode) => a.index === 0 || b.index === 0 }
const LINE = { topology: (a: SimNode, b: SimNode) => Math.abs(a.index - b.index) === 1 }

/** Lets `writer` write during an outage, and returns when its links are back. */
function afterOutage(writer: number, shape: Omit<FleetOptions, 'seed'>) {
  const fleet = new SimCluster({ seed: 1, trace: false, settings, ...shape })
  fleet.startAll()
  fleet.pass(120_000)
  const source = fleet.nodes[writer]!
  const others = fleet.nodes.filter((node) => node !== source)
  for (const other of others) fleet.partition(source, other)
  fleet.pass(60_000)
  fleet.write(source, [{ op: 'put', key: binary('k'), value: new Uint8Array(1) }])
  fleet.pass(60_000)
  const pushes: { node: SimNode; at: number }[] = []
  fleet.observers.push({
    before: (node, event) => {
      const message = event.type === 'message' ? decodeLinkMessage(event.bytes) : 'unknown'
      if (typeof message === 'string' || message.type !== 'digestAsk') return
      if (message.body.session === 0) pushes.push({ node, at: fleet.time })
    },
  })
  fleet.network.heal()
  const hasIt = (node: SimNode): boolean => summaryOf(node) === summaryOf(source)
  assert.ok(fleet.until(() => others.some(hasIt), 60_000))
  return { fleet, pushes, hasSpread: () => others.every(hasIt) }
}

describe('the writes of an outage', () => {
  const shapes: [string, number, Omit<FleetOptions, 'seed'>][] = [
    ['the other spokes of a hub', 1, { nodes: 4, ...STAR }],
    ['the end of a line of members', 0, { nodes: 6, ...LINE }],
    ['leaves that write and leaves that read', 1, { nodes: 3, writers: 2, readers: 2 }],
  ]
  for (const [name, writer, shape] of shapes) {
    it(`reach ${name} within half a second of the first hop`, () => {
      const { fleet, hasSpread } = afterOutage(writer, shape)
      assert.ok(fleet.until(hasSpread, 500))
    })
  }

  it('cost one digest for each link, and at most 50 a second', () => {
    const { fleet, pushes, hasSpread } = afterOutage(1, { nodes: 2, writers: 1, readers: 100 })
    fleet.pass(60_000)
    assert.ok(hasSpread())
    assert.equal(pushes.length, 100)
    assert.ok(pushes.at(-1)!.at - pushes[0]!.at > 1_900)
  })

  const withoutGossip = { ...settings, gossip: { ...settings.gossip, enabled: false } }
  const quiet: [string, Omit<FleetOptions, 'seed'>, number[], Partial<EngineOptions>][] = [
    ['to a metered spoke', { nodes: 3, ...STAR }, [2], { metered: true }],
    ['to a metered reader', { nodes: 2, writers: 1, readers: 1 }, [2], { metered: true }],
    ['by a metered daemon', { nodes: 3, ...STAR }, [0], { metered: true }],
    ['if gossip is disabled', { nodes: 3, ...STAR }, [0, 1, 2], { settings: withoutGossip }],
  ]
  for (const [name, shape, indexes, options] of quiet) {
    it(`are not announced ${name}`, () => {
      const engine = ({ index }: SimNode): object => (indexes.includes(index) ? options : {})
      const { fleet, pushes } = afterOutage(1, { ...shape, engine })
      fleet.pass(10_000)
      assert.equal(pushes.length, 0)
    })
  }
})
